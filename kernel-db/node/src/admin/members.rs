//! Adding and removing nodes.
//!
//! The topology is a row of the system group. The system group's leader compares it with how replicas should be spread and
//! moves one group at a time: it writes down which (so that whoever leads after it goes on), lets that group's leader take one
//! step after the other (learner, caught up, joint change), and writes down the result. Every node follows the row, by being
//! told and by asking; it drops a replica only after a read of the row that began when the replica was there already, so that
//! one which is just being filled is safe.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, join_all};
use tokio::time::Instant;

use crate::NodeAddress;
use crate::disk::datadir;
use crate::event_loop::maintenance::give_away;
use crate::gateway::Gateway;
use crate::gateway::leader::{Upkeep, gone};
use crate::monitor::EventKind;
use crate::peers::OnLoss;
use crate::peers::placement::SYSTEM;
use crate::protocol::{Admin, Advance, admin, answer, call, maintain};
use kernel_base::error::{Error, Result};
use kernel_base::topology::{Move, Topology};
use kernel_replication::membership::{Step, Stepper};
use kernel_replication::partition::{Input, ReplicaStatus, Store, Transaction, TxnEnv};
use kernel_sql::transaction::topology_key;

/// How often a node reads the row.
const KEEP_INTERVAL: Duration = Duration::from_secs(2);
/// Between two steps of a move.
const STEP_PAUSE: Duration = Duration::from_millis(100);
/// For one read or change of the row, or one step of a move.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// For telling the other nodes; one that is down finds out by itself.
const TELL_TIMEOUT: Duration = Duration::from_millis(500);

/// Reads the row through the system group's leader, so that it is the newest.
#[derive(Debug)]
pub(crate) struct ReadTopology;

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
pub(crate) struct WriteTopology(pub Topology);

impl Transaction for WriteTopology {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        let before = match store.get(&topology_key(), None)? {
            Some(bytes) => Topology::from_bytes(&bytes)?.version,
            None => 0,
        };
        // Somebody else has changed it.
        if before + 1 != self.0.version {
            return Err(Error::retry(
                "40001",
                format!(
                    "the topology has version {before}, which does not directly precede version {}",
                    self.0.version
                ),
            ));
        }
        store.put(topology_key(), self.0.to_bytes()?.into())?;
        Ok(Bytes::new())
    }

    fn label(&self) -> &str {
        "change topology"
    }
}

impl Gateway {
    /// The newest topology.
    pub(crate) async fn read_topology(&self) -> Result<Topology> {
        let work = Upkeep {
            txn: Arc::new(ReadTopology),
            wire: maintain::Work::TopologyRead(true),
        };
        let bytes = self
            .upkeep(SYSTEM, &work, Instant::now() + STEP_TIMEOUT)
            .await?;
        match bytes.is_empty() {
            true => Ok(Topology::clone(&self.placement.topology())),
            false => Ok(self.placement.relocate(Topology::from_bytes(&bytes)?)),
        }
    }

    /// Writes the next version and tells everybody. 40001 if somebody else did.
    pub(crate) async fn write_topology(&self, next: Topology) -> Result<()> {
        let known = self.placement.topology();
        let work = Upkeep {
            wire: maintain::Work::TopologyWrite(next.to_bytes()?.into()),
            txn: Arc::new(WriteTopology(next.clone())),
        };
        self.upkeep(SYSTEM, &work, Instant::now() + STEP_TIMEOUT)
            .await?;
        self.record_membership(&known, &next);
        let bytes = Bytes::from(next.to_bytes()?);
        self.adopt_topology(next);
        let told = self.peers.nodes().into_iter().map(|node| {
            let body = call::Body::Topology(bytes.clone());
            self.peers.call(node, body, OnLoss::Retry)
        });
        // Whoever does not hear it asks.
        let _ = tokio::time::timeout(TELL_TIMEOUT, join_all(told)).await;
        Ok(())
    }

    fn record_membership(&self, old: &Topology, new: &Topology) {
        let ids = |of: &Topology| of.nodes.iter().map(|node| node.id).collect::<Vec<u64>>();
        let record = |nodes: &[u64], except: &[u64], change: &str| {
            for node in nodes.iter().filter(|node| !except.contains(node)) {
                self.record_event(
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
                Err(error) if error.sqlstate() == "40001" && Instant::now() < deadline => {}
                written => return written,
            }
        }
    }

    fn adopt_topology(&self, topology: Topology) {
        if !self.placement.adopt(topology) {
            return;
        }
        let topology = self.placement.topology();
        tracing::info!(
            version = topology.version,
            nodes = topology.nodes.len(),
            "topology"
        );
        self.follow_topology();
        self.core
            .tell_others(|other| other.gateway.follow_topology());
        // Another loop may adopt a newer one meanwhile, so the file gets the newest.
        let _writing = self.core.loops().topology_file.lock();
        let newest = self.placement.topology();
        if let Err(error) = datadir::keep_topology(&self.config.data_dir, &newest) {
            tracing::warn!("could not save the topology: {error}");
        }
    }

    /// Updates this loop's links and hints after the node has adopted a topology.
    fn follow_topology(&self) {
        self.peers.set_nodes(&self.placement.nodes());
        self.found_added_groups();
        // What was found out while a group of this node moved is not for its next move.
        self.hints
            .borrow_mut()
            .retain(|group, _| self.core.role(*group).is_none());
    }

    pub(crate) fn hear_topology(
        &self,
        bytes: &Bytes,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let heard = Topology::from_bytes(bytes).map(|topology| {
            self.adopt_topology(topology);
            answer::Body::Reply(Bytes::new())
        });
        std::future::ready(heard).boxed_local()
    }

    /// Follows the row, drops replicas that are members no more, and, on the system group's leader, moves what is to move.
    pub(crate) async fn keep_topology(self: Rc<Self>) {
        loop {
            let groups: Vec<u32> = self.core.groups().keys().copied().collect();
            let member = |group: &u32| Some((*group, self.core.member(*group)?));
            let here = groups.iter().filter_map(member).collect::<Vec<_>>();
            let quarantined = self.core.quarantined_groups();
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
            while self.core.leads(SYSTEM) {
                match self.move_on().await {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) => {
                        tracing::warn!("could not move replicas: {error}");
                        break;
                    }
                }
            }
            tokio::time::sleep(KEEP_INTERVAL).await;
        }
    }

    /// The system group may have moved while this node was away: others know where to.
    async fn ask_for_topology(&self) {
        let asked = self.peers.nodes().into_iter().map(|node| {
            let work = Some(admin::Work::Topology(true));
            let body = call::Body::Admin(Admin { work });
            tokio::time::timeout(TELL_TIMEOUT, self.peers.call(node, body, OnLoss::Retry))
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
        let topology = self.placement.topology();
        if topology.version == 0 {
            return;
        }
        for &(group, member) in here {
            let leads = self.core.role(group).is_some_and(|r| r.is_leader);
            let same = self.core.member(group) == Some(member);
            if same && !leads && !topology.concerns(group, self.config.node_id) {
                self.core.leave(group);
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
            let step = self.ask_leader(group, call::Body::Advance(advance), deadline);
            match step.await {
                Ok((_, answer::Body::Reply(waits))) if waits.is_empty() => break,
                Ok((_, answer::Body::Reply(waits))) => {
                    tracing::debug!(group, "moving: {}", String::from_utf8_lossy(&waits));
                }
                Ok(_) => return Err(Error::internal("a step was answered with something else")),
                Err(error) => tracing::info!(group, "moving: {error}"),
            }
            if !self.core.leads(SYSTEM) {
                return Ok(false);
            }
            if self.placement.topology().version != topology.version {
                // A node is to leave, perhaps one that this move waits for.
                return Ok(true);
            }
            tokio::time::sleep(STEP_PAUSE).await;
        }
        self.write_topology(topology.settle()).await?;
        Ok(true)
    }

    /// One step towards `voters`, on the group's leader here. The reply says what is waited for, or nothing when all is done.
    pub(crate) fn advance_members(
        &self,
        advance: Advance,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let gateway = self.own();
        async move {
            let mut steps = Stepper::default();
            let step = loop {
                let fence = Arc::new(steps.fence(advance.version));
                let fenced = gateway.core.submit(advance.group, fence, None, None);
                fenced.await.unwrap_or_else(|_| Err(gone()))?;
                let status = open_status(&gateway, advance.group);
                let status = status.ok_or_else(|| Error::retry("DB002", "not leader"))?;
                if let Some(step) = steps.next(&status, &advance.voters) {
                    break step;
                }
            };
            let text = match step {
                Step::Done => String::new(),
                Step::Wait(why) => why,
                Step::Transfer(to) => {
                    gateway.core.send(advance.group, Input::TransferLeader(to));
                    format!("leadership must move to node {to} first")
                }
                Step::Change(change) => {
                    let text = format!("{change:?}");
                    let changed =
                        gateway
                            .core
                            .change_members(advance.group, advance.version, change);
                    changed.await.unwrap_or_else(|_| Err(gone()))?;
                    text
                }
            };
            Ok(answer::Body::Reply(text.into()))
        }
        .boxed_local()
    }

    /// Begins to transfer this node's leaderships. Returns how many another node could take.
    pub(crate) async fn hand_over(&self) -> usize {
        let own = give_away(&self.core, &self.peers, |_, _| true);
        let others = self.core.ask_others(|other| {
            std::future::ready(give_away(&other.core, &other.peers, |_, _| true))
        });
        own + others.await.into_iter().sum::<usize>()
    }

    /// What an administrator asks.
    pub(crate) fn administer(&self, ask: Admin) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let gateway = self.own();
        async move {
            let text = match ask.work {
                Some(admin::Work::Add(add)) => {
                    let address = |text: &str| -> Result<SocketAddr> {
                        text.parse().map_err(|_| {
                            Error::new("22023", format!("{text:?} is not a valid address"))
                        })
                    };
                    let node = NodeAddress {
                        id: add.id,
                        sql: address(&add.sql)?,
                        peer: address(&add.peer)?,
                    };
                    for address in [node.sql, node.peer] {
                        let allowed = gateway.config.validate_address(address);
                        allowed.map_err(|error| error.recode("22023"))?;
                    }
                    gateway.change_topology(|now| now.add(node.clone())).await?;
                    String::new()
                }
                Some(admin::Work::Remove(node)) => {
                    gateway.change_topology(|now| now.remove(node)).await?;
                    String::new()
                }
                Some(admin::Work::Topology(_)) => {
                    let topology = gateway.read_topology().await?;
                    String::from_utf8_lossy(&topology.to_bytes()?).into_owned()
                }
                Some(admin::Work::HandOver(_)) => gateway.hand_over().await.to_string(),
                Some(work @ (admin::Work::Restart(_) | admin::Work::CheckRestart(_))) => {
                    let only_check = matches!(work, admin::Work::CheckRestart(_));
                    gateway.restart_here(only_check).await?;
                    String::new()
                }
                Some(admin::Work::RollBack(time)) => gateway.begin_rollback(&time, Vec::new())?,
                Some(admin::Work::RollBackTables(chosen)) => {
                    gateway.begin_rollback(&chosen.time, chosen.tables)?
                }
                Some(admin::Work::RollbackProgress(_)) => gateway.rollback_progress()?,
                None => return Err(Error::unsupported("this administration")),
            };
            Ok(answer::Body::Reply(text.into()))
        }
        .boxed_local()
    }
}

fn open_status(gateway: &Gateway, group: u32) -> Option<ReplicaStatus> {
    gateway.core.status(group).filter(|status| status.open)
}
