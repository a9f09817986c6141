//! Events, samples, statistics and sizes in the schema `dbos`.

mod history;
mod names;
mod statistics;

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually};

/// A connection whose statements are not counted.
async fn observer(cluster: &Cluster, node: u64) -> Client {
    let url = cluster.configs().url(node);
    let separator = if url.contains('?') { '&' } else { '?' };
    testkit::sql::connect(&format!("{url}{separator}application_name=dbos-top")).await
}

async fn expect(client: &Client, sql: &str, expected: &str) {
    eventually(client, sql, |value| value == expected).await;
}

async fn single_node() -> (Cluster, Client) {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let client = observer(&cluster, 1).await;
    cluster.ready(&client).await;
    (cluster, client)
}
