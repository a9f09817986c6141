//! Scans that run inside the partitions, and queries that spill to disk, on three nodes.

mod faults;
mod results;
mod snapshots;
mod transactions;
mod writes;

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::cluster::Cluster;

/// A busy machine may need more than the default timeout to load the tables.
pub fn long_timeout(config: &mut NodeConfig) {
    config.statement_timeout_ms = 600_000;
}

/// Three nodes, each of which has one replica of some partitions, and a client of node 1.
async fn cluster(configure: impl Fn(&mut NodeConfig)) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(3, 4, 1, Durability::Memory);
    let cluster = cluster
        .configured(long_timeout)
        .configured(configure)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    (cluster, client)
}

/// The rows of a result with their values joined by `|`, or the SQLSTATE.
pub async fn rows(client: &Client, sql: &str) -> Result<Vec<String>, String> {
    let messages = client.simple_query(sql).await.map_err(|error| {
        let code = error.code().map(|code| code.code().to_owned());
        code.unwrap_or_else(|| panic!("{sql}: {error:?}"))
    })?;
    let rows = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    });
    let values = rows.map(|row| (0..row.len()).map(|at| row.get(at).unwrap_or("NULL")));
    Ok(values.map(|row| Vec::from_iter(row).join("|")).collect())
}

/// The lines of the query's plan that say what the partitions do.
async fn pushed_down(client: &Client, sql: &str) -> String {
    let mut plan = rows(client, &format!("EXPLAIN {sql}")).await.unwrap();
    plan.retain(|line| line.contains("Pushed Down: "));
    plan.join("\n")
}
