//! Removes from the cache what was read under the locks that a ROLLBACK TO releases.
//!
//! The client may have learnt from such a row, for example by a unique violation. At SERIALIZABLE
//! the row therefore joins the read set, and the commit validates what the lock no longer protects.

use bytes::Bytes;

use super::{Known, Range, rows_bytes};
use crate::txn::messages::{LockMode, Span};
use kernel_base::locks::ADVISORY;

enum Grant {
    /// With the mode of the lock before, and whether that was checked against the snapshot.
    Key((u32, Bytes), Option<(LockMode, bool)>),
    /// True if an earlier grant has locked a part of it.
    Range(Range, bool),
}

/// The grants since the first savepoint. Eviction bounds their number.
#[derive(Default)]
pub struct Grants {
    pub subtransaction: u32,
    /// The locks of this and earlier subtransactions stay until the transaction ends.
    pub pinned: u32,
    log: Vec<(u32, Grant)>,
    pub(super) has_released_reads: bool,
}

impl Grants {
    /// Called when the locks so far can no longer be told apart by their subtransactions.
    pub fn pin(&mut self) {
        self.pinned = self.subtransaction;
        self.clear();
    }

    pub(super) fn clear(&mut self) {
        self.log.clear();
    }
}

impl Known {
    fn is_releasable(&self) -> bool {
        self.grants.subtransaction > self.grants.pinned
    }

    pub(super) fn note_key_grant(&mut self, group: u32, key: &Bytes, mode: LockMode) {
        if !self.is_releasable() {
            return;
        }
        let place = (group, key.clone());
        let before = self.held.get(&place).map(|held| (held.mode, held.checked));
        if before.is_none_or(|(held, _)| held < mode) {
            self.grants
                .log
                .push((self.grants.subtransaction, Grant::Key(place, before)));
        }
    }

    pub(super) fn note_range_grant(&mut self, range: &Range) {
        if self.is_releasable() {
            let grant = Grant::Range(range.clone(), self.ranges.contains_key(range));
            self.grants.log.push((self.grants.subtransaction, grant));
        }
    }

    /// Undoes the grants from subtransaction `first` on.
    pub fn forget_since(&mut self, first: u32) {
        while let Some((_, grant)) = self.grants.log.pop_if(|(taker, _)| *taker >= first) {
            // A lock that was checked against the snapshot has shown nothing newer.
            let mut is_checked = false;
            let (group, span) = match grant {
                Grant::Key(place, before) => {
                    is_checked = self.held.get(&place).is_some_and(|held| held.checked);
                    self.restore_key(&place, before);
                    (place.0, Span::key(place.1))
                }
                Grant::Range(range, was_cached) => {
                    let freed = self
                        .ranges
                        .remove(&range)
                        .map_or(0, |cached| rows_bytes(&cached.rows));
                    self.kept = self.kept.saturating_sub(freed);
                    self.usage.has_evicted |= was_cached;
                    (range.group, Span::range(range.from, range.to))
                }
            };
            if self.is_validated() && !span.from.starts_with(ADVISORY) {
                self.grants.has_released_reads |= !is_checked;
                self.look_at(group, span);
            }
        }
    }

    fn restore_key(&mut self, place: &(u32, Bytes), before: Option<(LockMode, bool)>) {
        let Some(held) = self.held.get_mut(place) else {
            return;
        };
        if let Some(before) = before {
            (held.mode, held.checked) = before;
        } else {
            self.kept = self.kept.saturating_sub(held.bytes(&place.1));
            self.held.remove(place);
        }
    }
}
