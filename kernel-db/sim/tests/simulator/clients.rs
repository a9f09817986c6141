//! Simulated clients: lanes that do one operation after another and retry as `dbos-client` does. Some lanes share a
//! session, whose requests they number; some requests have no number, and are lost when their outcome is.

mod draw;
mod kept;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::check::{Known, Operation};
use super::gateway::{self, Mode};
use super::load::{Job, Picture, Row, Serial, decode, group_of};
use super::plan::Plan;
use super::recalls::Recalls;
use super::rng::Rng;
use draw::{Active, LISTS, REGISTERS};
use kept::Kept;
pub use kept::{RENEWAL_US, lease_told};
use kernel_base::error::{Class, Error, Restart};
use kernel_replication::partition::{Fence, Waited};
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::messages::{OverlayRequest, Work};
use kernel_replication::txn::shipping::ShippedStatement;
use kernel_replication::txn_manager::{Far, Isolation, Page, PageRequest};
use kernel_storage::memory::MemState;

/// Lanes of one session, and sessions.
const LANES: usize = 3;
const SESSIONS: usize = 4;

/// What a lane wants next.
// Made and taken apart at once: there is never a list of them.
#[allow(clippy::large_enum_variant)]
#[derive(Clone, Debug)]
pub enum Want {
    /// Send this; true if a copy of it may arrive too.
    Send(Box<Ask>, bool),
    /// Run this at the gateway of that node.
    Run(u64, gateway::Operation),
    /// Nothing before this time has passed.
    Sleep(u64),
    /// It has stopped.
    Rest,
}

#[derive(Clone, Debug)]
pub struct Ask {
    pub node: u64,
    pub group: u32,
    pub what: What,
    /// The highest timestamp that the asker has seen.
    pub seen: u64,
}

#[derive(Clone, Debug)]
pub enum What {
    Run {
        task: Serial,
        session: Option<(u128, u64)>,
        waited: Waited,
    },
    /// Of a transaction that a gateway runs.
    Work(Work),
    Shipped(Arc<dyn ShippedStatement>),
    SnapshotTs(LargeCommits, Option<u32>),
    SnapshotAt {
        ts: u64,
        rows: Vec<Row>,
    },
    /// Of a gateway: the promise of a snapshot, and rows of it.
    Promise(u64, LargeCommits),
    Page(Far, PageRequest),
    /// A round of a gateway's short read.
    Overlays(OverlayRequest),
    /// Of whoever moves the group.
    Fence(Fence),
    /// Of a lane that keeps something.
    Recalls(Recalls),
}

/// What came back.
#[derive(Clone, Debug)]
pub enum Heard {
    /// With the timestamp that it rests on.
    Reply(Result<Bytes, Error>, u64),
    Ts(Result<u64, Error>),
    Rows(Result<Picture, Error>),
    Promised(Promise),
    Page(Page),
    Timeout,
}

/// The replica that has promised a snapshot.
#[derive(Clone)]
pub struct Promise {
    pub store: Arc<MemState>,
    pub applied: u64,
}

impl std::fmt::Debug for Promise {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "applied {}", self.applied)
    }
}

/// How far a snapshot is.
struct Snapshot {
    /// Groups that have rows in it, and how many of them are asked so far in this round.
    groups: Vec<u32>,
    asked: usize,
    ts: u64,
    reading: bool,
    seen: Picture,
}

struct Current {
    operation: usize,
    session: Option<(u128, u64)>,
    snapshot: Snapshot,
    /// How a gateway runs it, if one does, and whether that is under way.
    gateway: Option<Mode>,
    running: bool,
    /// The lane's clock when it began.
    seen: u64,
    /// How long it has waited for a change.
    waited_us: u64,
    /// The leader can tell when the client is gone, and is told so here.
    gone: Option<Arc<AtomicBool>>,
}

pub struct Lane {
    session: usize,
    current: Option<Current>,
    /// The node to ask for each group.
    nodes: Vec<u64>,
    /// The node whose gateway it uses.
    home: u64,
    /// The last value seen of a register, for swaps.
    seen: (u64, u64),
    /// The highest timestamp it was told, carried by its next request: hybrid logical, microseconds.
    clock: u64,
    pub kept: Kept,
}

impl Lane {
    /// Place of the present operation in the history.
    pub fn operation(&self) -> Option<usize> {
        self.current.as_ref().map(|current| current.operation)
    }

    pub fn ask(&self, group: u32, what: What) -> Box<Ask> {
        Box::new(Ask {
            node: self.nodes[group as usize - 1],
            group,
            what,
            seen: self.clock,
        })
    }

    /// Causality: whatever the lane asks for from now on comes after what it hears.
    fn learn(&mut self, heard: &Heard) {
        let ts = match heard {
            Heard::Reply(_, ts) | Heard::Ts(Ok(ts)) => *ts,
            // A snapshot's own time is that of the lane already.
            _ => 0,
        };
        self.clock = self.clock.max(ts);
    }
}

/// All lanes with their history.
pub struct Clients {
    pub lanes: Vec<Lane>,
    pub operations: Vec<Operation>,
    sessions: Vec<(u128, u64)>,
    /// Nodes that are not gone for ever, in order.
    pub nodes: Vec<u64>,
    groups: u32,
    registers: Vec<Vec<Active>>,
    lists: Vec<Vec<Active>>,
    /// Rows handed out so far in each group.
    rows: u64,
    pub retries: u64,
    /// Attempts that met another transaction.
    pub conflicts: u64,
    /// As in `Plan`.
    ordered_permille: u64,
    crossing_permille: u64,
    payment_permille: u64,
    audit_permille: u64,
    focus_permille: (u64, u64),
    /// False: a crossing operation reads both lists, or writes both.
    mixes_steps: bool,
    changes_schema: bool,
    has_home: bool,
    moves_slots: bool,
    takes_values: bool,
    notifies: bool,
    has_branches: bool,
    /// They send messages, and wait for them.
    waits: bool,
    counting: usize,
    /// They go back to earlier times.
    rollbacks: bool,
    /// They keep registers under leases: registers kept so far, and reads of them.
    leases: bool,
    pub kept: u64,
    pub hits: u64,
    /// Lanes that keep something new of a group.
    pub keepers: Vec<(usize, u32)>,
    pub stopping: bool,
    /// An answer that no client should ever get.
    pub broken: Option<Error>,
}

impl Clients {
    pub fn new(plan: &Plan) -> Self {
        let (nodes, groups) = (plan.nodes, plan.groups);
        let lane = |lane: usize| Lane {
            session: lane / LANES,
            current: None,
            nodes: vec![1 + lane as u64 % nodes; plan.all_groups() as usize],
            home: 1 + lane as u64 % nodes,
            seen: (0, 0),
            clock: 0,
            kept: Kept::new(lane),
        };
        let mut rows = 0;
        let mut fresh = |count: usize| {
            let of_group = |group: u32, rows: &mut u64| -> Vec<Active> {
                let first = *rows;
                *rows += count as u64;
                let row = |n: u64| n * u64::from(groups) + u64::from(group);
                (first..*rows)
                    .map(|n| Active {
                        row: row(n),
                        uses: 0,
                    })
                    .collect()
            };
            (0..groups)
                .map(|group| of_group(group, &mut rows))
                .collect()
        };
        Self {
            lanes: (0..SESSIONS * LANES).map(lane).collect(),
            operations: Vec::new(),
            sessions: (1..=SESSIONS as u128).map(|id| (id, 0)).collect(),
            nodes: (1..=nodes).collect(),
            groups,
            registers: fresh(REGISTERS),
            lists: fresh(LISTS),
            rows,
            retries: 0,
            conflicts: 0,
            ordered_permille: plan.ordered_permille(),
            crossing_permille: plan.crossing_permille(),
            payment_permille: plan.payment_permille(),
            audit_permille: plan.audit_permille(),
            focus_permille: plan.focus_permille(),
            mixes_steps: !plan.slow_readers(),
            changes_schema: plan.changes_schema(),
            has_home: plan.has_home(),
            moves_slots: plan.moves_slots(),
            takes_values: plan.takes_values(),
            notifies: plan.notifies(),
            has_branches: plan.has_branches(),
            waits: plan.waits,
            counting: plan.counting(),
            rollbacks: plan.rollbacks,
            leases: plan.leases,
            kept: 0,
            hits: 0,
            keepers: Vec::new(),
            stopping: false,
            broken: None,
        }
    }

    pub fn idle(&self) -> bool {
        self.lanes.iter().all(|lane| lane.current.is_none())
    }

    /// The lane is awake: begins an operation, or repeats its question.
    pub fn wake(&mut self, lane: usize, now_us: u64, rng: &mut Rng) -> Want {
        if self.lanes[lane].current.is_none() {
            if self.stopping {
                return Want::Rest;
            }
            if self.use_kept(lane, now_us, rng) {
                return Want::Sleep(rng.range(0, 200_000));
            }
            self.begin(lane, now_us, rng);
        } else {
            self.retries += 1;
        }
        if let Some(current) = &mut self.lanes[lane].current {
            current.running = current.gateway.is_some();
        }
        self.lanes[lane].kept.asks(now_us);
        self.be_there(lane);
        self.question(lane)
    }

    /// A receiver whose home is the node that it asks is seen there when it hangs up.
    fn be_there(&mut self, lane: usize) {
        let lane = &mut self.lanes[lane];
        let Some(current) = &mut lane.current else {
            return;
        };
        if let Job::Receive { from, .. } = self.operations[current.operation].job {
            let node = lane.nodes[group_of(from, self.groups) as usize - 1];
            current.gone = (node == lane.home).then(Arc::default);
        }
    }

    fn question(&self, lane: usize) -> Want {
        let lane = &self.lanes[lane];
        let Some(current) = &lane.current else {
            return Want::Rest;
        };
        let operation = &self.operations[current.operation];
        if let Some(mode) = current.gateway {
            let operation = gateway::Operation {
                task: Serial {
                    op: operation.op,
                    job: operation.job.clone(),
                    lease: None,
                },
                mode,
                groups: self.groups,
                session: current.session,
                seen: lane.clock,
            };
            return Want::Run(lane.home, operation);
        }
        let (group, what) = match &operation.job {
            Job::Snapshot { rows, .. } => {
                let group = current.snapshot.groups[current.snapshot.asked];
                let of_group = |row: &&Row| group_of(row.1, self.groups) == group;
                let what = if current.snapshot.reading {
                    What::SnapshotAt {
                        ts: current.snapshot.ts,
                        rows: rows.iter().filter(of_group).copied().collect(),
                    }
                } else {
                    What::SnapshotTs(LargeCommits::Await, None)
                };
                (group, what)
            }
            job => {
                let keeps = self.leases && matches!(job, Job::Get { .. });
                let task = Serial {
                    op: operation.op,
                    job: job.clone(),
                    lease: keeps.then(|| lane.kept.ask(operation.op)),
                };
                let run = What::Run {
                    task,
                    session: current.session,
                    waited: Waited {
                        us: current.waited_us,
                        gone: current.gone.clone(),
                        ..Waited::default()
                    },
                };
                (job.group(self.groups), run)
            }
        };
        let repeatable = current.session.is_some() || !operation.job.writes();
        Want::Send(lane.ask(group, what), repeatable)
    }

    fn begin(&mut self, lane: usize, now_us: u64, rng: &mut Rng) {
        let op = self.operations.len() as u64 + 1;
        let job = self.draw(lane, op, rng);
        let gateway = self.mode_of(&job, rng);
        let explicit = matches!(gateway, Some(Mode::Explicit(_)));
        let numbered = job.writes() && !explicit && rng.range(0, 10) > 0;
        let session = numbered.then(|| {
            let (id, number) = &mut self.sessions[self.lanes[lane].session];
            *number += 1;
            (*id, *number)
        });
        self.lanes[lane].current = Some(Current {
            operation: self.operations.len(),
            session,
            snapshot: Snapshot {
                groups: job.groups_read(self.groups),
                asked: 0,
                ts: 0,
                reading: false,
                seen: Picture::new(),
            },
            gateway,
            running: false,
            seen: self.lanes[lane].clock,
            waited_us: 0,
            gone: None,
        });
        self.operations.push(Operation {
            op,
            lane,
            job,
            begun_us: now_us,
            ended_us: u64::MAX,
            known: Known::Unknown,
        });
    }

    /// None if the job goes straight to its leader.
    fn mode_of(&self, job: &Job, rng: &mut Rng) -> Option<Mode> {
        let may = matches!(job, Job::Lists(_) | Job::Transfer { .. } | Job::Rank { .. });
        let chosen = job.group(self.groups) == 0
            || (may && rng.range(0, 5) == 0)
            || (matches!(job, Job::NextValues(_)) && rng.range(0, 3) > 0);
        if !chosen || matches!(job, Job::Snapshot { .. }) {
            return None;
        }
        // The total of the accounts is right at every level.
        Some(match (job, rng.range(0, 6)) {
            (Job::Transfer { .. }, _) if self.payment_permille > 0 => {
                Mode::Explicit(Isolation::ReadCommitted)
            }
            (Job::Audit(_), _) if self.audit_permille > 0 => {
                Mode::Explicit(Isolation::RepeatableRead)
            }
            (Job::NextValues(_), 0..3) => Mode::Explicit(Isolation::ReadCommitted),
            (Job::Transfer { .. }, 0 | 2) => Mode::Explicit(Isolation::ReadCommitted),
            (Job::Transfer { .. } | Job::Audit(_), 1) => Mode::Explicit(Isolation::RepeatableRead),
            (_, 0 | 1 | 3) => Mode::Explicit(Isolation::Serializable),
            _ => Mode::Implicit,
        })
    }

    /// An answer for the lane's present question.
    pub fn hear(&mut self, lane: usize, now_us: u64, heard: Heard, rng: &mut Rng) -> Want {
        self.lanes[lane].learn(&heard);
        let clock = self.lanes[lane].clock;
        let Some(current) = &mut self.lanes[lane].current else {
            return Want::Rest;
        };
        current.running = false;
        let job = &self.operations[current.operation].job;
        let error = match heard {
            Heard::Reply(Ok(_), ts)
                if job.writes() && current.gateway.is_none() && ts <= current.seen =>
            {
                Error::internal(format!(
                    "a commit at {ts}, although its client had seen {}",
                    current.seen
                ))
            }
            Heard::Reply(Ok(reply), _) => return self.replied(lane, now_us, &reply, rng),
            Heard::Ts(Ok(ts)) => {
                let snapshot = &mut current.snapshot;
                snapshot.ts = snapshot.ts.max(ts).max(clock);
                snapshot.asked += 1;
                if snapshot.asked == snapshot.groups.len() {
                    (snapshot.asked, snapshot.reading) = (0, true);
                    if let Job::Snapshot { ahead_us, .. } = job {
                        snapshot.ts += ahead_us;
                    }
                    self.lanes[lane].clock = snapshot.ts;
                }
                return self.question(lane);
            }
            Heard::Rows(Ok(rows)) => {
                let snapshot = &mut current.snapshot;
                snapshot.seen.extend(rows);
                snapshot.asked += 1;
                if snapshot.asked < snapshot.groups.len() {
                    return self.question(lane);
                }
                let known = Known::Saw(snapshot.ts, std::mem::take(&mut snapshot.seen));
                return self.end(lane, now_us, known, rng);
            }
            Heard::Timeout | Heard::Promised(_) | Heard::Page(_) => Error::unknown("no answer"),
            Heard::Reply(Err(error), _) | Heard::Ts(Err(error)) | Heard::Rows(Err(error)) => error,
        };
        self.failed(lane, now_us, &error, rng)
    }

    fn replied(&mut self, lane: usize, now_us: u64, reply: &[u8], rng: &mut Rng) -> Want {
        let mut reply = decode(reply);
        self.keep(lane, &mut reply, now_us);
        let operation = self.lanes[lane].operation();
        match (operation.map(|o| &self.operations[o].job), reply.first()) {
            (Some(Job::Get { register }), Some(value)) => {
                self.lanes[lane].seen = (*register, *value);
            }
            (Some(Job::Put { register, value }), _) => {
                self.lanes[lane].seen = (*register, *value);
            }
            _ => {}
        }
        self.end(lane, now_us, Known::Done(reply), rng)
    }

    /// The node whose gateway the lane uses is gone, and nothing was cleaned up.
    pub fn abandon(&mut self, lane: usize, node: u64, now_us: u64, rng: &mut Rng) -> Option<Want> {
        if self.lanes[lane].home != node {
            return None;
        }
        self.leave(lane, node);
        let current = self.lanes[lane].current.as_mut()?;
        std::mem::take(&mut current.running).then_some(())?;
        if current.session.is_none() {
            return Some(self.end(lane, now_us, Known::Unknown, rng));
        }
        Some(Want::Sleep(rng.range(1_000, 80_000)))
    }

    /// The lane uses the gateway of another node from now on.
    pub fn leave(&mut self, lane: usize, node: u64) {
        self.lanes[lane].home = self.next_node(node);
    }

    fn group_asked(&self, lane: usize) -> Option<u32> {
        match self.question(lane) {
            Want::Send(ask, _) => Some(ask.group),
            Want::Run(..) | Want::Sleep(_) | Want::Rest => None,
        }
    }

    fn ask_another(&mut self, lane: usize, group: u32, error: &Error) {
        let hint = error.get_detail().and_then(|node| node.parse().ok());
        let place = group as usize - 1;
        let next = self.next_node(self.lanes[lane].nodes[place]);
        match error.sqlstate() {
            // The right node was asked.
            "40001" | "40P01" | "53300" => {}
            _ if error.is_restart(Restart::Waits) => {}
            _ => self.lanes[lane].nodes[place] = hint.unwrap_or(next),
        }
    }

    /// Whom to ask after `node`; as at a node, whose list of nodes is that of the cluster.
    pub fn next_node(&self, node: u64) -> u64 {
        let next = self.nodes.iter().find(|other| **other > node);
        next.or(self.nodes.first()).copied().unwrap_or(1)
    }

    fn new_session(&mut self, lane: usize) {
        let (id, number) = &mut self.sessions[self.lanes[lane].session];
        (*id, *number) = (*id + 1000, 0);
    }

    fn failed(&mut self, lane: usize, now_us: u64, error: &Error, rng: &mut Rng) -> Want {
        let group = self.group_asked(lane);
        let Some(current) = &self.lanes[lane].current else {
            return Want::Rest;
        };
        let operation = &self.operations[current.operation];
        let (writes, begun_us) = (operation.job.writes(), operation.begun_us);
        let rolls_back = matches!(operation.job, Job::Rollback { .. });
        self.conflicts += u64::from(matches!(error.sqlstate(), "40001" | "40P01"));
        if let Some(current) = &mut self.lanes[lane].current
            && let Some(gone) = current.gone.take()
        {
            gone.store(true, Ordering::Relaxed);
        }
        let Some(current) = &mut self.lanes[lane].current else {
            return Want::Rest;
        };
        current.waited_us = now_us - begun_us;
        match error.class() {
            Class::Request if error.sqlstate() == "P0001" => {
                let told = error.message().split_whitespace();
                let told = told.filter_map(|word| word.parse().ok()).collect();
                self.end(lane, now_us, Known::Failed(told), rng)
            }
            Class::Request => {
                // An evicted session is of no use any more; what became of the request is not known.
                if !matches!(error.sqlstate(), "08P01" | "72000") {
                    self.broken.get_or_insert(error.clone());
                }
                self.new_session(lane);
                self.end(lane, now_us, Known::Unknown, rng)
            }
            // Without a number a second try could be a second execution.
            Class::Unknown if writes && current.session.is_none() => {
                self.end(lane, now_us, Known::Unknown, rng)
            }
            // As at a node, a rollback is not repeated by itself.
            _ if rolls_back => self.end(lane, now_us, Known::Unknown, rng),
            Class::Retry | Class::Unknown => {
                if let Some(group) = group {
                    self.ask_another(lane, group, error);
                }
                Want::Sleep(rng.range(1_000, 80_000))
            }
        }
    }

    fn end(&mut self, lane: usize, now_us: u64, known: Known, rng: &mut Rng) -> Want {
        if let Some(current) = self.lanes[lane].current.take() {
            let operation = &mut self.operations[current.operation];
            // What is not known may still happen.
            if known != Known::Unknown {
                operation.ended_us = now_us;
            }
            operation.known = known;
        }
        Want::Sleep(match rng.range(0, 10) {
            0..6 => rng.range(0, 10_000),
            _ => rng.range(0, 1_000_000),
        })
    }
}
