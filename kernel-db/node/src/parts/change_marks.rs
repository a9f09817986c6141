//! The numbers of `dbos_change_mark`, from which a client learns that it need not ask again.
//!
//! They come from this node's own replicas and links, so reading one takes no message, snapshot or
//! thread. A node that lacks a replica of some partition adds its peers' marks, which come with
//! their responses to its pings. It has none while a partition has no leader or cannot be reached.
//! The node notifies the connections that listen for them when a mark moves.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::cluster::{Cluster, Schema};
use crate::gateway::Connections;
use kernel_base::error::{Error, Result};
use kernel_host::peers::Marks;
use kernel_storage::StateStore;

const INTERVAL: Duration = Duration::from_millis(100);
/// The mark of the log moves all the time under load, and is pushed at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub struct ChangeMarks(Mutex<Option<Marks>>);

impl ChangeMarks {
    pub fn get(&self, subject: &str) -> Result<Option<i64>> {
        let marks = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mark = match subject {
            "topology" => marks.map(|marks| marks.topology),
            "log" => marks.map(|marks| marks.log),
            _ => {
                let message = format!("there is no change mark \"{subject}\"");
                return Err(Error::invalid_parameter(message).hint("use 'topology' or 'log'"));
            }
        };
        Ok(mark.map(u64::cast_signed))
    }

    /// Runs until the node stops.
    pub async fn follow(
        self: Arc<Self>,
        cluster: Rc<Cluster>,
        schema: Rc<Schema>,
        connections: Rc<Connections>,
    ) {
        let mut pushed = None;
        let mut pushed_at = Instant::now();
        loop {
            kernel_host::metronome::pause(INTERVAL).await;
            let own = of_replicas(&cluster, schema.borrow_catalog().version);
            cluster.peers.set_marks(own);
            let marks = own.and_then(|own| of_cluster(&cluster, own));
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = marks;
            let topology = |marks: Option<Marks>| marks.map(|marks| marks.topology);
            let is_due = topology(marks) != topology(pushed) || pushed_at.elapsed() >= LOG_INTERVAL;
            if marks != pushed && is_due {
                pushed = marks;
                pushed_at = Instant::now();
                for connection in connections.list() {
                    connection.offer_marks();
                }
            }
        }
    }
}

/// The marks of this node's replicas. None if one of them knows no leader.
fn of_replicas(cluster: &Cluster, schema_version: u64) -> Option<Marks> {
    let mut topology = DefaultHasher::new();
    // A schema change may write to no partition.
    let mut log = schema_version;
    for group in cluster.placement.partition_groups() {
        if let Some(role) = cluster.event_loop.role(group) {
            (group, role.leader?).hash(&mut topology);
            log = log.wrapping_add(cluster.event_loop.store(group)?.meta().applied_index);
        }
    }
    Some(Marks {
        topology: topology.finish(),
        log,
    })
}

/// Adds the nodes to the marks of this node's replicas, and the peers' marks if some are needed.
fn of_cluster(cluster: &Cluster, own: Marks) -> Option<Marks> {
    let peers = &cluster.peers;
    let placement = cluster.placement.topology();
    let mut needs_peers = false;
    for group in cluster.placement.partition_groups() {
        if cluster.event_loop.role(group).is_none() {
            needs_peers = true;
            placement
                .voters(group)
                .iter()
                .find(|node| peers.connected(**node))?;
        }
    }
    let mut topology = DefaultHasher::new();
    own.topology.hash(&mut topology);
    let mut log = own.log;
    for node in &placement.nodes {
        let is_connected = peers.connected(node.id);
        (node.id, &node.sql, is_connected).hash(&mut topology);
        if needs_peers && is_connected {
            let marks = peers.marks_of(node.id)?;
            marks.topology.hash(&mut topology);
            log = log.wrapping_add(marks.log);
        }
    }
    Some(Marks {
        topology: topology.finish(),
        log,
    })
}
