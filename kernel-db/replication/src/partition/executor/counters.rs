//! Sequences and row ids for transactions that run at a gateway.

use bytes::Bytes;

use super::Executor;
use super::work::Step;
use crate::partition::Store;
use crate::partition::overlay::view::lock_not_available;
use crate::partition::replica::Now;
use crate::txn::messages::{Answer, Counted, Counter, CounterOp, LockMode, Span, TxnId};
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
        let before = || SequenceRow::from_bytes(row.as_ref());
        let mut counted = Counted::default();
        let position = match counter.op {
            None => {
                counted.row = row.clone();
                None
            }
            Some(CounterOp::RowIds(count)) => {
                return self.row_ids(now, counter.txn, key, count_of(row.as_ref())?, count);
            }
            Some(CounterOp::Next(next)) => {
                let position = before()?.map_or(next.series.initial, |row| row.position);
                counted.run = next.series.run(position, next.count);
                counted.run.position_after(counted.run.count)
            }
            Some(CounterOp::Set(position)) => Some(position),
            Some(CounterOp::Return(unused)) => {
                let unchanged = before()?.is_some_and(|row| row.version == unused.version);
                unchanged.then_some(unused.position)
            }
        };
        let Some(position) = position else {
            return Ok(Step::Answer(Answer::Counted(counted)));
        };
        let after = SequenceRow::after(before()?, position);
        counted.version = after.version;
        let retry = self.put_all(std::iter::once((key, Some(after.to_bytes()))))?;
        // I4: a value may be used in any partition, so it leaves only once the row is committed.
        Ok(retry.unwrap_or(Step::Settled(Answer::Counted(counted))))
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
