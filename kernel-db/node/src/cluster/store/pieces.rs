//! Cuts the key range of one replica into pieces that several threads can scan.
//!
//! The cuts lie evenly between the first and the last stored key. That needs no statistics, and
//! suits serial keys, times and UUIDs. The cuts are round numbers, so they stay in place while a
//! table grows, and the column cache keeps its row groups.

use std::ops::Range;
use std::sync::LazyLock;

use bytes::Bytes;

use kernel_base::branch::table_of;
use kernel_base::error::Result;
use kernel_base::transaction::Scan;
use kernel_storage::{Reading, StateSnapshot};

/// One thread reads a smaller table within a few milliseconds.
const TABLE_BYTES_MIN: u64 = 4 << 20;

static PROCESSORS: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));

pub(super) fn of_range(
    state: &dyn StateSnapshot,
    ts: u64,
    range: Range<Bytes>,
) -> Result<Vec<Range<Bytes>>> {
    if *PROCESSORS == 1 || state.stored_bytes(table_of(&range.start)) < TABLE_BYTES_MIN {
        return Ok(vec![range]);
    }
    let mut ends = Vec::new();
    for reverse in [false, true] {
        let forward = Scan::forward(&range.start, &range.end, 1, None);
        let scan = Scan { reverse, ..forward };
        let mut found = Vec::new();
        state.scan_as(scan, Reading::at(ts, true), &mut found)?;
        ends.extend(found.pop().map(|(key, _)| key));
    }
    let [first, last] = &ends[..] else {
        return Ok(vec![range]);
    };
    let mut bounds = vec![range.start];
    bounds.extend(cuts(first, last, *PROCESSORS as u64));
    bounds.push(range.end);
    let pieces = bounds.array_windows();
    Ok(pieces.map(|[from, to]| from.clone()..to.clone()).collect())
}

/// Ascending keys above `first` and not above `last`. If there is room, they make between `parts`
/// and about twice as many pieces.
fn cuts(first: &[u8], last: &[u8], parts: u64) -> Vec<Bytes> {
    let common = first.iter().zip(last).take_while(|(a, b)| a == b).count();
    let number = |key: &[u8]| {
        let padded = key[common..].iter().copied().chain(std::iter::repeat(0));
        padded
            .take(size_of::<u64>())
            .fold(0, |number, byte| number << 8 | u64::from(byte))
    };
    let low = number(first);
    let high = number(last);
    let Some(shift) = (high.saturating_sub(low) / parts).checked_ilog2() else {
        return Vec::new();
    };
    let key = |step: u64| [&first[..common], &(step << shift).to_be_bytes()].concat();
    let keys = ((low >> shift) + 1..=high >> shift).map(key);
    keys.filter(|key| key[..] <= *last)
        .map(Bytes::from)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u64) -> Vec<u8> {
        [&b"table "[..], &number.to_be_bytes(), b" rest of key"].concat()
    }

    #[test]
    fn the_cuts_share_serial_keys_evenly_and_stay_while_the_table_grows() {
        let found = cuts(&key(1), &key(1_000_000), 4);
        let keys_before = |cut: &Bytes| {
            (1..=1_000_000)
                .step_by(1000)
                .filter(|n| key(*n) < *cut)
                .count()
        };
        let before: Vec<usize> = found.iter().map(keys_before).collect();
        assert_eq!(before, [132, 263, 394, 525, 656, 787, 918]);
        assert_eq!(cuts(&key(1), &key(1_010_000), 4), found);
    }

    #[test]
    fn every_cut_lies_between_the_first_and_the_last_key() {
        let keys: [&[u8]; 7] = [
            b"a",
            b"a\0",
            b"a\0\0\x01",
            b"ab",
            b"b",
            b"b\xff",
            &[0xff; 12],
        ];
        for (at, first) in keys.iter().enumerate() {
            for last in &keys[at..] {
                let found = cuts(first, last, 3);
                assert!(found.len() <= 7 && found.is_sorted());
                assert!(
                    found
                        .iter()
                        .all(|cut| **first < cut[..] && cut[..] <= **last)
                );
            }
        }
    }
}
