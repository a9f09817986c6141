//! Keeps the overlay within `overlay_bytes_max`: passes over its largest table that evict the
//! oldest rows, a few with each transaction.

use bytes::Bytes;

use super::table::{LEFT, Residency, RowKey, Table};
use super::{Overlay, table_of};
use crate::partition::runs::Run;
use kernel_storage::StateStore;

/// Slots looked at per transaction while rows are evicted: so many that a pass is done soon, few enough not to be felt.
const EVICT_STEP: usize = 128;
/// The same for each row that the transaction has written: large ones must not outrun eviction.
const EVICT_PER_ROW: usize = 16;
/// Slots dropped for each written row. Dropping costs far more than looking, and after a long apply
/// all slots are old.
const DROPPED_PER_ROW: usize = 4;

/// In a shortage of memory, the overlay shrinks to this fraction of its bound.
const SHORTAGE_DIVISOR: usize = 8;
/// The steps of one tick in a shortage, each as for this many written rows: a few milliseconds.
const SHORTAGE_STEPS: usize = 16;
const SHORTAGE_STEP_ROWS: usize = 128;

/// One pass over a table that evicts its oldest rows. Rows of one age lie together in memory: with all of them gone, the allocator has
/// whole pages to give, where rows evicted one by one would leave holes all over, each cold when it is filled.
#[derive(Debug)]
pub(crate) struct Eviction {
    pub(crate) table: u32,
    /// The next row to look at.
    cursor: Option<RowKey>,
    /// Rows of later batches stay.
    upto: u64,
}

impl<S: StateStore> Overlay<S> {
    /// Drops what is known of the keys of a run, because apply has written them directly. The
    /// overlay has no later write of them.
    pub(crate) fn forget(&mut self, run: &Run) {
        self.common = None;
        let Some(table) = self.tables.get_mut(&run.table) else {
            return;
        };
        table.has_lost_runs |= table.residency == Residency::Whole;
        self.make_partial(run.table);
        // Tombstones may have been added.
        self.bytes_bound = usize::MAX;
        let Some(table) = self.tables.get_mut(&run.table) else {
            return;
        };
        table.drop_filter();
        table.complete.remove(&run.span.from, &run.span.to);
        if table.range(&run.span.from, &run.span.to).next().is_some() {
            run.keys.iter().for_each(|key| table.set(key, None));
        }
    }

    /// A large commit has ended. The tables that were whole before it are loaded again on next use.
    pub(crate) fn reload_after_runs(&mut self) {
        for table in self.tables.values_mut() {
            if std::mem::take(&mut table.has_lost_runs) && table.residency == Residency::Partial {
                table.residency = Residency::Untried;
            }
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.tables.values().map(Table::bytes).sum()
    }

    pub(crate) fn filter_bytes(&self) -> usize {
        self.tables.values().map(Table::filter_bytes).sum()
    }

    /// Evicts some thousand rows between two transactions, because the node is short of memory.
    pub(crate) fn give_way(&mut self) {
        self.base_cache = Default::default();
        let bound = self.limits.overlay_bytes_max;
        self.limits.overlay_bytes_max = bound / SHORTAGE_DIVISOR;
        for _ in 0..SHORTAGE_STEPS {
            self.evict(SHORTAGE_STEP_ROWS);
        }
        self.limits.overlay_bytes_max = bound;
        self.tables.values_mut().for_each(Table::drop_filter);
    }

    /// The tables have grown by at most `bytes`.
    #[inline]
    pub(super) fn note_growth(&mut self, bytes: usize) {
        self.bytes_bound = self.bytes_bound.saturating_add(bytes);
    }

    #[inline]
    pub(super) fn is_over_bound(&mut self) -> bool {
        if self.bytes_bound > self.limits.overlay_bytes_max {
            self.bytes_bound = self.bytes();
        }
        self.bytes_bound > self.limits.overlay_bytes_max
    }

    /// Once over the bound, evicts the oldest third of the largest table, which is partial from then on, or as much of it as gives a
    /// third of the memory back. Tables that were left go first, and whole. `written`: rows of the transaction that ends.
    ///
    /// A pass visits the whole table, so it frees a large share to make passes rare. It evicts the
    /// oldest rows because recent ones are the most likely to be read again.
    #[inline]
    pub(crate) fn evict(&mut self, written: usize) {
        if self.eviction.is_some() || self.is_over_bound() {
            self.evict_some(written);
        }
    }

    fn evict_some(&mut self, written: usize) {
        let max = self.limits.overlay_bytes_max;
        let pass = match self.eviction.take() {
            Some(pass) => pass,
            None => {
                let tables = self.tables.iter();
                let first = tables.max_by_key(|(id, t)| (t.evicted_upto == LEFT, t.bytes(), **id));
                let Some((&table, _)) = first else {
                    return;
                };
                self.make_partial(table);
                let evicted = self
                    .tables
                    .get(&table)
                    .map_or(0, |table| table.evicted_upto);
                let ages = self.batch_applied.saturating_sub(evicted);
                Eviction {
                    table,
                    cursor: None,
                    upto: self.batch_applied - ages + ages.div_ceil(3),
                }
            }
        };
        let Some(table) = self.tables.get_mut(&pass.table) else {
            return;
        };
        // Tombstones may have been added.
        self.bytes_bound = usize::MAX;
        let slots = |per_row| EVICT_STEP.max(written.saturating_mul(per_row));
        let limits = (slots(EVICT_PER_ROW), slots(DROPPED_PER_ROW));
        let cursor = table.evict(pass.cursor, limits, pass.upto);
        let bytes = self.bytes();
        if cursor.is_some() {
            if bytes > max - max / 3 {
                self.eviction = Some(Eviction { cursor, ..pass });
            }
        } else if let Some(table) = self.tables.get_mut(&pass.table) {
            // Still over the bound: most rows are young. The next pass takes all that is applied by now.
            table.evicted_upto = match bytes > max {
                true => self.batch_applied,
                false => pass.upto,
            };
        }
    }

    /// Deletions of a whole table that the state store has not applied get tombstones before its rows may go.
    pub(super) fn make_partial(&mut self, id: u32) {
        let Some(table) = self.tables.get_mut(&id) else {
            return;
        };
        if table.residency == Residency::Whole {
            table.make_partial(id, self.filter_bytes_max);
            let of_table = |key: &&Bytes| table_of(key).is_ok_and(|table| table == id);
            for batch in &self.inflight {
                for key in batch.deleted.iter().filter(of_table) {
                    table.entomb(key, batch.batch, 0);
                }
            }
            for (number, record) in self.records.iter().enumerate() {
                if of_table(&&record.key) {
                    table.entomb(&record.key, self.batch, number);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::partition::OverlayLimits;
    use kernel_base::transaction::{Dropped, RowWrite, Store};
    use kernel_storage::AppliedEntry;
    use kernel_storage::memory::MemState;

    const TABLE: u32 = 256;

    fn overlay(overlay_bytes_max: usize) -> Overlay<MemState> {
        let limits = OverlayLimits {
            overlay_bytes_max,
            ..OverlayLimits::default()
        };
        Overlay::new(Arc::new(MemState::new()), limits)
    }

    fn row(number: u32) -> Bytes {
        Bytes::from([TABLE.to_be_bytes(), [0; 4], number.to_be_bytes()].concat())
    }

    /// Puts a row of 100 bytes in a batch of its own, which is applied.
    fn put(overlay: &mut Overlay<MemState>, index: u64, number: u32) {
        put_at(overlay, index, row(number));
    }

    fn put_at(overlay: &mut Overlay<MemState>, index: u64, key: Bytes) {
        let mut view = overlay.begin();
        view.write(&key, None, RowWrite::Put(Bytes::from(vec![1; 100])))
            .unwrap();
        view.commit();
        let ops = overlay.close_batch(index);
        let entry = AppliedEntry {
            index,
            ts: index,
            ops,
            ..AppliedEntry::default()
        };
        overlay.store.apply(&[entry]).unwrap();
        overlay.applied(index);
    }

    fn has_all(overlay: &mut Overlay<MemState>, mut numbers: impl Iterator<Item = u32>) -> bool {
        let mut view = overlay.begin();
        numbers.all(|number| view.get(&row(number), None).unwrap().is_some())
    }

    #[test]
    fn memory_is_bounded_and_the_oldest_rows_go_first() {
        const ROWS: u32 = 10_000;
        const MAX: usize = 500_000;
        let mut overlay = overlay(MAX);
        // The newest row is the first in order of keys.
        for age in (0..ROWS).rev() {
            put(&mut overlay, u64::from(ROWS - age), age);
            // What a pass takes longer than one transaction comes on top.
            let bytes = overlay.stats().bytes;
            assert!(bytes < MAX + MAX / 20, "{bytes}");
        }
        let held = overlay.stats().rows as u32;
        assert!((900..2000).contains(&held), "{held} rows are held");
        assert!(has_all(&mut overlay, 0..held * 9 / 10));
        assert_eq!(overlay.store_reads(TABLE), 0, "new rows were evicted");
        assert!(has_all(&mut overlay, 0..ROWS));
        // Reads that were taken back, of more rows than there is room for.
        let bytes = overlay.stats().bytes;
        assert!(bytes < MAX + MAX / 20, "{bytes}");
    }

    #[test]
    fn one_transaction_drops_rows_in_proportion_to_its_writes() {
        const WRITTEN: usize = 100;
        let mut overlay = overlay(1 << 30);
        for number in 0..3000 {
            put(&mut overlay, u64::from(number) + 1, number);
        }
        overlay.limits.overlay_bytes_max = 1;
        overlay.evict(WRITTEN);
        assert_eq!(overlay.stats().rows, 3000 - WRITTEN * DROPPED_PER_ROW);
    }

    #[test]
    fn what_was_left_goes_before_rows_of_larger_tables() {
        const MAX: usize = 500_000;
        const OTHER: u32 = TABLE + 1;
        let mut overlay = overlay(MAX);
        let mut index = 0_u64;
        while overlay.stats().bytes < MAX / 3 {
            index += 1;
            let key = [&OTHER.to_be_bytes()[..], &[0; 4], &index.to_be_bytes()].concat();
            put_at(&mut overlay, index, key.into());
        }
        let mut view = overlay.begin();
        let (from, to) = (OTHER.to_be_bytes(), (OTHER + 1).to_be_bytes());
        view.drop_range(&from, &to, Dropped::CachedRows).unwrap();
        view.commit();
        let mut rows = 0;
        while overlay.eviction.is_none() {
            put(&mut overlay, index + 1 + u64::from(rows), rows);
            rows += 1;
        }
        for _ in 0..100 {
            overlay.begin().commit();
        }
        assert!(overlay.stats().bytes < MAX * 3 / 4);
        assert!(has_all(&mut overlay, 0..rows));
        assert_eq!(overlay.store_reads(TABLE), 0, "rows in use were evicted");
    }

    #[test]
    fn the_bound_holds_for_young_rows_after_many_batches() {
        const MAX: usize = 500_000;
        const BATCHES: u64 = 1_000_000;
        let mut overlay = overlay(MAX);
        for index in 1..BATCHES {
            overlay.close_batch(index);
            overlay.applied(index);
        }
        for number in 0..10_000 {
            put(&mut overlay, BATCHES + u64::from(number), number);
            let bytes = overlay.stats().bytes;
            assert!(bytes < MAX + MAX / 20, "{bytes}");
        }
    }

    #[test]
    fn a_table_that_is_loaded_again_while_it_is_evicted_keeps_its_rows() {
        let mut overlay = overlay(1 << 20);
        for number in 0..1000 {
            put(&mut overlay, u64::from(number) + 1, number);
        }
        overlay.eviction = Some(Eviction {
            table: TABLE,
            cursor: None,
            upto: u64::MAX,
        });
        overlay.load(TABLE).unwrap();
        overlay.limits.overlay_bytes_max = 1;
        overlay.begin().commit();
        assert!(has_all(&mut overlay, 0..1000));
    }
}
