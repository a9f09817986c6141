//! Adding and removing nodes.
//!
//! The topology is a row of the system group. The system group's leader compares it with how replicas should be spread and
//! moves one group at a time: it writes down which (so that whoever leads after it goes on), lets that group's leader take one
//! step after the other (learner, caught up, joint change), and writes down the result. Every node follows the row, by being
//! told and by asking; it drops a replica only after a read of the row that began when the replica was there already, so that
//! one which is just being filled is safe.

mod healing;
mod rebuild;
mod restart;
mod topology_file;

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use crate::NodeAddress;
use crate::cluster::MaintenanceWork;
use crate::cluster::{Cluster, Schema};
use crate::event_loop::maintenance::give_away;
use crate::protocol::{AddNode, Admin, Advance, admin, answer, call, maintain};
use crate::system_tables::ClusterStatus;
use kernel_base::error::{Error, Result};
use kernel_base::topology::{Move, Topology};
use kernel_host::monitor::EventKind;
use kernel_host::peers::OnLoss;
use kernel_host::peers::placement::SYSTEM;
use kernel_host::tasks::join_all;
use kernel_replication::partition::{Store, Transaction, TxnEnv};
use kernel_sql::transaction::topology_key;
use topology_file::TopologyFile;

/// How often a node reads the row.
const KEEP_INTERVAL: Duration = Duration::from_secs(2);
/// Between two steps of a move.
const STEP_PAUSE: Duration = Duration::from_millis(100);
/// For one read or change of the row, or one step of a move.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// For telling the other nodes; one that is down finds out by itself.
const TELL_TIMEOUT: Duration = Duration::from_millis(500);

/// What to do about a node that an operation waits for.
pub fn absence_fix(node: u64) -> String {
    format!(
        "run `dbos cluster restart {node}` on its machine, or `dbos cluster rm {node}` if it is gone for good"
    )
}

/// A group's name in events and problems.
pub fn group_name(group: u32) -> String {
    match group {
        SYSTEM => "the system group".to_owned(),
        group => format!("partition {}", group - 1),
    }
}

/// Reads the row through the system group's leader, so that it is the newest.
#[derive(Debug)]
pub struct ReadTopology;

impl Transaction for ReadTopology {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        Ok(store.get(&topology_key(), None)?.unwrap_or_default())
    }

    fn read_only(&self) -> bool {
        true
    }

    fn label(&self) -> &str {
        "read topology"
    }
}

/// Replaces the row by its next version.
#[derive(Debug)]
pub struct WriteTopology(pub Topology);

impl Transaction for WriteTopology {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        let before = match store.get(&topology_key(), None)? {
            Some(bytes) => Topology::from_bytes(&bytes)?.version,
            None => 0,
        };
        // Somebody else has changed it.
        if before + 1 != self.0.version {
            return Err(Error::retry(
                sqlstate::SERIALIZATION_FAILURE,
                format!(
                    "the topology has version {before}, which does not directly precede version {}",
                    self.0.version
                ),
            ));
        }
        store.put(&topology_key(), self.0.to_bytes()?.into(), None)?;
        Ok(Bytes::new())
    }

    fn label(&self) -> &str {
        "change topology"
    }
}

/// Follows and changes the cluster's topology, and restarts its nodes.
pub struct Membership {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    status: Rc<ClusterStatus>,
    file: TopologyFile,
}

impl Membership {
    pub fn new(cluster: &Rc<Cluster>, schema: &Rc<Schema>, status: &Rc<ClusterStatus>) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            status: Rc::clone(status),
            file: TopologyFile::default(),
        })
    }

    /// The newest topology.
    pub async fn read_topology(&self) -> Result<Topology> {
        let work = MaintenanceWork {
            txn: Arc::new(ReadTopology),
            wire: maintain::Work::TopologyRead(true),
        };
        let bytes = self
            .cluster
            .maintain(SYSTEM, &work, Instant::now() + STEP_TIMEOUT)
            .await?;
        match bytes.is_empty() {
            true => Ok(Topology::clone(&self.cluster.placement.topology())),
            false => Ok(self
                .cluster
                .placement
                .relocate(Topology::from_bytes(&bytes)?)),
        }
    }

    /// Writes the next version and tells everybody. 40001 if somebody else did.
    fn write_topology(&self, next: Topology) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let known = self.cluster.placement.topology();
            let work = MaintenanceWork {
                wire: maintain::Work::TopologyWrite(next.to_bytes()?.into()),
                txn: Arc::new(WriteTopology(next.clone())),
            };
            let written = self
                .cluster
                .maintain(SYSTEM, &work, Instant::now() + STEP_TIMEOUT);
            if let Err(error) = written.await
                && !self.is_written_despite(&error, &next).await
            {
                return Err(error);
            }
            self.record_membership(&known, &next);
            self.record_absences(&known, &next);
            let bytes = Bytes::from(next.to_bytes()?);
            self.adopt_topology(next);
            let told = self.cluster.peers.nodes().into_iter().map(|node| {
                let body = call::Body::Topology(bytes.clone());
                self.cluster.peers.call(node, body, OnLoss::Retry)
            });
            // A node that misses this message reads the topology later.
            let _ = tokio::time::timeout(TELL_TIMEOUT, join_all(told)).await;
            Ok(())
        })
    }

    /// A write can commit although its leader is deposed. Only the writer records its events.
    async fn is_written_despite(&self, error: &Error, next: &Topology) -> bool {
        error.sqlstate() == sqlstate::TRANSACTION_RESOLUTION_UNKNOWN
            && tokio::time::timeout(KEEP_INTERVAL, self.read_topology())
                .await
                .is_ok_and(|read| read.is_ok_and(|now| now == *next))
    }

    fn record_membership(&self, old: &Topology, new: &Topology) {
        let ids = |of: &Topology| of.nodes.iter().map(|node| node.id).collect::<Vec<u64>>();
        let record = |nodes: &[u64], except: &[u64], change: &str| {
            for node in nodes.iter().filter(|node| !except.contains(node)) {
                self.cluster.record_event(
                    EventKind::Membership,
                    *node,
                    &format!("node {node} {change}"),
                );
            }
        };
        record(&ids(new), &ids(old), "was added");
        record(&new.leaving, &old.leaving, "is leaving");
        record(&ids(old), &ids(new), "was removed");
    }

    /// Writes what `change` makes of the newest topology: again if a move has changed it meanwhile.
    async fn change_topology(&self, change: impl Fn(&Topology) -> Result<Topology>) -> Result<()> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let next = change(&self.read_topology().await?)?;
            match self.write_topology(next).await {
                Err(error)
                    if error.sqlstate() == sqlstate::SERIALIZATION_FAILURE
                        && Instant::now() < deadline => {}
                written => return written,
            }
        }
    }

    pub fn adopt_topology(&self, topology: Topology) {
        if !self.cluster.placement.adopt(topology) {
            return;
        }
        let topology = self.cluster.placement.topology();
        tracing::info!(
            version = topology.version,
            nodes = topology.nodes.len(),
            "topology"
        );
        self.follow_topology();
        self.cluster
            .event_loop
            .tell_others(|other: Rc<Self>| other.follow_topology());
        self.file.save(&self.cluster);
    }

    /// Updates this loop's links and hints after the node has adopted a topology.
    fn follow_topology(&self) {
        self.cluster
            .peers
            .set_nodes(&self.cluster.placement.nodes());
        self.found_added_groups();
        self.cluster.forget_hints();
    }

    /// Follows the row, drops replicas that are members no more, and, on the system group's leader, moves what is to move.
    pub async fn run(self: Rc<Self>) {
        loop {
            let groups: Vec<u32> = self.cluster.event_loop.groups().keys().copied().collect();
            let member = |group: &u32| Some((*group, self.cluster.event_loop.member(*group)?));
            let here = groups.iter().filter_map(member).collect::<Vec<_>>();
            let quarantined = self.cluster.event_loop.quarantined_groups();
            self.report_damage(&quarantined);
            match self.read_topology().await {
                Ok(topology) => {
                    self.adopt_topology(topology.clone());
                    self.drop_replicas(&here);
                    self.found_added_groups();
                    if let Err(error) = self.rebuild(&topology, &quarantined).await {
                        tracing::warn!("could not rebuild a replica: {error}");
                    }
                }
                Err(error) => {
                    tracing::debug!("could not read the topology: {error}");
                    self.ask_for_topology().await;
                }
            }
            while self.cluster.event_loop.leads(SYSTEM) {
                match self.move_on().await {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) => {
                        tracing::warn!("could not move replicas: {error}");
                        break;
                    }
                }
            }
            kernel_host::metronome::pause(KEEP_INTERVAL).await;
        }
    }

    /// The system group may have moved while this node was away: others know where to.
    async fn ask_for_topology(&self) {
        let asked = self.cluster.peers.nodes().into_iter().map(|node| {
            let work = Some(admin::Work::Topology(true));
            let body = call::Body::Admin(Admin { work });
            tokio::time::timeout(
                TELL_TIMEOUT,
                self.cluster.peers.call(node, body, OnLoss::Retry),
            )
        });
        for answer in join_all(asked).await {
            if let Ok(Ok(Ok(answer::Body::Reply(bytes)))) = answer
                && let Ok(topology) = Topology::from_bytes(&bytes)
            {
                self.adopt_topology(topology);
            }
        }
    }

    /// `here` were there before the topology was read, as these members: one that has become a later member since is not what the
    /// row was about.
    fn drop_replicas(&self, here: &[(u32, u64)]) {
        let topology = self.cluster.placement.topology();
        // On a stalled disk, the deletion would block the loop.
        if topology.version == 0 || self.cluster.event_loop.disk_watch().is_stalled() {
            return;
        }
        for &(group, member) in here {
            let leads = self
                .cluster
                .event_loop
                .role(group)
                .is_some_and(|r| r.is_leader);
            let same = self.cluster.event_loop.member(group) == Some(member);
            if same && !leads && !topology.concerns(group, self.cluster.config.node_id) {
                self.cluster.event_loop.leave(group);
            }
        }
    }

    /// Makes one move. False if there is nothing to do.
    async fn move_on(&self) -> Result<bool> {
        let mut topology = self.read_topology().await?;
        if topology.moving.is_none() {
            let Some(next) = topology.next_move() else {
                if let Some(without) = topology.forget_left() {
                    self.write_topology(without).await?;
                } else if let Some(grown) = self.with_next_group(&topology) {
                    return self.write_topology(grown).await.map(|()| true);
                }
                return Ok(false);
            };
            if self.full_target(&topology).is_some() {
                return Ok(false);
            }
            tracing::info!(group = next.group, to = ?next.voters, "moving");
            topology = topology.begin(next);
            self.write_topology(topology.clone()).await?;
        }
        let Some(Move { group, voters, .. }) = topology.moving.clone() else {
            return Ok(false);
        };
        loop {
            let advance = Advance {
                group,
                voters: voters.clone(),
                version: topology.version,
            };
            let deadline = Instant::now() + STEP_TIMEOUT;
            let step = self
                .cluster
                .ask_leader(group, call::Body::Advance(advance), deadline);
            match step.await {
                Ok((_, answer::Body::Reply(waits))) if waits.is_empty() => break,
                Ok((_, answer::Body::Reply(waits))) => {
                    tracing::debug!(group, "moving: {}", String::from_utf8_lossy(&waits));
                }
                Ok(_) => return Err(Error::internal("a step was answered with something else")),
                Err(error) => tracing::info!(group, "moving: {error}"),
            }
            if !self.cluster.event_loop.leads(SYSTEM) {
                return Ok(false);
            }
            if self.cluster.placement.topology().version != topology.version {
                // A node is to leave, perhaps one that this move waits for.
                return Ok(true);
            }
            tokio::time::sleep(STEP_PAUSE).await;
        }
        self.write_topology(topology.settle()).await?;
        Ok(true)
    }

    /// Begins to transfer this node's leaderships. Returns how many another node could take.
    pub async fn hand_over(&self) -> usize {
        let own = give_away(&self.cluster.event_loop, &self.cluster.peers, |_, _| true);
        let others = self.cluster.event_loop.ask_others(|other: Rc<Cluster>| {
            std::future::ready(give_away(&other.event_loop, &other.peers, |_, _| true))
        });
        own + others.await.into_iter().sum::<usize>()
    }

    /// Adds a node. 22023 if this cluster does not allow one of its addresses.
    pub async fn add(&self, add: AddNode) -> Result<()> {
        let address = |text: &str| -> Result<SocketAddr> {
            text.parse()
                .map_err(|_| Error::invalid_parameter(format!("{text:?} is not a valid address")))
        };
        let node = NodeAddress {
            id: add.id,
            sql: address(&add.sql)?,
            peer: address(&add.peer)?,
        };
        for address in [node.sql, node.peer] {
            let allowed = self.cluster.config.validate_address(address);
            allowed.map_err(|error| error.recode(sqlstate::INVALID_PARAMETER_VALUE))?;
        }
        self.change_topology(|now| now.add(node.clone())).await
    }

    /// Begins to move all replicas away from a node.
    pub async fn remove(&self, node: u64) -> Result<()> {
        self.change_topology(|now| now.remove(node)).await
    }

    /// The next topology, with one more of the groups that a repartitioning needs.
    fn with_next_group(&self, topology: &Topology) -> Option<Topology> {
        let goal = self.schema.catalog().growth()?.partitions;
        let is_up =
            |node| node == self.cluster.config.node_id || self.cluster.peers.connected(node);
        (topology.partition_groups() < goal).then(|| topology.add_group(is_up))?
    }

    /// Creates the first replica of each added group of this loop whose only voter is this node.
    fn found_added_groups(&self) {
        let topology = self.cluster.placement.topology();
        for group in self.cluster.config.partitions + 1..=topology.partition_groups() {
            if topology.voters(group) == [self.cluster.config.node_id]
                && self.cluster.event_loop.owns(group)
                && let Err(error) = self.cluster.event_loop.join(group)
            {
                tracing::warn!(group, "cannot create a replica: {error}");
            }
        }
    }
}
