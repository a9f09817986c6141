//! A checksum of all keys and values of a snapshot, which depends on neither their order nor the
//! number of partitions. A backup stores it, and `verify --restore` computes it from the restored node.
//!
//! It is the sum of the records' hashes. A row that changes during a backup can be read twice, so the
//! hashes of a partition's first pass are kept until its second pass has ended.

use std::collections::HashSet;
use std::io::{BufReader, BufWriter, Read, Seek, Write};

use dbos_operation::{Result, cannot};
use kernel_api::records::Record;
use serde::{Deserialize, Serialize};
use tempfile::SpooledTempFile;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

/// Further hashes go to an unnamed file.
const MEMORY_BYTES: usize = 32 << 20;
const ACTION: &str = "keep checksums in a temporary file";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    pub records: u64,
    sum: u64,
}

impl Checksum {
    fn add(&mut self, hash: u128) {
        self.records += 1;
        self.sum = self.sum.wrapping_add(hash as u64);
    }
}

pub struct Summer {
    pub total: Checksum,
    unchanged: BufWriter<SpooledTempFile>,
    unchanged_count: u64,
    replaced: HashSet<u128>,
}

impl Default for Summer {
    fn default() -> Self {
        Self {
            total: Checksum::default(),
            unchanged: BufWriter::new(SpooledTempFile::new(MEMORY_BYTES)),
            unchanged_count: 0,
            replaced: HashSet::new(),
        }
    }
}

fn hash(record: Record<'_>) -> u128 {
    xxh3_128_with_seed(record.value, xxh3_64(record.key))
}

impl Summer {
    pub fn add_unchanged(&mut self, record: Record<'_>) -> Result<()> {
        self.unchanged_count += 1;
        let hash = hash(record).to_be_bytes();
        self.unchanged.write_all(&hash).map_err(cannot(ACTION))
    }

    pub fn add_replaced(&mut self, record: Record<'_>) {
        self.replaced.insert(hash(record));
    }

    /// Adds each record since the last call to the total, once.
    pub fn end_partition(&mut self) -> Result<()> {
        self.unchanged.rewind().map_err(cannot(ACTION))?;
        let mut hashes = BufReader::new(self.unchanged.get_mut());
        for _ in 0..std::mem::take(&mut self.unchanged_count) {
            let mut bytes = [0; 16];
            hashes.read_exact(&mut bytes).map_err(cannot(ACTION))?;
            let hash = u128::from_be_bytes(bytes);
            self.replaced.remove(&hash);
            self.total.add(hash);
        }
        self.replaced.drain().for_each(|hash| self.total.add(hash));
        self.unchanged.rewind().map_err(cannot(ACTION))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each partition has the keys of its two passes.
    fn checksum(partitions: &[(&[u8], &[u8])]) -> Checksum {
        let mut summer = Summer::default();
        let record = |key| Record {
            slot: 0,
            key: std::slice::from_ref(key),
            value: b"value",
        };
        for (unchanged, replaced) in partitions {
            for key in *unchanged {
                summer.add_unchanged(record(key)).unwrap();
            }
            for key in *replaced {
                summer.add_replaced(record(key));
            }
            summer.end_partition().unwrap();
        }
        summer.total
    }

    #[test]
    fn only_the_set_of_records_counts() {
        let plain = checksum(&[(b"abcde", b"")]);
        assert_eq!(plain.records, 5);
        assert_eq!(checksum(&[(b"cde", b"dad"), (b"b", b"b")]), plain);
        assert_ne!(checksum(&[(b"abcdf", b"")]), plain);
    }
}
