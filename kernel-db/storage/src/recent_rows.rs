//! Walks the [recent](crate::recent) rows in key order: single changes over sorted runs.

use std::cmp::Ordering;
use std::collections::btree_map::Range;
use std::iter::Peekable;

use bytes::Bytes;
use kernel_base::sort_key::SortKey;

use crate::recent::Slot;
use crate::sorted_run::{RunRow, RunRows};
use crate::state::Versioned;

/// A current row, or its deletion.
#[derive(Clone, Copy)]
pub(crate) enum CurrentRow<'r> {
    Single(&'r Bytes, Option<&'r Versioned>),
    InRun(RunRow<'r>),
    /// In RocksDB. [`RecentRows`] has none of these.
    Stored(RunRow<'r>),
}

impl<'r> CurrentRow<'r> {
    #[inline]
    pub fn key(self) -> &'r [u8] {
        match self {
            Self::Single(key, _) => key,
            Self::InRun(row) | Self::Stored(row) => row.key,
        }
    }

    /// The commit timestamp and the value. None for a deletion.
    #[inline]
    pub fn version(self) -> Option<(u64, &'r [u8])> {
        match self {
            Self::Single(_, row) => row.map(|row| (row.ts, &row.value[..])),
            Self::InRun(row) | Self::Stored(row) => Some((row.ts, row.value?)),
        }
    }

    /// None for a deletion.
    pub fn to_row(self) -> Option<(Bytes, Versioned)> {
        match self {
            Self::Single(key, row) => row.map(|row| (key.clone(), row.clone())),
            Self::InRun(row) | Self::Stored(row) => {
                let version = row.to_versioned()?;
                Some((Bytes::copy_from_slice(row.key), version))
            }
        }
    }
}

pub(crate) struct RecentRows<'r> {
    singles: Range<'r, SortKey, Slot>,
    /// A single change that waits for earlier rows of the runs.
    waiting: Option<CurrentRow<'r>>,
    /// In the direction of the walk.
    runs: Option<Peekable<RunRows<'r>>>,
    reverse: bool,
}

impl<'r> RecentRows<'r> {
    pub fn new(
        singles: Range<'r, SortKey, Slot>,
        runs: Option<RunRows<'r>>,
        reverse: bool,
    ) -> Self {
        Self {
            singles,
            waiting: None,
            runs: runs.map(Iterator::peekable),
            reverse,
        }
    }

    #[inline]
    fn next_single(&mut self) -> Option<CurrentRow<'r>> {
        let (key, slot) = if self.reverse {
            self.singles.next_back()?
        } else {
            self.singles.next()?
        };
        Some(CurrentRow::Single(key.bytes(), slot.row.as_ref()))
    }
}

impl<'r> Iterator for RecentRows<'r> {
    type Item = CurrentRow<'r>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let single = self.waiting.take().or_else(|| self.next_single());
        let Some(runs) = &mut self.runs else {
            return single;
        };
        let order = match (runs.peek(), single) {
            (None, _) => Ordering::Greater,
            (_, None) => Ordering::Less,
            (Some(row), Some(single)) if self.reverse => single.key().cmp(row.key),
            (Some(row), Some(single)) => row.key.cmp(single.key()),
        };
        let in_run = runs.next_if(|_| order.is_le());
        if order.is_ge() {
            return single;
        }
        self.waiting = single;
        in_run.map(CurrentRow::InRun)
    }
}
