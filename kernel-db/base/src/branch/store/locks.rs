//! Locks, which are taken on the delta's keys.

use bytes::Bytes;

use super::BranchStore;
use crate::branch::row_of;
use crate::error::Result;
use crate::locks::{LockMode, WaitPolicy};
use crate::transaction::{LockStore, NewKey, RowLock, RowStore, Slot};

impl BranchStore<'_> {
    fn new_place(&self, new: &NewKey) -> Result<NewKey> {
        let Some(lane) = self.writable_lane(&new.key)? else {
            return Ok(new.clone());
        };
        Ok(NewKey {
            key: lane.key(&new.key).into(),
            end: (new.end.as_ref()).map(|end| lane.range(&new.key, end).1.into()),
            slot: new.slot,
        })
    }
}

impl LockStore for BranchStore<'_> {
    fn keep_leases(&mut self, holder: i64, numbers: Vec<i64>) {
        self.trunk.keep_leases(holder, numbers);
    }

    fn has_read(&self, key: &[u8], slot: Option<Slot>) -> bool {
        (self.lane(key)).is_some_and(|lane| self.trunk.has_read(&lane.key(key), slot))
    }

    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        if rows.iter().any(|(key, _)| self.lane(key).is_none()) {
            return rows
                .iter()
                .map(|(key, slot)| self.get(key, *slot))
                .collect();
        }
        let own = self.trunk.get_referenced(&self.places(rows)?)?;
        let row = |(own, (key, slot)): (Option<Bytes>, &(Bytes, Option<Slot>))| match own {
            Some(value) => Ok(row_of(value)),
            None => self.base_row(key, *slot),
        };
        own.into_iter().zip(rows).map(row).collect()
    }

    /// Where the base has no row, the delta has no tombstone, so it alone decides.
    fn may_check_late(&mut self, new: &NewKey) -> Result<bool> {
        if !self.trunk.may_check_late(&self.new_place(new)?)? {
            return Ok(false);
        }
        Ok(match new.range() {
            Some(range) => self.base_rows(range)?.is_empty(),
            None => self.base_row(&new.key, new.slot)?.is_none(),
        })
    }

    fn first_taken(&mut self, keys: &[NewKey]) -> Result<Option<usize>> {
        let places: Result<Vec<_>> = keys.iter().map(|new| self.new_place(new)).collect();
        self.trunk.first_taken(&places?)
    }

    fn sees_one_moment(&self) -> bool {
        self.trunk.sees_one_moment()
    }

    fn may_be_locked(&self) -> bool {
        self.trunk.may_be_locked()
    }

    fn lock_rows(&mut self, rows: &[(Bytes, Option<Slot>)], lock: RowLock) -> Result<Vec<bool>> {
        let places = self.places(rows)?;
        let mut granted = self.trunk.lock_rows(&places, lock)?;
        for (at, (place, slot)) in places.iter().enumerate() {
            // SKIP LOCKED has read the row without a lock. Its last writer has just held it.
            if lock.wait == WaitPolicy::SkipLocked
                && granted[at]
                && self.unlocked.contains(&rows[at].0)
            {
                granted[at] = self.on_trunk(|trunk| trunk.get(place, *slot))?.is_none();
            }
        }
        Ok(granted)
    }

    fn will_lock(&mut self, lock: Option<RowLock>) -> Option<RowLock> {
        self.trunk.will_lock(lock)
    }

    /// The delta's index entries fit the base's rows, but not always the trunk's.
    fn reads_apart(&self) -> bool {
        self.trunk.reads_apart() || self.reads_present
    }

    fn lock(
        &mut self,
        key: &[u8],
        slot: Option<Slot>,
        mode: LockMode,
        wait: WaitPolicy,
    ) -> Result<bool> {
        let row = (Bytes::copy_from_slice(key), slot);
        Ok(self.lock_rows(&[row], RowLock { mode, wait })? == [true])
    }

    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        self.trunk.lock_advisory(key, slot, lock)
    }
}
