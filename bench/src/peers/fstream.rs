//! The system calls of libstdc++'s `fstream`, with which the paper's artifact reads and writes.
//!
//! A stream opens its file for reading and writing, and seeks before each block. A write of 1 KiB
//! or more bypasses its buffer through `writev`. A read fills the buffer, and copies from there.

use std::fs::{File, OpenOptions};
use std::io::{BufReader, IoSlice, Read, Result, Seek, SeekFrom, Write};
use std::path::Path;

const BUFFER_BYTES: usize = 8191;

pub(super) fn open(path: &Path) -> Result<File> {
    OpenOptions::new().read(true).write(true).open(path)
}

pub(super) fn read(file: &File, offsets: impl Iterator<Item = u64>, data: &mut [u8]) -> Result<()> {
    let mut stream = BufReader::with_capacity(BUFFER_BYTES, file);
    for offset in offsets {
        stream.seek(SeekFrom::Start(offset))?;
        stream.read_exact(data)?;
    }
    Ok(())
}

pub(super) fn write(
    mut file: &File,
    offsets: impl Iterator<Item = u64>,
    data: &[u8],
) -> Result<()> {
    for offset in offsets {
        file.seek(SeekFrom::Start(offset))?;
        let written = file.write_vectored(&[IoSlice::new(&[]), IoSlice::new(data)])?;
        file.write_all(&data[written..])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_written_and_read_at_their_offsets() {
        let temporary = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(temporary.path(), b"........").unwrap();
        let file = open(temporary.path()).unwrap();
        write(&file, [6, 2].into_iter(), b"ab").unwrap();
        assert_eq!(std::fs::read(temporary.path()).unwrap(), b"..ab..ab");

        let mut data = [0; 2];
        read(&file, [6, 1].into_iter(), &mut data).unwrap();
        assert_eq!(&data, b".a");
        assert!(read(&file, [7].into_iter(), &mut data).is_err());
    }
}
