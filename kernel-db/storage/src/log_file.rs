//! The layout of raft-engine's log files, as far as recovery needs it. raft-engine keeps its own
//! parser private.
//!
//! ```text
//! file:    magic (53) | version (8) | alignment (8, in version 2 only) | record ...
//! record:  length (7) | compression (1) | footer offset (8) | entries, CRC-32 | footer, CRC-32
//! ```
//!
//! Sizes are in bytes. Numbers are big-endian and checksums little-endian. A record without entries
//! has no checksum for them. In version 2 the footer's checksum is XORed with the file's sequence
//! number, which invalidates the old records of a recycled file.
//!
//! Both versions occur although the log is configured for version 2: raft-engine writes a header of
//! version 1 into a newest file whose header it cannot read.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use kernel_base::error::Result;
use raft_engine::internals::{FileId, FileNameExt, LogQueue};

use super::format::io_error;

const MAGIC: &[u8] = b"RAFT-LOG-FILE-HEADER-9986AB3E47F320B394C8E84916EB0ED5";
const HEADER_BYTES_V1: usize = MAGIC.len() + 8;
const HEADER_BYTES_V2: usize = HEADER_BYTES_V1 + 8;
/// A file of this length or less holds no record.
pub const HEADER_BYTES_MAX: usize = HEADER_BYTES_V2;
const RECORD_HEADER_BYTES: usize = 16;

/// New records go to the first queue. A purge copies old live records to the second.
pub const QUEUES: [LogQueue; 2] = [LogQueue::Append, LogQueue::Rewrite];

/// The header of a log file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Header {
    V1,
    V2 { alignment: u64 },
}

impl Header {
    /// `None` if the file does not begin with a complete header of a known version.
    pub fn read(path: &Path) -> io::Result<Option<Self>> {
        let mut bytes = Vec::new();
        let mut start = File::open(path)?.take(HEADER_BYTES_MAX as u64);
        start.read_to_end(&mut bytes)?;
        Ok(Self::parse(&bytes))
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let fields = bytes.strip_prefix(MAGIC)?;
        match be_u64(fields, 0)? {
            1 => Some(Self::V1),
            2 => be_u64(fields, 8).map(|alignment| Self::V2 { alignment }),
            _ => None,
        }
    }

    /// The offset of the first record.
    pub fn bytes(self) -> usize {
        match self {
            Self::V1 => HEADER_BYTES_V1,
            Self::V2 { .. } => HEADER_BYTES_V2,
        }
    }

    /// The intact records of file `id` that `records` begins with.
    pub fn intact_records(
        self,
        id: FileId,
        mut records: &[u8],
    ) -> impl Iterator<Item = Record<'_>> {
        let signature = match self {
            Self::V1 => 0,
            Self::V2 { .. } => id.seq as u32,
        };
        std::iter::from_fn(move || {
            let record = intact_record(records, signature)?;
            records = &records[record.length..];
            Some(record)
        })
    }
}

/// A record whose checksums match.
pub struct Record<'a> {
    /// Its bytes in the file.
    pub length: usize,
    /// Protobuf messages, one after another.
    pub entries: &'a [u8],
}

/// The record that `bytes` begins with.
fn intact_record(bytes: &[u8], signature: u32) -> Option<Record<'_>> {
    let length = usize::try_from(be_u64(bytes, 0)? >> 8).ok()?;
    let footer_offset = usize::try_from(be_u64(bytes, 8)?).ok()?;
    let entries = bytes.get(RECORD_HEADER_BYTES..footer_offset)?;
    let footer = bytes.get(footer_offset..length)?;
    let entries_match = entries.is_empty() || checksum_matches(entries, 0);
    let entries = &entries[..entries.len().saturating_sub(size_of::<u32>())];
    (entries_match && checksum_matches(footer, signature)).then_some(Record { length, entries })
}

fn checksum_matches(block: &[u8], signature: u32) -> bool {
    block.split_last_chunk().is_some_and(|(data, checksum)| {
        !data.is_empty() && crc32fast::hash(data) == u32::from_le_bytes(*checksum) ^ signature
    })
}

fn be_u64(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// The files of `queue` in `dir`, oldest first.
pub fn list(dir: &Path, queue: LogQueue) -> Result<Vec<FileId>> {
    let mut ids = Vec::new();
    for entry in fs::read_dir(dir).map_err(|e| io_error("read", dir, &e))? {
        let name = entry.map_err(|e| io_error("read", dir, &e))?.file_name();
        let id = name.to_str().and_then(FileId::parse_file_name);
        ids.extend(id.filter(|id| id.queue == queue));
    }
    ids.sort_by_key(|id| id.seq);
    Ok(ids)
}
