//! Builds the data directory of a one-node cluster from the stopped survivors of a lost majority.
//!
//! It only reads the survivors' directories. `survivor` copies and replays them, `evidence` collects
//! their two-phase commits, `cut` chooses what to undo, `sequences` and `ids` find the counters that
//! are behind, and `rewrite` writes the result. `docs/internals/recovery.md` has the reasoning.

mod cut;
mod evidence;
mod ids;
mod rewrite;
mod sequences;
mod survivor;

use std::collections::BTreeMap;
use std::path::Path;

use kernel_base::error::{Error, Result};
use kernel_base::topology::{SYSTEM, Topology};
use kernel_storage::StateStore;

use crate::disk::datadir::{self};
use crate::files::io_error;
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

/// Returns the cluster's nodes. 55000 if the survivors have no replica of a group, or if they
/// `are_running` and have a majority of every group. Stopped ones may not open, which [`build`] finds.
pub fn check(survivors: &[NodeConfig], are_running: bool) -> Result<Vec<NodeAddress>> {
    let topology = newest_topology(survivors)?;
    let mut holders = Holders::new();
    for group in SYSTEM..=topology.partition_groups() {
        let has_replica = |node: &&NodeConfig| survivor::state_dir(&node.data_dir, group).exists();
        let nodes = survivors.iter().filter(has_replica);
        let nodes: Vec<u64> = nodes.map(|node| node.node_id).collect();
        if nodes.is_empty() {
            return Err(no_replica(group));
        }
        holders.insert(group, nodes);
    }
    if are_running {
        check_majority_lost(&topology, &holders)?;
    }
    Ok(topology.nodes)
}

/// The nodes that have a replica of each group.
type Holders = BTreeMap<u32, Vec<u64>>;

fn check_majority_lost(topology: &Topology, holders: &Holders) -> Result<()> {
    let has_majority = |(group, voters): (u32, &Vec<u64>)| {
        let nodes = holders.get(&group).into_iter().flatten();
        nodes.filter(|node| voters.contains(node)).count() > voters.len() / 2
    };
    if !(SYSTEM..).zip(&topology.groups).all(has_majority) {
        return Ok(());
    }
    let error = refusal("every partition still has a majority of its replicas");
    Err(error.hint("run `dbos cluster up`, and `dbos cluster replace ID` for each lost node"))
}

/// `None` for damage, which only takes a survivor or one of its replicas out of the count.
fn unless_damaged<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.sqlstate() == sqlstate::DATA_CORRUPTED => Ok(None),
        result => result.map(Some),
    }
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
    let mut holders = Holders::new();
    for config in survivors {
        let copy = scratch.join(config.node_id.to_string());
        let replayed = unless_damaged(survivor::replay(config, &copy, groups.clone()))?;
        for replica in replayed.into_iter().flatten() {
            holders.entry(replica.group).or_default().push(replica.node);
            if newest
                .get(&replica.group)
                .is_none_or(|other| position(other) < position(&replica))
            {
                newest.insert(replica.group, replica);
            }
        }
    }
    check_majority_lost(&topology, &holders)?;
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
            Ok(bytes) => match Topology::from_bytes(&bytes) {
                Ok(topology) => topology,
                Err(_) => continue,
            },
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
    refusal(&format!(
        "{} has no surviving replica that opens",
        name(group)
    ))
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
