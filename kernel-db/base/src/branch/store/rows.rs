//! Reads, writes and locks by key. They go to the delta's keys.

use bytes::Bytes;

use super::BranchStore;
use crate::branch::registry::HOME;
use crate::branch::{Mode, Space, row_of};
use crate::error::Result;
use crate::heartbeats::Heartbeats;
use crate::journal::Entry;
use crate::locks::WaitPolicy;
use crate::pushdown::Pushdown;
use crate::scratch::ScratchFile;
use crate::sequence::{Position, Series};
use crate::transaction::{
    Dropped, NewKey, Property, Purpose, RowLock, RowWrite, Scan, Slot, SlotKey, Store, StoreKind,
    StoreMode, no_branches, read_only,
};

type Bounds = (Vec<u8>, Vec<u8>);

impl BranchStore<'_> {
    /// The ranges that have a place in the delta, each with that place.
    fn range_places<'s>(&self, ranges: &[Scan<'s>]) -> Vec<(Scan<'s>, Bounds)> {
        let place =
            |scan: &Scan<'s>| Some((*scan, self.lane(scan.from)?.range(scan.from, scan.to)));
        ranges.iter().filter_map(place).collect()
    }

    fn new_place(&self, new: &NewKey) -> Result<NewKey> {
        let Some(lane) = self.writable_lane(&new.key)? else {
            return Ok(new.clone());
        };
        Ok(NewKey {
            key: lane.key(&new.key).into(),
            end: new
                .end
                .as_ref()
                .map(|end| lane.range(&new.key, end).1.into()),
            slot: new.slot,
        })
    }

    fn lock_and_get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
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

    fn delete(&mut self, key: &[u8], place: &[u8], slot: Option<Slot>) -> Result<()> {
        self.trunk.set(StoreMode::AcceptHeads(true));
        let base = self.base_row(key, slot);
        self.trunk.set(StoreMode::AcceptHeads(false));
        let write = match base? {
            Some(_) => RowWrite::Put(self.writer.sign(None)),
            None => {
                // A key that a program inserts and deletes again is a lock, which leaves no write.
                if self.mode(key) == Mode::Plain && key[size_of::<u32>()..].starts_with(&[0, 0]) {
                    self.note_read(key, &[]);
                }
                RowWrite::Delete
            }
        };
        self.trunk.write(place, slot, write)
    }
}

fn scans<'s>(places: &'s [(Scan<'s>, Bounds)]) -> Vec<Scan<'s>> {
    let moved = places
        .iter()
        .map(|(scan, (from, to))| Scan { from, to, ..*scan });
    moved.collect()
}

#[deny(clippy::missing_trait_methods)]
impl Store for BranchStore<'_> {
    fn kind(&self) -> StoreKind {
        self.trunk.kind()
    }

    fn has(&self, property: Property<'_>) -> bool {
        match property {
            Property::AllowsBlindWrites
            | Property::Prefetches
            | Property::SharesLookups
            | Property::SeesOneMoment
            | Property::MayBeLocked => self.trunk.has(property),
            // The delta's index entries fit the base's rows, but not always the trunk's.
            Property::ReadsApart => self.trunk.has(property) || self.reads_present,
            // A right that the trunk has revoked since the base must not open rows of the branch.
            Property::IsPast => !self.reads_present,
            Property::MayPushDown(table) => {
                let delta = Property::MayPushDown(self.branch.users_lane().0);
                self.modes.of(table) == Mode::Plain && self.trunk.has(delta)
            }
            Property::HasRead(key, slot) => (self.lane(key))
                .is_some_and(|lane| self.trunk.has(Property::HasRead(&lane.key(key), slot))),
        }
    }

    fn set(&mut self, mode: StoreMode) {
        match mode {
            StoreMode::WriteAs(writer) => self.writer = writer,
            StoreMode::SkipReads => self.log = None,
            StoreMode::AcceptHeads(_)
            | StoreMode::ReadNewest(_)
            | StoreMode::ExpectRows(_)
            | StoreMode::KeepLeases { .. } => {
                self.trunk.set(mode);
            }
        }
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
        if self.trunk.has(Property::ReadsApart) {
            self.unlocked.insert(Bytes::copy_from_slice(key));
        }
        self.base_row(key, slot)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        match self.lane(scan.from) {
            Some(lane) => self.scan_both(lane, scan, false, out),
            None => self.on_trunk(|trunk| trunk.scan(scan, out)),
        }
    }

    fn get_common(&mut self, key: &'static [u8]) -> Result<Option<Bytes>> {
        self.get(key, None)
    }

    fn get_for(
        &mut self,
        purpose: Purpose,
        key: &[u8],
        slot: Option<Slot>,
    ) -> Result<Option<Bytes>> {
        match purpose {
            Purpose::Look | Purpose::Unrecorded => self.get(key, slot),
            Purpose::Write => self.lock_and_get(key, slot),
            Purpose::Counter => self.trunk.get_for(purpose, key, slot),
            Purpose::Base(_) => Err(no_branches()),
        }
    }

    fn scan_for(
        &mut self,
        purpose: Purpose,
        scan: Scan<'_>,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        match (purpose, self.lane(scan.from)) {
            (Purpose::Base(_), _) => Err(no_branches()),
            (Purpose::Write, Some(lane)) => self.scan_both(lane, scan, true, out),
            _ => self.scan(scan, out),
        }
    }

    fn announce(&mut self, purpose: Purpose, keys: &[SlotKey], ranges: &[Scan<'_>]) -> Result<()> {
        let keys = if purpose == Purpose::Write {
            self.find_base_ends(keys)?;
            self.places(keys)?
        } else {
            let place = |(key, slot): &SlotKey| Some((self.lane(key)?.key(key).into(), *slot));
            keys.iter().filter_map(place).collect()
        };
        let ranges = self.range_places(ranges);
        self.trunk.announce(purpose, &keys, &scans(&ranges))
    }

    fn guesses(&self) -> usize {
        self.trunk.guesses()
    }

    fn pushdown(&mut self) -> Option<&mut dyn Pushdown> {
        self.trunk.pushdown()?.enter_branch(self.branch);
        (!self.reads_present).then_some(self)
    }

    fn switch_time(&mut self) -> Result<()> {
        self.reads_present = !self.reads_present;
        Ok(())
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        self.trunk.scratch_file()
    }

    fn write(&mut self, key: &[u8], slot: Option<Slot>, write: RowWrite) -> Result<()> {
        let Some(lane) = self.writable_lane(key)? else {
            return self.trunk.write(key, slot, write);
        };
        self.written.get_or_insert(slot.unwrap_or(self.home));
        let is_new = write.is_new();
        let Some(row) = write.into_value() else {
            return self.delete(key, &lane.key(key), slot);
        };
        // A mount must go on to update its own rows.
        self.has_grown |= is_new || self.mode(key).is_merged();
        self.unlocked.remove(key);
        // A new row may replace a tombstone.
        self.trunk
            .put(&lane.key(key), self.writer.sign(Some(&row)), slot)
    }

    fn insert(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>) -> Result<bool> {
        if self.lock_and_get(key, slot)?.is_some() {
            return Ok(false);
        }
        self.write(key, slot, RowWrite::PutNew(row)).map(|()| true)
    }

    /// The base must stay as it is.
    fn drop_range(&mut self, _from: &[u8], _to: &[u8], _: Dropped) -> Result<()> {
        Err(read_only())
    }

    fn write_note(&mut self, space: Space, key: &[u8], value: Bytes) -> Result<()> {
        self.written = HOME;
        self.has_grown = true;
        let key = self.branch.services_lane().key_in(space, key);
        self.trunk.put(&key, value, HOME)
    }

    fn savepoint(&mut self) -> usize {
        self.trunk.savepoint()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        self.trunk.rollback_to(savepoint);
    }

    fn will_lock(&mut self, lock: Option<RowLock>) -> Option<RowLock> {
        self.trunk.will_lock(lock)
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

    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        self.trunk.lock_advisory(key, slot, lock)
    }

    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        if rows.iter().any(|(key, _)| self.lane(key).is_none()) {
            return rows
                .iter()
                .map(|(key, slot)| self.get(key, *slot))
                .collect();
        }
        let in_delta = self.trunk.get_referenced(&self.places(rows)?)?;
        let row = |(in_delta, (key, slot)): (Option<Bytes>, &(Bytes, Option<Slot>))| match in_delta
        {
            Some(value) => Ok(row_of(value)),
            None => self.base_row(key, *slot),
        };
        in_delta.into_iter().zip(rows).map(row).collect()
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

    /// All numbers come from the trunk, so that no two branches get the same one.
    fn draw(&mut self, key: &[u8], slot: Slot) -> Result<u64> {
        self.trunk.draw(key, slot)
    }

    fn next_value(&mut self, key: &[u8], slot: Slot, series: Series) -> Result<Option<i64>> {
        self.trunk.next_value(key, slot, series)
    }

    fn set_position(&mut self, key: &[u8], slot: Slot, position: Position) -> Result<()> {
        self.trunk.set_position(key, slot, position)
    }

    /// A write has its event when it is merged.
    fn journal_writes(&mut self, _: Entry<'_>, _: (u64, u64), _: Slot, _: bool) -> Result<()> {
        Ok(())
    }

    /// A read in a branch discloses real rows.
    fn journal_reads(&mut self, entry: Entry<'_>) -> bool {
        self.trunk.journal_reads(entry)
    }

    fn heartbeats(&mut self) -> Option<&mut Heartbeats> {
        self.trunk.heartbeats()
    }
}
