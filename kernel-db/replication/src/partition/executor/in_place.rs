//! Serves a gateway of the same event loop by function calls (`txn::in_place`).
//!
//! A read returns the overlay's newest rows, if they are also those of its timestamp. So it is fresh
//! and part of a snapshot at once, and it waits neither for apply nor for writes to other rows.

use std::sync::Arc;

use bytes::Bytes;

use super::Executor;
use super::shipped::Serving;
use crate::partition::attached::with_chunks;
use crate::partition::changes::{Changed, Open};
use crate::partition::overlay::table_of;
use crate::partition::overlay::view::{TxnView, span_read};
use crate::partition::replica::{Now, ReplicaConfig};
use crate::txn::LargeCommits;
use crate::txn::in_place::{Confirmation, LocalLeader, OverlayReading, Tenure};
use crate::txn::messages::{Refusal, Span, user_table_of};
use crate::txn::shipping::Leader;
use kernel_base::error::Error;
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::shared;
use kernel_base::transaction::{Scan, Store, StoreMode};
use kernel_storage::{StateSnapshot, StateStore};

/// No request has this id, so a call in place has no turn in a lock queue.
const NO_REQUEST: u64 = 0;

pub struct InPlace<'a, S: StateStore> {
    pub executor: &'a mut Executor<S>,
    pub config: &'a ReplicaConfig,
    pub opening: u64,
    pub store: &'a Arc<S>,
    /// The index of the last entry, if that is applied.
    pub all_applied: Option<u64>,
}

impl<S: StateStore> InPlace<'_, S> {
    /// Reads the table of `key` under the locks that keep readers out.
    fn read<T>(
        &mut self,
        key: &[u8],
        reading: &mut OverlayReading,
        read: impl FnOnce(&mut TxnView<'_, S>) -> Result<T, Error>,
    ) -> Result<T, Refusal> {
        let executor = &mut *self.executor;
        let table = table_of(key).map_err(|_| Refusal::Unsuited)?;
        if !executor.overlay.has_tried(table) && user_table_of(key).is_some() {
            if reading.load_rows_left == 0 {
                return Err(Refusal::NotLoaded);
            }
            let rows = executor.overlay.load_counted(table);
            let rows = rows.map_err(|_| Refusal::Unsuited)?;
            reading.load_rows_left = reading.load_rows_left.saturating_sub(rows);
        }
        let hides_rows = (executor.locks.has_writers() || executor.leases.has_claims())
            && !(self.config.injected).is(InjectedBug::OverlayReadPassesPrepared);
        let locks = hides_rows.then_some(&executor.locks);
        let mut view = executor.overlay.begin_under(locks);
        view.set(StoreMode::AcceptHeads(reading.accepts_heads));
        read(&mut view).map_err(|_| match view.blocked() {
            Some(_) => Refusal::Busy,
            // The read of a snapshot meets the error again, and reports it.
            None => Refusal::Unsuited,
        })
    }

    /// Refuses a read whose span has changed after its timestamp.
    fn check(
        &mut self,
        reading: &mut OverlayReading,
        span: impl FnOnce() -> Span,
    ) -> Result<(), Refusal> {
        let is_current = self.newest_ts() <= reading.ts;
        let executor = &mut *self.executor;
        if is_current && executor.in_flight.is_empty() && executor.overlay.batch_is_empty() {
            return Ok(());
        }
        let span = span();
        let open = Open {
            records: &executor.overlay.records,
            ranges: &executor.overlay.ranges,
            stamped: &executor.overlay.stamped,
        };
        if executor.changes.after(&span, reading.ts, &open) != Changed::No
            && !(self.config.injected).is(InjectedBug::OverlayReadIgnoresChanges)
        {
            return Err(Refusal::Changed);
        }
        reading.saw_uncommitted |=
            executor
                .changes
                .is_uncommitted(&span, executor.committed_ts, &open);
        Ok(())
    }
}

impl<S: StateStore> LocalLeader for InPlace<'_, S> {
    fn tenure(&self) -> Tenure {
        Tenure {
            term: self.executor.term,
            opening: self.opening,
        }
    }

    fn newest_ts(&self) -> u64 {
        let executor = &*self.executor;
        let proposed_ts = executor.in_flight.back().map_or(0, |entry| entry.ts);
        proposed_ts
            .max(executor.committed_ts)
            .max(executor.resolved_ts)
    }

    fn get(&mut self, key: &[u8], reading: &mut OverlayReading) -> Result<Option<Bytes>, Refusal> {
        let row = self.read(key, reading, |view| view.get(key, None))?;
        self.check(reading, || Span::key(shared::copy(key)))?;
        Ok(row)
    }

    fn get_past(&mut self, key: &[u8], ts: u64) -> Result<Bytes, Refusal> {
        // The read of a snapshot searches further, and reports errors.
        let row = self.executor.overlay.near_row(key, ts).ok().flatten();
        row.ok_or(Refusal::Unsuited)
    }

    fn scan(
        &mut self,
        scan: Scan<'_>,
        reading: &mut OverlayReading,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<(), Refusal> {
        let before = out.len();
        self.read(scan.from, reading, |view| view.scan(scan, out))?;
        self.check(reading, || span_read(&scan, &out[before..]))
    }

    fn run(&mut self, now: Now, statement: &mut dyn FnMut(&mut dyn Leader)) -> Option<bool> {
        if !self.executor.queue.is_empty() || self.executor.is_full(self.config) {
            return None;
        }
        let mut serving = Serving::new(self.executor, self.config, now, NO_REQUEST);
        statement(&mut serving);
        let saw_uncommitted = serving.saw_uncommitted;
        self.executor.wake(self.config, now);
        Some(saw_uncommitted)
    }

    fn latest_ts(&mut self, now: Now, large: LargeCommits, branch: Option<u32>) -> Option<u64> {
        let executor = &mut *self.executor;
        let doubt = &executor.doubt;
        let is_certain = doubt.is_settled_up_to(doubt.newest(), executor.committed_index, large)
            && executor.leases.claims_for(branch).next().is_none()
            && executor.reads.lease().valid(now.mono_us);
        is_certain.then_some(executor.committed_ts)
    }

    fn promise(&mut self, ts: u64, large: LargeCommits) -> Option<Arc<dyn StateSnapshot>> {
        let applied = self
            .all_applied
            .filter(|_| ts <= self.executor.ceiling_committed)?;
        let doubt = &self.executor.doubt;
        let mut state: Arc<dyn StateSnapshot> = Arc::clone(self.store) as _;
        if !doubt.is_settled_at(ts, applied, large) {
            return None;
        } else if !doubt.is_settled_at(ts, applied, LargeCommits::Await) {
            state = with_chunks(state, ts).ok()?;
        }
        self.executor.clock.follow(ts);
        Some(state)
    }

    fn confirm(&mut self, now: Now, ts: u64) -> Confirmation {
        let executor = &mut *self.executor;
        executor.follow(ts);
        Confirmation {
            is_certain: executor.reads.lease().valid(now.mono_us)
                && ts <= executor.ceiling_committed,
            needs_turn: executor.batch.wanted || executor.has_queue(),
        }
    }
}
