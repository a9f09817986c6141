//! The cluster as one event loop sees it. The gateway, the administrative jobs and the system tables
//! all build on this module, and it calls none of them.
//!
//! * [`Cluster`] finds a group's leader and sends work to it, on this node or another.
//! * `replicas` serves such work when it concerns a replica of this node.
//! * `txn_env` is the transaction manager's way to the partitions. `overlays` carries its short reads.
//! * [`Snapshots`] chooses a timestamp to read at, and [`ClusterStore`] reads all partitions at it.
//! * `kept` is the list of named snapshots. `hold` adds the snapshots that stay open for long.
//! * [`Branches`] reads and writes the registry of branches.
//! * [`Schema`] is this loop's copy of the catalogue.

mod branches;
mod changed_rows;
mod heartbeats;
mod hold;
mod kept;
mod overlays;
pub mod reclaim;
mod replicas;
mod scans;
mod schema;
mod sequences;
mod snapshots;
mod store;
mod txn_env;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::Instant;

use crate::NodeConfig;
use crate::event_loop::EventLoop;
use crate::protocol::{Maintain, SnapshotAt, SnapshotTs, Transact, answer, call, maintain};
pub use branches::{Branches, Reach};
pub use heartbeats::decode_heartbeat;
pub use kept::{HOLD_TIME, HOLDS_MAX, Kept, KeptList, Schedule};
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Budget, Transaction, TxnEnv};
use kernel_host::monitor::{Event, EventKind};
use kernel_host::peers::placement::{Placement, SYSTEM};
use kernel_host::peers::{OnLoss, Peers};
use kernel_host::tasks::spawn_local;
use kernel_replication::partition::attached::with_chunks;
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::messages::{Answer, Work};
use kernel_replication::txn_manager::{Far, Source, gone, is_routing};
pub use replicas::{CATCH_UP, LocalReplicas, failed, reply};
pub use schema::{MAINTENANCE_TIMEOUT, Schema, schema_guard, stored_version};
pub use snapshots::Snapshots;
pub use store::ClusterStore;
pub use txn_env::start_transactions;

/// Between two attempts while a group has no leader: short beside an election.
const RETRY_PAUSE: Duration = Duration::from_millis(15);
/// The longest search for a leader.
const SEARCH_MAX: Duration = Duration::from_secs(30);

/// Kernel's own work on one group.
#[derive(Clone)]
pub struct MaintenanceWork {
    pub txn: Arc<dyn Transaction>,
    pub wire: maintain::Work,
}

/// Who leads a group, as far as is known here.
pub enum Leader {
    Here,
    Node(u64),
    Unknown,
}

/// One event loop's access to the cluster: its own replicas, the other nodes, and the groups' leaders.
pub struct Cluster {
    pub config: Rc<NodeConfig>,
    pub placement: Placement,
    pub event_loop: Rc<EventLoop>,
    pub peers: Rc<Peers>,
    pub replicas: LocalReplicas,
    /// Leaders of groups that no replica here follows, as last heard.
    hints: RefCell<BTreeMap<u32, u64>>,
    /// The highest schema version in a page from another node.
    version_heard: Cell<u64>,
    /// Pages that blocking threads need from other nodes.
    fetches: UnboundedSender<store::Fetch>,
}

impl Cluster {
    /// Spawns the task that fetches pages on the current `LocalSet`.
    pub fn start(config: Rc<NodeConfig>, event_loop: Rc<EventLoop>, peers: Rc<Peers>) -> Rc<Self> {
        let (fetches, jobs) = unbounded_channel();
        let cluster = Rc::new(Self {
            placement: event_loop.placement().clone(),
            replicas: LocalReplicas {
                config: Rc::clone(&config),
                event_loop: Rc::clone(&event_loop),
            },
            config,
            event_loop,
            peers,
            hints: RefCell::default(),
            version_heard: Cell::default(),
            fetches,
        });
        spawn_local(Rc::clone(&cluster).serve_fetches(jobs));
        cluster
    }

    /// Adds a row to `dbos.events`.
    pub fn record_event(&self, kind: EventKind, node: u64, detail: &str) {
        let history = &self.event_loop.loops().node.history;
        history.record(Event::now(kind, node, detail));
    }

    /// Surroundings of work that runs in no partition.
    pub fn txn_env(&self, context: Option<Arc<Context>>) -> TxnEnv {
        TxnEnv {
            wall_us: kernel_host::clock::wall_us(),
            random: rand::random::<u64>().into(),
            partition: 0,
            partitions: self.placement.partitions(),
            budget: Budget::new(self.config.run_limit_steps)
                .with_results(self.config.result_bytes_max),
            wait: None,
            lease: None,
            clock: kernel_host::timer::statement_clock(),
            context,
        }
    }

    /// A partition for work that may run in any: the session's own, so that a retry finds the first attempt's reply
    /// (I11), else one that is led from here.
    pub fn any_group(&self, session: Option<(u128, u64)>) -> u32 {
        let partitions = self.placement.partitions();
        if let Some((session, _)) = session {
            return (session % u128::from(partitions)) as u32 + 1;
        }
        // Always the same one while leaders stay, so that one connection's work keeps its order.
        let led_here = |g: &u32| self.event_loop.role(*g).is_some_and(|r| r.open);
        self.placement
            .partition_groups()
            .find(led_here)
            .unwrap_or(1)
    }

    pub async fn promise(&self, group: u32, ts: u64, deadline: Instant) -> Result<Source> {
        self.promise_with(group, ts, LargeCommits::Await, deadline)
            .await
    }

    async fn promise_with(
        &self,
        group: u32,
        ts: u64,
        large: LargeCommits,
        deadline: Instant,
    ) -> Result<Source> {
        let passes_large = large == LargeCommits::Pass;
        let body = call::Body::SnapshotAt(SnapshotAt {
            group,
            ts,
            passes_large,
        });
        let (node, promise) = self.ask_leader(group, body, deadline).await?;
        let applied = match promise {
            answer::Body::Reply(reply) => reply.first_chunk().copied().map(u64::from_be_bytes),
            _ => None,
        };
        let applied = applied.ok_or_else(|| unexpected_response(node))?;
        Ok(match self.event_loop.store(group) {
            Some(store) if node == self.config.node_id => Source::Here(with_chunks(store, ts)?),
            _ => Source::Node(Far { node, applied }),
        })
    }

    pub async fn newest(&self, group: u32, deadline: Instant) -> Result<u64> {
        self.newest_with(group, LargeCommits::Await, None, deadline)
            .await
    }

    async fn newest_with(
        &self,
        group: u32,
        large: LargeCommits,
        branch: Option<u32>,
        deadline: Instant,
    ) -> Result<u64> {
        let passes_large = large == LargeCommits::Pass;
        let body = call::Body::SnapshotTs(SnapshotTs {
            group,
            passes_large,
            branch,
        });
        let (node, response) = self.ask_leader(group, body, deadline).await?;
        match response {
            answer::Body::Ts(ts) => Ok(ts),
            _ => Err(unexpected_response(node)),
        }
    }

    /// Forgets the hints for groups that have a replica here, because they may predate a move.
    pub fn forget_hints(&self) {
        let mut hints = self.hints.borrow_mut();
        hints.retain(|group, _| self.event_loop.role(*group).is_none());
    }

    fn attempt_maintenance(
        &self,
        group: u32,
        work: &MaintenanceWork,
    ) -> LocalBoxFuture<'static, Result<Bytes>> {
        match self.leader_of(group) {
            Leader::Here => {
                let reply = self
                    .event_loop
                    .submit(group, Arc::clone(&work.txn), None, None);
                local(reply).boxed_local()
            }
            Leader::Node(node) => {
                // All of it may be done twice, but for this: the second time a node would be there already.
                let on_loss = match work.wire {
                    maintain::Work::TopologyWrite(_) => OnLoss::Unknown,
                    _ => OnLoss::Retry,
                };
                let body = Maintain {
                    group,
                    work: Some(work.wire.clone()),
                };
                self.remote(group, node, call::Body::Maintain(body), on_loss)
            }
            Leader::Unknown => self.no_leader(group),
        }
    }

    /// One attempt at a transaction's work in `group`; submitted when this returns. Errors of `is_routing` class mean that
    /// nothing was done; an unknown outcome of `Prepare` or `Commit` is the coordinator's to tell (`Work::Resolve`).
    fn transact(&self, group: u32, work: Work) -> LocalBoxFuture<'static, Result<Answer>> {
        let reply = match self.leader_of(group) {
            Leader::Here => local(self.event_loop.submit_work(group, work, None)).boxed_local(),
            Leader::Node(node) => {
                let on_loss = if work.may_repeat() {
                    OnLoss::Retry
                } else {
                    OnLoss::Unknown
                };
                let work = work.into_bytes();
                self.remote(
                    group,
                    node,
                    call::Body::Transact(Transact { group, work }),
                    on_loss,
                )
            }
            Leader::Unknown => self.no_leader(group),
        };
        async move { Answer::from_bytes(reply.await?) }.boxed_local()
    }

    /// Repeats `work` until the group's leader has done it, an error says that it cannot be done, or time is up.
    pub fn maintain<'a>(
        &'a self,
        group: u32,
        work: &'a MaintenanceWork,
        mut deadline: Instant,
    ) -> LocalBoxFuture<'a, Result<Bytes>> {
        Box::pin(async move {
            loop {
                match self.attempt_maintenance(group, work).await {
                    Err(error) if is_routing(&error) && may_search_on(&mut deadline) => {
                        self.pause(group, &error).await
                    }
                    result => return result,
                }
            }
        })
    }

    /// Asks the leader of `group` something that changes nothing.
    pub async fn ask_leader(
        &self,
        group: u32,
        body: call::Body,
        mut deadline: Instant,
    ) -> Result<(u64, answer::Body)> {
        loop {
            let (node, attempt) = match self.leader_of(group) {
                Leader::Here => (self.config.node_id, self.replicas.answer(body.clone())),
                Leader::Node(node) => {
                    let (_, receiver) =
                        self.peers
                            .call_leader(Some(group), node, body.clone(), OnLoss::Retry);
                    (
                        node,
                        async move { receiver.await.unwrap_or_else(|_| Err(gone())) }.boxed_local(),
                    )
                }
                Leader::Unknown => (0, self.no_leader(group)),
            };
            match attempt.await {
                Err(error) if is_routing(&error) && may_search_on(&mut deadline) => {
                    self.pause(group, &error).await
                }
                result => return Ok((node, result?)),
            }
        }
    }

    /// After a routing error: learns the leader it names, or waits a little.
    pub async fn pause(&self, group: u32, error: &Error) {
        let own = self.config.node_id;
        let named = error.get_detail().and_then(leader_in).filter(|n| *n != own);
        if !self.follows(group) {
            let topology = self.placement.topology();
            // Any node may have the system group by now: who has it is in its own row.
            let may_know = |n: &u64| *n != own && (group == SYSTEM || topology.concerns(group, *n));
            let nodes = topology.nodes.iter().map(|node| node.id);
            let nodes: Vec<u64> = nodes.filter(may_know).collect();
            let tried = self.hints.borrow().get(&group).copied();
            let next = nodes
                .iter()
                .position(|n| Some(*n) == tried)
                .map_or(0, |i| (i + 1) % nodes.len());
            if let Some(node) = named.or(nodes.get(next).copied()) {
                self.hints.borrow_mut().insert(group, node);
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }

    /// True if the replica of `group` here hears of each leader. One that is being filled, or may have been left behind, does not.
    fn follows(&self, group: u32) -> bool {
        let topology = self.placement.topology();
        self.event_loop.role(group).is_some() && topology.is_settled(group, self.config.node_id)
    }

    pub fn leader_of(&self, group: u32) -> Leader {
        let role = self.event_loop.role(group);
        if role.is_some_and(|role| role.is_leader) {
            return Leader::Here;
        }
        let followed = role.and_then(|role| role.leader);
        let node = match self.follows(group) {
            true => followed,
            false => {
                let hint = self.hints.borrow().get(&group).copied();
                let preferred = || self.placement.preferred_leader(group);
                Some(hint.or(followed).unwrap_or_else(preferred))
            }
        };
        match node {
            Some(node) if node != self.config.node_id => Leader::Node(node),
            _ => Leader::Unknown,
        }
    }

    /// The error of an attempt while no leader of `group` is known. It names the unreachable voters.
    pub fn no_leader<T: 'static>(&self, group: u32) -> LocalBoxFuture<'static, Result<T>> {
        let name = match group {
            SYSTEM => "the system group".to_owned(),
            _ => format!("partition {}", group - 1),
        };
        let mut message = format!("not leader: {name} has no leader now");
        let (own, voters) = (self.config.node_id, self.placement.voters(group));
        let lost = voters
            .iter()
            .filter(|node| **node != own && !self.peers.connected(**node));
        let lost: Vec<String> = lost.map(|node| format!("node {node}")).collect();
        if !lost.is_empty() {
            message += &format!(", and node {own} cannot reach {}", lost.join(" or "));
        }
        let error = Error::retry(sqlstate::NOT_LEADER, message)
            .hint("a majority of its replicas must be alive and reach each other");
        std::future::ready(Err(error)).boxed_local()
    }

    fn remote(
        &self,
        group: u32,
        node: u64,
        body: call::Body,
        on_loss: OnLoss,
    ) -> LocalBoxFuture<'static, Result<Bytes>> {
        let (_, receiver) = self.peers.call_leader(Some(group), node, body, on_loss);
        async move { reply_of(group, node, receiver.await.unwrap_or_else(|_| Err(gone()))) }
            .boxed_local()
    }
}

pub fn reply_of(group: u32, node: u64, answer: Result<answer::Body>) -> Result<Bytes> {
    match answer? {
        answer::Body::Reply(reply) => Ok(reply),
        _ => Err(Error::unknown(format!(
            "node {node} sent an unexpected response for group {group}"
        ))),
    }
}

async fn local(receiver: oneshot::Receiver<Result<Bytes>>) -> Result<Bytes> {
    receiver.await.unwrap_or_else(|_| Err(gone()))
}

/// The node id in a not-leader error's detail: the only number there.
fn leader_in(detail: &str) -> Option<u64> {
    detail
        .split(|c: char| !c.is_ascii_digit())
        .find(|s| !s.is_empty())?
        .parse()
        .ok()
}

fn unexpected_response(node: u64) -> Error {
    Error::internal(format!("node {node} sent an unexpected response"))
}

/// True if there is time to look for a leader again. The first call shortens a far deadline: the
/// search ignores a cancel, so it must end even for a statement without a timeout.
fn may_search_on(deadline: &mut Instant) -> bool {
    let now = Instant::now();
    *deadline = (*deadline).min(now + SEARCH_MAX);
    now < *deadline
}
