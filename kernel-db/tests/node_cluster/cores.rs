//! Nodes with several event loops. On a single node, partition p runs on loop p mod `cores`, and an
//! integer key k belongs to partition k mod 4.

use kernel_db::node::Durability;
use tokio_postgres::{Client, NoTls};

use crate::cluster::{Cluster, eventually, query, state, until_runs};
use crate::numbers::scrape;

/// A node with two loops and the table `t`, and a connection to each loop.
async fn two_loops(cluster: Cluster) -> (Cluster, Client, Client) {
    let cluster = cluster.configured(|config| config.cores = 2).started();
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    query(&first, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&first, "INSERT INTO t SELECT generate_series(0, 7), 100").await;
    let (even, odd) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    (cluster, even.unwrap(), odd.unwrap())
}

fn one_node() -> Cluster {
    Cluster::prepare_steady(1, 4, 1, Durability::Fsync)
}

async fn connect(cluster: &Cluster, partition: u32) -> Result<Client, tokio_postgres::Error> {
    let url = cluster.configs().url(1);
    let url = format!("{url}?options=-c%20dbos_client.partition%3D{partition}");
    testkit::sql::try_connect(&url).await
}

#[tokio::test]
async fn each_loop_sees_what_the_other_has_acknowledged() {
    let (_cluster, even, odd) = two_loops(one_node()).await;
    for round in 0..20 {
        let (writer, reader) = [(&even, &odd), (&odd, &even)][round % 2];
        let k = round / 2 % 4;
        query(writer, &format!("UPDATE t SET v = {round} WHERE k = {k}")).await;
        let read = format!("SELECT v FROM t WHERE k = {k}");
        assert_eq!(query(reader, &read).await, round.to_string());
        // This function touches no partition, so no version row reports its change.
        let body = format!("RETURNS int LANGUAGE sql AS 'SELECT {round}'");
        query(writer, &format!("CREATE OR REPLACE FUNCTION f() {body}")).await;
        assert_eq!(query(reader, "SELECT f()").await, round.to_string());

        assert_eq!(query(writer, "SELECT pg_try_advisory_lock(7)").await, "t");
        assert_eq!(query(reader, "SELECT pg_try_advisory_lock(7)").await, "f");
        query(writer, "SELECT pg_advisory_unlock(7)").await;
        let lock = format!("BEGIN; {read} FOR UPDATE NOWAIT");
        query(writer, &lock).await;
        assert_eq!(state(reader, &lock).await, "55P03");
        query(reader, "ROLLBACK").await;
        query(writer, "ROLLBACK").await;
    }
    let sum = "SELECT sum(v) FROM t";
    assert_eq!(query(&even, sum).await, "464");
    assert_eq!(query(&odd, sum).await, "464");
}

#[tokio::test]
async fn connections_of_another_loop_are_listed_cancelled_and_terminated() {
    let (cluster, even, odd) = two_loops(one_node()).await;
    let pid = query(&odd, "SELECT pg_backend_pid()").await;
    assert_ne!(pid, query(&even, "SELECT pg_backend_pid()").await);
    query(&odd, "CREATE TEMP TABLE scratch (k int4)").await;
    let sleep = "SELECT pg_sleep(600)";
    let by_request = async {
        until_runs(&even, sleep).await;
        odd.cancel_token().cancel_query(NoTls).await.unwrap();
    };
    assert_eq!(tokio::join!(state(&odd, sleep), by_request).0, "57014");
    let by_function = async {
        let shown = format!("SELECT state FROM pg_stat_activity WHERE pid = {pid}");
        eventually(&even, &shown, |state| state == "active").await;
        query(&even, &format!("SELECT pg_cancel_backend({pid})")).await
    };
    let (ended, found) = tokio::join!(state(&odd, sleep), by_function);
    assert_eq!((ended.as_str(), found.as_str()), ("57014", "t"));

    // The sweep that removes one connection's temporary schema must leave those of another loop.
    let tables = "SELECT count(*) FROM pg_class WHERE relname = 'scratch'";
    let short_lived = connect(&cluster, 0).await.unwrap();
    query(&short_lived, "CREATE TEMP TABLE scratch (k int4)").await;
    drop(short_lived);
    eventually(&even, tables, |count| count == "1").await;
    assert_eq!(query(&odd, "SELECT count(*) FROM scratch").await, "0");
    let terminate = format!("SELECT pg_terminate_backend({pid})");
    assert_eq!(query(&even, &terminate).await, "t");
    eventually(&even, tables, |count| count == "0").await;
}

#[tokio::test]
async fn a_deadlock_between_loops_has_one_victim() {
    let (_cluster, even, odd) = two_loops(one_node()).await;
    query(&even, "BEGIN; UPDATE t SET v = 1 WHERE k = 0").await;
    query(&odd, "BEGIN; UPDATE t SET v = 2 WHERE k = 1").await;
    let finish = async |client: &Client, update: &str| {
        let result = client.simple_query(update).await;
        query(client, "COMMIT").await;
        result.err().map(|e| e.code().unwrap().code().to_owned())
    };
    let ended = tokio::join!(
        finish(&even, "UPDATE t SET v = 1 WHERE k = 1"),
        finish(&odd, "UPDATE t SET v = 2 WHERE k = 0")
    );
    let errors: Vec<String> = [ended.0, ended.1].into_iter().flatten().collect();
    assert_eq!(errors, ["40P01"]);
    let values = "SELECT count(DISTINCT v) FROM t WHERE k < 2";
    assert_eq!(query(&odd, values).await, "1");
}

#[tokio::test]
async fn limits_and_metrics_cover_the_whole_node() {
    let port = crate::ports::free(1);
    let cluster = one_node().configured(|config| {
        (config.metrics_port, config.connections_max) = (port, 3);
    });
    let (cluster, even, odd) = two_loops(cluster).await;
    eventually(&even, "SELECT count(*) FROM dbos.sessions", |n| n == "2").await;
    let code = |refused: Result<Client, tokio_postgres::Error>| {
        let error = refused.err().unwrap();
        error.code().unwrap().code().to_owned()
    };
    assert_eq!(code(connect(&cluster, 1024).await), "22023");
    let _third = connect(&cluster, 0).await.unwrap();
    assert_eq!(code(connect(&cluster, 1).await), "53300");
    assert_eq!(query(&odd, "SELECT count(*) FROM dbos.nodes").await, "1");
    assert_eq!(query(&odd, "SELECT count(*) FROM dbos.replicas").await, "4");

    let before = scrape(port)["dbos_requests_total"];
    for client in [&even, &odd] {
        for _ in 0..50 {
            query(client, "SELECT v FROM t WHERE k = 1").await;
        }
    }
    let metrics = scrape(port);
    assert!(metrics["dbos_requests_total"] >= before + 100.0);
    assert_eq!(metrics["dbos_event_loops"], 2.0);
    let groups = metrics
        .keys()
        .filter(|name| name.starts_with("dbos_group_open"));
    assert_eq!(groups.count(), 5);
}

#[tokio::test]
async fn transfers_survive_kills_and_changes_of_cores() {
    let (mut cluster, ..) = two_loops(one_node()).await;
    for cores in [3, 1, 4] {
        let mut transfers = tokio::task::JoinSet::new();
        for from in 0..4 {
            let (client, to) = (cluster.connect(1).await, 4 + (from + 1) % 4);
            let sql = format!(
                "UPDATE t SET v = v - 1 WHERE k = {from}; UPDATE t SET v = v + 1 WHERE k = {to}"
            );
            transfers.spawn(async move { while client.simple_query(&sql).await.is_ok() {} });
        }
        let (watcher, moved) = (
            cluster.connect(1).await,
            "SELECT sum(v) FROM t WHERE k >= 4",
        );
        let wanted = query(&watcher, moved).await.parse::<i64>().unwrap() + 40;
        let is_enough = |sum: &str| sum.parse().is_ok_and(|sum: i64| sum >= wanted);
        eventually(&watcher, moved, is_enough).await;
        cluster.kill(1);
        transfers.join_all().await;
        cluster = cluster.configured(|config| config.cores = cores).started();
        let client = cluster.connect(1).await;
        cluster.ready(&client).await;
        assert_eq!(query(&client, "SELECT sum(v) FROM t").await, "800");
        assert!(is_enough(&query(&client, moved).await));
    }
    assert_eq!(cluster.stop(1), Some(0));
}

#[tokio::test]
async fn nodes_with_different_cores_replicate_and_fail_over() {
    let mut cluster = Cluster::prepare(3, 4, 3, Durability::Memory)
        .configured(|config| config.cores = config.node_id as u32)
        .started();
    let client = cluster.connect(2).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    query(&client, "INSERT INTO t SELECT generate_series(0, 7)").await;
    assert_eq!(cluster.stop(3), Some(0));
    let led = "SELECT count(*) FROM dbos.partitions WHERE leader <> 3";
    eventually(&client, led, |count| count == "4").await;
    for k in 8..12 {
        query(&client, &format!("INSERT INTO t VALUES ({k})")).await;
    }
    cluster.spawn(3);
    let current = "SELECT count(*) FROM dbos.replicas WHERE lag = 0";
    eventually(&client, current, |count| count == "12").await;
    cluster.kill(1);
    let client = cluster.connect(3).await;
    eventually(&client, "SELECT count(*) FROM t", |count| count == "12").await;
}
