//! A query in an explicit transaction has the plan and the limits that it has alone, and keeps the
//! guarantees of the isolation level.

use std::time::Duration;

use tokio_postgres::Client;

use super::{cluster, pushed_down, rows};
use crate::cluster::{query, state};

const TOTAL: &str = "SELECT count(*), sum(v), sum(length(pad)) FROM wide";

async fn total(client: &Client) -> String {
    rows(client, TOTAL).await.unwrap().concat()
}

/// The plan's line that shows how many rows of a top-N scan have reached the gateway.
async fn rows_sent(client: &Client) -> String {
    let top = "EXPLAIN ANALYZE SELECT k FROM wide ORDER BY v, -k LIMIT 1";
    let mut plan = rows(client, top).await.unwrap().into_iter();
    plan.find(|line| line.contains("Scan on wide")).unwrap()
}

/// `wide` is four times as large as a result may be.
async fn reset(client: &Client) {
    query(client, "TRUNCATE wide, other").await;
    let fill = "INSERT INTO wide SELECT g, 1, repeat('x', 1000) FROM generate_series(1, 4000) g";
    query(client, fill).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_transaction_reads_a_large_table_as_a_single_statement_does() {
    let (cluster, client) = cluster(|config| {
        config.result_bytes_max = 1 << 20;
        config.run_limit_steps = 2000;
    })
    .await;
    let writer = cluster.connect(2).await;
    query(
        &client,
        "CREATE TABLE wide (k int4 PRIMARY KEY, v int4, pad text)",
    )
    .await;
    query(&client, "CREATE TABLE other (k int4 PRIMARY KEY)").await;
    each_level_reads_its_snapshot(&client, &writer).await;
    own_writes_are_visible(&client).await;
    serializable_validates_a_pushed_scan(&client, &writer).await;
}

async fn each_level_reads_its_snapshot(client: &Client, writer: &Client) {
    for (level, second_total) in [
        ("READ COMMITTED", "3996|3996|3996000"),
        ("REPEATABLE READ", "4000|4000|4000000"),
        ("SERIALIZABLE", "4000|4000|4000000"),
        ("SERIALIZABLE READ ONLY", "4000|4000|4000000"),
    ] {
        reset(client).await;
        let alone = pushed_down(client, TOTAL).await;
        assert!(!alone.is_empty());
        query(client, &format!("BEGIN ISOLATION LEVEL {level}")).await;
        assert_eq!(pushed_down(client, TOTAL).await, alone, "{level}");
        assert_eq!(total(client).await, "4000|4000|4000000", "{level}");
        let sent = rows_sent(client).await;
        assert!(!sent.contains("rows=4000"), "{level}: {sent}");
        query(writer, "DELETE FROM wide WHERE k > 3996").await;
        if level == "REPEATABLE READ" {
            // A snapshot that is older than a second takes another path to this node's replicas.
            tokio::time::sleep(Duration::from_millis(1100)).await;
        }
        assert_eq!(total(client).await, second_total, "{level}");
        query(client, "COMMIT").await;
    }
}

async fn own_writes_are_visible(client: &Client) {
    reset(client).await;
    query(client, "BEGIN").await;
    query(client, "INSERT INTO other VALUES (7)").await;
    assert!(!pushed_down(client, TOTAL).await.is_empty());
    let joined = "SELECT count(*) FROM wide JOIN other ON wide.k % 10 = other.k";
    assert_eq!(query(client, joined).await, "400");
    query(client, "UPDATE wide SET v = 11 WHERE k = 2000").await;
    assert!(rows_sent(client).await.contains("rows=4000"));
    query(client, "DELETE FROM wide WHERE k = 3").await;
    assert_eq!(pushed_down(client, TOTAL).await, "");
    assert_eq!(total(client).await, "3999|4009|3999000");
    query(client, "ROLLBACK").await;

    query(client, "BEGIN").await;
    query(client, "ALTER TABLE wide ADD COLUMN z int4").await;
    assert_eq!(total(client).await, "4000|4000|4000000");
    query(client, "ROLLBACK").await;
}

/// The write adds a row at the end of each partition's range, which the sum should have included.
async fn serializable_validates_a_pushed_scan(client: &Client, writer: &Client) {
    for key in 5000..5004 {
        query(client, "BEGIN ISOLATION LEVEL SERIALIZABLE").await;
        total(client).await;
        query(writer, &format!("INSERT INTO wide VALUES ({key}, 1, '')")).await;
        query(client, "INSERT INTO other VALUES (1)").await;
        assert_eq!(state(client, "COMMIT").await, "40001", "{key}");
    }
    query(client, "BEGIN ISOLATION LEVEL SERIALIZABLE").await;
    assert_eq!(total(client).await, "4004|4004|4000000");
    query(client, "INSERT INTO other VALUES (1)").await;
    query(client, "COMMIT").await;
}
