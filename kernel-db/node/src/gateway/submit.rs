//! One transaction from the connection to its outcome: route, attempt, recover, attempt again.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{Either, LocalBoxFuture};
use tokio::time::Instant;

use super::forward::Attempt;
use super::order::Ticket;
use super::plans::{CachedPlan, work_of};
use super::reshape::{Described, described, show_columns};
use super::snapshot::{ReadScope, SnapshotRead};
use super::target::{Target, is_plain_read, runs_at_gateway};
use super::txn::cancelled_by;
use super::{Gateway, lock_wait};
use kernel_base::error::{Error, Restart, Result, caught};
use kernel_pg_server::{Access, Bound, ConnInfo, Failed, Lane, Outcome};
use kernel_replication::partition::Unsent;
use kernel_replication::txn_manager::Bounds;
use kernel_replication::txn_manager::{gone, is_routing};
use kernel_sql::Value;
use kernel_sql::exec::StatementResult;
use kernel_sql::settings::Moment;
use kernel_sql::transaction::SqlTransaction;

/// After the statement timeout: for whoever runs it, here or on another node, to say that it has ended without effect.
const CANCEL_WAIT: Duration = Duration::from_millis(500);

/// A transaction with the plans that its client prepared.
#[derive(Clone)]
pub(super) struct Txn {
    pub plans: Vec<Arc<CachedPlan>>,
    /// Their statements with parameters, for every attempt.
    pub work: Arc<SqlTransaction>,
    pub session: Option<(u128, u64)>,
    /// Its client may have sent it before, under its number.
    pub may_repeat: bool,
    pub cancel: Arc<AtomicBool>,
    pub began: Instant,
    pub deadline: Instant,
    pub overtime: kernel_replication::txn_manager::Overtime,
    pub info: Rc<ConnInfo>,
    /// As `ConnInfo::ordered` when it was sent.
    pub ordered: bool,
    /// As `ConnInfo::access` when it was sent.
    pub access: Access,
    /// For each lock.
    pub lock_wait: Option<Duration>,
    /// It runs at the gateway and has not begun to commit: to give it up means that nothing
    /// happened.
    pub harmless: Rc<Cell<bool>>,
    /// Of a transaction of one statement.
    pub described: Described,
}

impl Gateway {
    pub fn lane_of(&self, info: &ConnInfo, txn: &[Bound]) -> Lane {
        if matches!(info.access.get(), Access::Past(_)) {
            return Lane::Alone;
        }
        let params = txn.iter().map(|b| b.params.as_slice());
        let lane = |plans: &[Arc<CachedPlan>]| match self.target(plans, params, None) {
            Ok(Target::Here) => Lane::Any,
            Ok(Target::Group(_)) if runs_at_gateway(plans, lock_wait(info)) => Lane::Several,
            Ok(Target::Group(group)) if self.reads_columns(plans, group) => Lane::Alone,
            Ok(Target::Group(group)) => Lane::Partition(group),
            Ok(Target::Several(_)) => Lane::Several,
            _ => Lane::Alone,
        };
        let lane = match txn {
            // Nearly all: no list for it.
            [one] => self.newest_plan(one, &None).map(|plan| lane(&[plan])),
            _ => self.plans_of(txn, &None).map(|plans| lane(&plans)),
        };
        lane.unwrap_or(Lane::Alone)
    }

    pub fn submit(
        &self,
        info: &Rc<ConnInfo>,
        bound: Vec<Bound>,
        session: Option<(u128, u64)>,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>> {
        let is_alone = info.is_alone.take();
        let described = match &bound[..] {
            [one] => described(one),
            _ => None,
        };
        let plans = match self.plans_of(&bound, &described) {
            Ok(plans) => plans,
            Err(error) => return async move { Err(error.into()) }.boxed_local(),
        };
        let connection = self.connection(info);
        let is_late = session.is_some() && connection.calls.late.admit(self.routes());
        let began = Instant::now();
        let txn = Rc::new(Txn {
            work: work_of(&plans, bound.into_iter().map(|b| b.params), info.context()),
            plans,
            session,
            may_repeat: is_late
                || session.is_some_and(|(_, number)| number == info.given_request.get()),
            cancel: connection.flag(),
            began,
            deadline: began + info.statement_timeout().duration(),
            overtime: info.statement_timeout().overtime(),
            info: Rc::clone(info),
            ordered: info.ordered.get(),
            access: info.access.get(),
            lock_wait: lock_wait(info),
            harmless: Rc::default(),
            described,
        });
        let ticket = connection.order.enter();
        // Submitted now, unless an older one of this connection is waiting for its second attempt.
        let first = (!ticket.is_held()).then(|| self.first_attempt(&txn, &ticket, is_alone));
        let gateway = self.own();
        async move { gateway.finish(txn, first, ticket).await.map_err(failed) }.boxed_local()
    }

    pub(super) async fn finish(
        self: Rc<Self>,
        txn: Rc<Txn>,
        first: Option<Attempt>,
        ticket: Ticket,
    ) -> Result<Vec<Outcome>> {
        let result = self.repeat_attempts(Rc::clone(&txn), first, ticket).await;
        self.counter.count_transaction(&txn, &result);
        result
    }

    async fn repeat_attempts(
        &self,
        mut txn: Rc<Txn>,
        first: Option<Attempt>,
        ticket: Ticket,
    ) -> Result<Vec<Outcome>> {
        let patience = Duration::from_millis(self.config.leader_wait_ms);
        let submitted = txn.began;
        let mut attempt = match first {
            Some(first) => first,
            None => {
                ticket.turn().await;
                self.begin(&mut txn, &ticket).await?;
                self.attempt(&txn, &ticket)
            }
        };
        loop {
            let asked = Instant::now();
            let error = match txn.in_time(self.outcome(attempt)).await {
                Ok(outcomes) => {
                    ticket.answered();
                    return txn.with_columns(outcomes);
                }
                Err(error) => error,
            };
            if !is_recoverable(&error) {
                ticket.answered();
                self.before_restart(error, &mut txn, &ticket).await?;
                attempt = self.attempt(&txn, &ticket);
                continue;
            }
            if error.is_retry(sqlstate::SCHEMA_CHANGED) || asked.elapsed() > patience {
                // It was at a leader: the search for the next one begins only now.
                ticket.answered();
            }
            txn.check_wanted()?;
            let give_up = txn.end().min(ticket.searches_since(submitted) + patience);
            if Instant::now() >= give_up {
                return Err(error);
            }
            let follows = ticket.follows_a_retry().await;
            if txn.ordered && ticket.is_overtaken().await {
                // An earlier attempt of a numbered request may have been executed.
                return Err(txn.session.map_or_else(overtaken, |_| error));
            }
            if follows {
                ticket.turn().await;
                self.begin(&mut txn, &ticket).await?;
            } else {
                // In a box: all transactions would have room for what few need.
                Box::pin(self.recover(Rc::make_mut(&mut txn), &error, give_up)).await?;
            }
            attempt = self.attempt(&txn, &ticket);
        }
    }

    /// Returns `error` unless it asks for another attempt of the whole transaction.
    async fn before_restart(&self, error: Error, txn: &mut Rc<Txn>, ticket: &Ticket) -> Result<()> {
        match error.restart_reason() {
            Some(Restart::Waits) if txn.has_nobody() => Err(Error::new(
                sqlstate::QUERY_CANCELED,
                "canceled while waiting",
            )),
            Some(Restart::Waits) => Ok(()),
            Some(Restart::OutOfTurn) => {
                ticket.again().await;
                self.begin(txn, ticket).await
            }
            // An attempt handles these itself.
            Some(
                Restart::TooLong
                | Restart::Yielded
                | Restart::SessionLock
                | Restart::SchemaLock
                | Restart::OtherPartitions,
            )
            | None => Err(error),
        }
    }

    /// The turn of a transaction that was held has come: its time begins, and what was known when it was sent may have changed.
    async fn begin(&self, txn: &mut Rc<Txn>, ticket: &Ticket) -> Result<()> {
        let txn = Rc::make_mut(txn);
        let now = Instant::now();
        txn.deadline = now + (txn.deadline - txn.began);
        txn.began = now;
        if self.is_planned_before(&txn.plans) {
            self.plan_again(txn)?;
        }
        let at_leader = match self.target(&txn.plans, txn.params(), txn.session)? {
            Target::Here => true,
            Target::Group(_) => !runs_at_gateway(&txn.plans, txn.lock_wait),
            _ => false,
        };
        if txn.ordered && !at_leader {
            // No leader would keep its order with those around it.
            ticket.first().await;
        }
        Ok(())
    }

    /// Makes the next attempt worth it.
    async fn recover(&self, txn: &mut Txn, error: &Error, give_up: Instant) -> Result<()> {
        let cancel = Arc::clone(&txn.cancel);
        let deadline = txn.end();
        tokio::select! {
            recovered = self.find_leader_or_schema(txn, error, give_up) => recovered,
            // A change of the schema may wait for somebody's locks.
            () = cancelled_by(&cancel, deadline) => {
                Err(Error::cancelled())
            }
        }
    }

    async fn find_leader_or_schema(
        &self,
        txn: &mut Txn,
        error: &Error,
        give_up: Instant,
    ) -> Result<()> {
        let groups = match self.target(&txn.plans, txn.params(), txn.session)? {
            Target::Here | Target::Dynamic(_) => Vec::new(),
            Target::Several(_) => self.placement.partition_groups().collect(),
            Target::Group(group) => vec![group],
            Target::Read(groups) => groups,
        };
        if !error.is_retry(sqlstate::SCHEMA_CHANGED) {
            match groups.first() {
                Some(group) if groups.len() == 1 => self.cluster.pause(*group, error).await,
                _ => tokio::time::sleep(Duration::from_millis(15)).await,
            }
            return Ok(());
        }
        self.schema.refresh(give_up).await?;
        for plan in &txn.plans {
            self.renew_large(plan, &self.schema.catalog(), &txn.context())
                .await?;
        }
        self.plan_again(txn)
    }

    /// At the catalogue's version known here.
    fn plan_again(&self, txn: &mut Txn) -> Result<()> {
        let catalog = self.schema.catalog();
        for plan in &mut txn.plans {
            // I11: its client may have repeated it on another connection before rows moved.
            let have_rows_moved = !plan.catalog.routes_like(&catalog)
                || plan.catalog.moved_version != catalog.moved_version;
            txn.may_repeat |= txn.session.is_some() && have_rows_moved;
            *plan = self.current_shape(plan, &catalog, &txn.described)?;
        }
        txn.work = work_of(&txn.plans, txn.params().map(<[_]>::to_vec), txn.context());
        Ok(())
    }

    /// A snapshot has no place in a partition's order, so only a statement in [`Lane::Alone`] may
    /// leave the event loop for a batch plan.
    fn first_attempt(&self, txn: &Rc<Txn>, ticket: &Ticket, is_alone: bool) -> Attempt {
        if is_alone
            && !matches!(txn.access, Access::Past(_))
            && let Ok(Target::Group(group)) = self.target(&txn.plans, txn.params(), txn.session)
            && self.reads_columns(&txn.plans, group)
        {
            return Attempt::Other(self.read_groups(vec![group], txn));
        }
        self.attempt(txn, ticket)
    }

    /// One attempt; submitted when this returns.
    fn attempt(&self, txn: &Rc<Txn>, ticket: &Ticket) -> Attempt {
        txn.harmless.set(false);
        match txn.access {
            Access::Past(ts) => {
                txn.harmless.set(true);
                return Attempt::Other(self.read(txn.on_snapshot(ReadScope::SessionTime(ts))));
            }
            Access::ReadOnly if txn.plans.iter().any(|plan| plan.prepared.writes()) => {
                return Attempt::Other(std::future::ready(Err(began_to_write())).boxed_local());
            }
            Access::ReadOnly | Access::ReadWrite => {}
        }
        Attempt::Other(match self.target(&txn.plans, txn.params(), txn.session) {
            // No partition says that the schema changed since: functions may have.
            Ok(Target::Here) if self.is_planned_before(&txn.plans) => {
                let mut replanned = Txn::clone(txn);
                replanned.described = None;
                match self.plan_again(&mut replanned) {
                    Ok(()) => return self.attempt(&Rc::new(replanned), ticket),
                    Err(error) => std::future::ready(Err(error)).boxed_local(),
                }
            }
            // Only the cluster can say whether the snapshot exists.
            Ok(Target::Here) if names_snapshot(&txn.work) => self.read_groups(vec![1], txn),
            Ok(Target::Here) => {
                ticket.asks_nobody();
                self.run_without_tables(txn)
            }
            Ok(Target::Group(group)) if runs_at_gateway(&txn.plans, txn.lock_wait) => {
                self.run_at_gateway(group, txn)
            }
            Ok(Target::Group(group)) => {
                let place = txn.ordered.then(|| ticket.place());
                match self.may_have_moved(txn) {
                    true => self.attempt_behind(group, txn, ticket, place),
                    false => return self.attempt_group(group, txn, place),
                }
            }
            Ok(Target::Read(groups)) => self.read_partitions(groups, txn),
            Ok(Target::Several(home)) => self.run_at_gateway(home, txn),
            Ok(Target::Dynamic(home)) => self.run_dynamic(home, txn),
            Err(error) => std::future::ready(Err(error)).boxed_local(),
        })
    }

    /// What an attempt comes to.
    pub(super) async fn outcome(&self, attempt: Attempt) -> Result<Vec<Outcome>> {
        let (group, txn, reply) = match attempt {
            Attempt::InGroup(group, txn, reply) => (group, txn, reply),
            Attempt::Other(run) => return run.await,
        };
        let reply = match reply {
            Either::Left(here) => here.await.unwrap_or_else(|_| Err(gone())),
            Either::Right(elsewhere) => elsewhere.await,
        };
        match reply {
            // The leader has undone it. The same partition stores its response (I11).
            Err(error) if error.is_restart(Restart::TooLong) => {
                if is_plain_read(&txn.plans) {
                    self.read_groups(vec![group], &txn).await
                } else {
                    self.run_at_gateway(group, &txn).await
                }
            }
            reply => Outcome::of_reply(&reply?),
        }
    }

    /// Reads on a snapshot.
    pub(super) fn read_groups(
        &self,
        groups: Vec<u32>,
        txn: &Txn,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        self.read(txn.on_snapshot(ReadScope::Groups(groups)))
    }

    fn is_planned_before(&self, plans: &[Arc<CachedPlan>]) -> bool {
        let catalog = self.schema.borrow_catalog();
        plans.iter().any(|plan| !plan.catalog.is_same(&catalog))
    }

    /// The plans in this node's catalogue.
    fn plans_of(&self, txn: &[Bound], described: &Described) -> Result<Vec<Arc<CachedPlan>>> {
        txn.iter()
            .map(|bound| self.newest_plan(bound, described))
            .collect()
    }

    fn newest_plan(&self, bound: &Bound, described: &Described) -> Result<Arc<CachedPlan>> {
        self.in_newest_catalog(plan_of(bound)?, described)
    }

    /// The plan of the same statement in this node's catalogue.
    pub(super) fn in_newest_catalog(
        &self,
        plan: Arc<CachedPlan>,
        described: &Described,
    ) -> Result<Arc<CachedPlan>> {
        let catalog = self.schema.borrow_catalog();
        match plan.catalog.is_same(&catalog) {
            true => Ok(plan),
            false => self.current_shape(&plan, &catalog, described),
        }
    }
}

impl Txn {
    fn with_columns(&self, mut outcomes: Vec<Outcome>) -> Result<Vec<Outcome>> {
        if let (Some(first), Some(plan)) = (outcomes.first_mut(), self.plans.first()) {
            show_columns(first, plan, &self.described)?;
        }
        Ok(outcomes)
    }

    fn on_snapshot(&self, scope: ReadScope) -> SnapshotRead {
        SnapshotRead {
            plans: self.plans.clone(),
            work: Arc::clone(&self.work),
            context: self.context(),
            scope,
            stream: None,
            cancel: Arc::clone(&self.cancel),
            deadline: self.deadline,
            overtime: self.overtime.clone(),
        }
    }

    pub(super) fn bounds(&self) -> Bounds {
        Bounds {
            cancel: Arc::clone(&self.cancel),
            deadline: self.deadline.into_std(),
            overtime: self.overtime.clone(),
            lock_wait: self.lock_wait,
            branch: self.context().branch.map(|branch| branch.number),
        }
    }

    /// The deadline with the overtime so far.
    fn end(&self) -> Instant {
        self.deadline + self.overtime.earned()
    }

    /// An error if nobody wants another attempt.
    fn check_wanted(&self) -> Result<()> {
        if Instant::now() >= self.end() {
            return Err(timed_out());
        }
        match self.cancel.load(Ordering::Relaxed) {
            true => Err(Error::cancelled()),
            false => Ok(()),
        }
    }

    /// Ends `attempt` when the statement's time is over. An attempt that may be committing reports
    /// its own outcome, however late that is. A failed leader or node still ends it.
    async fn in_time(
        &self,
        attempt: impl Future<Output = Result<Vec<Outcome>>>,
    ) -> Result<Vec<Outcome>> {
        let mut attempt = pin!(attempt);
        let mut end = self.deadline;
        loop {
            if let Ok(result) = tokio::time::timeout_at(end, attempt.as_mut()).await {
                return result;
            }
            end = self.end();
            if Instant::now() >= end {
                break;
            }
        }
        self.cancel.store(true, Ordering::Relaxed);
        let writes = |plan: &Arc<CachedPlan>| plan.prepared.writes();
        loop {
            match tokio::time::timeout(CANCEL_WAIT, attempt.as_mut()).await {
                Ok(Err(error)) if error.sqlstate() == sqlstate::QUERY_CANCELED => break,
                Ok(result) => return result,
                Err(_) if self.plans.iter().any(writes) && !self.harmless.get() => {}
                Err(_) => break,
            }
        }
        Err(timed_out())
    }

    /// Its client cancelled it, or is gone.
    fn has_nobody(&self) -> bool {
        self.cancel.load(Ordering::Relaxed) || self.info.hung_up.load(Ordering::Relaxed)
    }

    /// Microseconds since it began.
    pub(super) fn waited_us(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Of each statement.
    fn params(&self) -> impl Iterator<Item = &[Value]> + Clone {
        self.work.statements.iter().map(|(_, p)| p.as_slice())
    }
}

fn names_snapshot(work: &SqlTransaction) -> bool {
    let mut statements = work.statements.iter();
    statements
        .any(|(own, params)| matches!(own.read_time(params, 0), Ok(Some(Moment::Snapshot(_)))))
}

/// True if another attempt may do, once a leader or the schema is known.
fn is_recoverable(error: &Error) -> bool {
    error.is_retry(sqlstate::SCHEMA_CHANGED) || is_routing(error)
}

pub(super) fn plan_of(bound: &Bound) -> Result<Arc<CachedPlan>> {
    Arc::clone(&bound.statement.handle)
        .downcast::<CachedPlan>()
        // Only administrative statements have handles of another type.
        .map_err(|_| {
            let message = "REPARTITION and the steps of a backup, snapshot or purge cannot run inside a transaction";
            Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message)
        })
}

/// Runs statements that write nothing, and counts their response as unsent.
pub(super) fn respond(
    unsent: &Arc<Unsent>,
    run: impl FnOnce() -> Result<Vec<StatementResult>>,
) -> Result<Vec<Outcome>> {
    let results = caught(run).map_err(|error| unsent.told(error))?;
    let mut outcomes: Vec<Outcome> = results.into_iter().map(Outcome::from).collect();
    Outcome::hold(&mut outcomes, unsent)?;
    Ok(outcomes)
}

/// What the client is told of a transaction that failed.
pub(super) fn failed(error: Error) -> Failed {
    // Results that cannot be read are left out: what counts is the error.
    let before = error
        .before()
        .and_then(|bytes| Outcome::of_reply(bytes).ok());
    Failed {
        before: before.unwrap_or_default(),
        error,
    }
}

/// Its answer would show effects of what its client sent after it.
fn overtaken() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "the partition's leader changed, and later pipelined statements may have run already",
    )
    .hint("this statement had no effect: send it again")
}

/// A read-only connection runs what may write in a read-only explicit transaction. It submits such
/// a statement only if a function has been replaced since the statement was prepared.
fn began_to_write() -> Error {
    let message = "cannot run a statement that now may write in a read-only transaction";
    Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message)
        .hint("the schema changed since the statement was prepared: prepare it again")
}

fn timed_out() -> Error {
    Error::new(
        sqlstate::QUERY_CANCELED,
        "canceling statement due to statement timeout",
    )
}
