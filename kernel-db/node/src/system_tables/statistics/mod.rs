//! The tables of the schema `dbos` that sum up parts from all reachable nodes.
//!
//! The parts travel as rows in the response to the peer call `Status`, under the names below. A
//! node that does not know a name sends no rows for it.

mod branches;
mod checks;
mod crowding;
mod health;
mod hot_keys;
mod log_files;
mod memory;
mod problems;
mod procedures;
mod quotas;
mod sizes;
mod snapshots;
mod statements;

use futures::future::LocalBoxFuture;

use super::ClusterStatus;
use crate::protocol::{DiskSpace, TableRows, encode_values};
use kernel_sql::Value;
use kernel_sql::cluster::{DATABASE_COUNTS, LAST_NODE, LOG_FILES};

type Rows = Vec<Vec<Value>>;

pub const VERSIONS: &str = "versions";
const PROCEDURE_PARTS: &str = "procedure parts";
const HOT_KEY_PARTS: &str = "hot key parts";
const LOAD_PARTS: &str = "load parts";
const TABLE_SIZE_PARTS: &str = "table size parts";
const PARTITION_SIZE_PARTS: &str = "partition size parts";
const SNAPSHOT_PARTS: &str = "snapshot parts";
const ACCOUNT_PARTS: &str = "account parts";
const BRANCH_SIZE_PARTS: &str = "branch size parts";
/// The id of a branch follows.
const BRANCH_READS: &str = "reads of branch ";
const PROBLEM_PARTS: &str = "problem parts";
const STATEMENT_PARTS: &str = "statement parts";
const HEALTH_PARTS: &str = "health parts";
const MEMORY_USE_PARTS: &str = "memory use parts";

impl ClusterStatus {
    /// The rows of a table of the schema `dbos` that needs all nodes.
    pub fn gathered_rows<'a>(&'a self, table: &'a str) -> LocalBoxFuture<'a, Rows> {
        Box::pin(async move {
            let gather =
                async |name: &str| self.gather(&[name]).await.remove(name).unwrap_or_default();
            match table {
                "procedures" => procedures::totals(&gather(PROCEDURE_PARTS).await),
                "procedure_latencies" => procedures::latencies(&gather(PROCEDURE_PARTS).await),
                "hot_keys" => hot_keys::rows(&gather(HOT_KEY_PARTS).await),
                "table_sizes" => {
                    sizes::of_tables(&gather(TABLE_SIZE_PARTS).await, &self.schema.catalog())
                }
                "partition_sizes" => sizes::of_partitions(gather(PARTITION_SIZE_PARTS).await),
                "quotas" => {
                    let (parts, (stored, _)) =
                        (gather(ACCOUNT_PARTS).await, self.stored_bytes().await);
                    quotas::rows(&parts, &stored, &self.schema.catalog())
                }
                "memory_uses" => memory::use_rows(&gather(MEMORY_USE_PARTS).await),
                "problems" => self.problem_rows().await,
                "statement_statistics" => {
                    statements::rows(gather(STATEMENT_PARTS).await, &self.schema.catalog())
                }
                "node_health" => self.health_rows().await,
                "waiters" => self.waiter_rows().await,
                "zones" => self.zone_rows(),
                LAST_NODE => vec![self.last_node_row().await],
                LOG_FILES => self.log_file_rows().await,
                other => gather(other).await,
            }
        })
    }

    /// The stored bytes of each role, and whether all partitions have responded.
    pub async fn stored_bytes(&self) -> (std::collections::HashMap<u32, u64>, bool) {
        let parts = self
            .gather(&[TABLE_SIZE_PARTS])
            .await
            .remove(TABLE_SIZE_PARTS);
        let (catalog, branches) = (self.schema.catalog(), self.measured_branches().await);
        let (mut stored, partitions) = sizes::of_roles(&parts.unwrap_or_default(), &catalog);
        for (bytes, record) in branches.iter().flatten() {
            if let Some(payer) = catalog.quota_holder(record.owner) {
                *stored.entry(payer.meta.oid).or_default() += bytes;
            }
        }
        let has_all = partitions >= self.cluster.placement.partitions() as usize;
        (stored, has_all && branches.is_ok())
    }

    fn zone_rows(&self) -> Rows {
        let topology = self.cluster.placement.topology();
        let row = |node: u64| {
            let zone = topology
                .zones
                .get(&node)
                .map(|zone| Value::Text(zone.as_str().into()));
            vec![Value::Int4(node as i32), zone.unwrap_or(Value::Null)]
        };
        topology.nodes.iter().map(|node| row(node.id)).collect()
    }

    /// This node's row of `dbos.disks`, once it has measured its disk.
    fn disk_rows(&self) -> Rows {
        let node = self.cluster.config.node_id;
        let space = self
            .cluster
            .event_loop
            .loops()
            .node
            .history
            .vitals
            .space(node);
        let row = |space: DiskSpace| vec![super::int4(node), super::int8(space.free_bytes)];
        Vec::from_iter(space.map(row))
    }

    /// This node's row of `dbos.versions`.
    fn version_row(&self) -> Vec<Value> {
        let versions = self.cluster.event_loop.loops().node.versions.get();
        let numbers = [versions.newest, versions.floor, versions.active].map(u64::from);
        let numbers = [self.cluster.config.node_id].into_iter().chain(numbers);
        numbers
            .map(|number| Value::Int4(i32::try_from(number).unwrap_or(i32::MAX)))
            .collect()
    }

    /// The requested parts that each event loop has for itself.
    pub(super) fn loop_statistics(&self, names: &[String]) -> Vec<TableRows> {
        let part = |name: &String| match name.as_str() {
            PROCEDURE_PARTS => Some(encoded(name, &self.procedure_parts())),
            STATEMENT_PARTS => Some(encoded(name, &statements::parts(&self.counter))),
            DATABASE_COUNTS => Some(encoded(name, &self.database_count_rows())),
            HOT_KEY_PARTS => Some(encoded(name, &self.hot_key_parts())),
            LOAD_PARTS => Some(encoded(name, &self.load_parts())),
            MEMORY_USE_PARTS => Some(encoded(name, &self.memory_use_parts())),
            other => Some(encoded(
                name,
                &self.branch_read_parts(other.strip_prefix(BRANCH_READS)?),
            )),
        };
        names.iter().filter_map(part).collect()
    }

    /// The requested parts that the node has as a whole.
    pub(super) async fn node_statistics(&self, names: &[String]) -> Vec<TableRows> {
        let mut parts = Vec::new();
        for name in names {
            let rows = match name.as_str() {
                TABLE_SIZE_PARTS => self.table_size_parts().await,
                BRANCH_SIZE_PARTS => self.size_parts(branches::used_lanes).await,
                PARTITION_SIZE_PARTS => self.partition_size_parts().await,
                SNAPSHOT_PARTS => self.snapshot_parts().await,
                VERSIONS => vec![self.version_row()],
                ACCOUNT_PARTS => quotas::account_parts(),
                "memory" => vec![memory::budget_row(self.cluster.config.node_id)],
                "disks" => self.disk_rows(),
                PROBLEM_PARTS => self.problem_parts().await,
                HEALTH_PARTS => self.health_parts().await,
                _ => continue,
            };
            parts.push(encoded(name, &rows));
        }
        parts
    }
}

fn encoded(name: &str, rows: &Rows) -> TableRows {
    TableRows {
        table: name.to_string(),
        rows: rows.iter().map(|row| encode_values(row)).collect(),
    }
}

fn unsigned(value: &Value) -> u64 {
    value.as_int().map_or(0, i64::unsigned_abs)
}
