//! The event loop: its replicas, stepped on its thread.
//!
//! Whatever arrives (requests of connections, messages of peers, reports of the threads, ticks) goes to one inbox. When
//! the loop's turn comes it steps everything that waits, flushes each touched group once, so that requests which arrived
//! together share a batch, and carries the outputs out: messages of all groups for one node leave in one frame.

mod applies;
mod backlog;
pub mod busy_poll;
mod handback;
mod held_appends;
mod in_place;
mod last_commits;
pub mod loops;
pub mod maintenance;
mod members;
mod partial_failures;
mod postponed;
mod quarantine;
mod retention;
mod shrink;
mod siblings;
mod streams;
#[cfg(test)]
mod tests;
mod turn;
mod waiters;

use members::Leaving;
pub use quarantine::Quarantined;
pub use siblings::Siblings;
pub use waiters::ReplySink;
use waiters::{Waiter, Waiters};

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use bytes::Bytes;
use futures::channel::oneshot;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio_util::task::AbortOnDropHandle;

use busy_poll::Activity;
use kernel_base::error::{Error, Result};
use kernel_host::State;
use kernel_host::clock::{NodeClock, wall_us};
use kernel_host::disk::threads::{Report, Threads, WriteJob, panicked};
use kernel_host::monitor::Leadership;
use kernel_host::monitor::metrics::Counters;
use kernel_host::peers::Peers;
use kernel_host::peers::placement::{Placement, SYSTEM};
use kernel_host::process::fatal;
use kernel_host::storage::step_replica;
use kernel_host::tasks::{spawn_blocking, spawn_local};
use kernel_replication::partition::apply_queue::ApplyQueue;
use kernel_replication::partition::{
    Input, MemoryUse, Now, Output, Replica, ReplicaStatus, Request, RoleChange, Task, Transaction,
    Waited,
};
use kernel_replication::raft::member_id::node_of;
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::messages::Work;
use kernel_replication::txn_manager::RecoveryTask;
use kernel_storage::LogStore;

/// Requests begin only so long after a turn's beginning: ticks, peers and other connections do not wait for one client's heavy work.
/// It is a fifth of a tick, and at least this long.
const TURN_US_MIN: u64 = 10_000;

/// A replica and what the I/O layer keeps beside it.
pub struct Group {
    replica: RefCell<Replica<State>>,
    pub store: Arc<State>,
    unapplied: RefCell<ApplyQueue>,
    role: Cell<RoleChange>,
    pub leadership: RefCell<Leadership>,
    /// Bytes written to the log since the state was last flushed.
    pub unflushed_bytes: Cell<u64>,
    /// Until then reads at a snapshot may need what is overwritten, if it is kept for them alone.
    pub read_until: Cell<Instant>,
    /// The state store is so damaged that it takes no more writes.
    pub has_failed: Cell<bool>,
}

impl Group {
    fn new(replica: Replica<State>, store: Arc<State>) -> Self {
        let role = RoleChange {
            leader: None,
            term: 0,
            is_leader: false,
            open: false,
        };
        Self {
            replica: RefCell::new(replica),
            store,
            unapplied: RefCell::default(),
            role: Cell::new(role),
            has_failed: Cell::new(false),
            leadership: RefCell::default(),
            unflushed_bytes: Cell::new(0),
            read_until: Cell::new(Instant::now()),
        }
    }
}

/// Groups with a replica here, by number.
pub type Groups = BTreeMap<u32, Rc<Group>>;

/// Opens or makes the replica of a group that had none here.
pub type Opener = Box<dyn Fn(u32) -> Result<(Replica<State>, Arc<State>)>>;

/// The replicas of one event loop, and the way to those of the node's other loops.
pub struct EventLoop {
    groups: RefCell<Rc<Groups>>,
    opener: Opener,
    inbox: RefCell<Vec<(u32, Input)>>,
    backlog: RefCell<backlog::Backlog>,
    applies: applies::Applies,
    buffers: Cell<turn::Buffers>,
    wake: Notify,
    waiting: RefCell<Waiters>,
    streams: streams::Streams,
    next_id: Cell<u64>,
    /// Waiters for a snapshot.
    snapshots: Cell<usize>,
    threads: RefCell<Threads>,
    /// What replicas want in the log, until the end of their step.
    writes: RefCell<Vec<WriteJob>>,
    postponed: postponed::Postponed,
    held_appends: held_appends::HeldAppends,
    log: Arc<dyn LogStore>,
    peers: Rc<Peers>,
    clock: Rc<NodeClock>,
    placement: Placement,
    started: Instant,
    /// See [`TURN_US_MIN`].
    turn_us: u64,
    this: Weak<Self>,
    counters: Counters,
    activity: Activity,
    leaving: RefCell<BTreeMap<u32, Leaving>>,
    quarantined: RefCell<BTreeMap<u32, Quarantined>>,
    recoveries: RefCell<Option<UnboundedSender<RecoveryTask>>>,
    siblings: Siblings,
}

impl EventLoop {
    pub fn new(
        replicas: Vec<(u32, Replica<State>, Arc<State>)>,
        opener: Opener,
        threads: Threads,
        peers: Rc<Peers>,
        placement: Placement,
        siblings: Siblings,
        tick_ms: u64,
    ) -> Rc<Self> {
        let groups = replicas
            .into_iter()
            .map(|(group, replica, store)| (group, Rc::new(Group::new(replica, store))))
            .collect();
        Rc::new_cyclic(|this| Self {
            this: Weak::clone(this),
            groups: RefCell::new(Rc::new(groups)),
            opener,
            inbox: RefCell::default(),
            backlog: RefCell::default(),
            applies: applies::Applies::default(),
            buffers: Cell::default(),
            wake: Notify::new(),
            waiting: RefCell::default(),
            streams: streams::Streams::default(),
            next_id: Cell::new(1),
            snapshots: Cell::new(0),
            log: threads.log(),
            threads: RefCell::new(threads),
            writes: RefCell::default(),
            postponed: postponed::Postponed::default(),
            held_appends: held_appends::HeldAppends::default(),
            clock: peers.clock(),
            peers,
            placement,
            started: Instant::now(),
            turn_us: TURN_US_MIN.max(tick_ms * 1000 / 5),
            recoveries: RefCell::default(),
            counters: Counters::default(),
            activity: Activity::default(),
            leaving: RefCell::default(),
            quarantined: RefCell::default(),
            siblings,
        })
    }

    /// Groups with a replica here, at this moment.
    pub fn groups(&self) -> Rc<Groups> {
        Rc::clone(&self.groups.borrow())
    }

    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    /// The highest timestamp seen here.
    pub fn clock(&self) -> Rc<NodeClock> {
        Rc::clone(&self.clock)
    }

    /// Requests whose answers are waited for.
    pub fn waiting(&self) -> usize {
        self.waiting.borrow().len()
    }

    pub fn log_disk_bytes(&self) -> u64 {
        self.log.size_bytes()
    }

    /// Where everything is, as far as is known here.
    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// The replica of `group` on this loop.
    pub fn group(&self, group: u32) -> Option<Rc<Group>> {
        self.groups.borrow().get(&group).cloned()
    }

    /// Who leads `group`, as its replica on any loop of this node knows it.
    pub fn role(&self, group: u32) -> Option<RoleChange> {
        let own = self.groups.borrow().get(&group).map(|g| g.role.get());
        own.or_else(|| self.siblings.role(group))
    }

    /// Which member of `group` its replica here is.
    pub fn member(&self, group: u32) -> Option<u64> {
        self.group(group).map(|g| g.replica.borrow().member())
    }

    /// False for a message to a replica of `group` that was here before.
    pub fn is_for(&self, group: u32, message: &raft::eraftpb::Message) -> bool {
        let group = self.group(group);
        group.is_some_and(|g| g.replica.borrow().is_for(message))
    }

    pub fn status(&self, group: u32) -> Option<ReplicaStatus> {
        self.group(group).map(|g| g.replica.borrow().status())
    }

    /// The caches and queues of each replica.
    pub fn memory_uses(&self) -> Vec<MemoryUse> {
        let groups = self.groups();
        let uses = |group: &Rc<Group>| group.replica.borrow().memory_uses();
        groups.values().flat_map(uses).collect()
    }

    /// Puts an input into the inbox of the group's loop. Of the inputs with an id, only a `Request` and a
    /// `Resume` may be for another loop.
    pub fn send(&self, group: u32, input: Input) {
        let Some(input) = self.route(group, input) else {
            return;
        };
        self.inbox.borrow_mut().push((group, input));
        self.wake.notify_one();
    }

    /// Submits a transaction to the replica here; resolves at commit. Submitted when this returns, in order of calls.
    pub fn submit(
        &self,
        group: u32,
        txn: Arc<dyn Transaction>,
        session: Option<(u128, u64)>,
        cancel: Option<Arc<AtomicBool>>,
    ) -> oneshot::Receiver<Result<Bytes>> {
        self.request(group, |id| Request {
            id,
            awaits_from: 0,
            task: Task::Run(txn),
            session,
            seen: self.clock.seen(),
            cancel,
            waited: Waited::default(),
            place: None,
        })
    }

    /// Submits work of a transaction that runs elsewhere; resolves to an encoded `Answer`.
    pub fn submit_work(
        &self,
        group: u32,
        work: Work,
        cancel: Option<Arc<AtomicBool>>,
    ) -> oneshot::Receiver<Result<Bytes>> {
        self.submit_task(group, Task::Txn(Arc::new(work)), cancel)
    }

    /// Submits a task without a session or a place in a pipeline.
    pub fn submit_task(
        &self,
        group: u32,
        task: Task,
        cancel: Option<Arc<AtomicBool>>,
    ) -> oneshot::Receiver<Result<Bytes>> {
        self.request(group, |id| Request {
            id,
            awaits_from: 0,
            task,
            session: None,
            seen: self.clock.seen(),
            cancel,
            waited: Waited::default(),
            place: None,
        })
    }

    /// Submits the request that `request` builds from its id.
    pub fn request(
        &self,
        group: u32,
        request: impl FnOnce(u64) -> Request,
    ) -> oneshot::Receiver<Result<Bytes>> {
        let (sender, receiver) = oneshot::channel();
        let id = self.wait_for(Waiter::Reply(sender));
        Counters::add(&self.counters.requests, 1);
        self.send(group, Input::Request(request(id)));
        receiver
    }

    /// Latest committed timestamp of `group`, led from here.
    pub fn snapshot_ts(
        &self,
        group: u32,
        large: LargeCommits,
        branch: Option<u32>,
    ) -> oneshot::Receiver<Result<u64>> {
        let (sender, receiver) = oneshot::channel();
        let id = self.wait_for(Waiter::Ts(sender));
        self.send(group, Input::SnapshotTs { id, large, branch });
        receiver
    }

    /// Resolves when everything at or below `ts` is applied here and later commits are above it.
    pub fn snapshot_at(
        &self,
        group: u32,
        ts: u64,
        large: LargeCommits,
    ) -> oneshot::Receiver<Result<()>> {
        let (sender, receiver) = oneshot::channel();
        if let Err(error) = self.clock.observe(ts) {
            let _ = sender.send(Err(error));
            return receiver;
        }
        let id = self.wait_for(Waiter::Ready(sender));
        self.snapshots.set(self.snapshots.get() + 1);
        self.await_applies(group);
        self.send(group, Input::SnapshotAt { id, ts, large });
        receiver
    }

    pub fn now(&self) -> Now {
        let elapsed = self.started.elapsed();
        Now {
            mono_us: elapsed.as_secs() * 1_000_000 + u64::from(elapsed.subsec_micros()),
            wall_us: wall_us(),
        }
    }

    /// Runs until the process ends. Every other task of the runtime may run between two turns.
    pub async fn run(self: Rc<Self>, mut reports: UnboundedReceiver<Report>) {
        let mut batch = Vec::new();
        let _applies = AbortOnDropHandle::new(spawn_local(Rc::clone(&self).apply_in_gaps()));
        loop {
            tokio::select! {
                biased;
                _ = self.wake.notified() => {}
                n = reports.recv_many(&mut batch, 1024) => {
                    if n == 0 {
                        return;
                    }
                }
            }
            let is_routine = self.is_routine(&batch);
            if !is_routine && (self.waiting() > 1 || self.has_backlog()) {
                // Whoever is ready goes first: what he asks for shares this turn's batches.
                tokio::task::yield_now().await;
            }
            self.threads.borrow().resume_reports();
            while let Ok(report) = reports.try_recv() {
                batch.push(report);
            }
            batch.drain(..).for_each(|report| self.report(report));
            self.turn();
            if !is_routine {
                self.activity.note();
            }
        }
    }

    /// Takes what a thread has told.
    fn report(&self, report: Report) {
        if let Report::Persisted(jobs) = &report {
            self.threads.borrow().written(jobs);
        }
        self.put(report);
    }

    fn put(&self, report: Report) {
        let mut inbox = self.inbox.borrow_mut();
        match report {
            Report::Persisted(jobs) => {
                for (group, token) in jobs {
                    match self.leaving.borrow_mut().get_mut(&group) {
                        Some(leaving) if token == 0 => leaving.persisted = true,
                        _ => inbox.push((group, Input::Persisted { token })),
                    }
                }
            }
            Report::Applied { group, report } => {
                self.applied_by_thread(group, report);
                inbox.push((group, Input::Applied(report)));
            }
            Report::Damaged { group, error } => self.fail_replica(group, &error),
            Report::Fatal(error) => fatal(&error),
        }
    }

    #[inline(always)]
    fn step(&self, number: u32, group: &Group, now: Now, input: Input, outputs: &mut Vec<Output>) {
        if let Err(error) = step_replica(&mut group.replica.borrow_mut(), now, input, outputs) {
            fatal(&error);
        }
        if !outputs.is_empty() {
            self.carry_out(number, group, outputs);
        }
    }

    fn carry_out(&self, number: u32, group: &Group, outputs: &mut Vec<Output>) {
        for output in outputs.drain(..) {
            match output {
                Output::Send(messages) => self.send_raft(number, messages),
                Output::Write { token, write, sync } => {
                    let bytes: usize = write.entries.iter().map(|e| e.data.len() + 32).sum();
                    Counters::add(&self.counters.log_writes, 1);
                    Counters::add(&self.counters.log_bytes, bytes as u64);
                    group
                        .unflushed_bytes
                        .set(group.unflushed_bytes.get() + bytes as u64);
                    self.writes.borrow_mut().push(WriteJob {
                        group: number,
                        token,
                        write,
                        sync,
                    });
                }
                Output::Apply(job) => {
                    Counters::add(&self.counters.applies, 1);
                    self.queue_apply(group, job);
                    self.hurry_apply(number, group);
                }
                Output::Reply { id, result, ts } => {
                    self.clock.learn(ts);
                    self.reply(id, result);
                }
                Output::SnapshotTs { id, result } => {
                    if let Some(Waiter::Ts(sender)) = self.waiting.borrow_mut().remove(&id) {
                        let _ = sender.send(result);
                    }
                }
                Output::SnapshotReady { id, result } => {
                    if let Some(Waiter::Ready(sender)) = self.waiting.borrow_mut().remove(&id) {
                        self.snapshots.set(self.snapshots.get() - 1);
                        let _ = sender.send(result);
                    }
                }
                Output::Members { id, result } => {
                    if let Some(Waiter::Members(sender)) = self.waiting.borrow_mut().remove(&id) {
                        let _ = sender.send(result);
                    }
                }
                Output::Checkpoint { members } => self.checkpoint(number, group, members),
                Output::Role(role) => {
                    tracing::info!(group = number, leader = ?role.leader, term = role.term, open = role.open, "role");
                    self.peers.set_leader(number, role.leader);
                    group.role.set(role);
                    self.announce(number);
                    self.record_election(number, group);
                }
                recovery @ (Output::Resolve { .. } | Output::Finish { .. }) => {
                    self.delegate(number, recovery)
                }
                Output::Truncate { index } => self.truncate(number, index),
            }
        }
    }

    fn record_election(&self, number: u32, group: &Group) {
        let mut leadership = group.leadership.borrow_mut();
        if number != SYSTEM
            && let Some(event) = leadership.observe(number - 1, group.role.get())
        {
            self.loops().node.history.record(event);
        }
    }

    fn reply(&self, id: u64, result: Result<Bytes>) {
        if Siblings::is_foreign(id) {
            return self.siblings.respond(id, result);
        }
        if let Err(error) = &result {
            let busy = error.sqlstate().starts_with("53");
            Counters::add(&self.counters.errors, 1);
            Counters::add(&self.counters.busy, busy.into());
        }
        let waiter = self.waiting.borrow_mut().remove(&id);
        match waiter {
            Some(Waiter::Sink(sink, tag)) => sink.deliver(tag, result),
            // A receiver that is gone was given up by its timeout.
            Some(Waiter::Reply(sender)) => drop(sender.send(result)),
            None => self.streams.deliver(id, result),
            _ => {}
        }
    }

    /// From now on what partitions here want asked of, or told to, other partitions goes to
    /// `recoveries`.
    pub fn set_recoveries(&self, recoveries: UnboundedSender<RecoveryTask>) {
        *self.recoveries.borrow_mut() = Some(recoveries);
    }

    /// What is not taken now comes again.
    fn delegate(&self, group: u32, output: Output) {
        let Some(recovery) = RecoveryTask::of(group, output) else {
            return;
        };
        if let Some(recoveries) = &*self.recoveries.borrow() {
            let _ = recoveries.send(recovery);
        }
    }

    /// Snapshot reads wait for apply, and so do the opening of a new leader (I2) and who reads the system group's state.
    fn hurry_apply(&self, number: u32, group: &Group) {
        let role = group.role.get();
        if self.snapshots.get() > 0 || number == SYSTEM || (role.is_leader && !role.open) {
            self.await_applies(number);
        }
    }

    fn send_raft(&self, group: u32, messages: Vec<raft::eraftpb::Message>) {
        Counters::add(&self.counters.raft_messages, messages.len() as u64);
        for message in &messages {
            self.peers.send(node_of(message.to), group, message);
        }
    }

    /// Off the event loop: the log engine may rewrite files. I10 was the replica's to keep.
    fn truncate(&self, group: u32, index: u64) {
        let log = Arc::clone(&self.log);
        let work = spawn_blocking(move || log.truncate(group, index));
        spawn_local(async move {
            match work.await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::error!(group, index, "cannot truncate the log: {error}"),
                // The log engine panics when it cannot sync: what it holds is unknown.
                Err(panic) if panic.is_panic() => fatal(&Error::new(
                    sqlstate::IO_ERROR,
                    format!("log truncation panicked: {panic}"),
                )),
                Err(_) => {}
            }
        });
    }

    /// Lets the threads finish; nothing is accepted afterwards.
    pub fn stop(&self) {
        let groups = self.groups();
        let _waiting = groups
            .values()
            .next()
            .map(|group| group.store.suspend_pauses());
        self.hand_over_applies();
        self.threads.borrow_mut().stop();
    }
}
