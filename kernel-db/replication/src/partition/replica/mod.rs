//! A replica of one partition as a state machine: `step(now, input, outputs)`.
//!
//! It joins the Raft driver with, while this node leads, an [`Executor`]. No clock, thread, socket
//! or file: the I/O layer feeds inputs and carries outputs out in order; the simulator does the
//! same by seed.
//!
//! What the I/O layer must keep to: outputs are carried out in order; `Input::Flush` follows every
//! drained inbox (replies and proposals wait for it), unless `batch_may_wait`; `Output::Write` and
//! `Output::Apply` are done in order, and a failure of either stops the node.
//!
//! * A voter that has just started takes no part in elections for one election timeout (`silence`).
//!   Nor does one that may have lost acknowledged entries, until it has caught up.
//! * Ticks that come faster than configured are ignored, so that a burst after a stall elects nobody early.

mod io;
mod members;
mod memory;
mod patience;
mod silence;
mod snapshot;
mod status;
#[cfg(test)]
mod tests;
mod transfer;

pub use io::{
    Durability, FollowerStatus, Input, LastLeader, MemberChange, Now, Output, ReplicaConfig,
    ReplicaStatus, Request, Role, RoleChange, SessionStatus, Task, Waited,
};
pub use memory::MemoryUse;

use std::collections::VecDeque;
use std::sync::Arc;

use raft::StateRole;
use raft::eraftpb::Message;

use super::apply::{AppliedReport, ApplyJob};
use super::executor::{Executor, InPlace, Load};
use crate::raft::member_id::node_of;
use crate::raft::{Driver, DriverConfig, Effect, Proposed, StateEnd};
use crate::txn::LargeCommits;
use crate::txn::in_place::LocalLeader;
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::InjectedBug;
use kernel_storage::{LogStore, StateStore};

/// A truncation that frees less is not worth it, unless the log's bound is small.
const TRUNCATE_BYTES_MIN: u64 = 1 << 20;

/// One member of a Raft group, with an executor while it leads.
pub struct Replica<S: StateStore> {
    config: ReplicaConfig,
    store: Arc<S>,
    driver: Driver,
    executor: Option<Executor<S>>,
    /// How many executors it has opened.
    openings: u64,
    now: Now,
    /// End of the silence after boot.
    silent_until_us: Option<u64>,
    next_tick_us: u64,
    /// Applied, and applied and flushed.
    applied: u64,
    durable: u64,
    /// Every member holds the log up to here, as the leader told.
    floor: u64,
    /// (last index, bytes) of apply jobs under way.
    applying: VecDeque<(u64, u64)>,
    /// A flush came and the batch is not proposed yet.
    flush: bool,
    /// A request came after the last `pump`.
    has_new_request: bool,
    /// Requests that wait outside the replica, behind the next one.
    backlog: usize,
    snapshots: snapshot::Snapshots,
    /// Change of members under way: number of the question, term and index of its entry.
    changing: Option<(u64, u64, u64)>,
    role: RoleChange,
    effects: Vec<Effect>,
    /// The overlay of an earlier leadership (`InjectedBug::OverlayKept`).
    #[cfg(feature = "injected-bugs")]
    kept: Option<super::Overlay<S>>,
}

impl<S: StateStore> Replica<S> {
    /// Opens the replica on what its stores hold.
    pub fn new(config: ReplicaConfig, store: Arc<S>, log: Arc<dyn LogStore>) -> Result<Self> {
        let meta = store.meta();
        let driver = Driver::new(
            DriverConfig {
                node: config.node,
                group: config.group,
                voters: config.voters.clone(),
                tick_us: config.tick_ms * 1000,
                election_ticks: config.election_ticks,
                heartbeat_ticks: config.heartbeat_ticks,
                shares_heartbeats: config.shares_heartbeats,
                // Every node follows the system group's state closely.
                sends_in_bulk: config.sends_in_bulk && config.group != 0,
                in_flight_bytes_max: config.in_flight_bytes_max,
                cache_bytes_max: config.log_cache_bytes_max,
                uncommitted_bytes_max: config.uncommitted_bytes_max,
                // Nodes read the system group's state where they are.
                tells_commits: config.group == 0,
                sync: config.durability == Durability::Fsync,
                tail_lost: config.log_tail_lost,
                seed: config.seed,
                injected: config.injected,
            },
            log,
            &StateEnd::new(&meta, store.origin()),
        )?;
        let term = driver.view().term;
        let durable = store.durable_index();
        Ok(Self {
            config,
            store,
            driver,
            executor: None,
            openings: 0,
            now: Now::default(),
            silent_until_us: None,
            next_tick_us: 0,
            applied: meta.applied_index,
            durable,
            floor: 0,
            applying: VecDeque::new(),
            flush: false,
            has_new_request: false,
            backlog: 0,
            snapshots: snapshot::Snapshots::default(),
            changing: None,
            role: RoleChange {
                leader: None,
                term,
                is_leader: false,
                open: false,
            },
            effects: Vec::new(),
            #[cfg(feature = "injected-bugs")]
            kept: None,
        })
    }

    /// Takes one input; appends what has to be done. After an error the node must stop.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) -> Result<()> {
        self.now = Now {
            mono_us: now.mono_us.max(self.now.mono_us),
            wall_us: now.wall_us,
        };
        self.driver.set_time(self.now.mono_us);
        self.begin_silence();
        if let Some(executor) = &mut self.executor {
            executor.begin_input();
        }
        match input {
            Input::Request(request) => return self.request(request, out),
            Input::Resume { id } => self.resume(id),
            Input::SkippedTick => {
                let tick_us = self.config.tick_ms * 1000;
                self.tick(self.now.mono_us.saturating_sub(tick_us))?;
            }
            // `pump` sends what is due.
            Input::SendHeld => {}
            Input::Tick => {
                if !self.tick(self.now.mono_us)? {
                    return Ok(());
                }
                if let Some(executor) = &mut self.executor {
                    executor.tick(&self.config, self.now, out)?;
                }
                self.truncate(out)?;
                self.watch_snapshots();
            }
            Input::Message(message) => {
                let silent = self.is_silent_to(&message);
                self.driver.receive(message, silent)?;
                if let Some(echoed_us) = self.driver.take_echoed_time()
                    && let Some(executor) = &mut self.executor
                {
                    executor.reads().lease().renew(echoed_us);
                }
            }
            Input::Persisted { token } => self.driver.persisted(token, &mut self.effects),
            Input::Applied(report) => self.note_applied(report),
            Input::Checkpointed(result) => self.checkpointed(result)?,
            Input::CheckpointGone => self.driver.withdraw(),
            Input::Truncate { index } => {
                let index = self.driver.truncate(index.min(self.durable))?;
                out.push(Output::Truncate { index });
            }
            Input::SnapshotProgress { to } => self.snapshots.progress(to),
            Input::SnapshotDone { to, arrived } => self.snapshot_done(to, arrived),
            Input::ChangeMembers {
                id,
                version,
                change,
            } => self.change_members(id, version, &change, out),
            Input::Flush => self.begin_flush(out),
            Input::Campaign => self.campaign(),
            Input::TransferLeader(to) => self.transfer(to, out),
            Input::StandAside(is_aside) => self.stand_aside(is_aside, out),
            Input::SnapshotTs { id, large, branch } => self.snapshot_ts(id, large, branch, out),
            Input::SnapshotAt { id, ts, large } => self.snapshot_at(id, ts, large, out),
        }
        self.pump(out)
    }

    /// The leader for a gateway of the same event loop. None unless the executor is open.
    pub fn in_place(&mut self) -> Option<impl LocalLeader> {
        Some(InPlace {
            executor: self.executor.as_mut()?,
            config: &self.config,
            opening: self.openings,
            store: &self.store,
            all_applied: Some(self.applied).filter(|applied| *applied >= self.driver.view().last),
        })
    }

    /// False if `Input::Flush` would do nothing now, so that the I/O layer may leave it out.
    pub fn needs_flush(&self) -> bool {
        let has_work = |executor: &Executor<S>| executor.has_batch() || executor.has_queue();
        self.has_new_request || self.executor.as_ref().is_some_and(has_work)
    }

    fn is_alone(&self) -> bool {
        self.driver.is_alone()
    }

    /// True if a later `Input::SkippedTick` may replace the next tick: no election can be due by then.
    pub fn may_skip_tick(&self) -> bool {
        let is_busy = |executor: &Executor<S>| executor.in_flight() > 0 || executor.has_batch();
        self.driver
            .has_heard_leader_within(self.config.election_ticks / 2)
            && !self.executor.as_ref().is_some_and(is_busy)
    }

    /// False if the tick, which was due at `due_us`, came too early to count.
    fn tick(&mut self, due_us: u64) -> Result<bool> {
        if due_us < self.next_tick_us {
            return Ok(false);
        }
        let tick_us = self.config.tick_ms * 1000;
        // Missed ticks are skipped: the next one counts from now at the earliest.
        self.next_tick_us = (self.next_tick_us + tick_us).max(due_us);
        if !self.driver.is_leader() && self.is_alone() {
            self.driver.campaign();
        } else if !self.is_silent() || self.driver.is_leader() {
            self.driver.tick();
        }
        if let Some(executor) = &mut self.executor {
            executor.tidy();
        }
        self.give_way();
        if let Some(executor) = &mut self.executor
            && self.driver.log_bytes() > self.config.log_bytes_max / 2
        {
            executor.tell_floor(self.driver.held_by_all());
            self.flush = true;
        }
        Ok(true)
    }

    /// Reports that so many requests wait behind the next one. They count against `queue_max`.
    pub fn announce_backlog(&mut self, requests: usize) {
        self.backlog = requests;
    }

    fn request(&mut self, request: Request, out: &mut Vec<Output>) -> Result<()> {
        self.has_new_request = true;
        let load = Load {
            is_log_full: self.driver.log_bytes() >= self.config.log_bytes_max,
            backlog: std::mem::take(&mut self.backlog),
        };
        let Some(executor) = &mut self.executor else {
            out.push(Output::Reply {
                id: request.id,
                result: Err(self.not_leader()),
                ts: 0,
            });
            return Ok(());
        };
        executor.request(&self.config, self.now, request, load, out);
        executor.answer_reads(self.now, out);
        if executor.is_full(&self.config) {
            self.flush = true;
            return self.pump(out);
        }
        Ok(())
    }

    /// The standing calls that the open batch has woken join it.
    fn begin_flush(&mut self, out: &mut Vec<Output>) {
        self.flush = true;
        if let Some(executor) = &mut self.executor {
            executor.run_woken(&self.config, self.now, out);
        }
    }

    fn resume(&mut self, id: u64) {
        let log_full = self.driver.log_bytes() >= self.config.log_bytes_max;
        if let Some(executor) = &mut self.executor {
            executor.resume(&self.config, id, log_full);
        }
    }

    fn snapshot_ts(
        &mut self,
        id: u64,
        large: LargeCommits,
        branch: Option<u32>,
        out: &mut Vec<Output>,
    ) {
        match &mut self.executor {
            Some(executor) => executor.snapshot_ts(&self.config, self.now, id, large, branch, out),
            None => out.push(Output::SnapshotTs {
                id,
                result: Err(self.not_leader()),
            }),
        }
        self.flush = true;
    }

    fn snapshot_at(&mut self, id: u64, ts: u64, large: LargeCommits, out: &mut Vec<Output>) {
        self.driver.hurry_followers();
        let last = self.driver.view().last;
        match &mut self.executor {
            Some(executor) => executor.snapshot_at(id, ts, large, last),
            None => out.push(Output::SnapshotReady {
                id,
                result: Err(self.not_leader()),
            }),
        }
        self.flush = true;
    }

    fn note_applied(&mut self, report: AppliedReport) {
        if report.index > self.applied {
            self.applied = report.index;
            self.driver.applied(report.index, &mut self.effects);
            if let Some(executor) = &mut self.executor {
                executor.applied(report.index);
            }
        }
        while self
            .applying
            .front()
            .is_some_and(|(last, _)| *last <= self.applied)
        {
            self.applying.pop_front();
        }
        self.durable = self.durable.max(report.durable);
        self.floor = self.floor.max(report.floor);
        self.driver.uncache(self.applied.min(self.held_by_all()));
    }

    /// Every member holds the log up to this index.
    fn held_by_all(&self) -> u64 {
        if self.driver.is_leader() {
            self.driver.held_by_all()
        } else {
            self.floor
        }
    }

    /// I10: the log goes only behind state that is durable here, and behind the slowest member as long as it is not too
    /// large; a member that is cut off gets a checkpoint.
    fn truncate(&mut self, out: &mut Vec<Output>) -> Result<()> {
        let index = self.held_by_all().max(self.outgrown());
        let durable = if self.config.injected.is(InjectedBug::TruncationBeforeFlush) {
            self.applied
        } else {
            self.durable
        };
        let index = index.min(durable);
        let worth = TRUNCATE_BYTES_MIN.min(self.config.log_bytes_max / 8);
        if index >= self.driver.view().first && self.driver.bytes_to(index) >= worth {
            let index = self.driver.truncate(index)?;
            out.push(Output::Truncate { index });
        }
        Ok(())
    }

    /// Carries on until the driver and the executor have nothing more to say to each other.
    fn pump(&mut self, out: &mut Vec<Output>) -> Result<()> {
        let begin = out.len();
        self.has_new_request = false;
        loop {
            self.collect(out);
            self.follow_role(out)?;
            if let Some(executor) = &mut self.executor {
                executor.written(self.driver.is_alone(), out);
            }
            if !self.work(out) {
                break;
            }
        }
        self.answer_change(out);
        self.report_role(begin, out);
        Ok(())
    }

    fn collect(&mut self, out: &mut Vec<Output>) {
        let mut effects = std::mem::take(&mut self.effects);
        self.driver.drain(&mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Send(messages) => out.push(Output::Send(messages)),
                Effect::Write { token, write, sync } => {
                    out.push(Output::Write { token, write, sync });
                }
                Effect::Committed { entries, members } => {
                    let last = entries.last().map_or(0, |entry| entry.index);
                    let bytes = entries.iter().map(|entry| entry.data.len() as u64).sum();
                    self.applying.push_back((last, bytes));
                    out.push(Output::Apply(ApplyJob {
                        group: self.config.group,
                        entries,
                        members,
                        ..ApplyJob::default()
                    }));
                }
                Effect::Install(checkpoint) => {
                    self.applying.push_back((checkpoint.index, 0));
                    out.push(Output::Apply(ApplyJob {
                        group: self.config.group,
                        install: Some(checkpoint),
                        ..ApplyJob::default()
                    }));
                }
                Effect::WantCheckpoint => self.want_checkpoint(out),
                Effect::ReadConfirmed(round) => {
                    if let Some(executor) = &mut self.executor
                        && self.driver.is_leader()
                    {
                        executor.read_confirmed(round, out);
                    }
                }
            }
        }
        self.effects = effects;
    }

    /// `InjectedBug::OverlayKept`: the overlay stays for the next time.
    #[cfg(feature = "injected-bugs")]
    fn keep_overlay(&mut self, mut executor: Executor<S>) -> Executor<S> {
        if self.config.injected.is(InjectedBug::OverlayKept) {
            self.kept = Some(executor.take_overlay());
        }
        executor
    }

    /// Closes an executor whose term is over; opens one when this node's term has begun.
    fn follow_role(&mut self, out: &mut Vec<Output>) -> Result<()> {
        let view = self.driver.view();
        let leads = view.role == StateRole::Leader;
        let over = self
            .executor
            .as_ref()
            .is_some_and(|executor| !leads || executor.term() != view.term);
        if over && let Some(executor) = self.executor.take() {
            // I6: the lease, the overlay and every speculative write go with it.
            #[cfg(feature = "injected-bugs")]
            let executor = self.keep_overlay(executor);
            executor.close(&self.not_leader(), out);
        }
        // I2: the last entry of a new leader's log is the empty one of its own term; it and all before it are applied.
        let begun = self.applied >= view.last || self.config.injected.is(InjectedBug::OpenedEarly);
        if leads && self.executor.is_none() && begun {
            self.openings += 1;
            self.executor = Some(Executor::open(
                &self.config,
                &self.store,
                view.term,
                self.now,
            )?);
            #[cfg(feature = "injected-bugs")]
            if let (Some(executor), Some(overlay)) = (&mut self.executor, self.kept.take()) {
                executor.put_overlay(overlay);
            }
        }
        if let Some(executor) = &mut self.executor
            && self.driver.leaves_a_single_voter()
        {
            executor.reads().lease().suspend();
        }
        Ok(())
    }

    /// Lets the executor answer and propose. True if the driver was given something.
    fn work(&mut self, out: &mut Vec<Output>) -> bool {
        let commit = self.driver.view().commit;
        let mut given = false;
        loop {
            let Some(executor) = &mut self.executor else {
                return given;
            };
            executor.committed(commit, out);
            executor.answer_reads(self.now, out);
            executor.answer_snapshots(self.applied, out);
            given |= self.propose(out);
            let Some(executor) = &mut self.executor else {
                return given;
            };
            if !executor.run_woken(&self.config, self.now, out) {
                break;
            }
        }
        if let Some(executor) = &mut self.executor {
            // Replies made by the last run of the queue.
            executor.answer_reads(self.now, out);
            if let Some(round) = executor.reads().begin_round(self.now.mono_us) {
                self.driver.read_index(round);
                given = true;
            }
        }
        given
    }

    /// Proposes the open batch if the pipeline has room. True if the driver was given something.
    fn propose(&mut self, out: &mut Vec<Output>) -> bool {
        let Some(executor) = &mut self.executor else {
            return false;
        };
        if !executor.has_batch() {
            self.flush = false;
            return false;
        }
        let backlog: u64 = self.applying.iter().map(|(_, bytes)| bytes).sum();
        let room = executor.in_flight() < self.config.batches_in_flight_max
            && backlog + executor.unapplied_overhead() < self.config.apply_backlog_bytes_max
            && self.driver.can_propose();
        if !(room && (self.flush || executor.is_full(&self.config))) {
            return false;
        }
        self.propose_batch(out);
        true
    }

    /// Proposes the open batch, whether or not the pipeline has room. The driver must accept it.
    fn propose_batch(&mut self, out: &mut Vec<Output>) {
        let Some(executor) = &mut self.executor else {
            return;
        };
        self.flush = false;
        // I3: the batch ran on the entries in flight, which are all up to here; this is its place.
        let index = self.driver.view().last + 1;
        let cold_ts = self.store.cold_ts();
        let data = executor.seal(self.now, index, self.driver.held_by_all(), cold_ts);
        if self.config.injected.is(InjectedBug::ReplyBeforeCommit) {
            executor.reply_early(out);
        }
        if self.config.injected.is(InjectedBug::RowsLeftEarly) {
            executor.forget_early(index);
        }
        // I1: the entry must be the one this executor computed, at the index it computed it for.
        if self.driver.propose(executor.term(), data) != Proposed::At(index)
            && let Some(executor) = self.executor.take()
        {
            executor.close(&self.not_leader(), out);
        }
    }

    fn report_role(&mut self, begin: usize, out: &mut Vec<Output>) {
        let view = self.driver.view();
        let role = RoleChange {
            leader: view.leader,
            term: view.term,
            is_leader: view.role == StateRole::Leader,
            open: self.executor.is_some(),
        };
        if role != self.role {
            self.role = role;
            out.insert(begin, Output::Role(role));
        }
    }

    /// DB002: nothing was executed. The detail is the leader's node number, if it is known.
    fn not_leader(&self) -> Error {
        let view = self.driver.view();
        let error = Error::retry(sqlstate::NOT_LEADER, "not leader");
        match view.leader {
            Some(leader) => error.detail(leader.to_string()),
            None => error,
        }
    }

    /// False while this replica may have lost entries that it acknowledged, and does not vote for that reason.
    pub fn may_vote(&self) -> bool {
        self.driver.may_vote()
    }

    /// Which member of the group this replica is (`raft::member_id`).
    pub fn member(&self) -> u64 {
        self.driver.member()
    }

    /// False for a message to a replica that was here before.
    pub fn is_for(&self, message: &Message) -> bool {
        self.driver.is_for(message)
    }

    /// For whom this node voted in its term, by its number; 0 for nobody.
    pub fn vote(&self) -> u64 {
        self.driver.vote()
    }

    /// See `Executor::parked`.
    #[cfg(feature = "injected-bugs")]
    pub fn parked(&mut self) -> Vec<super::waits::Parked> {
        self.executor
            .as_mut()
            .map_or_else(Vec::new, Executor::parked)
    }

    /// The client sessions, on the leader.
    pub fn sessions(&self) -> Vec<SessionStatus> {
        let sessions = self.executor.iter().flat_map(|e| e.sessions().iter());
        sessions
            .map(|(session, newest)| SessionStatus { session, newest })
            .collect()
    }
}

fn nodes_of(members: &[u64]) -> Vec<u64> {
    let mut nodes: Vec<u64> = members.iter().map(|member| node_of(*member)).collect();
    nodes.sort_unstable();
    nodes
}
