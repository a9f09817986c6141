//! `dbos.node_health`: whether the cluster can rely on each node while another one restarts.

use std::future::ready;

use serde::{Deserialize, Serialize};

use super::ClusterStatus;
use super::{HEALTH_PARTS, Rows};
use crate::system_tables::int4;
use kernel_base::topology::{SYSTEM, Topology};
use kernel_host::peers::disks::Disks;
use kernel_host::tasks::spawn_blocking;
use kernel_sql::Value;

/// Committed entries that a replica may lack. The nodes do not report at the same instant.
const LAG_MAX: u64 = 64;

/// What a node says of itself. It travels as JSON, so that later versions can add fields.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Report {
    node: u64,
    started_us: i64,
    restarting: bool,
    /// A replica is damaged, installs a checkpoint, or may not vote yet.
    recovering: bool,
    /// The nodes that one of its event loops has no connection to.
    unreachable: Vec<u64>,
    /// The nodes that one of its event loops reaches only through a relay, each with that relay.
    relayed: Vec<(u64, u64)>,
    disk_stalled: bool,
    replicas: Vec<ReplicaReport>,
    /// The highest id of a node that has ever connected to it.
    last_peer: u64,
}

#[derive(Serialize, Deserialize)]
struct ReplicaReport {
    group: u32,
    commit: u64,
    has_leader: bool,
}

pub struct Health {
    pub node: u64,
    started_us: Option<i64>,
    /// Completes "node N ...".
    pub problem: Option<String>,
}

impl ClusterStatus {
    /// One entry for each node of the topology.
    pub async fn health(&self) -> Vec<Health> {
        let reports = self.health_reports().await;
        let topology = self.cluster.placement.topology();
        let of_node = |node: u64| {
            let report = reports.iter().find(|report| report.node == node);
            Health {
                node,
                started_us: report.map(|report| report.started_us),
                problem: match report {
                    Some(report) => problem(report, &reports, &topology),
                    None => Some("does not respond".to_owned()),
                },
            }
        };
        topology.nodes.iter().map(|node| of_node(node.id)).collect()
    }

    pub(super) async fn health_rows(&self) -> Rows {
        let row = |health: Health| {
            let started = health.started_us.map_or(Value::Null, Value::Timestamptz);
            vec![int4(health.node), started, health.problem.into()]
        };
        self.health().await.into_iter().map(row).collect()
    }

    /// The row of [`kernel_sql::cluster::LAST_NODE`].
    pub(super) async fn last_node_row(&self) -> Vec<Value> {
        let reports = self.health_reports().await;
        let members = self
            .cluster
            .placement
            .nodes()
            .into_iter()
            .map(|node| node.id);
        let ids = members.chain(reports.iter().map(|report| report.last_peer));
        vec![int4(ids.max().unwrap_or(0))]
    }

    async fn health_reports(&self) -> Vec<Report> {
        let rows = self.gather(&[HEALTH_PARTS]).await.remove(HEALTH_PARTS);
        let decode = |row: &Vec<Value>| serde_json::from_str(row.first()?.as_str()?).ok();
        rows.iter().flatten().filter_map(decode).collect()
    }

    /// This node's report, as one row.
    pub(super) async fn health_parts(&self) -> Rows {
        let mut report = self.loop_health();
        let of_other = |other: std::rc::Rc<Self>| ready(other.loop_health());
        for other in self.cluster.event_loop.ask_others(of_other).await {
            report.recovering |= other.recovering;
            report.unreachable.extend(other.unreachable);
            report.relayed.extend(other.relayed);
            report.replicas.extend(other.replicas);
        }
        let directory = self.cluster.config.data_dir.clone();
        let open = move || Disks::open(&directory);
        if !report.disk_stalled
            && let Ok(Ok(disks)) = spawn_blocking(open).await
        {
            report.last_peer = disks.last_node();
        }
        vec![vec![serde_json::to_string(&report).ok().into()]]
    }

    fn loop_health(&self) -> Report {
        let replica = |group: &u32| {
            let status = self.cluster.event_loop.status(*group)?;
            Some(ReplicaReport {
                group: *group,
                commit: status.commit,
                has_leader: status.leader.is_some(),
            })
        };
        let mut unreachable = self.cluster.peers.nodes();
        unreachable.retain(|node| !self.cluster.peers.connected(*node));
        let restart = &self.cluster.event_loop.loops().node.restart;
        Report {
            node: self.cluster.config.node_id,
            started_us: restart.started_us,
            restarting: restart.is_under_way(),
            recovering: !self.cluster.event_loop.is_complete(),
            relayed: self.cluster.peers.relayed(),
            disk_stalled: self.cluster.event_loop.disk_watch().is_stalled(),
            unreachable,
            replicas: self
                .cluster
                .event_loop
                .groups()
                .keys()
                .filter_map(replica)
                .collect(),
            last_peer: 0,
        }
    }
}

fn problem(own: &Report, all: &[Report], topology: &Topology) -> Option<String> {
    if own.restarting {
        return Some("is restarting".to_owned());
    }
    if own.disk_stalled {
        return Some("has a stalled disk".to_owned());
    }
    if own.recovering {
        return Some("is recovering a replica".to_owned());
    }
    let is_serving = |node: &&u64| all.iter().any(|r| r.node == **node && !r.restarting);
    if let Some(other) = own.unreachable.iter().find(is_serving) {
        return Some(format!("cannot reach node {other}"));
    }
    if let Some((other, relay)) = own.relayed.first() {
        return Some(format!("reaches node {other} only through node {relay}"));
    }
    let mut committed = vec![0; topology.groups.len()];
    for replica in all.iter().flat_map(|report| &report.replicas) {
        if let Some(newest) = committed.get_mut(replica.group as usize) {
            *newest = replica.commit.max(*newest);
        }
    }
    let groups = (SYSTEM..).zip(committed);
    let mut groups = groups.filter(|(group, _)| topology.voters(*group).contains(&own.node));
    groups.find_map(|(group, newest)| {
        let lack = match own.replicas.iter().find(|replica| replica.group == group) {
            None => "has no replica of",
            Some(replica) if !replica.has_leader => "knows no leader of",
            Some(replica) if newest - replica.commit > LAG_MAX => "lags behind in",
            Some(_) => return None,
        };
        Some(match group {
            SYSTEM => format!("{lack} the system group"),
            group => format!("{lack} partition {}", group - 1),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeAddress;

    /// The problem of node 3 in a healthy cluster after `change` of its report.
    fn problem_after(change: impl Fn(&mut Report)) -> Option<String> {
        let address = |id| NodeAddress {
            id,
            sql: ([127, 0, 0, 1], 1).into(),
            peer: ([127, 0, 0, 1], 2).into(),
        };
        let replica = |group| ReplicaReport {
            group,
            commit: 100,
            has_leader: true,
        };
        let mut all = [1, 3].map(|node| Report {
            node,
            replicas: [0, 1].map(replica).into(),
            ..Report::default()
        });
        change(&mut all[1]);
        let topology = Topology::new([1, 2, 3].map(address).into(), 1, 3);
        problem(&all[1], &all, &topology)
    }

    #[test]
    fn each_problem_is_named() {
        let named = |change: fn(&mut Report)| problem_after(change).unwrap_or_default();
        assert_eq!(named(|r| r.replicas[1].commit = 90), "");
        // That node 2 does not respond is its own problem.
        assert_eq!(named(|r| r.unreachable = vec![2]), "");
        assert_eq!(named(|r| r.unreachable = vec![1]), "cannot reach node 1");
        assert_eq!(named(|r| r.restarting = true), "is restarting");
        assert_eq!(named(|r| r.recovering = true), "is recovering a replica");
        let behind = named(|r| r.replicas[0].commit = 9);
        assert_eq!(behind, "lags behind in the system group");
        let leaderless = named(|r| r.replicas[1].has_leader = false);
        assert_eq!(leaderless, "knows no leader of partition 0");
        let missing = named(|r| r.replicas.truncate(1));
        assert_eq!(missing, "has no replica of partition 0");
    }
}
