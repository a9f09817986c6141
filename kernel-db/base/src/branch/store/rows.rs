//! Reads and writes by key.

use bytes::Bytes;

use super::BranchStore;
use crate::branch::{Mode, Space, Writer, row_of};
use crate::error::Result;
use crate::pushdown::Pushdown;
use crate::scratch::ScratchFile;
use crate::transaction::{RowStore, Scan, Slot, StoreKind};

type Bounds = (Vec<u8>, Vec<u8>);

impl BranchStore<'_> {
    /// The ranges that have a place in the delta, each with that place.
    fn range_places<'s>(&self, ranges: &[Scan<'s>]) -> Vec<(Scan<'s>, Bounds)> {
        let place = |own: &Scan<'s>| Some((*own, self.lane(own.from)?.range(own.from, own.to)));
        ranges.iter().filter_map(place).collect()
    }
}

fn scans<'s>(places: &'s [(Scan<'s>, Bounds)]) -> Vec<Scan<'s>> {
    let moved = places
        .iter()
        .map(|(own, (from, to))| Scan { from, to, ..*own });
    moved.collect()
}

impl RowStore for BranchStore<'_> {
    fn kind(&self) -> StoreKind {
        self.trunk.kind()
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        let Some(lane) = self.lane(key) else {
            return self.on_trunk(|trunk| trunk.get(key, slot));
        };
        self.has_read = true;
        if let Some(value) = self.trunk.get(&lane.key(key), slot)? {
            return Ok(row_of(value));
        }
        self.note_read(key, &[]);
        if self.trunk.reads_apart() {
            self.unlocked.insert(Bytes::copy_from_slice(key));
        }
        self.base_row(key, slot)
    }

    fn get_to_write(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        let Some(lane) = self.writable_lane(key)? else {
            return self.trunk.get_to_write(key, slot);
        };
        self.has_read = true;
        if let Some(value) = self.trunk.get_to_write(&lane.key(key), slot)? {
            return Ok(row_of(value));
        }
        // A free key gets a row, and the merge checks that as a write.
        Ok(self
            .base_row(key, slot)?
            .inspect(|_| self.note_read(key, &[])))
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        match self.lane(scan.from) {
            Some(lane) => self.scan_both(lane, scan, false, out),
            None => self.on_trunk(|trunk| trunk.scan(scan, out)),
        }
    }

    fn scan_to_write(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        match self.lane(scan.from) {
            Some(lane) => self.scan_both(lane, scan, true, out),
            None => self.scan(scan, out),
        }
    }

    fn accept_heads(&mut self, accepts: bool) {
        self.trunk.accept_heads(accepts);
    }

    fn allows_blind_writes(&self) -> bool {
        self.trunk.allows_blind_writes()
    }

    fn write_as(&mut self, writer: Writer) {
        self.writer = writer;
    }

    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.put_row(&key, value, None, false)
    }

    fn put_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.put_row(&key, value, slot, false)
    }

    fn put_new_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.put_row(&key, value, slot, true)
    }

    fn put_row(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>, is_new: bool) -> Result<()> {
        let Some(lane) = self.writable_lane(key)? else {
            return self.trunk.put_row(key, row, slot, is_new);
        };
        self.written.get_or_insert(slot.unwrap_or(self.home));
        // A mount must go on to update its own rows.
        self.has_grown |= is_new || self.mode(key).is_merged();
        self.unlocked.remove(key);
        // A new row may replace a tombstone.
        (self.trunk).put_row(&lane.key(key), self.writer.sign(Some(&row)), slot, false)
    }

    fn defer_notification(&mut self, order: &[u8], encoded: Bytes) -> Result<()> {
        let slot = crate::notifications::SLOT;
        (self.written, self.has_grown) = (Some(slot), true);
        let key = self
            .branch
            .services_lane()
            .key_in(Space::Notifications, order);
        self.trunk.put_row(&key, encoded, Some(slot), false)
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        self.delete_at(key, None)
    }

    fn delete_at(&mut self, key: &[u8], slot: Option<Slot>) -> Result<()> {
        let Some(lane) = self.writable_lane(key)? else {
            return self.trunk.delete_at(key, slot);
        };
        self.written.get_or_insert(slot.unwrap_or(self.home));
        self.trunk.accept_heads(true);
        let base = self.base_row(key, slot);
        self.trunk.accept_heads(false);
        match base? {
            Some(_) => (self.trunk).put_row(&lane.key(key), self.writer.sign(None), slot, false),
            None => self.trunk.delete_at(&lane.key(key), slot),
        }
    }

    fn expect(&mut self, keys: &[(Bytes, Option<Slot>)]) -> Result<()> {
        self.trunk.expect(&self.places(keys)?)
    }

    fn expect_ranges(&mut self, ranges: &[Scan<'_>]) -> Result<()> {
        self.trunk.expect_ranges(&scans(&self.range_places(ranges)))
    }

    fn prefetches(&self) -> bool {
        self.trunk.prefetches()
    }

    fn prefetch(&mut self, keys: &[(Bytes, Option<Slot>)], ranges: &[Scan<'_>]) -> Result<()> {
        let place = |(key, slot): &(Bytes, _)| Some((self.lane(key)?.key(key).into(), *slot));
        let keys = Vec::from_iter(keys.iter().filter_map(place));
        self.trunk
            .prefetch(&keys, &scans(&self.range_places(ranges)))
    }

    fn pushdown(&mut self) -> Option<&mut dyn Pushdown> {
        self.trunk.pushdown()?.enter_branch(self.branch);
        (!self.reads_present).then_some(self)
    }

    fn may_push_down(&self, table: u32) -> bool {
        self.modes.of(table) == Mode::Plain && self.trunk.may_push_down(self.branch.users_lane().0)
    }

    /// A right that the trunk has revoked since the base must not open rows of the branch.
    fn is_past(&self) -> bool {
        !self.reads_present
    }

    fn switch_time(&mut self) -> Result<()> {
        self.reads_present = !self.reads_present;
        Ok(())
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        self.trunk.scratch_file()
    }

    fn savepoint(&mut self) -> usize {
        self.trunk.savepoint()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        self.trunk.rollback_to(savepoint);
    }
}
