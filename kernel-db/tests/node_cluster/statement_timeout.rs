//! `statement_timeout`: the node's default, the session's value and the role's quota.

use std::time::Duration;

use kernel_db::node::Durability;
use testkit::raw;
use testkit::sql::{connect, eventually};
use tokio_postgres::{Client, NoTls};

use crate::cluster::{Cluster, query, state, until_runs};

const SHOW: &str = "SHOW statement_timeout";

/// One node whose default is two seconds, and a client without a timeout.
async fn start() -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(1, 2, 1, Durability::Memory)
        .configured(|config| config.statement_timeout_ms = 2000)
        .started();
    let admin = cluster.connect(1).await;
    query(&admin, "SET statement_timeout = 0").await;
    cluster.ready(&admin).await;
    query(&admin, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&admin, "INSERT INTO t VALUES (1, 0), (2, 0)").await;
    (cluster, admin)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_session_may_exceed_the_nodes_default_or_turn_it_off() {
    let (cluster, _admin) = start().await;
    let outlast = async |value: &str, shown: &str, sql: &str| {
        let client = cluster.connect(1).await;
        assert_eq!(query(&client, SHOW).await, "2s");
        query(&client, &format!("SET statement_timeout = '{value}'")).await;
        assert_eq!(query(&client, SHOW).await, shown);
        query(&client, sql).await;
        query(&client, "RESET statement_timeout").await;
        assert_eq!(query(&client, SHOW).await, "2s");
        assert_eq!(state(&client, "SELECT pg_sleep(600)").await, "57014");
    };
    let write = "UPDATE t SET v = 1 WHERE pg_sleep(1.5) IS NOT NULL";
    tokio::join!(
        outlast("60min", "1h", write),
        outlast("0", "0", "SELECT pg_sleep(1.5) FROM t"),
        outlast("0", "0", "BEGIN; SELECT pg_sleep(3); COMMIT"),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_quota_bounds_the_timeout_however_it_is_set() {
    let (cluster, admin) = start().await;
    query(&admin, "CREATE USER ann QUOTA statement_timeout '3s'").await;
    for bad in ["0", "-1", "'soon'"] {
        let sql = format!("ALTER ROLE ann QUOTA statement_timeout {bad}");
        assert_eq!(state(&admin, &sql).await, "22023", "{bad}");
    }
    let listed = "SELECT limit_value FROM dbos.quotas WHERE quota = 'statement_timeout' AND role_name = 'ann'";
    assert_eq!(query(&admin, listed).await, "3000");

    let login = [("user", "ann"), ("database", "dbos")];
    let mut raw = raw::Client::connect_with(cluster.address(1).port(), &login);
    for (set, warnings, shown) in [
        ("SET statement_timeout = '1h'", 1, "3s"),
        ("SET statement_timeout = 2500", 0, "2500ms"),
        (
            "SELECT set_config('statement_timeout', '0', false)",
            1,
            "3s",
        ),
        ("RESET statement_timeout", 0, "2s"),
    ] {
        let kinds = raw::kinds(&raw.query(set).ask());
        assert_eq!(kinds.matches('N').count(), warnings, "{set}");
        let rows = raw::rows(&raw.query(SHOW).ask());
        assert_eq!(rows, [[Some(shown.as_bytes().to_vec())]], "{set}");
    }

    let address = cluster.address(1);
    let url = format!("postgres://ann@{address}/dbos?options=-c%20statement_timeout%3D0");
    let ann = connect(&url).await;
    assert_eq!(state(&ann, "SELECT pg_sleep(600)").await, "57014");
    let setting = "SELECT current_setting('statement_timeout')";
    assert_eq!(query(&ann, setting).await, "3s");
    query(&admin, "ALTER ROLE ann QUOTA statement_timeout NONE").await;
    eventually(&ann, setting, |shown| shown == "0").await;
}

/// The leader has proposed the write, and waits for its paused followers.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_commit_that_outlasts_its_timeout_and_a_cancel_succeeds() {
    let cluster = Cluster::prepare_steady(3, 1, 3, Durability::Memory)
        .configured(|config| config.election_ticks = 10_000 / config.tick_ms)
        .started();
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    let leader = cluster.leader(&first, 0).await;
    let client = cluster.connect(leader).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(&client, "INSERT INTO t VALUES (1, 0)").await;
    let update = "UPDATE t SET v = v + 1 WHERE k = 1";
    query(&client, update).await;
    query(&client, "SET statement_timeout = '400ms'").await;
    let signal_followers = |signal| {
        for node in (1..=3).filter(|node| *node != leader) {
            cluster.signal(node, signal);
        }
    };
    signal_followers("STOP");
    let resume = async {
        tokio::time::sleep(Duration::from_millis(1200)).await;
        client.cancel_token().cancel_query(NoTls).await.unwrap();
        signal_followers("CONT");
    };
    tokio::join!(query(&client, update), resume);
    query(&client, "RESET statement_timeout").await;
    assert_eq!(query(&client, "SELECT v FROM t WHERE k = 1").await, "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_running_statement_keeps_its_old_versions_beyond_the_history_window() {
    let outlast = async |window_s: u64| {
        let cluster = Cluster::prepare_steady(2, 2, 1, Durability::Memory)
            .configured(|config| {
                config.history_window_s = window_s;
                config.statement_timeout_ms = 8000;
            })
            .started();
        let reader = cluster.connect(1).await;
        let writer = cluster.connect(2).await;
        cluster.ready(&reader).await;
        let setup = "CREATE TABLE t (k int4 PRIMARY KEY, v int4);
            INSERT INTO t SELECT g, 1 FROM generate_series(1, 40) g;
            CREATE FUNCTION late_sum() RETURNS int8 STABLE LANGUAGE plpgsql AS $$ BEGIN
                PERFORM pg_sleep(15);
                RETURN (SELECT sum(v) FROM t);
            END $$";
        query(&reader, setup).await;
        query(&reader, "SET statement_timeout = 0").await;
        let overwrite = async {
            until_runs(&writer, "SELECT late_sum").await;
            for _ in 0..3 {
                tokio::time::sleep(Duration::from_secs(3)).await;
                query(&writer, "UPDATE t SET v = v + 1").await;
            }
        };
        let (sum, ()) = tokio::join!(query(&reader, "SELECT late_sum()"), overwrite);
        assert_eq!(sum, "40", "window {window_s}");
    };
    tokio::join!(outlast(8), outlast(0));
}
