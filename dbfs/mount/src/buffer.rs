//! The writes to one file that are not stored yet, and the changes of attributes that have joined them.

use std::time::SystemTime;

use dbfs::posix::{BufferedChanges, Inode, Write, WriteEffects};
use fuser::WriteFlags;

/// One transaction rewrites blocks of at most this many bytes, and at most `BLOCKS_MAX` blocks.
const BLOCK_BYTES_MAX: usize = 8 << 20;
const BLOCKS_MAX: usize = 1024;
/// A run of writes of this length gets the room for a whole transaction, so that it moves no more.
const LONG_RUN_BYTES: usize = 128 << 10;

/// Writes in their order. One transaction stores all of them.
#[derive(Default)]
pub(crate) struct Buffer {
    pub writes: Vec<Write>,
    pub bytes: usize,
    pub writer: crate::callers::Caller,
    /// The thread of the last write.
    pub thread: u32,
    /// They are stored after the writes.
    pub changes: Option<BufferedChanges>,
    /// The time of the last write, in whole microseconds as it will be stored.
    pub modified: Option<SystemTime>,
    /// As in [`WriteEffects`].
    pub drops_capability: bool,
    pub drops_set_id: bool,
    /// The bytes of the last request.
    last_length: usize,
}

/// A program's write.
#[derive(Clone, Copy)]
pub(crate) struct WriteRequest<'a> {
    /// `None` for an append.
    pub offset: Option<i64>,
    /// Where it ends for Linux, which may be wrong about an append.
    pub end: u64,
    pub data: &'a [u8],
    pub flags: WriteFlags,
    pub thread: u32,
}

impl Buffer {
    pub fn is_empty(&self) -> bool {
        self.bytes == 0 && self.changes.is_none()
    }

    /// True if it has the writes of another job than the current one.
    pub fn is_foreign(&self) -> bool {
        !self.is_empty() && self.writer != crate::callers::current()
    }

    /// `None` if the buffer has no writes.
    pub fn effects(&self) -> Option<WriteEffects> {
        Some(WriteEffects {
            written: self.modified?,
            drops_capability: self.drops_capability,
            drops_set_id: self.drops_set_id,
        })
    }

    /// The buffer's write, if it has one of at least `bytes_min` bytes and nothing else.
    pub fn only_write(&self, bytes_min: usize) -> Option<&Write> {
        self.writes
            .first()
            .filter(|_| self.writes.len() == 1 && self.bytes >= bytes_min && self.changes.is_none())
    }

    /// The most that a write can add to the bytes that a quota counts, which are whole blocks.
    pub fn growth_max(&self, offset: Option<i64>, length: usize, block_size: i32) -> i64 {
        let continues = self.writes.last().is_some_and(|last| end(last) == offset);
        let edges = if continues {
            0
        } else {
            2 * i64::from(block_size)
        };
        length as i64 + edges
    }

    /// As [`Buffer::push`], for a request of the current caller.
    pub fn push_write(&mut self, write: WriteRequest<'_>) {
        self.push(write.offset, write.data);
        self.writer = crate::callers::current();
        self.thread = write.thread;
        if let Some(changes) = &mut self.changes {
            changes.note_write();
        }
        // With direct I/O, Linux leaves both to the file system.
        self.drops_capability |= !write.flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        self.drops_set_id |= write.flags.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID);
    }

    /// Adds bytes at an offset, or at the end of the file.
    fn push(&mut self, offset: Option<i64>, data: &[u8]) {
        match self.writes.last_mut() {
            Some(last) if end(last) == offset => {
                if last.data.len() + data.len() >= LONG_RUN_BYTES {
                    let room = dbfs::WRITE_MAX.saturating_sub(last.data.len());
                    last.data.reserve_exact(room);
                }
                last.data.extend_from_slice(data);
            }
            None if data.len() >= LONG_RUN_BYTES => {
                let mut run = Vec::with_capacity(dbfs::WRITE_MAX);
                run.extend_from_slice(data);
                self.writes.push(Write { offset, data: run });
            }
            _ => self.writes.push(Write {
                offset,
                data: data.to_vec(),
            }),
        }
        self.bytes += data.len();
        self.last_length = data.len();
        self.modified = Some(crate::write_back::now());
    }

    /// Takes the bytes after the last block boundary out of a long run. Its successor then starts
    /// with a whole block. An append and a short request stay in one piece.
    pub fn split_tail(&mut self, block_size: i32) -> Self {
        let ([run], None) = (&mut self.writes[..], &self.changes) else {
            return Self::default();
        };
        let stop = end(run).unwrap_or(0);
        let length = (stop % i64::from(block_size)) as usize;
        if length == 0 || length >= run.data.len() || self.last_length < LONG_RUN_BYTES {
            return Self::default();
        }
        let data = run.data.split_off(run.data.len() - length);
        let offset = Some(stop - length as i64);
        self.bytes -= length;
        Self {
            writes: vec![Write { offset, data }],
            bytes: length,
            last_length: 0,
            ..*self
        }
    }

    /// True if the buffer must be stored before it takes `more` bytes.
    pub fn is_full(&self, more: usize, block_size: i32) -> bool {
        let block = block_size as usize;
        // Each write may touch a block beyond its length.
        let blocks = (self.bytes + more) / block + self.writes.len() + 1;
        let too_much = self.bytes + more > Write::bytes_max(block_size)
            || blocks > BLOCKS_MAX
            || (blocks * block > BLOCK_BYTES_MAX && self.writes.len() > 1);
        too_much && self.bytes > 0
    }

    /// The row that `fs.write_buffered` makes of `inode`. `None` unless that is certain: holes, privileges
    /// and a later time of modification are left to the database.
    pub fn stored_over(&self, mut inode: Inode) -> Option<Inode> {
        let mut size = inode.size;
        for write in &self.writes {
            let start = Some(write.offset.unwrap_or(size)).filter(|start| *start <= size)?;
            size = size.max(start + write.data.len() as i64);
        }
        let is_plain = inode.mode & (libc::S_ISUID | libc::S_ISGID) == 0 && !inode.has_xattrs;
        if !is_plain || inode.stored_bytes < inode.size || inode.modified >= self.modified? {
            return None;
        }
        self.apply_to(&mut inode);
        (inode.stored_bytes, inode.version) = (size, inode.version + 1);
        Some(inode)
    }

    /// Changes stored attributes to what they will be after these writes.
    pub fn apply_to(&self, inode: &mut Inode) {
        for write in &self.writes {
            let end = write.offset.unwrap_or(inode.size) + write.data.len() as i64;
            inode.size = inode.size.max(end);
        }
        if let Some(modified) = self.modified {
            inode.stored_bytes = inode.size.min(inode.stored_bytes + self.bytes as i64);
            inode.modified = modified;
            inode.changed = inode.changed.max(modified);
        }
        if self.drops_set_id {
            inode.mode &= !libc::S_ISUID;
            if inode.mode & libc::S_IXGRP != 0 {
                inode.mode &= !libc::S_ISGID;
            }
        }
        if let Some(changes) = &self.changes {
            changes.apply_to(inode);
        }
    }
}

/// Where a write ends. `None` for an append.
fn end(write: &Write) -> Option<i64> {
    write.offset.map(|start| start + write.data.len() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_request_at_an_offset_is_split_at_a_block_boundary() {
        for (offset, length, tail) in [
            (Some(100), LONG_RUN_BYTES, 100),
            (Some(4096), LONG_RUN_BYTES, 0),
            (None, LONG_RUN_BYTES + 100, 0),
            (Some(100), 8192, 0),
        ] {
            let mut buffer = Buffer::default();
            buffer.push(offset, &vec![1; length]);
            let rest = buffer.split_tail(4096);
            assert_eq!((buffer.bytes, rest.bytes), (length - tail, tail));
            assert!(
                rest.writes
                    .iter()
                    .all(|write| write.offset == end(&buffer.writes[0]))
            );
        }
    }

    #[test]
    fn adjacent_writes_merge_and_scattered_ones_fill_the_buffer() {
        let mut buffer = Buffer::default();
        for (offset, data) in [
            (Some(0), "ab"),
            (Some(2), "c"),
            (None, "d"),
            (None, "e"),
            (Some(3), "f"),
        ] {
            buffer.push(offset, data.as_bytes());
        }
        let writes: Vec<_> = buffer
            .writes
            .iter()
            .map(|w| (w.offset, &w.data[..]))
            .collect();
        assert_eq!(
            writes,
            [(Some(0), &b"abc"[..]), (None, b"de"), (Some(3), b"f")]
        );
        assert!(!buffer.is_full(1 << 20, 65_536));
        assert!(buffer.is_full(4 << 20, 65_536));
        (0..128).for_each(|n| buffer.push(Some(n << 16), b"x"));
        assert!(buffer.is_full(1, 65_536));
    }
}
