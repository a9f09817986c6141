//! Finds the last version of each key among more changes than fit into memory.
//!
//! The spool divides the keys into buckets by their hash, and appends full blocks to one unnamed
//! temporary file. It then reduces one bucket at a time.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Seek, Write};
use std::os::unix::fs::FileExt;

use dbos_operation::{Failure, Result};
use kernel_api::records::changes::Change;

use crate::segments::COMPRESSION_LEVEL;

const BUCKETS: usize = 1024;
const BLOCK_BYTES: usize = 32 << 10;
const FILTER_BITS: usize = 1 << 29;
/// The stamp of a backup's own records. They replace no change, even if they are added later.
pub const BASE: u64 = 0;

/// The stamp and the value of each key. A deleted key has no value.
pub type Versions = BTreeMap<Vec<u8>, (u64, Option<Vec<u8>>)>;

pub struct Spool {
    file: File,
    buckets: Vec<Bucket>,
    hasher: RandomState,
    /// One bit for the hash of each key.
    filter: Vec<u8>,
}

#[derive(Clone, Default)]
struct Bucket {
    /// The offset and the size of each compressed block.
    written: Vec<(u64, usize)>,
    open: Vec<u8>,
}

impl Spool {
    pub fn new() -> Result<Self> {
        Ok(Self {
            file: temporary(tempfile::tempfile())?,
            buckets: vec![Bucket::default(); BUCKETS],
            hasher: RandomState::new(),
            filter: vec![0; FILTER_BITS / 8],
        })
    }

    fn hash(&self, key: &[u8]) -> usize {
        self.hasher.hash_one(key) as usize % FILTER_BITS
    }

    pub fn may_contain(&self, key: &[u8]) -> bool {
        let hash = self.hash(key);
        self.filter[hash / 8] & (1 << (hash % 8)) != 0
    }

    /// The changes of one key must arrive in order, and all before the first [`Self::pop`].
    pub fn add(&mut self, stamp: u64, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let hash = self.hash(key);
        self.filter[hash / 8] |= 1 << (hash % 8);
        let bucket = &mut self.buckets[hash % BUCKETS];
        Change::Stamp(stamp).append_to(&mut bucket.open);
        value
            .map_or(Change::Delete { key }, |value| Change::Put { key, value })
            .append_to(&mut bucket.open);
        if bucket.open.len() >= BLOCK_BYTES {
            let block = zstd::bulk::compress(&std::mem::take(&mut bucket.open), COMPRESSION_LEVEL)?;
            bucket
                .written
                .push((self.file.stream_position()?, block.len()));
            temporary(self.file.write_all(&block))?;
        }
        Ok(())
    }

    /// Removes and reduces one bucket.
    pub fn pop(&mut self) -> Result<Option<Versions>> {
        let Some(bucket) = self.buckets.pop() else {
            return Ok(None);
        };
        let mut versions = Versions::new();
        for (offset, bytes) in bucket.written {
            let mut block = vec![0; bytes];
            temporary(self.file.read_exact_at(&mut block, offset))?;
            reduce(&zstd::decode_all(&block[..])?, &mut versions)?;
        }
        reduce(&bucket.open, &mut versions)?;
        Ok(Some(versions))
    }
}

fn reduce(block: &[u8], versions: &mut Versions) -> Result<()> {
    let mut stamp = BASE;
    for change in Change::decode_all(block) {
        match change.map_err(Failure::new)? {
            Change::Stamp(ts) => stamp = ts,
            Change::Put { key, value } if stamp != BASE || !versions.contains_key(key) => {
                versions.insert(key.into(), (stamp, Some(value.into())));
            }
            Change::Delete { key } => {
                versions.insert(key.into(), (stamp, None));
            }
            _ => {}
        }
    }
    Ok(())
}

fn temporary<T>(result: io::Result<T>) -> Result<T> {
    result.map_err(|error| {
        Failure::of_file(&std::env::temp_dir(), &error)
            .hint("set TMPDIR to a directory with room for the changes")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_change_wins_across_blocks_and_over_the_base() {
        let mut spool = Spool::new().unwrap();
        for stamp in 1..=100 {
            spool
                .add(stamp, b"hot", Some(&[stamp as u8; 5000]))
                .unwrap();
        }
        spool.add(7, b"gone", None).unwrap();
        for key in ["hot", "gone", "cold"] {
            spool.add(BASE, key.as_bytes(), Some(b"base")).unwrap();
        }
        let all: Versions = std::iter::from_fn(|| spool.pop().unwrap())
            .flatten()
            .collect();
        let expected = [
            (BASE, Some(b"base".into())),
            (7, None),
            (100, Some(vec![100; 5000])),
        ];
        assert!(all.into_values().eq(expected));
    }
}
