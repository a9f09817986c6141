//! Writes to a log file that end at the end of a block.
//!
//! Log files are written over again, minutes after their last use, when the page cache may have given their blocks up. Before a write
//! to a part of such a block the operating system reads it from the disk: on the way to nearly every commit, for bytes that nobody needs.
//!
//! What holds: the zeroes go behind the end of the log only, where recovery takes them for those of a filled file, and they never make a
//! file longer: raft-engine would not know to cut them off. The first block gets none: a file's header is synced before its new name, and under
//! the old one, after a crash in between, the file must still be whole.
//!
//! After a restart the newest file ends with its records. It then grows by zeroes where raft-engine
//! allocates space, 2 MiB at a time. Only the next sync waits for the file system's journal.

use std::io::{self, Seek, SeekFrom, Write};

use raft_engine::env::WriteExt;

use super::filled::write_zeroes;

/// Of the usual file systems.
const BLOCK_BYTES: u64 = 4 << 10;
/// Of a longer write only the last block is copied, and written by a call of its own.
const COPIED_BYTES_MAX: usize = 64 << 10;

/// Appends to `file`, and fills each block that it begins with zeroes, but for the first.
pub struct Padded<W> {
    file: W,
    /// Where the next byte goes.
    at: u64,
    /// Bytes that the file had when it was opened.
    old_bytes: u64,
    grows_by_zeroes: bool,
    buffer: Vec<u8>,
}

impl<W> Padded<W> {
    /// `file` is at its start, and has `old_bytes`.
    pub fn new(file: W, old_bytes: u64) -> Self {
        Self {
            file,
            at: 0,
            old_bytes,
            grows_by_zeroes: false,
            buffer: Vec::new(),
        }
    }

    /// Chooses whether allocated space is written at once.
    pub fn growing_by_zeroes(self, grows_by_zeroes: bool) -> Self {
        Self {
            grows_by_zeroes,
            ..self
        }
    }
}

impl<W: Write + Seek> Write for Padded<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let end = self.at + bytes.len() as u64;
        let last_block = end - end % BLOCK_BYTES..end.next_multiple_of(BLOCK_BYTES);
        let begins = !last_block.is_empty() && last_block.start >= self.at.max(1);
        let written = if !begins || last_block.end > self.old_bytes {
            self.file.write(bytes)?
        } else if bytes.len() > COPIED_BYTES_MAX {
            let whole = (last_block.start - self.at) as usize;
            self.file.write(&bytes[..whole])?
        } else {
            self.buffer.clear();
            self.buffer.extend_from_slice(bytes);
            self.buffer.resize((last_block.end - self.at) as usize, 0);
            self.file.write_all(&self.buffer)?;
            self.file.seek(SeekFrom::Start(end))?;
            bytes.len()
        };
        self.at += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl<W: Seek> Seek for Padded<W> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.at = self.file.seek(to)?;
        Ok(self.at)
    }
}

impl<W: Write + Seek + WriteExt> WriteExt for Padded<W> {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.file.truncate(offset)?;
        self.at = offset as u64;
        self.old_bytes = self.old_bytes.min(self.at);
        Ok(())
    }

    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        if !self.grows_by_zeroes {
            return self.file.allocate(offset, size);
        }
        let length = self.file.seek(SeekFrom::End(0))?;
        let missing = ((offset + size) as u64).saturating_sub(length);
        let filled = write_zeroes(&mut self.file, missing);
        // raft-engine goes on writing after an error.
        self.file.seek(SeekFrom::Start(self.at))?;
        filled
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    #[test]
    fn a_block_that_is_begun_is_written_whole_and_the_file_gets_no_longer() {
        const OLD: usize = 100_000;
        let mut padded = Padded::new(Cursor::new(vec![0xee; OLD]), OLD as u64);
        let mut log = Vec::new();
        // Length of a write, and where the old bytes begin behind it.
        let writes = [
            (69, 69),
            (1000, 1069),
            (3027, 4096),
            (5000, 12_288),
            (70_000, 81_920),
            (20_000, 99_096),
            (2000, 101_096),
        ];
        for (number, (length, old_from)) in (1..).zip(writes) {
            padded.write_all(&vec![number; length]).unwrap();
            log.resize(log.len() + length, number);
            let mut expected = log.clone();
            expected.resize(old_from, 0);
            expected.resize(old_from.max(OLD), 0xee);
            assert!(*padded.file.get_ref() == expected, "write {number}");
        }
    }
}
