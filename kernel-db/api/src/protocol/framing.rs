//! Framing: a length (u32, big endian), then one `Frame`.

use bytes::{Buf, Bytes, BytesMut};
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::proto::{Frame, frame};
use kernel_base::error::{Error, Result};

/// Bytes of one frame at most: a log entry's bound with room to spare; anything longer is a broken peer.
pub const FRAME_BYTES_MAX: usize = 256 << 20;

/// Room made for every read.
const READ_BYTES: usize = 64 << 10;

/// The payloads of a smaller frame are copied. A slice would keep the whole read buffer in memory
/// for as long as a transaction or a cache keeps one row.
const SHARED_BYTES_MIN: usize = READ_BYTES / 2;

/// Frames smaller than this are copied together, so that one write(2) takes many.
const COPY_BELOW: usize = 16 << 10;

pub fn encode_frame(body: frame::Body) -> Bytes {
    let frame = Frame { body: Some(body) };
    let length = frame.encoded_len();
    let mut out = Vec::with_capacity(4 + length);
    out.extend_from_slice(&(length as u32).to_be_bytes());
    frame.encode_raw(&mut out);
    out.into()
}

/// Appends a `Frame` with one Raft message, up to the `length` bytes of that message. Protobuf merges
/// what is concatenated, so several of these read as one `RaftBatch`.
pub fn put_raft_head(out: &mut Vec<u8>, group: u32, length: usize) {
    const FRAME_RAFT: u8 = 2 << 3 | 2;
    const BATCH_MESSAGES: u8 = 1 << 3 | 2;
    const GROUP: u8 = 1 << 3;
    const MESSAGE: u8 = 2 << 3 | 2;
    let head_len = |number: usize| 1 + prost::length_delimiter_len(number);
    let group_message = head_len(group as usize) + head_len(length) + length;
    for (key, number) in [
        (FRAME_RAFT, head_len(group_message) + group_message),
        (BATCH_MESSAGES, group_message),
        (GROUP, group as usize),
        (MESSAGE, length),
    ] {
        out.push(key);
        prost::encoding::encode_varint(number as u64, out);
    }
}

/// Reads frames off a stream, many for each read(2).
pub struct FrameReader<R> {
    stream: R,
    buffer: BytesMut,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(stream: R) -> Self {
        Self {
            stream,
            buffer: BytesMut::with_capacity(READ_BYTES),
        }
    }

    /// Continues another reader, whose `into_buffered` gave `buffer`.
    pub fn resume(stream: R, buffer: BytesMut) -> Self {
        Self { stream, buffer }
    }

    /// The bytes that were read from the stream and not returned as a frame.
    pub fn into_buffered(self) -> BytesMut {
        self.buffer
    }

    /// The next frame; `None` when the other side closed. The payloads of a large frame share the
    /// read buffer.
    pub async fn next(&mut self) -> Result<Option<frame::Body>> {
        loop {
            if let Some(body) = self.take()? {
                return Ok(Some(body));
            }
            self.buffer.reserve(READ_BYTES);
            match self.stream.read_buf(&mut self.buffer).await {
                Ok(0) => return Ok(None),
                Ok(_) => {}
                Err(e) => return Err(broken(e)),
            }
        }
    }

    fn take(&mut self) -> Result<Option<frame::Body>> {
        let Some(head) = self.buffer.first_chunk::<4>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*head) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(broken(format!(
                "a frame of {length} bytes exceeds the limit of {FRAME_BYTES_MAX}"
            )));
        }
        let missing = (4 + length).saturating_sub(self.buffer.len());
        if missing > 0 {
            // One allocation for a large frame instead of one for each read, with room for the last read too.
            self.buffer.reserve(missing + READ_BYTES);
            return Ok(None);
        }
        self.buffer.advance(4);
        let frame = if length < SHARED_BYTES_MIN {
            let frame = Frame::decode(&self.buffer[..length]);
            self.buffer.advance(length);
            frame
        } else {
            Frame::decode(self.buffer.split_to(length).freeze())
        };
        // A kind of frame that this version does not know decodes to none: the peer is newer than the protocol it named.
        frame
            .map_err(broken)?
            .body
            .map(Some)
            .ok_or_else(|| broken("the peer sent a frame of an unknown type"))
    }
}

/// Writes frames with few system calls: small ones together, large ones without a copy.
pub async fn write_frames(write: &mut (impl AsyncWrite + Unpin), frames: &[Bytes]) -> Result<()> {
    let mut small = BytesMut::new();
    let failed = |e: std::io::Error| {
        Error::retry(
            sqlstate::CONNECTION_FAILURE,
            format!("connection between nodes: {e}"),
        )
    };
    for frame in frames {
        if frame.len() < COPY_BELOW {
            small.extend_from_slice(frame);
            continue;
        }
        write.write_all(&small).await.map_err(failed)?;
        small.clear();
        write.write_all(frame).await.map_err(failed)?;
    }
    write.write_all(&small).await.map_err(failed)?;
    write.flush().await.map_err(failed)
}

fn broken(what: impl std::fmt::Display) -> Error {
    Error::retry(
        sqlstate::PROTOCOL_VIOLATION,
        format!("connection between nodes: {what}"),
    )
}

#[cfg(test)]
mod tests {
    use super::super::proto::{Call, GroupMessage, RaftBatch, SnapshotTs, call};
    use super::*;

    fn read_all(bytes: &[u8]) -> Result<Vec<frame::Body>> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        runtime.block_on(async {
            let mut reader = FrameReader::new(bytes);
            let mut out = Vec::new();
            while let Some(body) = reader.next().await? {
                out.push(body);
            }
            Ok(out)
        })
    }

    fn call(id: u64) -> frame::Body {
        frame::Body::Call(Call {
            id,
            seen: id,
            body: Some(call::Body::SnapshotTs(SnapshotTs {
                group: 7,
                passes_large: false,
                branch: Some(1),
            })),
        })
    }

    #[test]
    fn frames_come_back_in_order() {
        let mut bytes = Vec::new();
        for id in 0..100 {
            bytes.extend_from_slice(&encode_frame(call(id)));
        }
        assert_eq!(
            read_all(&bytes).unwrap(),
            (0..100).map(call).collect::<Vec<_>>()
        );
        // A frame that is cut off is never delivered.
        assert_eq!(read_all(&bytes[..bytes.len() - 1]).unwrap().len(), 99);
    }

    #[test]
    fn a_large_frame_has_room_as_soon_as_its_length_is_known() {
        let message = Bytes::from(vec![7; 1 << 20]);
        let batch = RaftBatch {
            messages: vec![GroupMessage { group: 1, message }],
        };
        let bytes = encode_frame(frame::Body::Raft(batch));
        let mut reader = FrameReader::new(&b""[..]);
        reader.buffer.extend_from_slice(&bytes[..100]);
        assert!(reader.take().unwrap().is_none());
        assert!(reader.buffer.capacity() >= bytes.len() + READ_BYTES);
    }

    #[test]
    fn only_a_large_frame_shares_the_read_buffer() {
        for (length, is_shared) in [(100, false), (SHARED_BYTES_MIN, true)] {
            let message = Bytes::from(vec![7; length]);
            let messages = vec![GroupMessage { group: 1, message }];
            let mut reader = FrameReader::new(&b""[..]);
            let bytes = encode_frame(frame::Body::Raft(RaftBatch { messages }));
            reader.buffer.extend_from_slice(&bytes);
            let buffer = reader.buffer.as_ptr_range();
            let Some(frame::Body::Raft(batch)) = reader.take().unwrap() else {
                panic!("not the frame that was sent");
            };
            let payload = batch.messages[0].message.as_ptr();
            assert_eq!(buffer.contains(&payload), is_shared);
        }
    }

    #[test]
    fn raft_messages_behind_their_heads_read_as_one_batch() {
        let message = |(group, length)| GroupMessage {
            group,
            message: vec![7; length].into(),
        };
        let messages = [(0, 1), (127, 123), (128, 128), (u32::MAX, 20_000)].map(message);
        let mut body = Vec::new();
        for GroupMessage { group, message } in &messages {
            put_raft_head(&mut body, *group, message.len());
            body.extend_from_slice(message);
        }
        let messages = messages.into();
        let expected = frame::Body::Raft(RaftBatch { messages });
        assert_eq!(Frame::decode(&body[..]).unwrap().body, Some(expected));
    }

    #[test]
    fn rubbish_is_refused() {
        assert!(read_all(&[0xff; 16]).is_err());
        assert!(read_all(&[0, 0, 0, 2, 0xff, 0xff]).is_err());
    }
}
