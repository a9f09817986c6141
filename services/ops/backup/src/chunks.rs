//! Chunks: the files that hold a backup's data. Each is named by the checksum of its content.
//!
//! The keys decide where a chunk ends. Unchanged rows therefore form the same chunks in the next
//! backup, whatever has changed around them, and are not stored again.

use dbos_operation::Result;
use kernel_api::records::Record;

use crate::store::{CHUNKS, Store};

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

impl Chunk {
    pub fn name(&self) -> String {
        format!("{CHUNKS}/{}/{}", &self.checksum[..2], self.checksum)
    }

    /// Writes `data` unless the store has an intact copy. If it writes, it also returns the compressed size.
    pub fn store(store: &Store, data: &[u8]) -> Result<(Self, Option<u64>)> {
        let chunk = Self {
            checksum: store.checksum(data),
            bytes: data.len() as u64,
        };
        let stored = store.try_get(&chunk.name(), chunk.bytes)?.ok();
        if stored.and_then(|stored| chunk.expand(stored)).as_deref() == Some(data) {
            return Ok((chunk, None));
        }
        let compressed = zstd::bulk::compress(data, zstd::DEFAULT_COMPRESSION_LEVEL)?;
        let shorter = if compressed.len() < data.len() {
            &compressed[..]
        } else {
            data
        };
        store.put(&chunk.name(), shorter)?;
        Ok((chunk, Some(shorter.len() as u64)))
    }

    /// Reads the data and checks it.
    pub fn load(&self, store: &Store) -> Result<Vec<u8>> {
        let data = self.expand(store.get(&self.name(), self.bytes)?);
        data.filter(|data| store.checksum(data) == self.checksum)
            .ok_or_else(|| store.damaged(&self.name(), "does not match its checksum"))
    }

    /// A file is compressed if it is shorter than its content. So both formats can share chunks.
    fn expand(&self, stored: Vec<u8>) -> Option<Vec<u8>> {
        if stored.len() as u64 == self.bytes {
            return Some(stored);
        }
        zstd::bulk::decompress(&stored, self.bytes as usize).ok()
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
