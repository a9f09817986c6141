//! Runs a statement of an explicit transaction once, at the leader of its partition.
//!
//! At the gateway, an UPDATE of one row runs three times and makes two requests: it needs the row,
//! and then its lock. A shipped statement is one request and one run. It takes the transaction's
//! write buffer and cache along, and the leader serves its reads and locks in place
//! (`known/at_leader.rs`). The store and the locks are those of a run at the gateway, so savepoints,
//! constraints and the commit see no difference.
//!
//! * A run that meets a lock is undone. The statement waits in that lock's queue, takes the lock,
//!   and runs again. It waits for one lock only, so that its ticket names one wait for deadlock
//!   detection.
//! * The leader declines whatever else it cannot finish: another partition, `setval`, many rows,
//!   a row that has changed since the snapshot. The gateway then runs the statement as usual. The
//!   transaction keeps the locks that it got, as it does when a statement runs again.
//! * The gateway takes its work back however the request ends. It keeps the run's writes only after
//!   the leader's response (I4). A request that comes late finds nothing to run.
//!
//! A leader on the gateway's event loop is called in place, without a request. The statement becomes
//! a request only if it must wait. A leader on another loop of this node gets the buffer and the cache
//! themselves, and one on another node a copy (`forwarded`).

mod forwarded;

use std::fmt;
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::drive::{Work, is_too_long};
use super::holds::Holds;
use super::in_place::{Barrier, Visit};
use super::known::{LeaderRows, Sender, Stop, View};
use super::store::TxnStore;
use super::{Body, Bounds, Job, TxnManager, is_routing};
use crate::txn::messages::{self, Findings, TxnId};
use crate::txn::shipping::{Leader, Progress, ShippedStatement};
pub use forwarded::{Received, declined};
use kernel_base::error::{Error, Result, caught};
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_base::transaction::Budget;

/// Runs at the leader after which a statement stops waiting for undecided writes. A scan could meet
/// new ones for ever, while a snapshot waits only for those that it finds.
const RUNS_MAX: u64 = 4;

/// What is the same in all runs of a statement.
struct Runner<B> {
    job: Arc<Job<B>>,
    sender: Sender,
    partitions: u32,
    budget: Budget,
    injected: Injection,
}

/// What the runs of a statement have come to.
struct Runs<T> {
    /// The request that the statement waits with, or has waited with.
    queued: Option<Box<messages::Work>>,
    count: u64,
    /// Some run has asked for a lock or a row id.
    has_asked: bool,
    ended: Option<Ran<T>>,
}

/// A statement in a request.
struct Shipped<B: Body> {
    runner: Runner<B>,
    /// None once the gateway has taken it back.
    state: Mutex<Option<(Work, Runs<B::Output>)>>,
}

/// The findings of the last run, and its result unless the leader has declined.
type Ran<T> = (Findings, Option<Result<T>>);

impl<T> Default for Runs<T> {
    fn default() -> Self {
        Self {
            queued: None,
            count: 0,
            has_asked: false,
            ended: None,
        }
    }
}

impl<B: Body> Runner<B> {
    /// One attempt. Unless it has a successful result, the buffer is as before.
    fn attempt(
        &self,
        Work { buffer, known, .. }: &mut Work,
        runs: &mut Runs<B::Output>,
        leader: &mut dyn Leader,
    ) -> (Findings, Result<Result<B::Output>, Stop>) {
        let job = &self.job;
        let mut rows = LeaderRows::new(known, leader, &self.sender);
        if let Some(request) = &runs.queued
            && rows.acquire((**request).clone()).is_err()
        {
            return (rows.findings, Err(rows.stop.unwrap_or(Stop::Declined)));
        }
        runs.count += 1;
        let mark = buffer.mark();
        let (partitions, read_only) = (self.partitions, job.read_only);
        let mut store = TxnStore::new(buffer, &mut rows, partitions, &job.scope, read_only);
        let result = caught(|| job.body.run(&mut store, self.budget.clone()));
        let result = result.and_then(|output| rows.lock_written(buffer, mark).map(|()| output));
        if rows.stop.is_none() && !is_too_long(&result) {
            rows.take_values();
        }
        // A statement with a lock timeout waits at the gateway, where its body can catch the error.
        let may_wait = job.bounds.lock_wait.is_none() && runs.queued.is_none();
        let ran = match rows.stop {
            Some(Stop::Queued(_)) if !may_wait => Err(Stop::Declined),
            Some(Stop::Undecided) if !may_wait || runs.count >= RUNS_MAX => Err(Stop::Declined),
            Some(stop) => Err(stop),
            None if is_too_long(&result) => Err(Stop::Declined),
            None => Ok(result),
        };
        let is_kept =
            self.injected.is(InjectedBug::ShippedRunKept) && matches!(ran, Err(Stop::Queued(_)));
        if !matches!(ran, Ok(Ok(_))) && !is_kept {
            buffer.rollback_to(mark);
        }
        (rows.findings, ran)
    }

    fn run(
        &self,
        work: &mut Work,
        runs: &mut Runs<B::Output>,
        leader: &mut dyn Leader,
    ) -> Result<Progress> {
        let (mut findings, ran) = self.attempt(work, runs, leader);
        runs.has_asked |= findings.has_asked;
        findings.has_asked = runs.has_asked;
        let result = match ran {
            Ok(result) => Some(result),
            Err(Stop::Declined) => None,
            Err(Stop::Failed(error)) => return Err(error),
            Err(Stop::Undecided) => return Ok(Progress::Waits),
            Err(Stop::Queued(request)) => {
                runs.queued = Some(request);
                return Ok(Progress::Waits);
            }
        };
        runs.ended = Some((findings, result));
        Ok(Progress::Ended)
    }

    /// Runs the statement by a function call, if its leader is on this event loop and is free. Some
    /// if the run has ended, with the barrier that its result must pass.
    fn run_in_place(
        &self,
        manager: &TxnManager,
        work: &mut Work,
        runs: &mut Runs<B::Output>,
    ) -> Option<Option<Barrier>> {
        let group = self.sender.group;
        if !manager.env.may_lock_in_place(group) {
            return None;
        }
        let now = manager.env.leader_time();
        let saw_uncommitted = manager.at_leader(group, |leader| {
            manager.env.observe(leader.newest_ts());
            // A request meets the same error again, and its response is held as I4 demands.
            leader.run(now, &mut |leader| drop(self.run(work, runs, leader)))
        })??;
        runs.ended.as_ref()?;
        let visit = Visit {
            group,
            saw_uncommitted,
        };
        Some(manager.confirm(visit, now, manager.env.seen()))
    }
}

impl<B: Body> Shipped<B> {
    fn state(&self) -> MutexGuard<'_, Option<(Work, Runs<B::Output>)>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<B: Body> ShippedStatement for Shipped<B> {
    fn txn(&self) -> TxnId {
        self.runner.sender.txn
    }

    fn run(&self, leader: &mut dyn Leader) -> Result<Progress> {
        match &mut *self.state() {
            Some((work, runs)) => self.runner.run(work, runs, leader),
            None => Ok(Progress::Ended),
        }
    }
}

impl<B: Body> fmt::Debug for Shipped<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "statement of {:?}", self.txn())
    }
}

/// The group whose leader is to run `body`, if any.
pub(super) fn leader_for(
    manager: &TxnManager,
    holds: &Holds,
    work: &Work,
    body: &impl Body,
) -> Option<u32> {
    let group = body.group()?;
    let suits_view = match &work.known.view {
        View::Latest => true,
        // A read gains nothing at the leader. For an old snapshot it would search many changes.
        View::Snapshot(at) => body.writes() && at.is_fresh(manager.env.wall_us()),
        View::Newest { .. } => false,
    };
    let is_small =
        work.owned.is_empty() && !work.buffer.is_large() && work.known.room_for_locks() > 0;
    // Only the gateway can replay an earlier run's steps on sequences.
    let is_first_run = work.known.sequences.is_empty();
    (suits_view && is_small && is_first_run && !holds.requester.implicit).then_some(group)
}

/// Runs `job` at the leader of `group`. None: the gateway must run it. A failed request leaves
/// its error in `holds`, as a fetch does.
pub(super) async fn ship<B: Body>(
    manager: &Rc<TxnManager>,
    holds: &mut Holds,
    work: &mut Work,
    job: &Arc<Job<B>>,
    group: u32,
) -> Option<Result<B::Output>> {
    if !manager.env.leads(group) {
        return Box::pin(forwarded::forward(manager, holds, work, job, group)).await;
    }
    let mark = work.buffer.mark();
    let was_asked = holds.has_asked(group);
    let runner = Runner {
        job: Arc::clone(job),
        sender: sender_of(manager, holds, group),
        partitions: manager.partitions(),
        budget: manager.config.inline_budget(),
        injected: manager.config.injected,
    };
    let mut runs = Runs::default();
    holds.ask(group);
    let response = match runner.run_in_place(manager, work, &mut runs) {
        Some(None) => Ok(()),
        Some(Some(barrier)) => Box::pin(pass(manager, barrier, &job.bounds)).await,
        None => Box::pin(request(manager, holds, runner, work, &mut runs)).await,
    };
    manager.env.count_runs(runs.count);
    let ran = response.and_then(|()| runs.ended.ok_or_else(not_run));
    accept(holds, work, (group, was_asked), mark, ran)
}

async fn pass(manager: &TxnManager, barrier: Barrier, bounds: &Bounds) -> Result<()> {
    let passed = async {
        let deposed = || Error::retry(sqlstate::NOT_LEADER, "not leader");
        let has_passed = manager.pass(vec![barrier]).await;
        has_passed.then_some(()).ok_or_else(deposed)
    };
    manager.within(bounds, passed).await
}

/// Lends `work` and `runs` to a request, and waits for the leader's response.
async fn request<B: Body>(
    manager: &Rc<TxnManager>,
    holds: &Holds,
    runner: Runner<B>,
    work: &mut Work,
    runs: &mut Runs<B::Output>,
) -> Result<()> {
    let placeholder = Work {
        lost: true,
        ..manager.new_work()
    };
    let lent = (std::mem::replace(work, placeholder), std::mem::take(runs));
    let shipped = Arc::new(Shipped {
        runner,
        state: Mutex::new(Some(lent)),
    });
    let Runner { job, sender, .. } = &shipped.runner;
    let response = {
        let statement = Arc::clone(&shipped);
        let asked = pin!(async { manager.env.ship(sender.group, statement).await });
        let queued = manager.await_in_queue(holds, sender.group, sender.requester, None, asked);
        manager.within(&job.bounds, pin!(queued)).await
    };
    (*work, *runs) = shipped.state().take().ok_or_else(not_run)?;
    response.map(drop)
}

fn not_run() -> Error {
    Error::internal("a leader responded without running the statement")
}

/// Records the locks of a run. The writes since `mark` stay only if the run has succeeded.
fn accept<T>(
    holds: &mut Holds,
    work: &mut Work,
    (group, was_asked): (u32, bool),
    mark: usize,
    ran: Result<Ran<T>>,
) -> Option<Result<T>> {
    let accepted = ran.and_then(|(mut findings, result)| {
        for taken in std::mem::take(&mut findings.values) {
            work.known.sequences.learn_taken(group, taken);
        }
        if findings.epoch > 0 {
            holds.given(group, (findings.term, findings.epoch))?;
        } else if !was_asked && !findings.has_asked {
            holds.unask(group);
        }
        if let Some(version) = findings.schema_version {
            holds.note(&findings.tables, version);
        }
        Ok(result.map(|result| work.known.learn_findings(group, findings).and(result)))
    });
    if !matches!(accepted, Ok(Some(Ok(_)))) {
        work.buffer.rollback_to(mark);
    }
    match accepted {
        Ok(result) => result,
        // The gateway's run finds the new leader, and needs no request for a snapshot's rows.
        Err(error) if is_routing(&error) || error.sqlstate().starts_with("53") => None,
        Err(error) => {
            holds.failure = Some(error.clone());
            Some(Err(error))
        }
    }
}

fn sender_of(manager: &TxnManager, holds: &Holds, group: u32) -> Sender {
    Sender {
        txn: holds.id,
        requester: manager.requester(holds),
        group,
        tables: holds.tables(),
    }
}
