//! Chunks: the files that hold a backup's data. Each is named by its SHA-256.
//!
//! The keys decide where a chunk ends. Unchanged rows therefore form the same chunks in the next
//! backup, whatever has changed around them, and are not stored again.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use dbos_operation::{Failure, Result};
use dbos_text::escape;
use kernel_api::records::Record;
use sha2::{Digest, Sha256};

use crate::directory::{Directory, PARTIAL_CHUNK, at};

/// After the minimum, a chunk ends within `SPACING_BYTES` on average.
const CHUNK_BYTES_MIN: usize = 64 << 10;
const SPACING_BYTES: u64 = 192 << 10;
/// Only a chunk with a single record, or with the catalogue, is larger.
const CHUNK_BYTES_MAX: usize = 1 << 20;
/// No chunk is this large, so a manifest cannot make a reader allocate more.
pub const FILE_BYTES_MAX: u64 = 32 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Chunk {
    /// 64 hexadecimal digits.
    pub checksum: String,
    pub bytes: u64,
}

pub fn checksum(data: &[u8]) -> String {
    hex::encode(Sha256::digest(data))
}

pub fn damaged(path: &Path, cause: &str) -> Failure {
    Failure::new(format!("damaged backup: {} {cause}", escape::path(path)))
        .hint("use another copy of the directory, or another backup in it with --number")
}

impl Chunk {
    /// Writes `data` unless the directory has an intact copy. Also returns true if it has written.
    pub fn store(directory: &Directory, data: &[u8]) -> Result<(Self, bool)> {
        let chunk = Self {
            checksum: checksum(data),
            bytes: data.len() as u64,
        };
        let path = directory.chunk_path(&chunk.checksum);
        if chunk.read_file(&path).is_ok_and(|stored| stored == data) {
            return Ok((chunk, false));
        }
        let mut file = directory.create_partial(PARTIAL_CHUNK)?;
        at(&path, file.write_all(data))?;
        directory.publish(&file, PARTIAL_CHUNK, &path)?;
        Ok((chunk, true))
    }

    /// Reads the data and checks it.
    pub fn load(&self, directory: &Directory) -> Result<Vec<u8>> {
        let path = directory.chunk_path(&self.checksum);
        let data = match self.read_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(damaged(&path, "is missing"));
            }
            read => at(&path, read)?,
        };
        if data.len() as u64 != self.bytes {
            return Err(damaged(&path, "has the wrong size"));
        }
        match checksum(&data) == self.checksum {
            true => Ok(data),
            false => Err(damaged(&path, "does not match its checksum")),
        }
    }

    /// Reads one byte more than expected, to notice a longer file.
    fn read_file(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut data = Vec::with_capacity(self.bytes as usize + 1);
        let mut file = File::open(path)?.take(self.bytes + 1);
        file.read_to_end(&mut data)?;
        Ok(data)
    }
}

/// Collects records into chunks.
#[derive(Default)]
pub struct Chunker {
    data: Vec<u8>,
    is_complete: bool,
}

impl Chunker {
    /// Returns the chunk before `record`, if the record starts a new one.
    pub fn push(&mut self, record: Record<'_>) -> Option<Vec<u8>> {
        let is_cut = self.is_complete || self.data.len() + record.bytes() > CHUNK_BYTES_MAX;
        let complete = if is_cut { self.take() } else { None };
        record.append_to(&mut self.data);
        self.is_complete = self.data.len() >= CHUNK_BYTES_MIN
            && hash(record.key) % SPACING_BYTES < record.bytes() as u64;
        complete
    }

    /// Ends the current chunk. None if it is empty.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        Some(std::mem::take(self).data).filter(|data| !data.is_empty())
    }
}

/// FNV-1a with a final mix. Another function would cost one full backup, and nothing else.
fn hash(key: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let hash = key.iter().fold(0xcbf2_9ce4_8422_2325, step);
    (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunks_of(keys: impl Iterator<Item = u32>) -> Vec<Vec<u8>> {
        let mut chunker = Chunker::default();
        let push = |key: u32| {
            chunker.push(Record {
                slot: 0,
                key: &key.to_be_bytes(),
                value: &[7; 100],
            })
        };
        let mut chunks: Vec<_> = keys.filter_map(push).collect();
        chunks.extend(chunker.take());
        chunks
    }

    #[test]
    fn deleting_records_changes_only_nearby_chunks() {
        let before = chunks_of(0..100_000);
        let after = chunks_of((0..100_000).filter(|key| !(5000..5100).contains(key)));
        assert!((25..=70).contains(&before.len()), "{}", before.len());
        assert!(before.iter().all(|chunk| chunk.len() <= CHUNK_BYTES_MAX));
        let new = after.iter().filter(|chunk| !before.contains(chunk));
        assert!((1..=3).contains(&new.count()));
    }
}
