//! Transactions that spill to disk, and commit in several log entries.

mod interrupted;
mod neighbours;

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, state, until_runs};

const TABLES: &str = "
    CREATE TABLE t (k int8 PRIMARY KEY, v int8 NOT NULL, u int8 UNIQUE);
    CREATE INDEX ON t (v);
    CREATE TABLE small (k int4 PRIMARY KEY, n int4);
    INSERT INTO small VALUES (1, 0), (2, 0)";
const LOAD: &str = "INSERT INTO t SELECT g, 1, CASE WHEN g % 50 = 0 THEN -g END
                    FROM generate_series(1, 10000) g";
const SUMMARY: &str = "SELECT count(*) || ' ' || coalesce(sum(v), 0) FROM t";

/// Limits so small that 10,000 rows are a large transaction.
fn small_limits(config: &mut NodeConfig) {
    config.write_set_bytes_max = 64 << 10;
    config.locks_max = 4000;
    config.read_rows_max = 50_000;
    config.transaction_bytes_max = 16 << 20;
}

async fn start(cluster: Cluster) -> (Cluster, Client) {
    let cluster = cluster.configured(small_limits).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    client.batch_execute(TABLES).await.unwrap();
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_large_transaction_reads_its_writes_and_commits_or_not_as_a_whole() {
    let (cluster, client) = start(Cluster::prepare_steady(3, 2, 3, Durability::Memory)).await;
    let other = cluster.connect(2).await;
    let duplicate = format!("{LOAD} UNION ALL SELECT 0, 1, -50");
    assert_eq!(state(&client, &duplicate).await, "23505");
    assert_eq!(query(&other, SUMMARY).await, "0 0");
    client.batch_execute(LOAD).await.unwrap();
    for (round, level) in ["READ COMMITTED", "SERIALIZABLE"].into_iter().enumerate() {
        let before = format!("10000 {}", 10_000 * (round + 1));
        let script = format!(
            "BEGIN ISOLATION LEVEL {level}; UPDATE small SET n = n + 1 WHERE k = 1;
             UPDATE t SET v = v + 1; SAVEPOINT s; DELETE FROM t WHERE k > 10; ROLLBACK TO s"
        );
        client.batch_execute(&script).await.unwrap();
        let by_index = format!("SELECT count(*) FROM t WHERE v = {}", round + 2);
        assert_eq!(query(&client, &by_index).await, "10000");
        // Readers see the old rows, writers of these rows wait, and other rows stay free.
        assert_eq!(query(&other, SUMMARY).await, before);
        query(&other, "UPDATE small SET n = n + 1 WHERE k = 2").await;
        let update = "SET lock_timeout = 50; UPDATE t SET v = 0 WHERE k = 5000";
        assert_eq!(state(&other, update).await, "55P03");
        client.batch_execute("COMMIT").await.unwrap();
        assert_eq!(query(&other, &by_index).await, "10000");
    }
    assert_eq!(query(&other, "SELECT sum(n) FROM small").await, "4");
    assert_eq!(query(&other, "SELECT k FROM t WHERE u = -100").await, "100");
    let too_large = "CREATE TABLE big (b text);
                     INSERT INTO big SELECT repeat('x', 20000) FROM generate_series(1, 1000)";
    assert_eq!(state(&client, too_large).await, "54000");
    query(&client, "DELETE FROM t").await;
    assert_eq!(query(&other, SUMMARY).await, "0 0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn large_values_in_one_partition_exceed_one_log_entry() {
    let (_cluster, client) = start(Cluster::prepare_steady(1, 2, 1, Durability::Memory)).await;
    let create = "CREATE TABLE b (k int4, n int4, v text, PRIMARY KEY (k, n))";
    query(&client, create).await;
    let insert = "INSERT INTO b VALUES (1, 1, repeat('x', 50000)), (1, 2, repeat('y', 50000))";
    query(&client, insert).await;
    assert_eq!(
        query(&client, "SELECT sum(length(v)) FROM b").await,
        "100000"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn read_committed_sees_a_change_that_came_before_its_table_lock() {
    let (cluster, client) = start(Cluster::prepare_steady(1, 2, 1, Durability::Memory)).await;
    let (other, watcher) = (cluster.connect(1).await, cluster.connect(1).await);
    client.batch_execute(LOAD).await.unwrap();
    query(&other, "BEGIN; UPDATE t SET v = 100 WHERE k = 9999").await;
    query(&client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    tokio::join!(query(&client, "UPDATE t SET v = v + 1"), async {
        until_runs(&watcher, "UPDATE t SET v = v").await;
        query(&other, "COMMIT").await
    });
    query(&client, "COMMIT").await;
    assert_eq!(query(&other, SUMMARY).await, "10000 20099");
}

/// Prints its figures with `--nocapture`.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long: make test-long"]
async fn long_ten_million_rows_are_written_in_bounded_memory_by_the_same_leaders() {
    let cluster = Cluster::start(3, 4, 3, Durability::Fsync);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(
        &client,
        "CREATE TABLE t (k int8 PRIMARY KEY, v int8 NOT NULL)",
    )
    .await;
    // Leadership first moves to each group's preferred node.
    let placed = "SELECT count(DISTINCT leader) FROM dbos.partitions";
    eventually(&client, placed, |leaders| leaders == "3").await;
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    let terms = "SELECT string_agg(term::text, ' ' ORDER BY partition_id) FROM dbos.partitions";
    let before = query(&client, terms).await;
    for sql in [
        "INSERT INTO t SELECT g, 1 FROM generate_series(1, 10000000) g",
        "UPDATE t SET v = v + 1",
    ] {
        let started = std::time::Instant::now();
        let (changed, memory) = tokio::select! {
            changed = client.execute(sql, &[]) => (changed.unwrap(), memory_mib(&client).await),
            () = watch_memory(&cluster) => unreachable!(),
        };
        println!("{sql}: {:?}, then {memory} MiB", started.elapsed());
        assert_eq!(changed, 10_000_000);
    }
    assert_eq!(
        query(&client, "SELECT sum(v) FROM t WHERE k > 9000000").await,
        "2000000"
    );
    assert_eq!(query(&client, terms).await, before);
}

async fn memory_mib(client: &Client) -> u64 {
    let sql = "SELECT max(memory_bytes) / 1048576 FROM dbos.nodes";
    query(client, sql).await.parse().unwrap()
}

/// Never returns.
async fn watch_memory(cluster: &Cluster) {
    let client = cluster.connect(1).await;
    loop {
        let memory = memory_mib(&client).await;
        assert!(memory < 2048, "a node uses {memory} MiB");
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}
