//! Provenance events on every execution path, through crashes, and at their limits.

mod accesses;
mod durability;
mod limits;
mod reads;
mod removed;
mod replay;
mod writes;

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, query};

/// One node with two partitions, and the table `t` at `level`.
async fn started(level: &str, change: impl Fn(&mut NodeConfig)) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(1, 2, 1, Durability::Memory);
    let cluster = cluster.configured(change).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let table = "CREATE TABLE t (k int PRIMARY KEY, v text)";
    query(
        &client,
        &format!("{table} WITH (dbos.provenance = '{level}')"),
    )
    .await;
    (cluster, client)
}

/// A query for the value of `shown` in each event that meets `condition`, in their order.
fn listing(shown: &str, condition: &str) -> String {
    format!(
        "SELECT string_agg({shown}, '; ' ORDER BY at, partition_id, position) \
         FROM dbos.provenance_events WHERE {condition}"
    )
}

/// Runs `sql`, and returns the events that it adds as `kind key old>new`.
async fn changes(client: &Client, sql: &str) -> String {
    let since = query(client, "SELECT clock_timestamp()").await;
    // Some of the statements fail on purpose.
    let _ = client.batch_execute(sql).await;
    let shown = "concat(kind, ' ', key->>'k', ' ', old_row->>'v', '>', new_row->>'v')";
    query(client, &listing(shown, &format!("at > '{since}'"))).await
}
