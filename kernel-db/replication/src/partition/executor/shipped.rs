//! Runs a statement of an explicit transaction that its gateway has shipped (`txn::shipping`).
//!
//! The statement reads the overlay and takes locks by the code that serves a gateway's requests. It
//! writes only to its transaction's buffer. One response stands for all of its requests, so it
//! waits for the entries in flight if any of theirs would have (I4).

use std::sync::Arc;

use bytes::Bytes;

use super::Executor;
use super::work::Step;
use crate::partition::queues::Wait;
use crate::partition::replica::{Now, ReplicaConfig, Request};
use crate::txn::lock_epochs::LockEpoch;
use crate::txn::messages::{Answer, LockMode, Nothing, Span, Work, table_lock_key};
use crate::txn::shipping::{FreeLock, Leader, Progress, ShippedStatement};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Scan, Store, StoreMode};
use kernel_storage::StateStore;

pub(super) struct Serving<'a, S: StateStore> {
    executor: &'a mut Executor<S>,
    config: &'a ReplicaConfig,
    now: Now,
    request: u64,
    /// What the last request would wait for.
    wait: Option<Wait>,
    pub saw_uncommitted: bool,
    searches: u32,
}

impl<'a, S: StateStore> Serving<'a, S> {
    pub fn new(
        executor: &'a mut Executor<S>,
        config: &'a ReplicaConfig,
        now: Now,
        request: u64,
    ) -> Self {
        Self {
            executor,
            config,
            now,
            request,
            wait: None,
            saw_uncommitted: false,
            searches: 0,
        }
    }
}

/// Returns true, as `execute_now` does for all work of a gateway's transactions.
pub(super) fn execute<S: StateStore>(
    executor: &mut Executor<S>,
    config: &ReplicaConfig,
    now: Now,
    statement: Arc<dyn ShippedStatement>,
    request: Request,
) -> bool {
    let step = run(executor, config, now, request.id, &*statement);
    executor.take_step(now, request, step);
    true
}

fn run<S: StateStore>(
    executor: &mut Executor<S>,
    config: &ReplicaConfig,
    now: Now,
    request: u64,
    statement: &dyn ShippedStatement,
) -> Result<Step> {
    let mut serving = Serving::new(executor, config, now, request);
    let done = Answer::Done(Nothing {});
    match (statement.run(&mut serving)?, serving.wait) {
        (Progress::Ended, _) if serving.saw_uncommitted => Ok(Step::Answer(done)),
        (Progress::Ended, _) => Ok(Step::Leased(done)),
        (Progress::Waits, Some(wait)) => Ok(Step::Wait(wait)),
        (Progress::Waits, None) => Err(Error::internal("a statement waits for nothing")),
    }
}

impl<S: StateStore> Leader for Serving<'_, S> {
    fn serve(&mut self, work: &Work) -> Result<Option<Answer>> {
        let (config, now, id) = (self.config, self.now, self.request);
        self.executor.steps += 1;
        let step = match work {
            Work::Lock(lock) => self.executor.lock(config, now, id, lock),
            Work::Read(read) => self.executor.read(config, now, id, read),
            Work::Counter(counter) => self.executor.counter(now, counter),
            _ => Err(Error::internal("a statement made an unexpected request")),
        };
        Ok(match step? {
            Step::Leased(answer) => Some(answer),
            Step::Answer(answer) => {
                self.saw_uncommitted = true;
                Some(answer)
            }
            Step::Wait(wait) => {
                self.wait = Some(wait);
                None
            }
            _ => None,
        })
    }

    fn row(&mut self, key: &Span, accepts_heads: bool) -> Option<(Option<Bytes>, u64)> {
        let executor = &mut *self.executor;
        if !executor.locks.undecided(None, key).is_empty() {
            return None;
        }
        executor.steps += 1;
        let mut view = executor.overlay.begin();
        view.set(StoreMode::AcceptHeads(accepts_heads));
        let row = view.get(&key.from, None).ok()?;
        drop(view);
        self.saw_uncommitted |= executor.shows_uncommitted(std::slice::from_ref(key));
        Some((row, executor.schema_version().ok()?))
    }

    fn lock_if_free(&mut self, lock: FreeLock<'_>) -> Option<LockEpoch> {
        let executor = &mut *self.executor;
        let table = lock.table.map(|table| Span::key(table_lock_key(table)));
        let is_free = |span: &Span, mode| {
            executor.locks.is_free(lock.txn, span, mode)
                && !executor.queues.has_waiter_for(span, mode)
        };
        if !is_free(lock.key, lock.mode)
            || table
                .as_ref()
                .is_some_and(|key| !is_free(key, LockMode::KeyShare))
        {
            return None;
        }
        executor.check_unprepared(lock.txn).ok()?;
        executor.check_room(self.config, lock.txn, 1).ok()?;
        executor.steps += 1;
        let table = table.map(|key| (key, LockMode::KeyShare));
        let spans = table.into_iter().chain([(lock.key.clone(), lock.mode)]);
        executor
            .locks
            .grant(lock.txn, lock.requester, spans, self.now.mono_us);
        Some((executor.term, executor.locks.epoch(lock.txn)))
    }

    fn read_base(&mut self, scan: Scan<'_>, ts: u64, heads: bool) -> Result<Vec<(Bytes, Bytes)>> {
        let (overlay, searches) = (&mut self.executor.overlay, &mut self.searches);
        if !scan.to.is_empty() {
            return overlay.base_rows(scan, (ts, heads), searches);
        }
        let row = overlay.base_row(scan.from, (ts, heads), searches)?;
        Ok(Vec::from_iter(row.map(|row| (Bytes::new(), row))))
    }

    fn is_unchanged(&mut self, span: &Span, ts: u64) -> bool {
        self.executor.check_unchanged(span, ts).is_ok()
    }
}
