//! Clocks, sleeping and the session's time zone, through nodes.

use kernel_db::node::Durability;
use tokio_postgres::{Client, NoTls};

use crate::cluster::{Cluster, query, state, until_runs};

/// A cluster with one partition, and a client of a node that forwards to its leader.
async fn cluster() -> (Cluster, Client) {
    let cluster = Cluster::steady(3, 1, 3, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let leader = cluster.leader(&client, 0).await;
    let client = cluster.connect(leader % 3 + 1).await;
    query(
        &client,
        "CREATE TABLE t (k int4 PRIMARY KEY, v int4, at timestamptz)",
    )
    .await;
    query(
        &client,
        "INSERT INTO t VALUES (1, 0, '2026-07-01 12:00+00')",
    )
    .await;
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_sleep_blocks_nobody_and_ends_by_cancel_or_timeout() {
    let (cluster, client) = cluster().await;
    let other = cluster.connect(1).await;
    for sleep in [
        "SELECT pg_sleep(3600)",
        "SELECT pg_sleep(3600) FROM t WHERE k = 1",
        "INSERT INTO t SELECT 2, 0 WHERE pg_sleep(3600) IS NOT NULL",
    ] {
        let cancel = async {
            until_runs(&other, sleep).await;
            query(&other, "UPDATE t SET v = v + 1 WHERE k = 1").await;
            client.cancel_token().cancel_query(NoTls).await.unwrap();
        };
        assert_eq!(
            tokio::join!(state(&client, sleep), cancel).0,
            "57014",
            "{sleep}"
        );
        let limited = cluster.connect(2).await;
        query(&limited, "SET statement_timeout = '100ms'").await;
        assert_eq!(state(&limited, sleep).await, "57014", "{sleep}");
    }
    assert_eq!(query(&client, "SELECT sum(v) FROM t").await, "3");

    query(&client, "BEGIN").await;
    query(&client, "SELECT pg_sleep(0.02)").await;
    let later = "SELECT statement_timestamp() >= now() + interval '20 ms' \
                 AND clock_timestamp() >= statement_timestamp()";
    assert_eq!(query(&client, later).await, "t");
    query(&client, "COMMIT").await;
    let moves = "SELECT max(c) > min(c) \
                 FROM (SELECT clock_timestamp() c FROM t, generate_series(1, 1000) WHERE k = 1) s";
    assert_eq!(query(&client, moves).await, "t");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn sessions_that_share_a_plan_keep_their_own_zones() {
    let (_cluster, client) = cluster().await;
    let shown = "SELECT at FROM t WHERE k = 1";
    let found = "SELECT at::time FROM t WHERE k = 1 AND at = '2026-07-01 14:00'";
    for (zone, at, time) in [
        ("'Europe/Berlin'", "2026-07-01 14:00:00+02", "14:00:00"),
        (
            "INTERVAL '-03:30' HOUR TO MINUTE",
            "2026-07-01 08:30:00-03:30",
            "",
        ),
        ("+2", "2026-07-01 14:00:00+02", "14:00:00"),
        ("DEFAULT", "2026-07-01 12:00:00+00", ""),
    ] {
        query(&client, &format!("SET TIME ZONE {zone}")).await;
        assert_eq!(query(&client, shown).await, at, "{zone}");
        assert_eq!(query(&client, found).await, time, "{zone}");
    }
    // The rows are sent after the transaction, and with it the setting, has ended.
    let local = format!("SET LOCAL TIME ZONE 'Asia/Tokyo'; {shown}");
    assert_eq!(query(&client, &local).await, "2026-07-01 21:00:00+09");
    assert_eq!(query(&client, shown).await, "2026-07-01 12:00:00+00");
}
