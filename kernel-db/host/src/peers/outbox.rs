//! The bytes that wait for the connection to one peer.
//!
//! A Raft message is encoded once, at the end of these bytes. The event loop then writes them itself,
//! if the socket takes them at once. The link's task writes all others.

use std::io::Write;

use bytes::Bytes;
use protobuf::{CodedOutputStream, Message as _};
use raft::eraftpb::Message;

use crate::protocol::put_raft_head;

/// Bytes of Raft messages in one frame. A larger message gets a frame of its own; the Raft driver
/// keeps each message far below `FRAME_BYTES_MAX`.
const RAFT_FRAME_BYTES_MAX: usize = 1 << 20;
/// A larger frame is not copied behind others, and a larger buffer is not reused.
const SMALL_BYTES_MAX: usize = 64 << 10;
/// The length of a frame, and the most that `put_raft_head` appends.
const HEAD_BYTES_MAX: usize = 32;

#[derive(Default)]
pub(super) struct Outbox {
    bytes_max: u64,
    /// What precedes `tail`.
    pieces: Vec<Bytes>,
    tail: Vec<u8>,
    /// Where the last frame of `tail` begins, if it takes further Raft messages.
    raft_frame: Option<usize>,
    /// The size of `pieces`, and of those that the task is writing.
    piece_bytes: usize,
}

impl Outbox {
    pub fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            ..Self::default()
        }
    }

    pub fn bytes(&self) -> u64 {
        (self.piece_bytes + self.tail.len()) as u64
    }

    /// A frame larger than the bound travels alone. If it were refused, it would be sent again for ever.
    fn has_room(&self, bytes: usize) -> bool {
        self.bytes() == 0 || self.bytes() + bytes as u64 <= self.bytes_max
    }

    /// Returns false, and drops the frame, if it does not fit.
    pub fn push(&mut self, frame: Bytes) -> bool {
        if !self.has_room(frame.len()) {
            return false;
        }
        self.raft_frame = None;
        if self.tail.len() + frame.len() <= SMALL_BYTES_MAX {
            self.tail.extend_from_slice(&frame);
        } else {
            self.seal();
            self.piece_bytes += frame.len();
            self.pieces.push(frame);
        }
        true
    }

    /// Returns the encoded message, or `None` if it does not fit.
    pub fn push_raft(&mut self, group: u32, message: &Message) -> Option<&mut [u8]> {
        let length = message.compute_size() as usize;
        if !self.has_room(length) {
            return None;
        }
        if self.tail.len() + length > RAFT_FRAME_BYTES_MAX {
            self.seal();
        }
        let tail = &mut self.tail;
        tail.reserve(HEAD_BYTES_MAX + length);
        let frame = *self.raft_frame.get_or_insert_with(|| {
            tail.extend_from_slice(&[0; 4]);
            tail.len() - 4
        });
        put_raft_head(tail, group, length);
        let start = tail.len();
        let mut stream = CodedOutputStream::vec(tail);
        (message.write_to_with_cached_sizes(&mut stream))
            .and_then(|()| stream.flush())
            .expect("a vector takes all bytes");
        drop(stream);
        let frame_bytes = (tail.len() - frame - 4) as u32;
        tail[frame..][..4].copy_from_slice(&frame_bytes.to_be_bytes());
        Some(&mut tail[start..])
    }

    fn seal(&mut self) {
        self.raft_frame = None;
        if !self.tail.is_empty() {
            self.piece_bytes += self.tail.len();
            self.pieces.push(std::mem::take(&mut self.tail).into());
        }
    }

    /// Writes what a non-blocking `socket` takes at once, unless the task has earlier bytes. An error
    /// leaves the bytes to the task, which meets it too.
    pub fn try_write(&mut self, mut socket: impl Write) {
        if self.piece_bytes == 0
            && self.tail.capacity() <= SMALL_BYTES_MAX
            && let Ok(written) = socket.write(&self.tail)
        {
            self.raft_frame = None;
            self.tail.drain(..written);
        }
    }

    /// Takes all bytes for the task. They count until it calls [`Self::written`].
    pub fn take(&mut self) -> Vec<Bytes> {
        self.seal();
        std::mem::take(&mut self.pieces)
    }

    pub fn written(&mut self, pieces: &[Bytes]) {
        let bytes = pieces.iter().map(Bytes::len).sum();
        self.piece_bytes = self.piece_bytes.saturating_sub(bytes);
    }

    pub fn clear(&mut self) {
        *self = Self::new(self.bytes_max);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use raft::eraftpb::Entry;

    use super::*;
    use crate::protocol::{Call, Frame, encode_frame, frame};

    fn append(bytes: usize) -> Message {
        let mut message = Message::default();
        message.mut_entries().push(Entry {
            data: vec![7; bytes].into(),
            ..Entry::default()
        });
        message
    }

    /// The groups in each frame. A call has none.
    fn groups(mut bytes: &[u8]) -> Vec<Vec<u32>> {
        let mut frames = Vec::new();
        while let Some((length, rest)) = bytes.split_first_chunk() {
            let (body, rest) = rest.split_at(u32::from_be_bytes(*length) as usize);
            frames.push(match Frame::decode(body).unwrap().body.unwrap() {
                frame::Body::Raft(batch) => batch.messages.iter().map(|m| m.group).collect(),
                _ => Vec::new(),
            });
            bytes = rest;
        }
        frames
    }

    /// Pushes messages of these sizes, for groups 0, 1 and so on.
    fn pushed(sizes: &[usize]) -> Vec<Vec<u32>> {
        let mut outbox = Outbox::new(64 << 20);
        for (group, size) in (0..).zip(sizes) {
            let message = append(*size);
            if let Some(encoded) = outbox.push_raft(group, &message) {
                assert!(Message::parse_from_bytes(encoded).unwrap() == message);
            }
        }
        groups(&outbox.take().concat())
    }

    #[test]
    fn messages_share_frames_of_bounded_size_in_order() {
        assert!(pushed(&[]).is_empty());
        assert_eq!(pushed(&[10; 50]), [Vec::from_iter(0..50)]);
        let frames = pushed(&[400_000, 400_000, 400_000, 10, 12_000_000, 10, 10]);
        assert_eq!(frames, [vec![0, 1], vec![2, 3], vec![4], vec![5, 6]]);
    }

    #[test]
    fn what_exceeds_the_bound_is_dropped_and_a_heartbeat_still_fits() {
        let mut sizes = vec![12_000_000; 26];
        sizes.push(10);
        assert_eq!(pushed(&sizes), [[0], [1], [2], [3], [4], [26]]);
    }

    #[test]
    fn frames_stay_whole_and_in_order_between_the_loop_and_the_task() {
        let mut outbox = Outbox::new(1 << 20);
        let mut sent = vec![0; 9];
        outbox.push_raft(0, &append(10));
        outbox.try_write(&mut sent[..]);
        outbox.push_raft(1, &append(10));
        outbox.push(encode_frame(frame::Body::Call(Call::default())));
        outbox.push_raft(2, &append(10));
        let at_task = outbox.take();
        outbox.push_raft(3, &append(10));
        outbox.try_write(&mut sent);
        assert_eq!(sent.len(), 9);
        sent.extend(at_task.concat());
        outbox.written(&at_task);
        outbox.try_write(&mut sent);
        assert_eq!(groups(&sent), [vec![0], vec![1], vec![], vec![2], vec![3]]);
        assert_eq!(outbox.bytes(), 0);
    }
}
