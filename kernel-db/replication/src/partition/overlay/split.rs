//! Rows whose large value is copied only once, from the request into the log entry.
//!
//! A blind write of a large row gives the overlay a [`SplitRow`]. A read joins its parts. The overlay
//! drops the row when its entry is applied, because the value pins the request's buffer. A later read
//! finds the row in the state store, and caches it as any other.

use std::sync::Arc;

use bytes::Bytes;

use super::{Overlay, table_of};
use kernel_base::transaction::SplitRow;
use kernel_storage::StateStore;

/// A row as the overlay holds it.
#[derive(Clone, Debug)]
pub(crate) enum Row {
    Whole(Bytes),
    Split(Arc<SplitRow>),
}

impl Row {
    #[inline]
    pub(crate) fn length(&self) -> usize {
        match self {
            Self::Whole(row) => row.len(),
            Self::Split(row) => row.length(),
        }
    }

    #[inline]
    pub(crate) fn to_bytes(&self) -> Bytes {
        match self {
            Self::Whole(row) => row.clone(),
            Self::Split(row) => row.joined(),
        }
    }

    #[inline]
    pub(crate) fn as_whole(&self) -> Option<&Bytes> {
        match self {
            Self::Whole(row) => Some(row),
            Self::Split(_) => None,
        }
    }
}

impl<S: StateStore> Overlay<S> {
    /// The form in which the overlay holds a new row. A row that is cached stays so.
    pub(super) fn admit_split(&self, key: &[u8], row: Arc<SplitRow>) -> Row {
        if self.resident(key).is_some() {
            Row::Whole(row.joined())
        } else {
            Row::Split(row)
        }
    }

    /// Drops the split rows of `keys` that the state store has applied.
    pub(super) fn drop_split(&mut self, keys: Vec<Bytes>) {
        let applied = self.batch_applied;
        for key in keys {
            let Ok(id) = table_of(&key) else {
                continue;
            };
            let slot = self.tables.get(&id).and_then(|table| table.slot(&key));
            if !slot.is_some_and(|s| s.batch <= applied && matches!(s.value, Some(Row::Split(_)))) {
                continue;
            }
            self.make_partial(id);
            if let Some(table) = self.tables.get_mut(&id) {
                table.evict_key(&key);
            }
        }
        // Tombstones may have been added.
        self.bytes_bound = usize::MAX;
    }
}
