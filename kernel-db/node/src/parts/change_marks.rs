//! The numbers of `dbos_change_mark`, from which a client learns that it need not ask again.
//!
//! They come from this node's own replicas and links, so reading one takes no message, snapshot or
//! thread. A node that lacks a replica or a leader of some partition has none.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::cluster::Cluster;
use kernel_base::error::{Error, Result};
use kernel_storage::StateStore;

const INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
struct Marks {
    topology: u64,
    log: u64,
}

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
    pub async fn follow(self: Arc<Self>, cluster: Rc<Cluster>) {
        loop {
            kernel_host::metronome::pause(INTERVAL).await;
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = compute(&cluster);
        }
    }
}

fn compute(cluster: &Cluster) -> Option<Marks> {
    let mut topology = DefaultHasher::new();
    let mut log = 0_u64;
    for node in cluster.placement.nodes() {
        let is_reachable = node.id == cluster.config.node_id || cluster.peers.connected(node.id);
        (node.id, &node.sql, is_reachable).hash(&mut topology);
    }
    for group in cluster.placement.partition_groups() {
        let role = cluster.event_loop.role(group)?;
        role.leader?.hash(&mut topology);
        log = log.wrapping_add(cluster.event_loop.store(group)?.meta().applied_index);
    }
    Some(Marks {
        topology: topology.finish(),
        log,
    })
}
