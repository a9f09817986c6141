//! Segments: the files that hold the changes between backups. docs/internals/backup.md has their format.
//!
//! A **stream** is an unbroken sequence of segments, numbered from 0. Each names the checksum of the one
//! before it, so a reader notices a missing or foreign file.

use dbos_operation::{Failure, Result};
use kernel_api::records::changes::Position;
use serde::{Deserialize, Serialize};

use crate::manifest::{Continued, time};
use crate::store::{SEGMENTS, Store, is_damage};

const MAGIC: &str = "dbos changes 1\n";
const CHECKSUM_BYTES: usize = 64;
const BYTES_MAX: usize = 1 << 30;
/// Segments in one folder. It keeps the listing that finds the last one short.
const FOLDER_SEGMENTS: u64 = 1000;
/// The fastest regular level, because the command may share its processors with the nodes.
pub const COMPRESSION_LEVEL: i32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentId {
    pub stream: u64,
    pub number: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Header {
    /// Every change up to this stamp is in this segment or an earlier one.
    pub covered: i64,
    /// Where each group's changes continue.
    pub positions: Vec<Position>,
    /// The checksum of the previous segment.
    pub previous: String,
    /// The size of the changes before compression.
    pub bytes: usize,
    /// The latest changes of the distance between the command's clock and the cluster's time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clock: Vec<ClockOffset>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct ClockOffset {
    /// The stamp from which it holds.
    pub since: i64,
    /// The lead of the command's clock.
    pub ahead_us: i64,
}

pub struct Segment {
    pub header: Header,
    pub checksum: String,
    pub changes: Vec<u8>,
}

impl SegmentId {
    pub fn name(self) -> String {
        format!(
            "{}/{:09}",
            folder(self.stream, self.number / FOLDER_SEGMENTS),
            self.number
        )
    }

    pub fn next(self) -> Self {
        Self {
            number: self.number + 1,
            ..self
        }
    }

    /// Reads the segment and checks it.
    pub fn load(self, store: &Store) -> Result<Segment> {
        let file = store.get(&self.name(), BYTES_MAX as u64)?;
        decode(store, &file)
            .ok_or_else(|| store.damaged(&self.name(), "does not match its checksum"))
    }
}

/// Returns the file and its checksum.
pub fn encode(store: &Store, header: &Header, changes: &[u8]) -> Result<(Vec<u8>, String)> {
    if changes.len() > BYTES_MAX / 2 {
        return Err(Failure::new(
            "one log entry has more changes than a segment can hold",
        ));
    }
    let mut file = format!("{MAGIC}{}\n", serde_json::json!(header)).into_bytes();
    file.extend(zstd::bulk::compress(changes, COMPRESSION_LEVEL)?);
    let checksum = store.checksum(&file);
    file.extend(checksum.as_bytes());
    Ok((file, checksum))
}

fn decode(store: &Store, file: &[u8]) -> Option<Segment> {
    let (content, expected) = file.split_last_chunk::<CHECKSUM_BYTES>()?;
    let checksum = Some(store.checksum(content)).filter(|own| own.as_bytes() == expected)?;
    let mut parts = content
        .strip_prefix(MAGIC.as_bytes())?
        .splitn(2, |byte| *byte == b'\n');
    let header: Header = serde_json::from_slice(parts.next()?).ok()?;
    let changes = zstd::bulk::decompress(parts.next()?, header.bytes.min(BYTES_MAX)).ok()?;
    Some(Segment {
        header,
        checksum,
        changes,
    })
}

/// Visits the segments after a backup, up to the one that covers `stamp`. The hint for damage names
/// the last moment before it.
pub fn walk(
    store: &Store,
    continued: Continued,
    stamp: i64,
    visit: &mut dyn FnMut(&Segment) -> Result<()>,
) -> Result<()> {
    let mut id = continued.first;
    let mut previous = None;
    let mut covered = i64::MIN;
    while covered < stamp {
        let segment = id.load(store).and_then(|segment| {
            if previous.is_some_and(|checksum| segment.header.previous != checksum) {
                return Err(store.damaged(&id.name(), "does not continue the segment before it"));
            }
            Ok(segment)
        });
        let segment = segment.map_err(|failure| {
            if !is_damage(&failure) || covered < continued.from {
                return failure;
            }
            failure.hint(format!(
                "the last moment before the damage is --to {}; or use another copy of the store",
                time(covered)
            ))
        })?;
        visit(&segment)?;
        id = id.next();
        covered = segment.header.covered;
        previous = Some(segment.checksum);
    }
    Ok(())
}

/// Fails unless the store lists every segment from `first` to just before the number `end`.
pub fn check_listed(store: &Store, first: SegmentId, end: u64) -> Result<()> {
    let mut listed = Vec::new();
    for number in first.number..end {
        if number == first.number || number % FOLDER_SEGMENTS == 0 {
            listed = numbers(store, &folder(first.stream, number / FOLDER_SEGMENTS))?;
        }
        if listed.binary_search(&number).is_err() {
            return Err(store.damaged(&SegmentId { number, ..first }.name(), "is missing"));
        }
    }
    Ok(())
}

/// Ascending.
pub fn streams(store: &Store) -> Result<Vec<u64>> {
    numbers(store, SEGMENTS)
}

pub fn last(store: &Store, stream: u64) -> Result<Option<SegmentId>> {
    for name in folders(store, stream)?.iter().rev() {
        if let Some(number) = numbers(store, name)?.pop() {
            return Ok(Some(SegmentId { stream, number }));
        }
    }
    Ok(None)
}

/// Removes the segments of a stream below the number `end`, and returns their count.
pub fn remove_before(store: &Store, stream: u64, end: u64) -> Result<usize> {
    let mut count = 0;
    for name in folders(store, stream)? {
        for number in numbers(store, &name)? {
            if number >= end {
                return Ok(count);
            }
            store.delete(&SegmentId { stream, number }.name())?;
            count += 1;
        }
    }
    Ok(count)
}

fn folder(stream: u64, index: u64) -> String {
    format!("{SEGMENTS}/{stream}/{index:06}")
}

fn folders(store: &Store, stream: u64) -> Result<Vec<String>> {
    let indexes = numbers(store, &format!("{SEGMENTS}/{stream}"))?;
    Ok(indexes
        .into_iter()
        .map(|index| folder(stream, index))
        .collect())
}

fn numbers(store: &Store, folder: &str) -> Result<Vec<u64>> {
    let mut numbers: Vec<u64> = store
        .list(folder)?
        .iter()
        .filter_map(|name| name.parse().ok())
        .collect();
    numbers.sort_unstable();
    Ok(numbers)
}
