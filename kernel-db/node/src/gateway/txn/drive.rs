//! Runs statements until every row they need is there.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::mpsc::unbounded_channel;
use tokio::time::Instant;

use super::super::Gateway;
use super::super::leader::gone;
use super::super::system::SystemRows;
use super::holds::Holds;
use super::known::{Known, View, cancelled};
use super::store::{Buffer, TxnStore};
use crate::placement::Placement;
use kernel_base::error::{Error, Result, caught};
use kernel_replication::partition::{Budget, Store, TxnEnv};
use kernel_sql::Value;
use kernel_sql::exec::{self, ExecCtx, Outcome};
use kernel_sql::prepare::Prepared;
use kernel_sql::transaction::{Backfill, Outcomes};

/// Runs on the core at most; then the statement gets a thread.
const ROUNDS_INLINE: usize = 8;
/// How long a thread may take to notice that it was cancelled.
const CANCEL_WAIT: Duration = Duration::from_secs(5);

/// Between two looks at a cancel flag.
const CANCEL_LOOK: Duration = Duration::from_millis(20);

/// What a transaction has read and written so far.
pub(super) struct Work {
    pub buffer: Buffer,
    pub known: Known,
    /// Groups where it may have read something.
    pub looked_in: BTreeSet<u32>,
    /// This stands for what a thread has, and holds nothing: whoever gives the thread up has lost it.
    pub lost: bool,
}

impl Work {
    pub fn new(buffer: Buffer, known: Known) -> Self {
        Self {
            buffer,
            known,
            looked_in: BTreeSet::new(),
            lost: false,
        }
    }
}

/// What a transaction does.
#[derive(Clone)]
pub(super) enum Body {
    Statements(Arc<[(Arc<Prepared>, Vec<Value>)]>),
    /// Its outcome has a row if there is more to do: where to go on.
    Backfill(Arc<Backfill>),
}

impl Body {
    fn run(
        &self,
        store: &mut dyn Store,
        env: &mut TxnEnv,
        system: Option<&SystemRows>,
    ) -> Result<Vec<Outcome>> {
        let statements = match self {
            Self::Statements(statements) => statements,
            Self::Backfill(step) => {
                let next = exec::backfill(step, store, env)?;
                let rows = next.into_iter().map(|next| vec![Value::Bytea(next)]);
                return Ok(vec![Outcome {
                    rows: rows.collect(),
                    ..Outcome::default()
                }]);
            }
        };
        let mut outcomes = Vec::with_capacity(statements.len());
        let Some((first, _)) = statements.first() else {
            return Ok(outcomes);
        };
        let system = system.map(|s| s as _);
        let mut ctx = ExecCtx::new(store, env, first.catalog(), system);
        for (statement, params) in &**statements {
            let outcome = statement.run_alone(&mut ctx, params);
            outcomes.push(outcome.map_err(|error| Outcomes::before(&outcomes, error))?);
        }
        Ok(outcomes)
    }
}

/// A body and its surroundings: the same in every run.
#[derive(Clone)]
pub(super) struct Job {
    pub body: Body,
    pub env: TxnEnv,
    pub system: Option<Arc<SystemRows>>,
    pub read_only: bool,
    /// Partitions that the statements may touch.
    pub scope: Arc<[u32]>,
    pub cancel: Arc<AtomicBool>,
}

impl Job {
    /// One run. An error, or something missing, leaves the buffer as it was.
    fn run(&self, work: &mut Work, placement: &Placement, budget: Budget) -> Result<Vec<Outcome>> {
        let mark = work.buffer.mark();
        work.known.begin_run();
        let mut env = self.env.clone();
        env.budget = budget;
        let mut store = TxnStore::new(
            &mut work.buffer,
            &mut work.known,
            placement,
            &self.scope,
            self.read_only,
        );
        let result = caught(|| self.body.run(&mut store, &mut env, self.system.as_deref()));
        if result.is_err() || work.known.misses() {
            work.buffer.rollback_to(mark);
        }
        if work.known.has_looked() {
            work.looked_in.extend(&*self.scope);
        }
        result
    }
}

impl Gateway {
    /// Runs `job` to its end. On an error the buffer is as before.
    pub(super) async fn drive(
        &self,
        holds: &mut Holds,
        work: &mut Work,
        job: &Job,
        deadline: Instant,
    ) -> Result<Vec<Outcome>> {
        for _ in 0..ROUNDS_INLINE {
            let budget =
                Budget::new(self.config.run_limit_steps).with_results(self.config.result_bytes_max);
            let result = job.run(work, &self.placement, budget);
            let needs = work.known.take_needs();
            if needs.is_empty() {
                match result {
                    Err(error) if is_too_long(&error) => break,
                    result => return result,
                }
            }
            let view = work.known.view.clone();
            let got = self
                .fetch_before(holds, &view, &needs, deadline, &job.cancel)
                .await?;
            work.known.learn(needs, got)?;
        }
        self.drive_beside(holds, work, job, deadline).await
    }

    /// On a thread, which waits for each row; its questions are answered here.
    async fn drive_beside(
        &self,
        holds: &mut Holds,
        work: &mut Work,
        job: &Job,
        deadline: Instant,
    ) -> Result<Vec<Outcome>> {
        let (ask, mut questions) = unbounded_channel();
        let view = work.known.view.clone();
        let mut own = std::mem::replace(work, self.no_work());
        own.known.wait_for(Some(ask));
        let (job, placement) = (job.clone(), self.placement.clone());
        let cancel = Arc::clone(&job.cancel);
        let budget = Budget::until(cancel.clone()).with_results(self.config.result_bytes_max);
        let mut thread = tokio::task::spawn_blocking(move || {
            let result = job.run(&mut own, &placement, budget);
            own.known.wait_for(None);
            (own, result)
        });
        let mut end = deadline;
        loop {
            tokio::select! {
                done = &mut thread => {
                    let (own, result) = done.map_err(|_| gone())?;
                    *work = own;
                    return result;
                }
                Some((needs, reply)) = questions.recv() => {
                    let got = self.fetch_before(holds, &view, &needs, end, &cancel).await;
                    // The thread waits for it.
                    let _ = reply.send(got);
                }
                () = tokio::time::sleep_until(end) => {
                    if cancel.swap(true, Ordering::Relaxed) && end > deadline {
                        holds.failure.get_or_insert_with(cancelled);
                        return Err(cancelled());
                    }
                    end = Instant::now() + CANCEL_WAIT;
                }
            }
        }
    }

    async fn fetch_before(
        &self,
        holds: &mut Holds,
        view: &View,
        needs: &[super::known::Need],
        deadline: Instant,
        cancel: &AtomicBool,
    ) -> Result<Vec<super::known::Got>> {
        // With a failure it cannot commit any more, and this is an error that no handler catches.
        if cancel.load(Ordering::Relaxed) || holds.failure.is_some() {
            return Err(cancelled());
        }
        let fetched = self.fetch(holds, view, needs, deadline);
        tokio::select! {
            got = fetched => got,
            () = cancelled_by(cancel, deadline) => Err(cancelled()),
        }
    }

    /// In the place of work that a thread has: whoever meets it finds a transaction that cannot go on.
    fn no_work(&self) -> Work {
        let view = View::Newest(kernel_replication::txn::messages::LockMode::Share);
        let cancelled = Arc::new(AtomicBool::new(true));
        let known = Known::new(view, cancelled, self.read_limits());
        Work {
            lost: true,
            ..Work::new(Buffer::new(0), known)
        }
    }
}

/// It used up its steps on the core.
pub(in super::super) fn is_too_long(error: &Error) -> bool {
    error.is_retry(kernel_replication::partition::TOO_LONG)
}

/// Ends when the statement was cancelled.
pub(in super::super) async fn given_up(cancel: &AtomicBool) {
    while !cancel.load(Ordering::Relaxed) {
        tokio::time::sleep(CANCEL_LOOK).await;
    }
}

/// Ends when the statement is to be given up: by a cancel, or because its time is over.
pub(in super::super) async fn cancelled_by(cancel: &AtomicBool, deadline: Instant) {
    while Instant::now() < deadline && !cancel.load(Ordering::Relaxed) {
        tokio::time::sleep_until(deadline.min(Instant::now() + CANCEL_LOOK)).await;
    }
}
