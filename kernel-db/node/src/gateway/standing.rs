//! Standing calls at the gateway. A task keeps each one registered at its partition's leader.
//!
//! A leader on this node holds the call, and its results go from the event loop straight to the
//! connection. A leader on another node gets one forwarded request for each result.
//!
//! A new leader, a schema change or a repartitioning ends a registration. The task then plans and
//! routes the statement again, and registers it with the first request id that it lacks. The leader
//! sends the stored responses first (I11), so the client sees no gap and no repetition. A call that is
//! *at most once* has no stored responses: its ids only count its credits.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::Gateway;
use super::plans::{CachedPlan, work_of};
use super::submit::plan_of;
use super::target::Target;
use super::txn::REPEATED_WITHIN;
use crate::cluster::{Leader, reply_of};
use crate::protocol::{self as peer, Execute, call, encode_values};
use kernel_base::context::Context;
use kernel_base::error::{Class, Error, Restart, Result};
use kernel_host::peers::OnLoss;
use kernel_pg_server::{
    Bound, ConnInfo, Registration, StandingCall, StandingStart, cannot_stand, has_rows,
};
use kernel_replication::partition::{
    Input, Request, Standing, Task, Transaction, Waited, decode_outcome,
};
use kernel_replication::txn_manager::gone;
use kernel_sql::Value;
use kernel_sql::transaction::SqlTransaction;

/// Standing calls of the clients of one node.
const CALLS_MAX: usize = 8192;
/// A forwarded read is compared by its result alone. One that shows the clock would repeat without
/// a pause.
const FORWARDED_READ_PAUSE: Duration = Duration::from_millis(50);
/// A registration that has lasted this long had reached its leader.
const ESTABLISHED: Duration = Duration::from_secs(1);

struct Call {
    gateway: Rc<Gateway>,
    info: Rc<ConnInfo>,
    results: Weak<StandingCall>,
    plan: RefCell<Arc<CachedPlan>>,
    params: Vec<Value>,
    context: Arc<Context>,
    writes: bool,
    session: u128,
    finishes: bool,
    at_most_once: bool,
    /// The request id of the next result.
    next: Cell<u64>,
    /// The digest of a read's last result.
    last: Cell<Option<u64>>,
    credit_end: Arc<AtomicU64>,
    /// See [`Standing::awaited`].
    awaited: Arc<AtomicU64>,
    granted: Notify,
    /// The group, request id and cancel flag of its registration on this node.
    local: RefCell<Option<(u32, u64, Arc<AtomicBool>)>>,
    /// The node and the id of its forwarded request, until the response.
    forwarded: Cell<Option<(u64, u64)>>,
    /// A leader has its registration or its forwarded request, and has not ended that.
    is_at_leader: Cell<bool>,
    /// It has cancelled its registration, to take back a credit.
    is_withdrawn: Cell<bool>,
    /// The client wants the results that are under way, and no others.
    is_ending: Cell<bool>,
}

struct Handle {
    call: Rc<Call>,
    _task: AbortOnDropHandle<()>,
}

/// Starts a standing call without credits.
pub fn stand(
    gateway: &Rc<Gateway>,
    info: &Rc<ConnInfo>,
    bound: Bound,
    start: StandingStart,
    results: Weak<StandingCall>,
) -> Result<Box<dyn Registration>> {
    let (plan, first) = (plan_of(&bound)?, start.request.unwrap_or(1));
    let call = Rc::new(Call {
        gateway: Rc::clone(gateway),
        info: Rc::clone(info),
        results,
        writes: plan.prepared.writes(),
        plan: RefCell::new(plan),
        params: bound.params,
        context: info.context(),
        session: start.session.unwrap_or_else(rand::random),
        finishes: start.finishes,
        at_most_once: start.at_most_once,
        next: Cell::new(first),
        last: Cell::new(None),
        credit_end: Arc::new(AtomicU64::new(first)),
        awaited: Arc::default(),
        granted: Notify::new(),
        local: RefCell::default(),
        forwarded: Cell::default(),
        is_at_leader: Cell::default(),
        is_withdrawn: Cell::default(),
        is_ending: Cell::default(),
    });
    call.route()?;
    gateway.connection(info).has_stood.set(true);
    let count = &gateway.event_loop.loops().standing_calls;
    if count.fetch_add(1, Ordering::Relaxed) >= CALLS_MAX {
        count.fetch_sub(1, Ordering::Relaxed);
        let message = format!("the clients of a node may have {CALLS_MAX} standing calls");
        return Err(
            Error::retry(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message)
                .hint("UNWATCH those that are not needed, or connect to another node"),
        );
    }
    let own = Rc::clone(&call);
    let task = tokio::task::spawn_local(async move {
        let error = own.keep_registered(start.request.is_some()).await;
        if let Some(results) = own.results.upgrade() {
            results.end(error);
        }
    });
    let _task = AbortOnDropHandle::new(task);
    Ok(Box::new(Handle { call, _task }))
}

fn finished() -> Error {
    Error::new(sqlstate::NO_DATA, "the standing call has finished")
}

/// What the leader runs for a request that another gateway has forwarded for a standing call.
pub(super) fn forwarded(
    txn: Arc<SqlTransaction>,
    request: Option<(u128, u64)>,
    standing: peer::Standing,
) -> Task {
    let (session, first) = request.unwrap_or_default();
    Task::Stand(Arc::new(Standing {
        txn,
        has_rows,
        session,
        first,
        credit_end: None,
        awaited: Arc::new(standing.awaited.into()),
        last: standing.last,
        finishes: standing.finishes,
        at_most_once: standing.at_most_once,
    }))
}

impl Registration for Handle {
    fn confirm(&self, awaited: u64) {
        self.call.awaited.fetch_max(awaited, Ordering::Relaxed);
    }

    /// The registration ends behind the results that it has made, and the task renews it.
    fn withdraw(&self, credit_end: u64) -> bool {
        let call = &self.call;
        if !call.writes {
            return false;
        }
        call.credit_end.store(credit_end, Ordering::Release);
        call.is_withdrawn.set(true);
        call.leave_leader();
        call.is_at_leader.get()
    }

    fn end(&self) {
        self.call.is_ending.set(true);
        self.call.leave_leader();
        self.call.granted.notify_one();
    }

    fn grant(&self, credit_end: u64) {
        let call = &self.call;
        call.credit_end.store(credit_end, Ordering::Release);
        match *call.local.borrow() {
            Some((group, id, _)) => call.gateway.event_loop.send(group, Input::Resume { id }),
            None => call.granted.notify_one(),
        }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.call.leave_leader();
        let loops = self.call.gateway.event_loop.loops();
        loops.standing_calls.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Call {
    /// Returns the error that ends the call. `may_repeat`: its next request id may have run.
    async fn keep_registered(self: &Rc<Self>, mut may_repeat: bool) -> Error {
        let gateway = &self.gateway;
        let patience = Duration::from_millis(gateway.config.leader_wait_ms);
        let (mut failing_since, mut unknown) = (None, None);
        loop {
            let group = match self.route() {
                Ok(group) => group,
                Err(error) => return error,
            };
            let (began, before) = (Instant::now(), self.next.get());
            let error = self.register(group, may_repeat).await;
            may_repeat = true;
            if self.is_ending.get() {
                return finished();
            }
            if error.sqlstate() == sqlstate::QUERY_CANCELED && self.is_withdrawn.take() {
                continue;
            }
            if self.next.get() != before || began.elapsed() >= ESTABLISHED {
                failing_since = None;
            }
            if error.is_restart(Restart::TooLong) {
                return cannot_stand("one run takes too long for its partition");
            }
            let is_at_limit = error.sqlstate() == sqlstate::CONFIGURATION_LIMIT_EXCEEDED;
            if error.class() == Class::Request || is_at_limit {
                return error;
            }
            unknown = unknown.filter(|_| self.next.get() == before);
            if error.class() == Class::Unknown {
                unknown = Some(error.clone());
            }
            let give_up = *failing_since.get_or_insert_with(Instant::now) + patience;
            if Instant::now() >= give_up {
                return unknown.unwrap_or(error);
            }
            let is_replanned = error.is_retry(sqlstate::SCHEMA_CHANGED)
                && gateway.schema.refresh(give_up).await.is_ok();
            if !is_replanned {
                gateway.cluster.pause(group, &error).await;
            }
        }
    }

    /// Brings the plan up to date, and returns the group that runs it.
    fn route(&self) -> Result<u32> {
        let plan = Arc::clone(&self.plan.borrow());
        let plan = self.gateway.in_newest_catalog(plan, &None)?;
        self.plan.replace(Arc::clone(&plan));
        if plan.prepared.writes() != self.writes {
            return Err(cannot_stand(
                "a schema change has altered whether it writes",
            ));
        }
        let plans = std::slice::from_ref(&plan);
        let params = std::iter::once(&*self.params);
        let fits_a_leader =
            !(plan.prepared.is_large || plan.prepared.is_timed() || plan.reads_system());
        let reason = match self
            .gateway
            .target(plans, params, Some((self.session, 0)))?
        {
            Target::Group(group) => return Ok(group),
            _ if plan.reads_system() => "it reads the state of the nodes",
            Target::Here => "it reads no table",
            Target::Dynamic(_) => "it may run DDL or dynamic SQL",
            // The plan's last run may have had other parameters. The leader refuses a long run.
            Target::Read(groups) if groups.len() == 1 && fits_a_leader => return Ok(groups[0]),
            Target::Read(groups) if groups.len() == 1 => "one run takes too long for its partition",
            Target::Read(_) | Target::Several(_) => "it spans several partitions",
        };
        Err(cannot_stand(reason))
    }

    /// Passes on results until the registration ends.
    async fn register(self: &Rc<Self>, group: u32, may_repeat: bool) -> Error {
        let (plan, params) = (Arc::clone(&self.plan.borrow()), self.params.clone());
        let work = work_of(&[plan], std::iter::once(params), Arc::clone(&self.context));
        if may_repeat && let Err(error) = self.fetch_moved(&work).await {
            return error;
        }
        while !self.is_ending.get() {
            let forwarded = match self.gateway.cluster.leader_of(group) {
                Leader::Here => return self.register_here(group, work).await,
                Leader::Node(node) => self.forward(group, node, &work).await,
                Leader::Unknown => self.gateway.cluster.no_leader(group).await,
            };
            match forwarded {
                Ok(reply) if self.writes => self.deliver(reply),
                Ok(reply) => {
                    self.deliver(reply);
                    tokio::time::sleep(FORWARDED_READ_PAUSE).await;
                }
                Err(error) if error.is_restart(Restart::Waits) => {}
                Err(error) => return error,
            }
        }
        finished()
    }

    /// I11: after a schema change or a repartitioning, another partition may have the responses.
    async fn fetch_moved(&self, work: &SqlTransaction) -> Result<()> {
        let gateway = &self.gateway;
        let may_have_moved = gateway.schema.age() < REPEATED_WITHIN
            || gateway.placement.partitions() != gateway.config.partitions;
        if !self.writes || self.at_most_once || !may_have_moved {
            return Ok(());
        }
        let patience = Duration::from_millis(gateway.config.leader_wait_ms);
        loop {
            self.wait_for_credit().await?;
            let (request, deadline) = ((self.session, self.next.get()), Instant::now() + patience);
            let stored =
                gateway
                    .txns
                    .stored_anywhere(request, work.fingerprint(), deadline.into_std());
            match stored.await? {
                Some(stored) if stored.is_empty() => {
                    let message =
                        "this request has already run, and its stored response was purged";
                    return Err(Error::unknown(message));
                }
                Some(stored) => {
                    self.deliver(gateway.peers.unsent.arrived(decode_outcome(&stored)?))
                }
                None => return Ok(()),
            }
        }
    }

    async fn wait_for_credit(&self) -> Result<()> {
        while !self.is_ending.get() {
            if self.next.get() < self.credit_end.load(Ordering::Relaxed) {
                return Ok(());
            }
            self.granted.notified().await;
        }
        Err(finished())
    }

    async fn register_here(self: &Rc<Self>, group: u32, txn: Arc<SqlTransaction>) -> Error {
        let (end, ended) = oneshot::channel();
        let (call, end) = (Rc::clone(self), Cell::new(Some(end)));
        let stream = Rc::new(move |reply: Result<Bytes>| match reply {
            Ok(reply) => call.deliver(reply),
            Err(error) => {
                call.leave_leader();
                if let Some(end) = end.take() {
                    // The task is gone if the client has ended the call.
                    let _ = end.send(error);
                }
            }
        });
        let standing = Standing {
            txn,
            has_rows,
            session: self.session,
            first: self.next.get(),
            credit_end: Some(Arc::clone(&self.credit_end)),
            awaited: Arc::clone(&self.awaited),
            last: self.last.get(),
            finishes: self.finishes,
            at_most_once: self.at_most_once,
        };
        self.gateway
            .event_loop
            .submit_stream(stream, group, |id, seen| {
                let cancel: Arc<AtomicBool> = Arc::default();
                self.local.replace(Some((group, id, Arc::clone(&cancel))));
                Request {
                    id,
                    task: Task::Stand(Arc::new(standing)),
                    session: None,
                    awaits_from: 0,
                    seen,
                    cancel: Some(cancel),
                    waited: Waited {
                        gone: Some(Arc::clone(&self.info.hung_up)),
                        ..Waited::default()
                    },
                    place: None,
                }
            });
        self.is_at_leader.set(true);
        let error = ended.await.unwrap_or_else(|_| gone());
        self.settle(Some(&error));
        error
    }

    /// The leader has responded, so an AWAIT that has withdrawn its credit can end.
    fn settle(&self, error: Option<&Error>) {
        self.is_at_leader.set(false);
        if let Some(results) = self.results.upgrade() {
            results.settle(error.filter(|error| error.class() == Class::Unknown));
        }
    }

    /// The leader runs the call no more, and drops it at its next tick.
    fn leave_leader(&self) {
        if let Some((node, id)) = self.forwarded.take() {
            self.gateway.peers.cancel(node, id);
        }
        if let Some((_, _, cancel)) = self.local.take() {
            cancel.store(true, Ordering::Relaxed);
        }
    }

    /// Asks the leader on `node` for the next result.
    async fn forward(&self, group: u32, node: u64, work: &SqlTransaction) -> Result<Bytes> {
        let gateway = &self.gateway;
        self.wait_for_credit().await?;
        let plan = Arc::clone(&self.plan.borrow());
        let execute = Execute {
            group,
            schema_version: work.schema_version,
            statements: vec![peer::Statement {
                text: plan.text.to_string(),
                param_oids: plan.param_oids.clone(),
                params: encode_values(&self.params),
            }],
            session: Bytes::copy_from_slice(&self.session.to_be_bytes()),
            number: self.next.get(),
            context: self.context.to_bytes(),
            in_branch: self.context.branch.is_some(),
            standing: Some(peer::Standing {
                last: self.last.get(),
                finishes: self.finishes,
                at_most_once: self.at_most_once,
                awaited: self.awaited.load(Ordering::Relaxed),
            }),
            ..Execute::default()
        };
        let on_loss = if self.writes {
            OnLoss::Unknown
        } else {
            OnLoss::Retry
        };
        let body = call::Body::Execute(execute);
        let (id, receiver) = gateway.peers.call_leader(Some(group), node, body, on_loss);
        self.forwarded.set(Some((node, id)));
        self.is_at_leader.set(true);
        let response = receiver.await.unwrap_or_else(|_| Err(gone()));
        self.forwarded.take();
        let reply = reply_of(group, node, response);
        // The caller delivers a result before the connection's task runs.
        self.settle(reply.as_ref().err());
        reply
    }

    fn deliver(&self, reply: Bytes) {
        self.next.set(self.next.get() + 1);
        self.last
            .set((!self.writes).then(|| Standing::digest(&reply)));
        let plan = self.plan.borrow();
        self.gateway
            .counter
            .count_statement(&self.info, (&plan, &self.params), None, false);
        if let Some(results) = self.results.upgrade() {
            results.push(reply);
        }
    }
}
