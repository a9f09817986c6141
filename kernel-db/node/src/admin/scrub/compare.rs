//! A leader's comparison of its group's voters, one key range at a time.
//!
//! A digest covers the current rows that were written up to the pass's timestamp. It needs no
//! history, but healthy replicas differ while a change of such a row is on its way. A difference
//! therefore counts only if each replica returns the same digest in three rounds, each of which
//! starts after every entry that the previous one has seen.
//!
//! That excludes false alarms. A version is current during one interval of the log. If one replica
//! has it in the first and the third round, every healthy replica has it in the second.

use std::collections::BTreeMap;

use super::digests::ask;
use super::{STEP_BYTES, last_ts, rest};
use crate::admin::membership::group_name;
use crate::cluster::Cluster;
use crate::protocol::Scrub;
use kernel_api::NodeProblem;
use kernel_host::tasks::join_all;

const PROBLEM: NodeProblem = NodeProblem::ReplicasDiffer;
const STABLE_ROUNDS: usize = 3;
/// A range that keeps changing is left to the next pass.
const ROUNDS_MAX: usize = 8;

/// The digest of each node that has responded.
type Sums = BTreeMap<u64, u64>;

#[derive(Default)]
struct Ranges {
    /// All voters agree.
    equal: u64,
    /// A voter did not respond or is being rebuilt, or the rows kept changing.
    skipped: u64,
    /// No majority agrees.
    disputed: u64,
}

/// Does nothing unless this node leads the group.
pub(super) async fn run(cluster: &Cluster, group: u32) {
    let ranges = compare_all(cluster, group).await;
    if let Some(Ranges {
        equal,
        skipped,
        disputed,
    }) = ranges
    {
        tracing::info!(group, equal, skipped, disputed, "compared the replicas");
    }
    // The next leader finds a remaining difference again.
    if !cluster.event_loop.leads(group) || ranges.is_some_and(|ranges| ranges.disputed == 0) {
        cluster
            .event_loop
            .loops()
            .node
            .problems
            .clear(PROBLEM, &group_name(group));
    }
}

/// None if the pass did not reach the end.
async fn compare_all(cluster: &Cluster, group: u32) -> Option<Ranges> {
    let (own, mut ranges) = (cluster.config.node_id, Ranges::default());
    let mut next = Scrub {
        group,
        ts: last_ts(cluster, group)?,
        bytes_max: STEP_BYTES as u64,
        ..Scrub::default()
    };
    loop {
        let voters = cluster.placement.voters(group);
        if voters.len() < 2 || !cluster.event_loop.leads(group) {
            return None;
        }
        let first = ask(cluster, own, next.clone()).await?;
        let mut range = Scrub {
            to: first.resume.clone(),
            applied: first.applied,
            bytes_max: u64::MAX,
            ..next.clone()
        };
        let others: Vec<u64> = voters.iter().copied().filter(|node| *node != own).collect();
        let mut sums = round(cluster, &others, &mut range).await;
        sums.insert(own, first.sum);
        rest(cluster, first.bytes).await;
        match confirm(cluster, sums, range, first.bytes).await {
            Some(sums) if !agree(&sums) => {
                resolve(cluster, group, &sums, voters.len(), &mut ranges).await
            }
            Some(sums) if sums.len() == voters.len() => ranges.equal += 1,
            _ => ranges.skipped += 1,
        }
        if first.resume.is_empty() {
            return Some(ranges);
        }
        next.from = first.resume;
    }
}

/// Raises `range.applied` to the last entry that one of the nodes has seen.
async fn round(cluster: &Cluster, nodes: &[u64], range: &mut Scrub) -> Sums {
    let digests = join_all(nodes.iter().map(|node| ask(cluster, *node, range.clone()))).await;
    let mut sums = Sums::new();
    for (node, digest) in nodes.iter().zip(digests) {
        if let Some(digest) = digest.filter(|digest| !digest.is_damaged) {
            range.applied = range.applied.max(digest.applied);
            sums.insert(*node, digest.sum);
        }
    }
    sums
}

fn agree(sums: &Sums) -> bool {
    sums.values().min() == sums.values().max()
}

/// Repeats the round until the digests agree or are stable.
async fn confirm(cluster: &Cluster, mut sums: Sums, mut range: Scrub, bytes: u64) -> Option<Sums> {
    let mut stable = 1;
    for _ in 0..ROUNDS_MAX {
        if agree(&sums) || stable == STABLE_ROUNDS {
            return Some(sums);
        }
        let nodes: Vec<u64> = sums.keys().copied().collect();
        let again = round(cluster, &nodes, &mut range).await;
        stable = if again == sums { stable + 1 } else { 1 };
        sums = again;
        rest(cluster, bytes).await;
    }
    None
}

/// Has the replicas that differ from a majority rebuilt, or reports that there is no majority.
async fn resolve(cluster: &Cluster, group: u32, sums: &Sums, voters: usize, ranges: &mut Ranges) {
    let has_majority = |sum: &&u64| sums.values().filter(|other| other == sum).count() * 2 > voters;
    let Some(right) = sums.values().find(has_majority) else {
        ranges.disputed += 1;
        let cause = format!(
            "the replicas on the nodes {:?} hold different rows, and no majority agrees",
            sums.keys()
        );
        let fix = "start stopped nodes with `dbos up`. If all run, restore a backup into a new \
                   cluster: `dbos cluster up --name NEW`, then `dbos backup restore STORE --name NEW`";
        cluster
            .event_loop
            .loops()
            .node
            .problems
            .raise(PROBLEM, &group_name(group), &cause, fix);
        return;
    };
    ranges.skipped += 1;
    for (&node, _) in sums.iter().filter(|(_, sum)| *sum != right) {
        tracing::error!(group, node, "a replica differs from the majority");
        // If this call is lost, the next pass repeats it.
        ask(
            cluster,
            node,
            Scrub {
                group,
                is_outvoted: true,
                ..Scrub::default()
            },
        )
        .await;
    }
}
