//! Sequences and row ids for transactions that run at a gateway, and the end of reservations.

use bytes::Bytes;

use super::Executor;
use super::work::Step;
use crate::partition::Store;
use crate::partition::overlay::view::lock_not_available;
use crate::partition::replica::Now;
use crate::txn::messages::{Answer, Counted, Counter, CounterOp, LockMode, Nothing, Span, TxnId};
use kernel_base::error::{Error, Result};
use kernel_base::sequence::{Run, SequenceRow, count_of};
use kernel_storage::StateStore;

impl<S: StateStore> Executor<S> {
    pub(super) fn counter(&mut self, now: Now, counter: &Counter) -> Result<Step> {
        let key = Bytes::copy_from_slice(&counter.key);
        if matches!(counter.op, Some(CounterOp::Next(_) | CounterOp::Set(_))) {
            // A transaction that alters the sequence holds its key. The gateway waits for that lock.
            let (txn, span) = (Some(counter.txn), Span::key(key.clone()));
            let holders = self.locks.conflicts(txn, &span, LockMode::KeyShare);
            if holders.iter().any(|holder| holder.on_row) {
                return Err(lock_not_available());
            }
        }
        let row = self.overlay.begin().get(&key, None)?;
        let mut counted = Counted::default();
        let reservations = &self.overlay.reservations;
        let state = || reservations.state(&key, row.as_ref());
        let after = match counter.op {
            None => {
                counted.row = reservations.exact_row(&key, row)?;
                return Ok(self.response_about(&[Span::key(key)])(Answer::Counted(
                    counted,
                )));
            }
            Some(CounterOp::RowIds(count)) => {
                return self.row_ids(now, counter.txn, key, count_of(row.as_ref())?, count);
            }
            Some(CounterOp::Next(next)) => {
                let mut state = state()?;
                counted.run = state.take(next.series, next.count);
                state
            }
            Some(CounterOp::Set(position)) => {
                let mut state = state()?;
                state.set(position);
                state
            }
            Some(CounterOp::Return(unused)) => {
                let mut state = state()?;
                state.give_back(unused);
                state
            }
        };
        let stored = after.stored.map(SequenceRow::to_bytes);
        if stored != row
            && let Some(retry) = self.put_all(std::iter::once((key.clone(), stored)))?
        {
            return Ok(retry);
        }
        self.overlay.reservations.keep(&key, after);
        counted.version = after.version();
        // I4: a value may be used in any partition, so it leaves only once the row is committed.
        Ok(self.response_about(&[Span::key(key)])(Answer::Counted(
            counted,
        )))
    }

    /// Writes the exact positions in place of all ceilings. True if the open batch has got any.
    pub fn end_reservations(&mut self) -> Result<bool> {
        let mut rows = Vec::new();
        for key in self.overlay.reservations.keys() {
            let row = self.overlay.begin().get(&key, None)?;
            let exact = self.overlay.reservations.exact_row(&key, row.clone())?;
            if exact != row {
                rows.push((key, exact));
            }
        }
        let has_rows = !rows.is_empty();
        // No two-phase commit writes the row of a sequence, so the open batch always takes it.
        if has_rows && self.put_all(rows.into_iter())?.is_some() {
            return Ok(false);
        }
        self.overlay.reservations.clear();
        if has_rows {
            self.overlay.reservations.ended_batch = self.overlay.batch;
        }
        Ok(has_rows)
    }

    /// As `end_reservations`, for a request. None if there is nothing to wait for: the response then
    /// needs no majority, so the last nodes of a cluster stop without a delay.
    pub(super) fn end_reservations_on_request(&mut self) -> Result<Option<Step>> {
        self.end_reservations()?;
        let is_applied = self.overlay.reservations.ended_batch <= self.overlay.batch_applied;
        Ok((!is_applied).then_some(Step::Settled(Answer::Done(Nothing {}))))
    }

    /// The rows that get these ids commit later in this log and in this lock epoch, or not at all.
    /// So the counter needs no entry of its own.
    fn row_ids(&mut self, now: Now, txn: TxnId, key: Bytes, last: u64, count: u64) -> Result<Step> {
        self.check_unprepared(txn)?;
        let end = last.checked_add(count).filter(|end| *end < i64::MAX as u64);
        let end = end.ok_or_else(|| Error::limit_exceeded("the table has no row ids left"))?;
        let alone = !self.has_batch();
        let row = Bytes::copy_from_slice(&end.to_be_bytes());
        if let Some(retry) = self.put_all(std::iter::once((key, Some(row))))? {
            return Ok(retry);
        }
        if alone {
            self.deferred = self.overlay.records.len();
        }
        self.locks.enter(txn, now.mono_us);
        Ok(Step::Leased(Answer::Counted(Counted {
            run: Run {
                first: last as i64 + 1,
                increment: 1,
                count,
            },
            term: self.term,
            epoch: self.locks.epoch(txn),
            ..Counted::default()
        })))
    }
}
