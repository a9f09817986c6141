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
//! * The leader declines whatever else it cannot finish: another partition, a sequence, many rows,
//!   a row that has changed since the snapshot. The gateway then runs the statement as usual. The
//!   transaction keeps the locks that it got, as it does when a statement runs again.
//! * The gateway takes its work back however the request ends. It keeps the run's writes only after
//!   the leader's response (I4). A request that comes late finds nothing to run.
//!
//! A leader on this node gets the buffer and the cache themselves, and one on another node a copy
//! (`forwarded`).

mod forwarded;

use std::fmt;
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::drive::{Work, is_too_long};
use super::holds::Holds;
use super::known::{LeaderRows, Sender, Stop, View};
use super::store::TxnStore;
use super::{Body, Job, TxnManager, is_routing};
use crate::txn::messages::{self, Findings, TxnId};
use crate::txn::shipping::{Leader, Progress, ShippedStatement};
pub use forwarded::{Received, declined};
use kernel_base::error::{Error, Result, caught};
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_base::transaction::Budget;

/// Runs at the leader after which a statement stops waiting for undecided writes. A scan could meet
/// new ones for ever, while a snapshot waits only for those that it finds.
const RUNS_MAX: u64 = 4;

struct Shipped<B: Body> {
    job: Arc<Job<B>>,
    sender: Sender,
    partitions: u32,
    budget: Budget,
    injected: Injection,
    /// None once the gateway has taken it back.
    state: Mutex<Option<State<B::Output>>>,
}

struct State<T> {
    work: Work,
    /// The request that the statement waits with, or has waited with.
    queued: Option<Box<messages::Work>>,
    runs: u64,
    /// Some run has asked for a lock or a row id.
    has_asked: bool,
    ended: Option<Ran<T>>,
}

/// The findings of the last run, and its result unless the leader has declined.
type Ran<T> = (Findings, Option<Result<T>>);

impl<T> State<T> {
    fn new(work: Work) -> Self {
        Self {
            work,
            queued: None,
            runs: 0,
            has_asked: false,
            ended: None,
        }
    }
}

impl<B: Body> Shipped<B> {
    fn state(&self) -> MutexGuard<'_, Option<State<B::Output>>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One attempt. Unless it has a successful result, the buffer is as before.
    fn attempt(
        &self,
        state: &mut State<B::Output>,
        leader: &mut dyn Leader,
    ) -> (Findings, Result<Result<B::Output>, Stop>) {
        let (job, Work { buffer, known, .. }) = (&self.job, &mut state.work);
        let mut rows = LeaderRows::new(known, leader, &self.sender);
        if let Some(request) = &state.queued
            && rows.acquire((**request).clone()).is_err()
        {
            return (rows.findings, Err(rows.stop.unwrap_or(Stop::Declined)));
        }
        state.runs += 1;
        let mark = buffer.mark();
        let (partitions, read_only) = (self.partitions, job.read_only);
        let mut store = TxnStore::new(buffer, &mut rows, partitions, &job.scope, read_only);
        let result = caught(|| job.body.run(&mut store, self.budget.clone()));
        let result = result.and_then(|output| rows.lock_written(buffer, mark).map(|()| output));
        // A statement with a lock timeout waits at the gateway, where its body can catch the error.
        let may_wait = job.bounds.lock_wait.is_none() && state.queued.is_none();
        let ran = match rows.stop {
            Some(Stop::Queued(_)) if !may_wait => Err(Stop::Declined),
            Some(Stop::Undecided) if !may_wait || state.runs >= RUNS_MAX => Err(Stop::Declined),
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
}

impl<B: Body> ShippedStatement for Shipped<B> {
    fn txn(&self) -> TxnId {
        self.sender.txn
    }

    fn run(&self, leader: &mut dyn Leader) -> Result<Progress> {
        let mut state = self.state();
        let Some(state) = state.as_mut() else {
            return Ok(Progress::Ended);
        };
        let (mut findings, ran) = self.attempt(state, leader);
        state.has_asked |= findings.has_asked;
        findings.has_asked = state.has_asked;
        let result = match ran {
            Ok(result) => Some(result),
            Err(Stop::Declined) => None,
            Err(Stop::Failed(error)) => return Err(error),
            Err(Stop::Undecided) => return Ok(Progress::Waits),
            Err(Stop::Queued(request)) => {
                state.queued = Some(request);
                return Ok(Progress::Waits);
            }
        };
        state.ended = Some((findings, result));
        Ok(Progress::Ended)
    }
}

impl<B: Body> fmt::Debug for Shipped<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "statement of {:?}", self.sender.txn)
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
    (suits_view && is_small && !holds.requester.implicit).then_some(group)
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
    let shipped = pack(manager, holds, work, job, group);
    let response = {
        let (holds, requester) = (&*holds, shipped.sender.requester);
        let asked = pin!(async {
            holds.ask(group);
            manager.env.ship(group, Arc::clone(&shipped) as _).await
        });
        let queued = pin!(manager.await_in_queue(holds, group, requester, None, asked));
        manager.within(&job.bounds, queued).await
    };
    let state = shipped.state().take()?;
    *work = state.work;
    manager.env.count_runs(state.runs);
    let ran = response.and_then(|_| state.ended.ok_or_else(not_run));
    accept(holds, work, (group, was_asked), mark, ran)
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
    let accepted = ran.and_then(|(findings, result)| {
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

/// Moves `work` into a statement for the leader, and leaves a placeholder.
fn pack<B: Body>(
    manager: &TxnManager,
    holds: &Holds,
    work: &mut Work,
    job: &Arc<Job<B>>,
    group: u32,
) -> Arc<Shipped<B>> {
    let placeholder = Work {
        lost: true,
        ..manager.new_work()
    };
    Arc::new(Shipped {
        job: Arc::clone(job),
        sender: sender_of(manager, holds, group),
        partitions: manager.partitions(),
        budget: manager.config.inline_budget(),
        injected: manager.config.injected,
        state: Mutex::new(Some(State::new(std::mem::replace(work, placeholder)))),
    })
}

fn sender_of(manager: &TxnManager, holds: &Holds, group: u32) -> Sender {
    Sender {
        txn: holds.id,
        requester: manager.requester(holds),
        group,
        tables: holds.tables(),
    }
}
