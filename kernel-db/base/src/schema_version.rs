//! The version row, which every group keeps. A schema change writes the system group's, and copies
//! it to the partitions that it concerns.
//!
//! The row holds the number of that schema change (u64). Then follow the most recent changes,
//! newest first, each as a count (u8) and the keys (u64) of the objects and names that it changed.
//! With these a partition can accept a plan that is a few versions old. The row knows no SQL: keys
//! are opaque numbers.

use bytes::{BufMut, Bytes};

/// The key that every change changes.
pub const EVERY_CHANGE: u64 = 0;

/// The version of a new cluster, which has no version row.
pub const FIRST_VERSION: u64 = 1;

/// Changes that the row describes. Nodes hear of a change within a round trip, so a few suffice.
const CHANGES_MAX: usize = 4;
/// A change of more keys invalidates all older plans at the partitions.
const KEYS_MAX: usize = 32;

/// The version in a version row.
#[inline]
pub fn version_of(row: Option<&[u8]>) -> u64 {
    let bytes = row.and_then(<[u8]>::first_chunk);
    bytes.map_or(FIRST_VERSION, |bytes| u64::from_be_bytes(*bytes))
}

/// The encoded changes of a row, newest first.
fn changes(row: Option<&[u8]>) -> impl Iterator<Item = &[u8]> {
    let mut rest = row.and_then(|row| row.get(8..)).unwrap_or_default();
    std::iter::from_fn(move || {
        let change;
        (change, rest) = rest.split_at_checked(1 + 8 * usize::from(*rest.first()?))?;
        Some(change)
    })
}

/// The row after one more change, of `keys`.
pub fn next_row(row: Option<&[u8]>, keys: &[u64]) -> Bytes {
    let mut next = (version_of(row) + 1).to_be_bytes().to_vec();
    if keys.len() <= KEYS_MAX {
        next.put_u8(keys.len() as u8);
        keys.iter().for_each(|key| next.put_u64(*key));
        let older = changes(row).take(CHANGES_MAX - 1);
        older.for_each(|change| next.put_slice(change));
    }
    next.into()
}

/// True if the row proves that no change after version `planned` concerns a key for which
/// `depends_on` is true.
pub fn is_unaffected(row: Option<&[u8]>, planned: u64, depends_on: impl Fn(u64) -> bool) -> bool {
    let mut changes = changes(row);
    (planned..version_of(row)).all(|_| {
        changes.next().is_some_and(|change| {
            let keys = change[1..]
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(u64::from_be_bytes);
            !keys.chain([EVERY_CHANGE]).any(&depends_on)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_accepted_while_the_row_shows_that_its_keys_are_unchanged() {
        let mut row = None::<Bytes>;
        for key in 12..=17 {
            row = Some(next_row(row.as_deref(), &[key, 100]));
        }
        let accepts = |planned, key| is_unaffected(row.as_deref(), planned, |k| k == key);
        assert_eq!(version_of(row.as_deref()), 7);
        assert!(accepts(7, 17) && accepts(7, EVERY_CHANGE));
        assert!(accepts(5, 15) && !accepts(4, 15) && !accepts(6, EVERY_CHANGE));
        assert!(accepts(3, 99) && !accepts(2, 99));
        let large = next_row(row.as_deref(), &[5; KEYS_MAX + 1]);
        assert!(!is_unaffected(Some(&large), 7, |_| false));
    }
}
