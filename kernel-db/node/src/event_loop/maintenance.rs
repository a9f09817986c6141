//! What a node does by the clock: ticks, elections of preferred leaders, flushing, forgetting history.
//!
//! State is flushed when it pins much log or is old, so that the log can be cut behind it (I10 is the replica's to keep;
//! here it is only given the chance). Leadership drifts back to the preferred node once that is up and has caught up, so
//! that after a failure the leaders are spread again.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::EventLoop;
use super::handback::Handback;
use super::last_commits::LastCommits;
use crate::{Durability, NodeConfig};
use kernel_base::error::Error;
use kernel_host::clock::wall_us;
use kernel_host::disk::datadir;
use kernel_host::metronome::Metronome;
use kernel_host::metronome::pause;
use kernel_host::peers::Peers;
use kernel_host::peers::placement::Placement;
use kernel_host::tasks::{spawn_blocking, spawn_local};
use kernel_replication::partition::apply::AppliedReport;
use kernel_replication::partition::{Input, ReplicaStatus, Role};
use kernel_storage::StateStore;

/// How often everything but ticks is looked at.
const LOOK: Duration = Duration::from_millis(500);
/// Entries that the preferred node may be behind when it is given the leadership.
const TRANSFER_LAG_MAX: u64 = 64;
/// History is dropped this many times per window: each time by deleting ranges.
const HISTORY_STEPS: u32 = 10;
/// A checkpoint that no member fetches is offered for so long: a transfer that was interrupted may go on.
const OFFER_IDLE: Duration = Duration::from_secs(60);
/// A group is flushed early if it has written this much since its last flush, or keeps this much log.
/// An idle group has less, and each flush costs several syncs.
const MUCH_BYTES: u64 = 256 << 10;
const MUCH_LOG_BYTES: u64 = 2 << 20;
/// An early flush comes after this part of `flush_interval_s`, but not before the minimum.
const EARLY_FLUSH_DIVISOR: u32 = 20;
const EARLY_FLUSH_MIN: Duration = Duration::from_secs(30);
/// For the others to take over when this node stops.
const HAND_OVER: Duration = Duration::from_millis(600);
/// Nodes that are stopped together get their signals within this time.
const SIGNALS_APART: Duration = Duration::from_millis(20);
/// For the peers to say whether they stop too.
const PONG_TIMEOUT: Duration = Duration::from_millis(100);
/// How often a node that starts repeats its pre-votes.
const CAMPAIGNS_PER_TICK: u32 = 5;

/// See the module's documentation.
pub struct Maintenance {
    config: Rc<NodeConfig>,
    event_loop: Rc<EventLoop>,
    peers: Rc<Peers>,
    placement: Placement,
    /// When each group's state last went to the disk, by a flush or by itself, and up to which index.
    flushed: RefCell<BTreeMap<u32, (Instant, u64)>>,
    /// Since when each group is led from here.
    leading: RefCell<BTreeMap<u32, Instant>>,
    handbacks: RefCell<BTreeMap<u32, Handback>>,
    /// Since when each group has offered a checkpoint that no member fetches.
    offered: RefCell<BTreeMap<u32, Instant>>,
    /// Groups whose damaged leader here was asked to hand over at the last check.
    retiring: RefCell<BTreeSet<u32>>,
    last_commits: RefCell<BTreeMap<u32, LastCommits>>,
}

impl Maintenance {
    pub fn new(config: Rc<NodeConfig>, event_loop: Rc<EventLoop>, peers: Rc<Peers>) -> Rc<Self> {
        Rc::new(Self {
            placement: event_loop.placement().clone(),
            config,
            event_loop,
            peers,
            flushed: RefCell::default(),
            leading: RefCell::default(),
            handbacks: RefCell::default(),
            offered: RefCell::default(),
            retiring: RefCell::default(),
            last_commits: RefCell::default(),
        })
    }

    /// Ticks all groups, for ever; missed ticks are skipped.
    pub async fn tick(self: Rc<Self>) {
        let Err(error) = self.send_ticks().await;
        let message = format!("the timer of the event loop failed: {error}");
        super::fatal(&Error::new(sqlstate::SYSTEM_ERROR, message));
    }

    async fn send_ticks(&self) -> std::io::Result<std::convert::Infallible> {
        let metronome = Metronome::start(Duration::from_millis(self.config.tick_ms))?;
        let mut previous = thread_cpu_time();
        let counters = self.event_loop.counters();
        let mut log_writes = 0;
        let mut ticks = 0;
        let mut has_skipped = false;
        loop {
            ticks += 1 + u64::from(has_skipped);
            let is_heartbeat = ticks % self.config.heartbeat_ticks == 0;
            if is_heartbeat {
                self.peers.release_heartbeats();
            }
            let now = thread_cpu_time();
            let longest = &counters.tick_cpu_max;
            longest.set(longest.get().max(now.saturating_sub(previous)));
            previous = now;
            let groups = self.event_loop.groups();
            for &group in groups.keys() {
                if has_skipped {
                    self.event_loop.send(group, Input::SkippedTick);
                }
                self.event_loop.send(group, Input::Tick);
            }
            // An idle loop does not wake for the tick after a heartbeat, which would send nothing.
            let written = std::mem::replace(&mut log_writes, counters.log_writes.get());
            has_skipped = is_heartbeat
                && self.config.heartbeat_ticks > 1
                && written == log_writes
                && groups
                    .values()
                    .all(|group| group.replica.borrow().may_skip_tick());
            drop(groups);
            if has_skipped {
                metronome.skip()?;
            }
            metronome.tick().await?;
        }
    }

    /// Everything else, for ever.
    pub async fn run(self: Rc<Self>) {
        let (config, event_loop) = (Rc::clone(&self.config), Rc::clone(&self.event_loop));
        let periodic =
            futures::future::join4(self.bootstrap(), self.look(), self.flush(), self.recover());
        futures::future::join(super::partial_failures::watch(config, event_loop), periodic).await;
    }

    /// Once leaders among the others have sent what went with the operating system, a later start is not to miss it again.
    async fn recover(&self) {
        while !self.event_loop.is_complete() {
            tokio::time::sleep(LOOK).await;
        }
        // The record is for the whole node, so the last loop writes it.
        if self
            .event_loop
            .loops()
            .recovering
            .fetch_sub(1, Ordering::AcqRel)
            > 1
        {
            return;
        }
        let dir = self.config.data_dir.clone();
        let memory = self.config.durability == Durability::Memory;
        let noted = spawn_blocking(move || datadir::recovered(&dir, memory)).await;
        if let Ok(Err(error)) = noted {
            tracing::warn!(
                "cannot record that crash recovery is complete, so the next start repeats it: {error}"
            );
        }
    }

    async fn look(&self) {
        let history_every = self.config.history_kept() / HISTORY_STEPS;
        let mut history_at = Instant::now() + history_every;
        loop {
            self.drift();
            self.retire_damaged();
            self.withdraw();
            for group in self.event_loop.groups().values() {
                kernel_host::steady_time::note_stored(&group.store.meta());
            }
            if self.config.history_window_s == 0 {
                self.keep_no_history();
            }
            if Instant::now() >= history_at {
                history_at = Instant::now() + history_every;
                self.forget();
            }
            pause(LOOK).await;
        }
    }

    /// A group's preferred leader campaigns as soon as it reaches a majority, and so does the node
    /// that led before a clean stop. A cluster that starts thus waits for no election timeout.
    /// After a crash, the campaigns succeed when the voters' silence has ended.
    async fn bootstrap(&self) {
        let tick = Duration::from_millis(self.config.tick_ms);
        let until = Instant::now() + 2 * tick * self.config.election_ticks as u32;
        let own = self.config.node_id;
        let is_reached = |node: &&u64| **node == own || self.peers.connected(**node);
        let mut had_leader = BTreeSet::new();
        while Instant::now() < until {
            let mut waiting = false;
            for (&number, group) in self.event_loop.groups().iter() {
                let voters = self.placement.voters(number);
                let replica = group.replica.borrow();
                if group.role.get().leader.is_some() {
                    had_leader.insert(number);
                }
                let is_first = voters.first() == Some(&own) || replica.has_led_last(own);
                if !is_first || had_leader.contains(&number) {
                    continue;
                }
                waiting = true;
                let has_majority = voters.iter().filter(is_reached).count() * 2 > voters.len();
                if has_majority && !replica.awaits_votes() {
                    self.event_loop.send(number, Input::Campaign);
                }
            }
            if !waiting {
                return;
            }
            tokio::time::sleep(tick / CAMPAIGNS_PER_TICK).await;
        }
    }

    /// Gives leaderships back to their preferred nodes.
    fn drift(&self) {
        let mut leading = self.leading.borrow_mut();
        let mut handbacks = self.handbacks.borrow_mut();
        for &group in self.event_loop.groups().keys() {
            let preferred = self.placement.preferred_leader(group);
            let connected = self.peers.connected(preferred);
            let leader = self.event_loop.role(group).and_then(|role| role.leader);
            let handback = handbacks.entry(group).or_default();
            handback.observe(preferred, leader, connected, Instant::now().into_std());
            if !self.event_loop.role(group).is_some_and(|r| r.open) {
                leading.remove(&group);
                continue;
            }
            let since = *leading.entry(group).or_insert_with(Instant::now);
            if preferred == self.config.node_id
                || since.elapsed() < handback.wait()
                || !self.peers.may_lead(preferred)
            {
                continue;
            }
            // A rollback locks every table in every partition: it would fail with one of its leaders.
            if self
                .event_loop
                .status(group)
                .is_some_and(|s| caught_up(&s, preferred) && !s.rolls_back)
            {
                tracing::info!(
                    group,
                    to = preferred,
                    "transferring leadership to the preferred node"
                );
                self.event_loop
                    .send(group, Input::TransferLeader(preferred));
                // Not again at once, should it fail.
                leading.insert(group, Instant::now());
            }
        }
    }

    /// Flushes the groups that are due, one after another with pauses: all at once they would take the processors and the disk
    /// from the clients.
    async fn flush(&self) {
        loop {
            pause(LOOK).await;
            for number in self.due() {
                let started = Instant::now();
                self.flush_group(number).await;
                tokio::time::sleep(started.elapsed()).await;
            }
        }
    }

    async fn flush_group(&self, number: u32) {
        let group = self.event_loop.group(number);
        let Some(group) = group.filter(|group| !group.has_failed.get()) else {
            return;
        };
        let (store, work) = (Arc::clone(&group.store), Arc::clone(&group.store));
        let durable = store.durable_index();
        self.flushed
            .borrow_mut()
            .insert(number, (Instant::now(), durable));
        if store.meta().applied_index <= durable {
            // RocksDB may have flushed by itself or for a compaction, which no apply has reported.
            if self
                .event_loop
                .status(number)
                .is_some_and(|s| s.durable < durable)
            {
                self.event_loop
                    .send(number, Input::Applied(flush_report(&*store)));
            }
            return;
        }
        group.unflushed_bytes.set(0);
        // A replica that is dropped meanwhile is to go.
        drop(group);
        let disk = self.event_loop.disk_watch();
        let flush = move || {
            let _work = disk.state_work.begin();
            work.flush_with_pauses()
        };
        match spawn_blocking(flush).await {
            Ok(Ok(())) => self
                .event_loop
                .send(number, Input::Applied(flush_report(&*store))),
            // A replica that was dropped meanwhile has nothing to keep.
            Ok(Err(_)) if self.event_loop.group(number).is_none() => {}
            Ok(Err(error)) => self.event_loop.fail_replica(number, &error),
            Err(error) => tracing::error!(group = number, "the flush task failed: {error}"),
        }
    }

    /// Groups that pin much log, those with most of it first, and groups that were not flushed for long.
    fn due(&self) -> Vec<u32> {
        let mut flushed = self.flushed.borrow_mut();
        let interval = Duration::from_secs(self.config.flush_interval_s);
        let early = (interval / EARLY_FLUSH_DIVISOR)
            .max(EARLY_FLUSH_MIN)
            .min(interval);
        let mut due = Vec::new();
        for (&number, group) in self.event_loop.groups().iter() {
            let Some(ReplicaStatus {
                durable, log_bytes, ..
            }) = self.event_loop.status(number)
            else {
                continue;
            };
            // The first time comes earlier, by chance: nodes that were started together would always flush together.
            let first = || {
                let now = Instant::now();
                let earlier = now.checked_sub(early.mul_f64(rand::random_range(0.0..0.5)));
                (earlier.unwrap_or(now), durable)
            };
            let (last, known) = flushed.entry(number).or_insert_with(first);
            if durable > *known {
                (*last, *known) = (Instant::now(), durable);
            }
            // The log is cut behind spills too.
            let pinned = group.unflushed_bytes.get().min(log_bytes);
            let is_much = pinned >= MUCH_BYTES || log_bytes >= MUCH_LOG_BYTES;
            let old = last.elapsed() >= if is_much { early } else { interval };
            if pinned >= self.config.flush_at_bytes() || old {
                due.push((std::cmp::Reverse(pinned), number));
            }
        }
        due.sort_unstable();
        due.into_iter().map(|(_, number)| number).collect()
    }

    /// A leader that has found damage hands its group over, and is then quarantined. If the majority
    /// needs this replica, it goes on serving what it can read. A follower is quarantined here only if
    /// it takes no more writes.
    fn retire_damaged(&self) {
        let mut retiring = self.retiring.borrow_mut();
        for (&number, group) in self.event_loop.groups().iter() {
            let Some(damage) = group.store.damage() else {
                continue;
            };
            let Some(status) = self.event_loop.status(number) else {
                continue;
            };
            if is_spare(&status, &self.peers) {
                retiring.insert(number);
                give_away(&self.event_loop, &self.peers, |group, _| group == number);
            } else if (retiring.remove(&number) || group.has_failed.get())
                && status.role != Role::Leader
            {
                self.event_loop.quarantine(number, &damage);
            }
        }
    }

    /// Checkpoints that nobody has fetched from for long pin files on disk.
    fn withdraw(&self) {
        let mut offered = self.offered.borrow_mut();
        for (&number, group) in self.event_loop.groups().iter() {
            let wanted = self
                .event_loop
                .status(number)
                .is_some_and(|s| s.followers.iter().any(|f| f.snapshot));
            if wanted || !group.store.offers() {
                offered.remove(&number);
                continue;
            }
            let since = *offered.entry(number).or_insert_with(Instant::now);
            if since.elapsed() < OFFER_IDLE {
                continue;
            }
            offered.remove(&number);
            let (store, event_loop) = (Arc::clone(&group.store), Rc::clone(&self.event_loop));
            spawn_local(async move {
                if let Ok(Err(error)) = spawn_blocking(move || store.withdraw()).await {
                    tracing::warn!(group = number, "cannot remove a checkpoint: {error}");
                }
                event_loop.send(number, Input::CheckpointGone);
            });
        }
    }

    /// But where a read that has begun may need it (`Gateway::keep_for_reads`). Said again and again: a checkpoint that takes the place
    /// of a state does not know it.
    fn keep_no_history(&self) {
        if self.oldest_hold().is_some() {
            return;
        }
        let mut retains = false;
        for group in self.event_loop.groups().values() {
            if group.read_until.get() <= std::time::Instant::now() {
                group.store.keep_history(false);
            } else {
                retains = true;
            }
        }
        if retains {
            spawn_local(super::retention::end_if_unused(
                Rc::clone(&self.event_loop),
                Rc::clone(&self.peers),
                self.config.history_kept(),
            ));
        }
    }

    fn oldest_hold(&self) -> Option<u64> {
        self.event_loop
            .loops()
            .node
            .holds
            .oldest(std::time::Instant::now())
    }

    /// Expires history by the clock, so that it also expires in an idle partition. The watermark
    /// never passes the timestamp of a snapshot that was fresh within the window.
    fn forget(&self) {
        let now = u64::try_from(wall_us()).unwrap_or(0);
        let window = self.config.history_kept();
        let held = self.oldest_hold().unwrap_or(u64::MAX);
        let groups = self.event_loop.groups();
        let mut last_commits = self.last_commits.borrow_mut();
        // Without a leader its history cannot grow, and the recovery from a lost majority may need it.
        let led = groups
            .iter()
            .filter(|(_, group)| group.role.get().leader.is_some());
        let stores = Vec::from_iter(led.map(|(number, group)| {
            let last_ts = group.store.meta().last_ts;
            let commits = last_commits.entry(*number).or_default();
            let fresh_ts = commits.add(Instant::now().into_std(), last_ts, window);
            let expired_ts = now.max(last_ts).saturating_sub(window.as_micros() as u64);
            (
                Arc::downgrade(&group.store),
                expired_ts.min(fresh_ts).min(held),
            )
        }));
        // One thread for all replicas, because each thread keeps memory of its own.
        spawn_blocking(move || {
            for (store, before) in stores {
                if before > 0
                    && let Some(store) = store.upgrade()
                    && let Err(error) = store.drop_history(before)
                {
                    tracing::error!("cannot remove expired history: {error}");
                }
            }
        });
    }
}

/// What a flush adds to what the replica knows: nothing was applied by it.
pub fn flush_report<S: StateStore>(store: &S) -> AppliedReport {
    AppliedReport {
        index: store.durable_index(),
        durable: store.durable_index(),
        floor: 0,
    }
}

/// True if the other voters can go on without this leader. A voter on a stalled disk still responds.
fn is_spare(status: &ReplicaStatus, peers: &Peers) -> bool {
    let voters = &status.voters;
    let others = status.followers.iter();
    let others = others.filter(|f| f.active && peers.may_lead(f.node) && voters.contains(&f.node));
    status.role == Role::Leader && others.count() * 2 > voters.len()
}

fn caught_up(status: &ReplicaStatus, node: u64) -> bool {
    status
        .followers
        .iter()
        .any(|f| f.node == node && f.active && f.lag <= TRANSFER_LAG_MAX)
}

/// Gives away what is led from here, so that the cluster need not wait for an election when this node stops.
/// A peer that stops too gets nothing. When a whole cluster stops, its leaders thus stay in place
/// for the next start.
pub async fn hand_over(event_loop: &Rc<EventLoop>, peers: &Rc<Peers>) {
    if !peers.nodes().is_empty() {
        tokio::time::sleep(SIGNALS_APART).await;
        peers.refresh_pongs(PONG_TIMEOUT).await;
    }
    let until = Instant::now() + HAND_OVER;
    let term = |group| Some(event_loop.status(group)?.term);
    let began: BTreeMap<u32, Option<u64>> =
        event_loop.groups().keys().map(|g| (*g, term(*g))).collect();
    // What comes back in a later term comes from a node that stops too: it is not passed on once more.
    let given = |group, term| began.get(&group) == Some(&Some(term));
    while Instant::now() < until && give_away(event_loop, peers, given) > 0 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Asks a follower of every group that is led from here, if it is one of `which` by number and term, to take over. Returns how many groups
/// have one that could.
pub fn give_away(
    event_loop: &Rc<EventLoop>,
    peers: &Rc<Peers>,
    which: impl Fn(u32, u64) -> bool,
) -> usize {
    let mut possible = 0;
    for &group in event_loop.groups().keys() {
        let leads =
            |status: &ReplicaStatus| status.role == Role::Leader && which(group, status.term);
        let Some(status) = event_loop.status(group).filter(leads) else {
            continue;
        };
        let next = status
            .followers
            .iter()
            .filter(|f| f.active && peers.may_lead(f.node) && status.voters.contains(&f.node))
            .min_by_key(|f| f.lag);
        if let Some(next) = next {
            possible += 1;
            // Asked again and again, it changes nothing while the first transfer is under way.
            event_loop.send(group, Input::TransferLeader(next.node));
        }
    }
    possible
}

/// Processor time that the calling thread has used.
fn thread_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).unwrap_or_default()
}
