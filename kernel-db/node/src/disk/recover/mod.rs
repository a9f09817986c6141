//! Builds the data directory of a one-node cluster from the stopped survivors of a lost majority.
//!
//! It only reads the survivors' directories. `survivor` copies and replays them, `evidence` collects
//! their two-phase commits, `cut` chooses what to undo, `sequences` finds those that are behind,
//! and `rewrite` writes the result. `docs/internals/recovery.md` has the reasoning.

mod cut;
mod evidence;
mod rewrite;
mod sequences;
mod survivor;

use std::collections::BTreeMap;
use std::path::Path;

use kernel_base::error::{Error, Result};
use kernel_base::topology::{SYSTEM, Topology};
use kernel_storage::StateStore;

use super::datadir::{self, io_error};
use crate::{NodeAddress, NodeConfig};

use survivor::Replica;

/// What remains of one group.
pub struct Recovered {
    pub group: u32,
    /// The node whose replica was used.
    pub node: u64,
    /// Later commits are lost.
    pub kept_until: u64,
    /// The number of keys whose later changes were undone.
    pub undone_keys: usize,
}

/// Returns the cluster's nodes. 55000 if the survivors, which may be running, have a majority of
/// every group, or no replica of one.
pub fn check(survivors: &[NodeConfig]) -> Result<Vec<NodeAddress>> {
    let topology = newest_topology(survivors)?;
    let mut has_majority = true;
    for (group, voters) in (0..).zip(topology.groups) {
        let holders = survivors
            .iter()
            .filter(|node| survivor::state_dir(&node.data_dir, group).exists());
        let holders: Vec<u64> = holders.map(|node| node.node_id).collect();
        if holders.is_empty() {
            return Err(no_replica(group));
        }
        has_majority &=
            voters.iter().filter(|node| holders.contains(node)).count() > voters.len() / 2;
    }
    if has_majority {
        return Err(refusal("every partition still has a majority of its replicas")
            .hint("run `dbos cluster up`, and replace lost nodes with `dbos cluster add` and `dbos cluster remove`"));
    }
    Ok(topology.nodes)
}

/// Creates `output` as the data directory of the first survivor, which then is the only node.
/// `scratch` gets the copies, and must be on the same file system. Neither may exist yet.
pub fn build(survivors: &[NodeConfig], scratch: &Path, output: &Path) -> Result<Vec<Recovered>> {
    let topology = newest_topology(survivors)?;
    let groups = SYSTEM..=topology.partition_groups();
    let mut newest: BTreeMap<u32, Replica> = BTreeMap::new();
    // Raft's order of logs: the greatest has every committed entry that any of them has.
    let position = |replica: &Replica| {
        let meta = replica.store.meta();
        (meta.applied_term, meta.applied_index)
    };
    for config in survivors {
        let copy = scratch.join(config.node_id.to_string());
        for replica in survivor::replay(config, &copy, groups.clone())? {
            if newest
                .get(&replica.group)
                .is_none_or(|other| position(other) < position(&replica))
            {
                newest.insert(replica.group, replica);
            }
        }
    }
    let replicas = groups.map(|group| newest.remove(&group).ok_or_else(|| no_replica(group)));
    let mut replicas: Vec<Replica> = replicas.collect::<Result<_>>()?;
    cut::confirm_decisions(&mut replicas);
    let cut = cut::choose(&replicas)?;
    rewrite::write(survivors, &topology, replicas, cut, output)
}

fn newest_topology(survivors: &[NodeConfig]) -> Result<Topology> {
    let mut known = Vec::new();
    for config in survivors {
        datadir::check(config)?;
        let path = config.data_dir.join("TOPOLOGY");
        known.push(match std::fs::read(&path) {
            Ok(bytes) => Topology::from_bytes(&bytes)?,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => config.first_topology(),
            Err(error) => return Err(io_error("read", &path, &error)),
        });
    }
    let newest = known.into_iter().max_by_key(|topology| topology.version);
    newest.ok_or_else(|| refusal("no node has data left"))
}

fn name(group: u32) -> String {
    group
        .checked_sub(1)
        .map_or("the system group".into(), |number| {
            format!("partition {number}")
        })
}

fn no_replica(group: u32) -> Error {
    refusal(&format!("{} has no surviving replica", name(group)))
}

fn refusal(cause: &str) -> Error {
    Error::new(
        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("nothing was recovered: {cause}"),
    )
    .hint(
        "bring a lost node back, or restore a backup into a new cluster with `dbos backup restore`",
    )
}
