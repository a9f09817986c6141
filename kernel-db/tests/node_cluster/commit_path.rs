//! What a commit does not wait for, store or look up.

use kernel_db::node::Durability;
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

use crate::cluster::{Cluster, PATIENCE, SYNC_HANGS, eventually, query, state};
use crate::numbers::scrape;
use crate::retries::connect;

/// A node with one partition and memory durability, and its metrics port.
async fn start() -> (Cluster, Client, u16) {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 1, 1, Durability::Memory)
        .configured(|config| config.metrics_port = port)
        .started();
    let client = ready(&cluster).await;
    (cluster, client, port)
}

/// Waits until the node may write its newest formats.
pub async fn ready(cluster: &Cluster) -> Client {
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let sql = "SELECT count(*) FROM dbos.versions WHERE active < newest";
    eventually(&client, sql, |behind| behind == "0").await;
    client
}

/// A clean stop flushes the state store, so all rows are in RocksDB afterwards.
async fn restart(cluster: &mut Cluster) -> Client {
    assert_eq!(cluster.stop(1), Some(0));
    cluster.spawn(1);
    ready(cluster).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn with_memory_durability_commits_pass_a_hanging_sync_and_survive_a_kill() {
    // The large values go to segments. The small ones are more than a file of the log holds.
    let sizes = [vec![1 << 20; 4], vec![14 << 10; 3000], vec![1 << 20; 4]].concat();
    let (mut cluster, client, _) = start().await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v bytea)").await;
    let insert = client.prepare("INSERT INTO t VALUES ($1, $2)").await;
    let insert = insert.unwrap();
    let hangs = cluster.dir().join(SYNC_HANGS);
    std::fs::write(&hangs, "").unwrap();
    for (k, size) in (0_i32..).zip(&sizes) {
        let value = vec![7_u8; *size];
        let inserted = tokio::time::timeout(PATIENCE, client.execute(&insert, &[&k, &value])).await;
        inserted.expect("a commit waits for a sync").unwrap();
    }
    let overflow = cluster.dir().join("1/log/overflow");
    assert!(overflow.metadata().unwrap().len() > 1 << 20);
    cluster.kill(1);
    std::fs::remove_file(&hangs).unwrap();
    cluster.spawn(1);
    let total = query(&ready(&cluster).await, "SELECT sum(length(v)) FROM t").await;
    assert_eq!(total, sizes.iter().sum::<usize>().to_string());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i11_released_responses_are_logged_once_and_stay_out_of_rocksdb() {
    const CALLS: u64 = 50;
    const RESPONSE_BYTES: f64 = 20.0 * 8192.0;
    let (mut cluster, client, port) = start().await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO t VALUES (1, 0)").await;
    let call = "UPDATE t SET v = v + 1 WHERE k = 1 RETURNING repeat('x', 20 * 8192)";
    let session = connect(&cluster, 1).await;
    assert_eq!(state(&client, "SET dbos_client.window = 0").await, "22023");
    query(&session, "SET dbos_client.window = 2").await;
    let logged = || scrape(port)["dbos_log_written_bytes_total"];
    let before = logged();
    for _ in 0..CALLS {
        query(&session, call).await;
    }
    let copies = (logged() - before) / RESPONSE_BYTES / CALLS as f64;
    assert!((1.0..1.05).contains(&copies), "{copies} copies in the log");

    drop((client, session));
    let client = restart(&mut cluster).await;
    let stored = scrape(port)["dbos_group_state_bytes{group=\"1\"}"] / RESPONSE_BYTES;
    assert!(stored < 5.0, "{stored} responses are in RocksDB");
    assert_eq!(
        state(&connect(&cluster, CALLS - 2).await, call).await,
        "08007"
    );
    let awaited = query(&connect(&cluster, CALLS - 1).await, call).await;
    assert_eq!(awaited.len() as f64, RESPONSE_BYTES);
    assert_eq!(query(&client, "SELECT v FROM t").await, CALLS.to_string());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i11_a_standing_call_keeps_its_results_until_its_client_confirms_them() {
    let (_cluster, client, port) = start().await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    let take = "WATCH take AS DELETE FROM t WHERE k = 1 RETURNING repeat('x', 100000)";
    query(&client, take).await;
    let stored_after_a_result = async || {
        query(&client, "INSERT INTO t VALUES (1)").await;
        query(&client, "AWAIT take").await;
        (scrape(port)["dbos_group_reply_bytes{group=\"1\"}"] / 1e5).round()
    };
    for results in 1..=5 {
        assert_eq!(stored_after_a_result().await, f64::from(results));
    }
    let confirm = client.prepare("AWAIT ALL").await.unwrap();
    let params: [&(dyn ToSql + Sync); 3] = [&vec!["take"], &vec![5_i64], &false];
    // The next request completes it.
    let (confirmed, _) =
        tokio::join!(biased; client.query(&confirm, &params), query(&client, "SELECT 1"));
    assert_eq!(confirmed.unwrap().len(), 0);
    assert_eq!(stored_after_a_result().await, 2.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_row_that_a_standing_call_consumes_is_not_logged() {
    const ROW_BYTES: usize = 100_000;
    let (_cluster, client, port) = start().await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v text)").await;
    let take = "WATCH take (CREDITS 8) AS DELETE FROM t WHERE k = 1 RETURNING length(v)";
    query(&client, take).await;
    for bytes in [ROW_BYTES / 10, ROW_BYTES] {
        let before = scrape(port)["dbos_log_written_bytes_total"];
        let insert = format!("INSERT INTO t VALUES (1, repeat('x', {bytes}))");
        query(&client, &insert).await;
        assert_eq!(query(&client, "AWAIT take").await, bytes.to_string());
        let logged = scrape(port)["dbos_log_written_bytes_total"] - before;
        assert!(logged < 5000.0, "{logged} bytes for a row of {bytes}");
    }
}

/// Appends 100 messages to a queue, and deletes its oldest 100.
async fn cycle(client: &Client, table: &str, next: u32) {
    let last = next + 99;
    let send =
        format!("INSERT INTO {table} SELECT 1, n, 'm' FROM generate_series({next}, {last}) n");
    query(client, &send).await;
    let oldest = format!("SELECT id FROM {table} WHERE q = 1 ORDER BY id OFFSET 99 LIMIT 1");
    let oldest = query(client, &oldest).await;
    query(
        client,
        &format!("DELETE FROM {table} WHERE q = 1 AND id <= {oldest}"),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_backlog_costs_a_queue_at_most_twice_the_lookups() {
    const BACKLOG: u32 = 60_000;
    const CYCLES: u32 = 50;
    let (mut cluster, client, port) = start().await;
    for table in ["empty", "long"] {
        let columns = "q int4, id int8, body text, PRIMARY KEY (q, id)";
        query(&client, &format!("CREATE TABLE {table} ({columns})")).await;
    }
    for first in (0..BACKLOG).step_by(2000) {
        let ids = format!("generate_series({first}, {first} + 1999)");
        query(
            &client,
            &format!("INSERT INTO long SELECT 1, n, 'm' FROM {ids} n"),
        )
        .await;
    }
    drop(client);
    let client = restart(&mut cluster).await;
    let mut lookups = Vec::new();
    for table in ["empty", "long"] {
        let before = scrape(port)["dbos_state_lookups_total"];
        for round in 0..CYCLES {
            cycle(&client, table, BACKLOG + 100 * round).await;
        }
        while scrape(port)["dbos_group_apply_lag{group=\"1\"}"] > 0.0 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        lookups.push(scrape(port)["dbos_state_lookups_total"] - before);
    }
    println!("lookups in {CYCLES} cycles, without and with a backlog: {lookups:?}");
    // The empty queue needs next to none, so each cycle is granted half a lookup.
    assert!(
        lookups[1] <= 2.0 * lookups[0].max(f64::from(CYCLES) / 2.0),
        "{lookups:?}"
    );
    let oldest = query(&client, "SELECT min(id) FROM long").await;
    assert_eq!(oldest, (100 * CYCLES).to_string());
}
