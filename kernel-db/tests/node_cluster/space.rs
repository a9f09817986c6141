//! Every node returns the disk space of deleted data.

use std::path::Path;
use std::time::{Duration, Instant};

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, PATIENCE, eventually, query};

const ROW_BYTES: u64 = 64 << 10;
const ROWS_PER_INSERT: u64 = 16;
/// The size of each table.
const TABLE_BYTES: u64 = 20 << 20;
/// The log's two queues each allocate their files in steps of 2 MiB.
const LOG_BYTES: u64 = 4 << 20;

/// The history window of the test, and the margin for a rollback that is under way.
const DROPPED_KEPT: Duration = Duration::from_secs(3 + 65);

/// The size of the files under `path`. A file that is deleted meanwhile counts as empty.
fn disk_bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|e| disk_bytes(&e.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

fn node_bytes(cluster: &Cluster) -> [u64; 3] {
    [1, 2, 3].map(|id| disk_bytes(&cluster.dir().join(id.to_string())))
}

async fn fill(client: &Client, table: &str) {
    let create = format!("CREATE TABLE {table} (file int, n int, v text, PRIMARY KEY (file, n))");
    query(client, &create).await;
    for file in 0..TABLE_BYTES / ROW_BYTES / ROWS_PER_INSERT {
        let insert = format!(
            "INSERT INTO {table} SELECT {file}, n, repeat('x', {ROW_BYTES})
             FROM generate_series(1, {ROWS_PER_INSERT}) n"
        );
        query(client, &insert).await;
    }
}

/// Waits until each node holds only its log and a fifth more than one table. Runs `meanwhile` once
/// a second.
async fn until_one_table_remains(cluster: &Cluster, client: &Client, meanwhile: &str) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let bytes = node_bytes(cluster);
        if bytes
            .iter()
            .all(|bytes| *bytes < TABLE_BYTES * 6 / 5 + LOG_BYTES)
        {
            return;
        }
        assert!(Instant::now() < deadline, "the nodes hold {bytes:?} bytes");
        eventually(client, meanwhile, |_| true).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn deleted_rows_and_dropped_tables_return_their_space_on_every_node() {
    let mut cluster = Cluster::prepare_steady(3, 2, 3, Durability::Memory)
        .configured(|config| (config.history_window_s, config.flush_interval_s) = (3, 1))
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE beats (k int PRIMARY KEY, n int)").await;
    query(&client, "INSERT INTO beats VALUES (1, 0)").await;
    for table in ["kept", "deleted", "dropped"] {
        fill(&client, table).await;
    }
    assert!(node_bytes(&cluster)[0] > 2 * TABLE_BYTES);

    // No write follows, and one node restarts within the history window.
    query(&client, "DROP TABLE dropped").await;
    let purged_at = Instant::now() + DROPPED_KEPT;
    query(&client, "DELETE FROM deleted").await;
    cluster.kill(3);
    cluster.spawn(3);
    tokio::time::sleep_until(purged_at.into()).await;
    until_one_table_remains(&cluster, &client, "SELECT 1").await;

    // A trickle of writes follows, like the heartbeat of a mount.
    fill(&client, "later").await;
    query(&client, "DELETE FROM later").await;
    until_one_table_remains(&cluster, &client, "UPDATE beats SET n = n + 1 WHERE k = 1").await;

    let kept = query(&client, "SELECT sum(length(v)) FROM kept").await;
    assert_eq!(kept, TABLE_BYTES.to_string());
}
