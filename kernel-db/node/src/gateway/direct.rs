//! The short path of a prepared call that runs in one partition whose leader is on this node.
//!
//! Such a call goes from its connection to the event loop's inbox, and its reply comes back into a
//! slot of the connection. It has no future, channel or timer, and it reuses the allocations of an
//! earlier call.
//!
//! A call that fails or reaches its deadline is handed to [`Gateway::finish`], as if it had taken
//! the general path from the start. It holds a [`Ticket`] like any other transaction, so the order
//! of the connection holds across both paths.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::sync::atomic::AtomicBool;
use std::sync::{self, Arc};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Either;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::counting::latency_us;
use super::forward::{Attempt, oldest_awaited, window_of};
use super::late_requests::{LateRequests, Routes};
use super::order::{Order, Ticket};
use super::plans::{CachedPlan, work_of};
use super::submit::{Txn, failed};
use super::target::{Target, runs_at_gateway};
use super::{Gateway, StatementCounter, lock_wait};
use crate::event_loop::ReplySink;
use kernel_base::error::{Error, Result};
use kernel_host::tasks::spawn_local;
use kernel_pg_server::{ConnInfo, DirectCalls, DirectReply, Lane, Outcome, Statement};
use kernel_replication::partition::{Request, Task, Waited};
use kernel_sql::Value;
use kernel_sql::transaction::SqlTransaction;

/// Finished calls of one connection whose allocations are retained.
const SPARES_MAX: usize = 128;
/// A call with room for more parameters is not retained.
const SPARE_PARAMS_MAX: usize = 64;

/// The short-path calls of one connection.
pub(super) struct Calls {
    gateway: Weak<Gateway>,
    counter: Rc<StatementCounter>,
    info: Rc<ConnInfo>,
    order: Rc<Order>,
    pub late: LateRequests,
    /// The calls whose replies the connection has not taken, oldest first.
    slots: RefCell<VecDeque<Slot>>,
    /// The sequence number of the first slot.
    first: Cell<u64>,
    /// The calls before this sequence number have reported their cancel flags.
    reported: Cell<u64>,
    spares: RefCell<Vec<Work>>,
    /// When the watchdog looks at the deadlines next. No open call has an earlier one.
    alarm: Cell<Option<Instant>>,
    alarm_changed: Rc<Notify>,
    watchdog: RefCell<Option<AbortOnDropHandle<()>>>,
    this: Weak<Self>,
}

enum Slot {
    Open(Call),
    Committed(Bytes),
    /// The general path has taken over.
    General {
        /// Passes on the reply to the first attempt.
        reply: Option<oneshot::Sender<Result<Bytes>>>,
        cancel: sync::Weak<AtomicBool>,
        task: AbortOnDropHandle<Result<Vec<Outcome>>>,
    },
}

/// A call that is at its partition.
struct Call {
    work: Work,
    group: u32,
    session: Option<(u128, u64)>,
    began: Instant,
    deadline: Instant,
    /// These three are the connection's settings when the call was sent.
    timeout: kernel_pg_server::StatementTimeout,
    ordered: bool,
    lock_wait: Option<std::time::Duration>,
    ticket: Ticket,
}

/// The allocations of a call.
struct Work {
    plan: Arc<CachedPlan>,
    txn: Arc<SqlTransaction>,
    cancel: Arc<AtomicBool>,
    /// See [`window_of`].
    window: Option<u64>,
}

impl Work {
    /// Empties a finished call for reuse. Returns false if it is large or still shared.
    fn recycle(&mut self) -> bool {
        let (Some(txn), Some(cancel)) =
            (Arc::get_mut(&mut self.txn), Arc::get_mut(&mut self.cancel))
        else {
            return false;
        };
        *cancel.get_mut() = false;
        txn.forget_runs();
        let params = &mut txn.statements[0].1;
        params.clear();
        params.capacity() <= SPARE_PARAMS_MAX
    }
}

impl Calls {
    pub fn new(
        gateway: Weak<Gateway>,
        counter: Rc<StatementCounter>,
        info: Rc<ConnInfo>,
        order: Rc<Order>,
        routes: Routes,
    ) -> Rc<Self> {
        Rc::new_cyclic(|this| Self {
            gateway,
            counter,
            info,
            order,
            late: LateRequests::new(routes),
            slots: RefCell::default(),
            first: Cell::new(0),
            reported: Cell::new(0),
            spares: RefCell::default(),
            alarm: Cell::new(None),
            alarm_changed: Rc::default(),
            watchdog: RefCell::default(),
            this: Weak::clone(this),
        })
    }

    /// Appends the cancel flags of the open calls that were submitted since the last report.
    pub fn report_flags(&self, flags: &mut Vec<sync::Weak<AtomicBool>>) {
        let (slots, first) = (self.slots.borrow(), self.first.get());
        let from = self.reported.replace(first + slots.len() as u64);
        for slot in slots.range(from.saturating_sub(first) as usize..) {
            match slot {
                Slot::Open(call) => flags.push(Arc::downgrade(&call.work.cancel)),
                Slot::General { cancel, .. } => flags.push(cancel.clone()),
                Slot::Committed(_) => {}
            }
        }
    }

    /// Drops the calls of a connection that has ended. Those at a partition still run.
    pub fn close(&self) {
        let slots = self.slots.take();
        self.first.set(self.first.get() + slots.len() as u64);
        self.watchdog.take();
    }

    /// The allocations for a call of `statement`, without parameters. `None` if the statement must
    /// be planned again.
    fn work(&self, gateway: &Gateway, statement: &Statement) -> Option<Work> {
        let plan = Arc::clone(&statement.handle)
            .downcast::<CachedPlan>()
            .ok()?;
        let plan = gateway.in_newest_catalog(plan, &None).ok()?;
        let context = self.info.context();
        let is_current = |work: &Work| {
            let own = work.txn.context.as_ref();
            Arc::ptr_eq(&work.plan, &plan) && own.is_some_and(|own| Arc::ptr_eq(own, &context))
        };
        let mut spares = self.spares.borrow_mut();
        // A connection often alternates between a few statements.
        if let Some(back) = spares.iter().rev().take(4).position(is_current) {
            let at = spares.len() - 1 - back;
            return Some(spares.swap_remove(at));
        }
        if *plan.scope() != self.info.scope() {
            return None;
        }
        if spares.len() >= SPARES_MAX {
            spares.clear();
        }
        let no_params = std::iter::once(Vec::new());
        let txn = work_of(std::slice::from_ref(&plan), no_params, context);
        Some(Work {
            window: window_of(&txn),
            txn,
            cancel: Arc::default(),
            plan,
        })
    }

    /// The group that runs the call, if this node leads it.
    fn local_group(
        &self,
        gateway: &Gateway,
        plan: &Arc<CachedPlan>,
        params: &[Value],
        session: Option<(u128, u64)>,
    ) -> Option<u32> {
        let plans = std::slice::from_ref(plan);
        let Ok(Target::Group(group)) = gateway.target(plans, std::iter::once(params), session)
        else {
            return None;
        };
        let is_led_here = gateway
            .event_loop
            .role(group)
            .is_some_and(|role| role.is_leader);
        let leaves_event_loop =
            runs_at_gateway(plans, lock_wait(&self.info)) || gateway.reads_columns(plans, group);
        (is_led_here && !leaves_event_loop).then_some(group)
    }

    fn start(&self, gateway: &Gateway, work: Work, group: u32, session: Option<(u128, u64)>) {
        let (info, began) = (&self.info, Instant::now());
        let timeout = info.statement_timeout();
        let call = Call {
            work,
            group,
            session,
            began,
            deadline: began + timeout.duration(),
            timeout,
            ordered: info.ordered.get(),
            lock_wait: lock_wait(info),
            ticket: self.order.enter(),
        };
        let mut slots = self.slots.borrow_mut();
        let sequence = self.first.get() + slots.len() as u64;
        let sink = self.this.upgrade().expect("a method runs on a live value");
        gateway
            .event_loop
            .submit_to(sink, sequence, group, |id, seen| Request {
                id,
                task: Task::Run(Arc::clone(&call.work.txn) as _),
                session,
                awaits_from: oldest_awaited(call.work.window, session),
                seen,
                cancel: Some(Arc::clone(&call.work.cancel)),
                waited: Waited {
                    us: 0,
                    parked: false,
                    gone: Some(Arc::clone(&info.hung_up)),
                },
                place: call.ordered.then(|| call.ticket.place()),
            });
        if self.alarm.get().is_none_or(|alarm| call.deadline < alarm) {
            self.set_alarm(call.deadline);
        }
        slots.push_back(Slot::Open(call));
    }

    fn set_alarm(&self, time: Instant) {
        self.alarm.set(Some(time));
        self.alarm_changed.notify_one();
        self.watchdog.borrow_mut().get_or_insert_with(|| {
            let watch = watch(Weak::clone(&self.this), Rc::clone(&self.alarm_changed));
            AbortOnDropHandle::new(spawn_local(watch))
        });
    }

    /// Hands the calls that have reached their deadline to the general path. Returns the next
    /// deadline.
    fn expire(&self) -> Option<Instant> {
        let (now, mut next) = (Instant::now(), None);
        for slot in self.slots.borrow_mut().iter_mut() {
            match slot {
                Slot::Open(call) if call.deadline > now => {
                    next = Some(call.deadline.min(next.unwrap_or(call.deadline)));
                }
                Slot::Open(_) => {
                    self.hand_over(slot);
                    self.info.wake();
                }
                _ => {}
            }
        }
        self.alarm.set(next);
        next
    }

    /// Continues an open call on the general path.
    #[cold]
    fn hand_over(&self, slot: &mut Slot) {
        let Some(gateway) = self.gateway.upgrade() else {
            return;
        };
        let Slot::Open(call) = std::mem::replace(slot, Slot::Committed(Bytes::new())) else {
            unreachable!("only an open call is handed over");
        };
        let cancel = Arc::downgrade(&call.work.cancel);
        let txn = Rc::new(Txn {
            plans: vec![call.work.plan],
            work: call.work.txn,
            session: call.session,
            may_repeat: false,
            cancel: call.work.cancel,
            began: call.began,
            deadline: call.deadline,
            overtime: call.timeout.overtime(),
            info: Rc::clone(&self.info),
            ordered: call.ordered,
            access: kernel_pg_server::Access::ReadWrite,
            lock_wait: call.lock_wait,
            harmless: Rc::default(),
            described: None,
        });
        let (reply, receiver) = oneshot::channel();
        let first = Attempt::InGroup(call.group, Rc::clone(&txn), Either::Left(receiver));
        let task = tokio::task::spawn_local(gateway.finish(txn, Some(first), call.ticket));
        *slot = Slot::General {
            reply: Some(reply),
            cancel,
            task: AbortOnDropHandle::new(task),
        };
    }

    /// Counts a call that has succeeded. The general path counts the others.
    fn count(&self, call: &Call) {
        let Work { plan, txn, .. } = &call.work;
        let latency_us = latency_us(txn, call.began);
        self.counter
            .count_statement(&self.info, (plan, &txn.statements[0].1), latency_us, false);
    }
}

/// Enforces the deadlines of a connection's calls. It wakes about once per statement timeout.
async fn watch(calls: Weak<Calls>, alarm_changed: Rc<Notify>) {
    while let Some(alarm) = calls.upgrade().map(|calls| calls.expire()) {
        match alarm {
            Some(alarm) => drop(tokio::time::timeout_at(alarm, alarm_changed.notified()).await),
            None => alarm_changed.notified().await,
        }
    }
}

impl ReplySink for Calls {
    fn deliver(self: Rc<Self>, sequence: u64, reply: Result<Bytes>) {
        let mut slots = self.slots.borrow_mut();
        let index = sequence.checked_sub(self.first.get());
        // Without a slot, the call has timed out or its connection has ended.
        let Some(slot) = index.and_then(|index| slots.get_mut(index as usize)) else {
            return;
        };
        match (&*slot, reply) {
            (Slot::Open(_), Ok(reply)) => {
                if let Slot::Open(mut call) = std::mem::replace(slot, Slot::Committed(reply)) {
                    call.ticket.answered();
                    self.count(&call);
                    let mut spares = self.spares.borrow_mut();
                    if spares.len() < SPARES_MAX && call.work.recycle() {
                        spares.push(call.work);
                    }
                }
            }
            (_, result) => {
                if matches!(slot, Slot::Open(_)) {
                    self.hand_over(slot);
                }
                if let Slot::General { reply, .. } = slot
                    && let Some(reply) = reply.take()
                {
                    let _ = reply.send(result);
                }
            }
        }
        match slot {
            _ if index != Some(0) => {}
            Slot::Committed(reply) => self.info.flush_soon(reply.len()),
            _ => self.info.wake(),
        }
    }
}

impl DirectCalls for Calls {
    fn submit(
        &self,
        statement: &Statement,
        params: &mut Vec<Value>,
        session: Option<(u128, u64)>,
        admits: &dyn Fn(Lane) -> bool,
    ) -> Option<Lane> {
        // I11: a request that may be a repetition may have run in another partition.
        let may_repeat = session.is_some_and(|(_, number)| number == self.info.given_request.get());
        if may_repeat || self.order.holds_new_ones() {
            return None;
        }
        let gateway = self.gateway.upgrade()?;
        if session.is_some() && self.late.is_next_suspect(gateway.routes()) {
            return None;
        }
        let mut work = self.work(&gateway, statement)?;
        let group = self.local_group(&gateway, &work.plan, params, session);
        let Some(group) = group.filter(|group| admits(Lane::Partition(*group))) else {
            self.spares.borrow_mut().push(work);
            return None;
        };
        std::mem::swap(&mut Arc::get_mut(&mut work.txn)?.statements[0].1, params);
        self.start(&gateway, work, group, session);
        Some(Lane::Partition(group))
    }

    fn poll_reply(&self, cx: &mut Context<'_>) -> Poll<DirectReply> {
        let mut slots = self.slots.borrow_mut();
        let reply = match slots.front_mut() {
            Some(Slot::Committed(reply)) => DirectReply::Encoded(std::mem::take(reply)),
            Some(Slot::General { task, .. }) => {
                let result = ready!(task.poll_unpin(cx)).unwrap_or_else(|error| {
                    Err(Error::unknown(format!(
                        "the statement's task failed: {error}"
                    )))
                });
                DirectReply::General(result.map_err(failed))
            }
            // `deliver` tells the connection.
            Some(Slot::Open(_)) | None => return Poll::Pending,
        };
        slots.pop_front();
        self.first.set(self.first.get() + 1);
        Poll::Ready(reply)
    }
}
