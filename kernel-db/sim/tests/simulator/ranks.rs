//! Rows that are counted and added to, so that a range is read while others insert into it.
//!
//! Whoever adds a row first counts those that are there, and writes their number down. If two did not see each other, they hold the
//! same number: a phantom.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::check::{End, Known, Operation};
use super::load::{Job, RANGE, RANK, group_of, key, save, slot_of};
use kernel_base::error::Result;
use kernel_replication::partition::{Scan, Store};
use kernel_replication::txn::messages::Span;

/// Numbers of rows for one range.
const ROWS: u64 = 1 << 32;

/// All rows of a range. They lie in the group of the range's number.
pub fn span(range: u64) -> Span {
    let from = |range: u64| key((RANK, range * ROWS));
    Span::range(from(range), from(range + 1))
}

/// The row by which `op` adds to a range.
pub fn row(range: u64, op: u64, groups: u32) -> u64 {
    let first = range * ROWS + op * u64::from(groups);
    let here = |row: &u64| group_of(*row, groups) == group_of(range, groups);
    (first..).find(here).unwrap_or(first)
}

/// Counts the rows of all these ranges, and adds one.
pub fn add(ranges: &[u64], row: u64, store: &mut dyn Store) -> Result<Vec<u64>> {
    let mut found: Vec<(Bytes, Bytes)> = Vec::new();
    for range in ranges {
        let span = span(*range);
        let scan = Scan {
            from: &span.from,
            to: &span.to,
            reverse: false,
            limit: usize::MAX,
            slot: slot_of(*range),
        };
        store.scan(scan, &mut found)?;
    }
    let count = found.len() as u64;
    save(store, (RANK, row), &[count])?;
    Ok(vec![count])
}

/// Everybody was told the number that his row holds; and at the end, as in every snapshot, the rows of ranges that are counted
/// together hold each number once, from 0 on.
pub fn counted(operations: &[Operation], end: &End) -> Result<(), String> {
    let mut together = BTreeSet::new();
    let mut pictures = vec![&end.rows];
    for operation in operations {
        match (&operation.job, &operation.known) {
            (Job::Rank { ranges, row }, known) => {
                together.insert(ranges);
                let held = end.rows.get(&(RANK, *row));
                if matches!(known, Known::Done(told) if Some(told) != held) {
                    return Err(format!("the row holds {held:?}: {operation:?}"));
                }
            }
            (Job::Snapshot { rows, .. }, Known::Saw(_, picture))
                if rows.iter().any(|row| row.0 == RANGE) =>
            {
                pictures.push(picture);
            }
            _ => {}
        }
    }
    for (picture, ranges) in pictures
        .iter()
        .flat_map(|p| together.iter().map(|r| (*p, *r)))
    {
        let rows = picture.range((RANK, 0)..(RANK + 1, 0));
        let rows = rows.filter(|((_, row), _)| ranges.contains(&(row / ROWS)));
        let mut counts: Vec<u64> = rows.flat_map(|(_, held)| held.clone()).collect();
        counts.sort_unstable();
        if !counts.iter().copied().eq(0..counts.len() as u64) {
            return Err(format!("who added to {ranges:?} counted {counts:?}"));
        }
    }
    Ok(())
}
