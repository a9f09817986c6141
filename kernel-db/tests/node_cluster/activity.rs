//! Connections, their counts, locks and sizes as another node sees them.

use kernel_db::node::Durability;
use tokio_postgres::NoTls;

use crate::cluster::{Cluster, eventually, query, state};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_sums_the_transactions_and_connections_of_all_nodes() {
    let cluster = Cluster::steady(2, 2, 1, Durability::Memory);
    let watcher = cluster.connect(1).await;
    cluster.ready(&watcher).await;
    query(&watcher, "CREATE DATABASE shop").await;
    let connect = async |node| {
        let port = cluster.address(node).port();
        let url = format!("host=127.0.0.1 port={port} user=dbos dbname=shop");
        loop {
            // Another node learns of the database a moment later.
            if let Ok((client, connection)) = tokio_postgres::connect(&url, NoTls).await {
                tokio::spawn(connection);
                return client;
            }
        }
    };
    let expect = async |expected: &str| {
        let counts = "SELECT concat_ws('|', numbackends, sessions, xact_commit, xact_rollback, \
                      deadlocks) FROM pg_stat_database WHERE datname = 'shop'";
        eventually(&watcher, counts, |row| row == expected).await;
    };
    expect("0|0|0|0|0").await;
    let first = connect(1).await;
    let second = connect(2).await;
    query(&first, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&first, "INSERT INTO t VALUES (1, 0), (2, 0)").await;
    let update = second
        .prepare("UPDATE t SET v = 1 WHERE k = $1")
        .await
        .unwrap();
    for _ in 0..10 {
        second.execute(&update, &[&1]).await.unwrap();
    }
    query(&first, "BEGIN; SELECT 1; COMMIT; BEGIN; SELECT 2; COMMIT").await;
    expect("2|2|14|0|0").await;

    query(&first, "BEGIN; DELETE FROM t; ROLLBACK").await;
    assert_eq!(state(&first, "INSERT INTO t VALUES (1, 0)").await, "23505");
    assert_eq!(state(&first, "SELECT nothing").await, "42703");
    assert_eq!(state(&first, "BEGIN; SELECT 1 / 0").await, "22012");
    query(&first, "COMMIT").await;
    expect("2|2|14|4|0").await;

    query(&first, "BEGIN; UPDATE t SET v = 2 WHERE k = 1").await;
    query(&second, "BEGIN; UPDATE t SET v = 2 WHERE k = 2").await;
    let _ = tokio::join!(
        first.batch_execute("UPDATE t SET v = 3 WHERE k = 2"),
        second.batch_execute("UPDATE t SET v = 3 WHERE k = 1"),
    );
    drop((first, second));
    expect("0|2|14|6|1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_lists_cancels_and_terminates_the_connections_of_other_nodes() {
    let cluster = Cluster::steady(3, 3, 1, Durability::Memory);
    let watcher = cluster.connect(1).await;
    cluster.ready(&watcher).await;
    let (holder, waiter) = (cluster.connect(2).await, cluster.connect(3).await);
    query(&watcher, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&watcher, "INSERT INTO t VALUES (1, 0)").await;
    let holder_pid = query(&holder, "SELECT pg_backend_pid()").await;
    let waiter_pid = query(&waiter, "SELECT pg_backend_pid()").await;
    assert_ne!(holder_pid, waiter_pid);

    query(&holder, "BEGIN").await;
    query(&holder, "UPDATE t SET v = 1 WHERE k = 1").await;
    let waiting = tokio::spawn(async move {
        query(&waiter, "BEGIN").await;
        (
            state(&waiter, "UPDATE t SET v = 2 WHERE k = 1").await,
            waiter,
        )
    });
    let activity = |pid: &str| {
        let shown = "concat_ws('|', state, wait_event_type, pg_blocking_pids(pid), query)";
        format!("SELECT {shown} FROM pg_stat_activity WHERE pid = {pid}")
    };
    let expected = format!("active|Lock|{{{holder_pid}}}|UPDATE t SET v = 2 WHERE k = 1");
    eventually(&watcher, &activity(&waiter_pid), |row| row == expected).await;
    let expected = "idle in transaction|Client|{}|UPDATE t SET v = 1 WHERE k = 1";
    eventually(&watcher, &activity(&holder_pid), |row| row == expected).await;
    let awaited = "SELECT pid FROM pg_locks WHERE relation = 't'::regclass AND NOT granted";
    eventually(&watcher, awaited, |pid| pid == waiter_pid).await;

    let cancel = format!("SELECT pg_cancel_backend({waiter_pid})");
    assert_eq!(query(&watcher, &cancel).await, "t");
    let (ended, _waiter) = waiting.await.unwrap();
    assert_eq!(ended, "57014");
    let is_aborted = |row: &str| row.starts_with("idle in transaction (aborted)");
    eventually(&watcher, &activity(&waiter_pid), is_aborted).await;

    let terminate = format!("SELECT pg_terminate_backend({holder_pid})");
    assert_eq!(query(&watcher, &terminate).await, "t");
    eventually(&watcher, &terminate, |found| found == "f").await;
    assert!(holder.simple_query("COMMIT").await.is_err());
    let update = "UPDATE t SET v = v + 10 WHERE k = 1 RETURNING v";
    assert_eq!(query(&watcher, update).await, "10");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn sizes_and_node_state_are_readable_inside_functions_and_transactions() {
    let cluster = Cluster::steady(3, 3, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let setup = "CREATE TABLE t (k int4 PRIMARY KEY, v text);
        INSERT INTO t SELECT k, repeat('x', 1000) FROM generate_series(1, 300) k;
        CREATE FUNCTION kilobytes(key int4) RETURNS int8 LANGUAGE sql
            AS 'SELECT pg_relation_size(''t'') / 1000 FROM t WHERE k = key';
        CREATE FUNCTION nodes() RETURNS int8 LANGUAGE sql AS 'SELECT count(*) FROM dbos.nodes'";
    query(&client, setup).await;
    for begin in ["SELECT 1", "BEGIN"] {
        query(&client, begin).await;
        // One key for each partition, so the call also starts on other nodes.
        for key in 1..=3 {
            let size = query(&client, &format!("SELECT kilobytes({key})")).await;
            assert!((300..310).contains(&size.parse().unwrap()), "{size}");
        }
        assert_eq!(query(&client, "SELECT nodes()").await, "3");
        let rows = "SELECT n_live_tup FROM pg_stat_user_tables WHERE relname = 't'";
        assert_eq!(query(&client, rows).await, "300");
    }
}
