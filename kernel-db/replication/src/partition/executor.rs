//! The leader's executor: runs transactions one after another on the overlay, gathers them in
//! batches, and holds every reply until what it rests on is committed.
//!
//! One executor lives for one term of leadership (I1): it is opened on the state that has applied the whole log (I2), so
//! that every batch is computed on the log's prefix before it (I3), and dropped with its overlay
//! when leadership is lost (I6). It names no raft: the replica proposes what `seal` gives, and
//! tells what was committed.

mod chunks;
mod close;
mod commit;
mod counters;
mod export;
mod in_place;
mod injected;
mod lease;
mod local;
mod memory;
mod promises;
mod queueing;
mod read;
mod run;
mod session_locks;
mod shipped;
mod staged;
mod standing;
mod vacancy;
mod validation;
mod work;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

pub use in_place::InPlace;
use promises::{FreshWait, SnapshotWait};
use session_locks::SessionLocks;

use super::batch::{Batch, Held, InFlight, Rests, Stamp};
use super::change_log::ChangeLog;
use super::changes::Changes;
use super::fence;
use super::in_doubt::InDoubt;
use super::journal::Journal;
use super::leases::Leases;
use super::locks::{LockLimits, Locks};
use super::overlay::table::SLOT_OVERHEAD;
use super::overlay::{Overlay, OverlayLimits, OverlayStats};
use super::partners::Partners;
use super::pipelines::{Pipelines, out_of_turn};
use super::queues::Queues;
use super::reads::{Answer, Reads};
use super::replica::{Now, Output, ReplicaConfig, Request, Task};
use super::runs::Runs;
use super::sessions::{Seen, Sessions, StoredResponse};
use super::staging::Staging;
use super::waits::Waits;
use crate::raft::Lease;
use crate::txn::HybridClock;
use kernel_base::error::{Class, Error, Result};
use kernel_base::heartbeats::Heartbeats;
use kernel_base::injected_bugs::InjectedBug;
use kernel_storage::StateStore;

/// I13: commits and read promises stay within this time of the clock, at or below a ceiling that the log holds.
const CEILING_AHEAD_US: u64 = 500_000;

/// Dropped rows freed per tick: some milliseconds of work.
const FREE_ROWS_PER_TICK: usize = 20_000;

/// What the replica knows of the load on its partition when a request arrives.
#[derive(Clone, Copy)]
pub struct Load {
    pub is_log_full: bool,
    /// Requests that wait outside the replica.
    pub backlog: usize,
}

pub struct Executor<S: StateStore> {
    term: u64,
    overlay: Overlay<S>,
    clock: HybridClock,
    sessions: Sessions<S>,
    batch: Batch,
    in_flight: VecDeque<InFlight>,
    /// Requests that wait for room in a batch, not executed.
    queue: VecDeque<Request>,
    /// Steps of large commits that wait for apply. Other requests pass them.
    paced: VecDeque<Request>,
    reads: Reads,
    snapshots: Vec<SnapshotWait>,
    fresh: Vec<FreshWait>,
    staging: Staging,
    staged_runs: Runs,
    locks: Locks,
    leases: Leases,
    session_locks: SessionLocks,
    local: local::Local,
    queues: Queues,
    waits: Waits,
    pipelines: Pipelines,
    doubt: InDoubt,
    partners: Partners,
    changes: Changes,
    change_log: ChangeLog,
    /// The open batch must be closed before the next request is executed.
    close_first: bool,
    /// Highest index known to be committed.
    committed_index: u64,
    /// I13: the highest ceiling in a committed entry, and in a proposed one.
    ceiling_committed: u64,
    ceiling_proposed: u64,
    committed_ts: u64,
    /// The highest commit timestamp of a prepared transaction that was resolved here.
    resolved_ts: u64,
    /// The open batch needs no entry while it has only this many records: they count row ids.
    deferred: usize,
    /// The highest timestamp that an asker had seen elsewhere.
    seen: u64,
    /// The floor that the last entry told.
    floor_told: u64,
    /// Requests accepted and not answered.
    requests: usize,
    runs: u64,
    /// That transactions took since the replica's last input.
    steps: u64,
}

/// Steps after which queued requests wait for the replica's next input, so that others of the node have their turn: some 10 ms.
/// There is one soon: what they wrote is proposed, and comes back from the log.
const STEPS_AT_ONCE: u64 = 4_000;

impl<S: StateStore> Executor<S> {
    /// Opens on a state that has applied every entry of the log, the empty one of `term` included (I2).
    pub fn open(config: &ReplicaConfig, store: &Arc<S>, term: u64, now: Now) -> Result<Self> {
        let mut locks = Locks::new(LockLimits {
            injected: config.injected,
            ..config
                .lock_limits
                .unwrap_or(LockLimits::of(config.locks_max))
        });
        // I12: what is prepared is locked before anything is executed.
        let patience_us = config.resolve_after_ms * 1000;
        let doubt = InDoubt::load(&**store, &mut locks, now, patience_us)?;
        let mut nobody = Locks::default();
        let waiting = match config.injected.is(InjectedBug::LeasesForgotten) {
            true => &mut nobody,
            false => &mut locks,
        };
        let leases = Leases::open(term, &**store, waiting, now.mono_us)?;
        let session_locks = SessionLocks::open(config, &**store, &mut locks, now)?;
        let meta = store.meta();
        let tick_us = config.tick_ms * 1000;
        let limits = OverlayLimits {
            overlay_bytes_max: config.overlay_bytes_max,
            write_set_bytes_max: config.write_set_bytes_max,
            ..OverlayLimits::default()
        };
        // I13: what earlier leaders promised to readers stays true.
        let promised = if config.injected.is(InjectedBug::ForgottenReadCeiling) {
            0
        } else {
            meta.ceiling
        };
        let floor_ts = meta.last_ts.max(promised);
        let no_margin = config.injected.is(InjectedBug::LeaseWithoutMargin);
        let lease_ticks = config.election_ticks + if no_margin { 2 } else { 0 };
        let mut overlay = Overlay::new(store.clone(), limits);
        overlay.journal = Journal::load(&**store)?;
        overlay.heartbeats = Heartbeats::starting_at(now.wall_us);
        overlay.reservations.injected = config.injected;
        Ok(Self {
            term,
            overlay,
            clock: HybridClock::above(floor_ts),
            sessions: Sessions::load(store, config.sessions_max, config.reply_bytes_max)?,
            batch: Batch::default(),
            in_flight: VecDeque::new(),
            queue: VecDeque::new(),
            paced: VecDeque::new(),
            reads: Reads::new(
                Lease::new(tick_us, lease_ticks),
                2 * tick_us * config.heartbeat_ticks as u64,
            ),
            snapshots: Vec::new(),
            fresh: Vec::new(),
            staging: Staging::load(&**store, |txn| doubt.prepared(txn).is_some())?,
            staged_runs: Runs::default(),
            locks,
            leases,
            session_locks,
            local: local::Local::default(),
            queues: Queues::default(),
            waits: Waits::new(config.watched_bytes_max),
            pipelines: Pipelines::default(),
            doubt,
            // Every change above it will be this executor's.
            changes: Changes::new(meta.last_ts, config.changes_bytes_max),
            partners: Partners::load(&**store)?,
            change_log: ChangeLog::load(&**store, config.injected)?,
            close_first: false,
            committed_index: meta.applied_index,
            ceiling_committed: meta.ceiling,
            ceiling_proposed: meta.ceiling,
            committed_ts: meta.last_ts,
            resolved_ts: 0,
            deferred: 0,
            seen: 0,
            floor_told: 0,
            requests: 0,
            steps: 0,
            runs: 0,
        })
    }

    pub fn term(&self) -> u64 {
        self.term
    }

    pub fn requests(&self) -> usize {
        self.requests
    }

    /// See `Locks::rolls_back`.
    pub fn rolls_back(&self) -> bool {
        self.locks.rolls_back()
    }

    /// The version of the topology that may change the members.
    pub fn fence(&mut self) -> Result<u64> {
        fence::read(&mut self.overlay.begin())
    }

    pub fn overlay_stats(&self) -> OverlayStats {
        self.overlay.stats()
    }

    /// The memory of the rows that wait for apply, without their keys and values. For small rows
    /// it is several times the size of their entries.
    pub(crate) fn unapplied_overhead(&self) -> u64 {
        (self.overlay.unapplied_rows * SLOT_OVERHEAD) as u64
    }

    pub fn committed_ts(&self) -> u64 {
        self.committed_ts
    }

    pub fn sessions(&self) -> &Sessions<S> {
        &self.sessions
    }

    pub fn reads(&mut self) -> &mut Reads {
        &mut self.reads
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// The open batch has reached its bound: it must be closed before anything else is executed.
    pub fn is_full(&self, config: &ReplicaConfig) -> bool {
        let bytes =
            self.overlay.batch_bytes() + self.batch.bytes + self.overlay.journal.due_bytes();
        self.close_first || bytes >= config.batch_bytes_max
    }

    /// True if the open batch needs an entry.
    pub fn has_batch(&self) -> bool {
        let deferred = self.overlay.records.len() == self.deferred
            && self.overlay.ranges.is_empty()
            && self.batch.sessions.is_empty()
            && self.batch.held.is_empty();
        (self.is_dirty() && !deferred) || self.batch.wanted || self.overlay.journal.is_due()
    }

    fn is_dirty(&self) -> bool {
        !self.overlay.batch_is_empty()
            || !self.batch.sessions.is_empty()
            || self.overlay.journal.is_due()
    }

    /// Accepts a request: executes it, or queues it behind a full batch, or refuses it.
    pub fn request(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        request: Request,
        load: Load,
        out: &mut Vec<Output>,
    ) {
        let holds = |txn| self.locks.owns(txn);
        let urgent =
            request.task.ends_waits(holds) && !config.injected.is(InjectedBug::SettlementRefused);
        let waiting = self.requests + load.backlog;
        let refused = if waiting >= config.queue_max && !urgent {
            Some(Error::busy(format!(
                "{waiting} requests are waiting at this partition (queue_max)"
            )))
        } else if load.is_log_full && !request.task.read_only() {
            Some(log_full_error(config.log_bytes_max))
        } else {
            None
        };
        if let Some(error) = refused {
            // Told to the client: it is not sent again.
            if let Some(place) = request.place.filter(|place| self.pipelines.admit(*place)) {
                self.pipelines.ran(place);
            }
            out.push(refusal(request.id, error));
            return;
        }
        let forgotten = config.injected.is(InjectedBug::SeenForgotten);
        self.follow(if forgotten { 0 } else { request.seen });
        self.requests += 1;
        if !self.queue.is_empty() || self.is_full(config) {
            self.queue.push_back(request);
        } else {
            self.execute(config, now, request, out);
            self.wake(config, now);
            // Those who waited for what this one released or wrote.
            self.run_queue(config, now, out);
        }
    }

    /// Causality: what is committed here from now on is above what the asker has seen elsewhere.
    fn follow(&mut self, seen: u64) {
        self.clock.follow(seen);
        // Early, so that few reads wait for it.
        if seen > self.seen && seen + CEILING_AHEAD_US / 2 > self.ceiling_proposed {
            self.batch.wanted = true;
        }
        self.seen = self.seen.max(seen);
    }

    /// A new input of the replica.
    pub fn begin_input(&mut self) {
        self.steps = 0;
    }

    /// Executes queued requests until the batch is full, or others should have their turn. True if it ran any.
    pub fn run_queue(&mut self, config: &ReplicaConfig, now: Now, out: &mut Vec<Output>) -> bool {
        let mut ran = false;
        while !self.is_full(config) && self.steps < STEPS_AT_ONCE {
            let Some(request) = self.queue.pop_front() else {
                break;
            };
            self.execute(config, now, request, out);
            self.wake(config, now);
            ran = true;
        }
        ran
    }

    fn execute(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        let (id, place) = (request.id, request.place);
        if place.is_some_and(|place| !self.pipelines.admit(place)) {
            self.requests -= 1;
            out.push(refusal(request.id, out_of_turn()));
        } else if self.execute_now(config, now, request, out)
            && let Some(place) = place
        {
            self.pipelines.ran(place);
        }
        // A request that waits for the next batch keeps its turn.
        if self.queue.front().is_none_or(|next| next.id != id) {
            self.queues.ran(id);
            self.waits.ran(id);
        }
        self.requeue_woken();
    }

    /// False if the request is to be run again, here or elsewhere.
    fn execute_now(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        request: Request,
        out: &mut Vec<Output>,
    ) -> bool {
        let id = request.id;
        if request.has_nobody() {
            let error = Error::new(sqlstate::QUERY_CANCELED, "canceled on user request");
            self.hold(id, Err(error), Rests::Overlay);
            return true;
        }
        let txn = match &request.task {
            Task::Run(txn) => Arc::clone(txn),
            Task::Stand(standing) => {
                self.stand(config, now, Arc::clone(standing), request, out);
                return true;
            }
            Task::Txn(work) => {
                let work = Arc::clone(work);
                self.work(config, now, request, &work, out);
                return true;
            }
            Task::Shipped(statement) => {
                return shipped::execute(self, config, now, Arc::clone(statement), request);
            }
        };
        let mut session = request.session.filter(|_| !txn.read_only());
        let asker = session.and_then(|_| txn.fingerprint());
        if let Some((key, number)) = &mut session {
            let seen;
            (*key, seen) = self.sessions.find(*key, *number, asker);
            match seen {
                Seen::New => {}
                Seen::Done(outcome) => {
                    let told = outcome.result().map(|reply| config.unsent.arrived(reply));
                    self.repeat(id, told, out);
                    return true;
                }
                Seen::Refused(error) => {
                    self.hold(id, Err(error), Rests::Overlay);
                    return true;
                }
            }
        }
        let mut ran = match self.run(config, now, &*txn, &request) {
            Ok(ran) => ran,
            // Undone: it is run again from the start, others go on.
            Err(stopped) => {
                self.stop(now, request, stopped);
                return false;
            }
        };
        let mut rests = if ran.wrote {
            Rests::Effect
        } else {
            Rests::Overlay
        };
        if let Some((session, number)) = session
            && let Some(outcome) = ran.stored(asker)
        {
            if config.injected.is(InjectedBug::ForgottenSessionWrite) {
                self.sessions.record(session, number, outcome);
            } else {
                self.record_outcome(session, number, outcome);
                self.sessions
                    .release(session, request.awaits_from, &mut self.batch);
            }
            rests = Rests::Effect;
        }
        let again = ran
            .result
            .as_ref()
            .is_err_and(|e| e.class() == Class::Retry);
        self.hold(id, ran.result, rests);
        !again
    }

    /// I11: the outcome travels in the entry of the effect.
    fn record_outcome(&mut self, session: u128, number: u64, outcome: StoredResponse) {
        self.batch.add_outcome(session, number, &outcome);
        if let Some(evicted) = self.sessions.record(session, number, outcome) {
            self.batch.add_eviction(evicted);
        }
    }

    /// I4: a reply waits for the newest entry that it may rest on; only what rests on committed state goes to the reads.
    fn hold(&mut self, id: u64, result: Result<Bytes>, rests: Rests) {
        // I13: that later commits are above what the asker has seen must outlive this leader.
        if self.is_dirty() || !self.batch.held.is_empty() || self.seen > self.ceiling_proposed {
            self.batch.held.push(Held {
                id,
                result,
                rests,
                stamped: None,
            });
        } else if let Some(newest) = self.in_flight.back_mut() {
            let rests = match rests {
                Rests::Effect | Rests::Resolution => rests,
                Rests::Overlay | Rests::OverlayLate => Rests::OverlayLate,
            };
            newest.held.push(Held {
                id,
                result,
                rests,
                stamped: None,
            });
        } else {
            self.reads.push(Answer::reply(id, result));
        }
    }

    /// An outcome that was recorded: told at once if its entry is committed, else held with the
    /// overlay.
    fn repeat(&mut self, id: u64, result: Result<Bytes>, out: &mut Vec<Output>) {
        if self.is_dirty() || !self.in_flight.is_empty() {
            self.hold(id, result, Rests::Effect);
        } else {
            self.requests -= 1;
            let ts = self.committed_ts;
            out.push(Output::Reply { id, result, ts });
        }
    }

    /// Closes the open batch, to be proposed as entry `index`. The caller has made sure that it can be.
    /// The entry has patches, and the small versions up to `cold_ts` that it replaces.
    pub fn seal(&mut self, now: Now, index: u64, floor: u64, cold_ts: u64) -> Vec<u8> {
        // An entry that only raises the ceiling does not move to the present. Otherwise the next
        // snapshot would lie above the other partitions' ceilings, and need entries there too.
        let is_empty = !self.is_dirty() && self.batch.held.is_empty();
        let ts = self.clock.next(if is_empty { 0 } else { now.wall_us });
        let wall_us = u64::try_from(now.wall_us).unwrap_or(0);
        // I13: an entry raises the ceiling over its own timestamp, which is above every promise that waits for it.
        let ceiling = (wall_us + CEILING_AHEAD_US).max(ts);
        self.ceiling_proposed = self.ceiling_proposed.max(ceiling);
        self.floor_told = floor;
        let replaced = &mut self.batch.replaced;
        let patches = &mut self.batch.patches;
        let mut ops = self
            .overlay
            .close_at(index, (ts, cold_ts), replaced, patches);
        std::mem::swap(&mut self.batch.split_values, &mut self.overlay.split_values);
        self.overlay.journal.seal(ts, &mut ops);
        self.change_log
            .extend(index, &mut ops, &self.overlay.stamped);
        let sections = self.overlay.take_sections(&mut ops);
        let named = std::mem::take(&mut self.overlay.named);
        let rewritten = std::mem::take(&mut self.overlay.rewritten);
        self.changes.rewritten(ts, rewritten);
        self.batch.runs = self.staged_runs.seal(index);
        self.changes.runs(ts, &self.batch.runs);
        self.changes.closed(ts, &ops, &sections);
        self.doubt.sealed(index, ts);
        self.partners.seal(ts, &mut ops);
        (self.close_first, self.deferred) = (false, 0);
        self.batch.stamp(ts);
        let stamp = Stamp { ts, ceiling, floor };
        let data = self.batch.encode(&stamp, ops, sections, &named);
        self.in_flight.push_back(InFlight {
            index,
            ts,
            ceiling,
            proposed_us: now.mono_us,
            held: self.batch.restart(),
        });
        data
    }

    /// Everything of this term up to `commit` is committed: replies leave in order.
    pub fn committed(&mut self, commit: u64, out: &mut Vec<Output>) {
        self.committed_index = self.committed_index.max(commit);
        while self.in_flight.front().is_some_and(|f| f.index <= commit) {
            let Some(entry) = self.in_flight.pop_front() else {
                break;
            };
            self.reads.lease().renew(entry.proposed_us);
            self.ceiling_committed = self.ceiling_committed.max(entry.ceiling);
            self.committed_ts = self.committed_ts.max(entry.ts);
            for Held {
                id, result, rests, ..
            } in entry.held
            {
                if rests == Rests::OverlayLate {
                    self.reads.push(Answer::reply(id, result));
                } else {
                    self.requests -= 1;
                    let ts = entry.ts;
                    out.push(Output::Reply { id, result, ts });
                }
            }
        }
    }

    /// The state store has applied everything up to `index`.
    pub fn applied(&mut self, index: u64) {
        self.overlay.applied(index);
        for run in self.staged_runs.applied(index) {
            self.overlay.forget(&run);
        }
        #[cfg(any(test, feature = "paranoid"))]
        self.overlay.check();
        self.doubt.applied(index);
        self.queue.append(&mut self.paced);
    }

    /// Work that can wait for a tick.
    pub fn tidy(&mut self) {
        self.overlay.free(FREE_ROWS_PER_TICK);
    }

    /// Answers reads that a valid lease covers.
    pub fn answer_reads(&mut self, now: Now, out: &mut Vec<Output>) {
        self.release_fresh();
        self.requests -= self.reads.release(now.mono_us, self.committed_ts, out);
    }

    /// A read-index round came back.
    pub fn read_confirmed(&mut self, round: u64, out: &mut Vec<Output>) {
        self.requests -= self.reads.confirmed(round, self.committed_ts, out);
    }
}

/// An answer that rests on nothing.
fn refusal(id: u64, error: Error) -> Output {
    Output::Reply {
        id,
        result: Err(error),
        ts: 0,
    }
}

/// I10: the log goes only behind state that is durable here; members do not hold it for ever.
fn log_full_error(bound: u64) -> Error {
    Error::with_class(
        Class::Retry,
        sqlstate::DISK_FULL,
        format!("busy: the log holds {bound} bytes (log_bytes_max) that are not flushed to the state yet"),
    )
    .hint("wait for the leader's disk; lower flush_log_bytes, or raise log_bytes_max")
}
