//! The tables of schema `dbos` that only the nodes know: gathered from all of them before a statement runs.
//!
//! Every node tells what it sees of itself. A node that does not answer in time is shown as not alive; what others know
//! of its partitions is shown all the same.

mod activity;
mod statistics;

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::future::join;
use tokio::time::Instant;

use crate::cluster::stored_version;
use crate::cluster::{Cluster, Schema, Snapshots};
use crate::event_loop::loops::FIRST;
use crate::gateway::{Connections, StatementCounter, SystemView};
use crate::protocol::{NodeStatus, Status, TableRows, answer, call, decode_values, encode_values};
use kernel_host::peers::OnLoss;
use kernel_host::resources::resident::resident_bytes;
use kernel_host::tasks::join_all;
use kernel_replication::partition::{ReplicaStatus, Role};
use kernel_replication::txn_manager::TxnManager;
use kernel_sql::Value;
use kernel_sql::cluster::ACTIVITY;
pub use statistics::VERSIONS;

/// A node that takes longer is shown as not alive.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// What one node knows of a partition: input of `dbos.partitions`, not a table of its own.
const LEADERS: &str = "leaders";

/// Gathers the system tables from all nodes, and provides this event loop's rows to them.
pub struct ClusterStatus {
    cluster: Rc<Cluster>,
    txns: Rc<TxnManager>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
    connections: Rc<Connections>,
    counter: Rc<StatementCounter>,
    /// For statements that name no system table.
    view: Arc<dyn SystemView>,
}

impl ClusterStatus {
    pub fn new(
        cluster: &Rc<Cluster>,
        txns: &Rc<TxnManager>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        connections: &Rc<Connections>,
        counter: &Rc<StatementCounter>,
        view: Arc<dyn SystemView>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            txns: Rc::clone(txns),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
            connections: Rc::clone(connections),
            counter: Rc::clone(counter),
            view,
        })
    }

    /// A snapshot without a row limit. Its reader's own budget notices a cancel.
    pub async fn unbounded_snapshot(
        &self,
        past: Option<u64>,
    ) -> kernel_base::Result<crate::cluster::ClusterStore> {
        let groups: Vec<u32> = self.cluster.placement.partition_groups().collect();
        let deadline = Instant::now() + Duration::from_millis(self.cluster.config.leader_wait_ms);
        let ts = self
            .snapshots
            .read_ts(past, &groups, kernel_host::clock::wall_us(), deadline)
            .await?;
        let mut store = self
            .snapshots
            .open(&groups, ts, Arc::default(), deadline)
            .await?;
        self.cluster.add_followers(&mut store);
        Ok(store)
    }

    /// Asks every node for its part of `tables`.
    pub fn gather<'a>(
        &'a self,
        tables: &'a [&'a str],
    ) -> LocalBoxFuture<'a, HashMap<String, Vec<Vec<Value>>>> {
        Box::pin(async move {
            let deadline = tokio::time::Instant::now() + STATUS_TIMEOUT;
            let tables: Vec<String> = tables.iter().map(|&table| table.into()).collect();
            let others = self.cluster.peers.nodes().into_iter().map(|node| {
                let ask = Status {
                    tables: tables.clone(),
                };
                let answer = self
                    .cluster
                    .peers
                    .call(node, call::Body::Status(ask), OnLoss::Retry);
                async move { (node, tokio::time::timeout(STATUS_TIMEOUT, answer).await) }
            });
            let own = self.node_status(tables.clone()).await;
            let mut statuses = BTreeMap::from([(self.cluster.config.node_id, own)]);
            let stamp = async {
                // Not for nothing: where nothing is written it makes an entry in each partition.
                match tables.iter().any(|table| table == "clock") {
                    true => self.snapshots.fresh_stamp(deadline).await.ok(),
                    false => None,
                }
            };
            let (stamp, answers) = join(stamp, join_all(others)).await;
            for (node, answer) in answers {
                if let Ok(Ok(Ok(answer::Body::Status(status)))) = answer {
                    statuses.insert(node, status);
                }
            }
            let mut rows: HashMap<String, Vec<Vec<Value>>> = HashMap::new();
            for status in statuses.values() {
                for table in &status.tables {
                    let decoded = table
                        .rows
                        .iter()
                        .filter_map(|r| decode_values(r.clone()).ok());
                    rows.entry(table.table.clone()).or_default().extend(decoded);
                }
            }
            let leaders = rows.remove(LEADERS).unwrap_or_default();
            // No row while a partition has no leader: nobody can say then what is newest.
            let clock = stamp.and_then(|s| i64::try_from(s).ok());
            let clock = clock.map(|s| vec![Value::Int8(s), Value::Timestamptz(s)]);
            rows.insert("clock".into(), clock.into_iter().collect());
            rows.insert("partitions".into(), self.partitions(&leaders));
            let mut nodes = rows.remove("nodes").unwrap_or_default();
            let known = self.cluster.placement.nodes();
            for node in known.iter().filter(|n| !statuses.contains_key(&n.id)) {
                nodes.push(self.node_row(node, false));
            }
            nodes.sort_by_key(|r| number(&r[0]));
            rows.insert("nodes".into(), nodes);
            if let Some(activity) = rows.get_mut(ACTIVITY) {
                activity.sort_by_key(|r| number(&r[0]));
            }
            if let Some(replicas) = rows.get_mut("replicas") {
                replicas.sort_by_key(|r| (number(&r[0]), number(&r[1])));
                set_lags(replicas);
            }
            rows
        })
    }

    /// This node's part of `tables`.
    pub fn node_status(&self, tables: Vec<String>) -> LocalBoxFuture<'_, NodeStatus> {
        Box::pin(async move {
            let mut status = self.loop_status(&tables);
            status.tables.extend(self.node_statistics(&tables).await);
            let of_other = move |other: Rc<Self>| std::future::ready(other.loop_status(&tables));
            // A table may occur several times: `gather` joins its parts.
            let others = self.cluster.event_loop.ask_others(of_other).await;
            status
                .tables
                .extend(others.into_iter().flat_map(|other| other.tables));
            status
        })
    }

    /// This loop's part of `tables`. The first loop describes the node itself.
    fn loop_status(&self, tables: &[String]) -> NodeStatus {
        let mut own = Vec::new();
        if let (FIRST, Ok(node)) = (self.cluster.event_loop.index(), self.cluster.config.own()) {
            own.push(self.node_row(node, true));
        }
        let (mut replicas, mut leaders) = (Vec::new(), Vec::new());
        for group in self.cluster.placement.partition_groups() {
            if let Some(status) = self.cluster.event_loop.status(group) {
                replicas.push(replica_row(&status));
                leaders.push(self.leader_row(&status));
            }
        }
        let is_of_clients = |table: &String| matches!(&**table, "sessions" | "statements");
        // There may be thousands, and clients look for leaders again and again.
        let (sessions, statements) = match tables.iter().any(is_of_clients) {
            true => self.client_rows(),
            false => Default::default(),
        };
        let activity = match tables.iter().any(|table| table == ACTIVITY) {
            true => self.activity_rows(),
            false => Vec::new(),
        };
        let table = |name: &str, rows: Vec<Vec<Value>>| TableRows {
            table: name.to_string(),
            rows: rows
                .iter()
                .map(|r| encode_values(r))
                .collect::<Vec<Bytes>>(),
        };
        let mut parts = vec![
            table("nodes", own),
            table("replicas", replicas),
            table(LEADERS, leaders),
            table("sessions", sessions),
            table("statements", statements),
            table(ACTIVITY, activity),
        ];
        if tables.iter().any(|table| table == "connections") {
            parts.push(table("connections", self.label_rows()));
        }
        parts.extend(self.loop_statistics(tables));
        NodeStatus { tables: parts }
    }

    fn node_row(&self, node: &crate::NodeAddress, alive: bool) -> Vec<Value> {
        let own = alive && node.id == self.cluster.config.node_id;
        let known = |s: String| if own { text(s) } else { Value::Null };
        let memory = resident_bytes().filter(|_| own).map_or(Value::Null, int8);
        vec![
            int4(node.id),
            text(node.sql.to_string()),
            text(node.peer.to_string()),
            Value::Bool(alive),
            known(self.cluster.config.data_dir.display().to_string()),
            known(env!("CARGO_PKG_VERSION").to_string()),
            memory,
        ]
    }

    /// partition_id, leader, term, schema_version, and whether it says so of itself.
    fn leader_row(&self, status: &ReplicaStatus) -> Vec<Value> {
        let store = self
            .cluster
            .event_loop
            .group(status.group)
            .map(|g| Arc::clone(&g.store));
        let version = store.and_then(|store| stored_version(&store).ok());
        // A follower remembers a dead leader until its election timeout, but loses the link at once.
        let reachable = |node: &u64| {
            *node == self.cluster.config.node_id || self.cluster.peers.connected(*node)
        };
        vec![
            int4(u64::from(status.group) - 1),
            status.leader.filter(reachable).map_or(Value::Null, int4),
            int8(status.term),
            int8(version.unwrap_or(0)),
            Value::Bool(status.open),
        ]
    }

    /// Of all that was said of a partition, the highest term counts, and in it the leader's own word.
    fn partitions(&self, leaders: &[Vec<Value>]) -> Vec<Vec<Value>> {
        let one = |group: u32| {
            let of_group = leaders
                .iter()
                .filter(|r| number(&r[0]) == i64::from(group) - 1);
            let best = of_group.max_by_key(|r| {
                (
                    number(&r[2]),
                    r[1] != Value::Null,
                    r[4] == Value::Bool(true),
                )
            });
            let field = |i: usize| best.map_or(Value::Null, |r| r[i].clone());
            vec![
                int4(u64::from(group) - 1),
                int4(group.into()),
                int4(self.cluster.placement.slots(group).into()),
                field(1),
                field(2),
                field(3),
            ]
        };
        self.cluster.placement.partition_groups().map(one).collect()
    }
}

fn replica_row(status: &ReplicaStatus) -> Vec<Value> {
    let role = match status.role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
    };
    vec![
        int4(u64::from(status.group) - 1),
        int4(status.node),
        text(role.to_string()),
        int8(status.term),
        int8(status.commit),
        int8(status.applied),
        int8(status.durable),
        int8(status.last_index),
        Value::Null,
    ]
}

/// The last column of `replicas`: entries of its partition that are committed, as far as anybody knows, and not applied here. A replica by
/// itself does not know how far the others are.
fn set_lags(replicas: &mut [Vec<Value>]) {
    let mut committed: HashMap<i64, i64> = HashMap::new();
    for replica in replicas.iter() {
        let newest = committed.entry(number(&replica[0])).or_default();
        *newest = number(&replica[4]).max(*newest);
    }
    for replica in replicas {
        let behind = committed[&number(&replica[0])] - number(&replica[5]);
        replica[8] = Value::Int8(behind.max(0));
    }
}

fn text(s: String) -> Value {
    Value::Text(s.into())
}

fn int4(n: u64) -> Value {
    Value::Int4(i32::try_from(n).unwrap_or(i32::MAX))
}

fn int8(n: u64) -> Value {
    Value::Int8(i64::try_from(n).unwrap_or(i64::MAX))
}

fn number(value: &Value) -> i64 {
    match value {
        Value::Int4(n) => i64::from(*n),
        Value::Int8(n) => *n,
        _ => -1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_hears_nothing_is_behind_the_others() {
        // (partition, node, committed as it knows, applied)
        let known = [(0, 1, 90, 88), (0, 2, 90, 90), (0, 3, 20, 20), (1, 1, 7, 7)];
        let mut replicas = known.map(|(partition, node, commit, applied)| {
            let mut row = vec![Value::Null; 9];
            (row[0], row[1]) = (int4(partition), int4(node));
            (row[4], row[5]) = (int8(commit), int8(applied));
            row
        });
        set_lags(&mut replicas);
        assert_eq!(replicas.map(|row| number(&row[8])), [2, 0, 70, 0]);
    }
}
