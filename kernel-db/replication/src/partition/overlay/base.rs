//! Reads the base of a branch, or a row of a named snapshot, at a leader.
//!
//! The cached rows serve while their table, or the row itself, is unchanged since the base. Other
//! reads search the state store's history, and one run may make only a few of them.

use bytes::Bytes;

use super::base_cache::{BaseCache, Request};
use super::{Overlay, table_of};
use kernel_base::error::{Error, Restart, Result};
use kernel_base::transaction::Scan;
use kernel_storage::{Reading, StateStore};

/// The searches of the history in one run on an event loop.
pub(crate) const SEARCHES_MAX: u32 = 128;

/// Counts a search of the history.
pub(crate) fn count_search(searches: &mut u32) -> Result<()> {
    *searches += 1;
    if *searches > SEARCHES_MAX {
        return Err(Error::restart(
            Restart::TooLong,
            "the run reads many old rows",
        ));
    }
    Ok(())
}

impl<S: StateStore> Overlay<S> {
    fn is_unchanged_since(&self, id: u32, ts: u64) -> bool {
        let table = self.tables.get(&id);
        table.is_none_or(|table| table.written_batch <= self.batch_applied)
            && self.store.is_unchanged_since(id, ts)
    }

    /// The row at `ts`, which the state store has applied. With `heads`, it may return a head.
    pub(crate) fn base_row(
        &mut self,
        key: &[u8],
        (ts, heads): (u64, bool),
        searches: &mut u32,
    ) -> Result<Option<Bytes>> {
        let id = table_of(key)?;
        let slot = self.tables.get(&id).and_then(|table| table.slot(key));
        if let Some(slot) = slot.filter(|slot| (1..=ts).contains(&slot.version.ts())) {
            return Ok(slot.row());
        }
        if self.is_unchanged_since(id, ts) {
            let row = self.row(key, heads)?;
            // Apply may have added a large commit's rows meanwhile.
            if self.store.is_unchanged_since(id, ts) {
                return Ok(row);
            }
        }
        count_search(searches)?;
        Ok(self
            .store
            .get_as(key, Reading::at(ts, heads))?
            .map(|row| row.value))
    }

    /// As `base_row`, for a range.
    pub(crate) fn base_rows(
        &mut self,
        scan: Scan<'_>,
        (ts, heads): (u64, bool),
        searches: &mut u32,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let id = table_of(scan.from)?;
        if self.is_unchanged_since(id, ts) {
            let mut rows = Vec::new();
            self.rows(scan, heads, &mut rows)?;
            if self.store.is_unchanged_since(id, ts) {
                return Ok(rows);
            }
        }
        self.search_once(Request::new(scan, (ts, heads)), ts, |store| {
            count_search(searches)?;
            let mut rows = Vec::new();
            store.scan_as(scan, Reading::at(ts, heads).brief(true), &mut rows)?;
            Ok(Vec::from_iter(
                rows.into_iter().map(|(key, row)| (key, row.value)),
            ))
        })
    }

    /// As `StateSnapshot::get_near`, for a pinned stamp. None does not say that there was no row.
    pub(crate) fn near_row(&mut self, key: &[u8], ts: u64) -> Result<Option<Bytes>> {
        let slot = (self.tables.get(&table_of(key)?)).and_then(|table| table.slot(key));
        if let Some(slot) = slot.filter(|slot| (1..=ts).contains(&slot.version.ts())) {
            return Ok(slot.row());
        }
        // No scan has an empty end, so none shares this request.
        let request = Request::new(Scan::forward(key, &[], 1, None), (ts, false));
        let mut rows = self.search_once(request, ts, |store| {
            let row = store.get_near(key, ts)?;
            Ok(Vec::from_iter(row.map(|row| (Bytes::new(), row.value))))
        })?;
        Ok(rows.pop().map(|(_, row)| row))
    }

    /// The cached result of `request`, or else that of `search`.
    fn search_once(
        &mut self,
        request: Request,
        ts: u64,
        search: impl FnOnce(&S) -> Result<Vec<(Bytes, Bytes)>>,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let bytes_max = self.limits.overlay_bytes_max / 16;
        let is_intact = self.store.is_past_intact(ts);
        if !is_intact {
            self.base_cache = BaseCache::default();
        } else if let Some(rows) = self.base_cache.get(&request, bytes_max) {
            return Ok(rows);
        }
        let rows = search(&self.store)?;
        if is_intact {
            self.base_cache.insert(request, &rows, bytes_max);
        }
        Ok(rows)
    }
}
