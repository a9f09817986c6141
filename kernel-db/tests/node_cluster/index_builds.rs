//! Index builds and new foreign keys beside the writers of their table.

use std::cell::Cell;
use std::time::Duration;

use kernel_db::node::Durability;
use serde_json::Value;
use tokio_postgres::{Client, NoTls};

use crate::bulk::beside;
use crate::cluster::{Cluster, eventually, query, state};
use crate::numbers::scrape;
use crate::pushdown::{long_timeout, rows};

const ROWS: u64 = 30_000;
const UNFINISHED: &str = "SELECT count(*) FROM pg_index WHERE NOT indisvalid";

/// `slow` returns its second argument. It sleeps for the first rows of each partition, so that a
/// build stays open after its snapshot.
const SCHEMA: &str = "
    CREATE TABLE parent (k int8 PRIMARY KEY);
    INSERT INTO parent SELECT generate_series(0, 99);
    CREATE TABLE t (k int8 PRIMARY KEY, v int8, u int8, other int8);
    INSERT INTO t SELECT g, g % 100, g, 0 FROM generate_series(1, 30000) g;
    CREATE FUNCTION slow(k int8, v int8) RETURNS int8 IMMUTABLE LANGUAGE plpgsql
        AS 'BEGIN IF k <= 12 THEN PERFORM pg_sleep(0.3); END IF; RETURN v; END'";

/// Each partition has one replica, so a builder also reads other nodes. The last value is the
/// metrics port of node 1.
async fn start(nodes: usize) -> (Cluster, Client, u16) {
    let port = crate::ports::free(nodes as u16);
    let cluster = Cluster::prepare_steady(nodes, 3, 1, Durability::Fsync)
        .configured(long_timeout)
        .configured(|config| config.metrics_port = port + config.node_id as u16 - 1)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    client.batch_execute(SCHEMA).await.unwrap();
    (cluster, client, port)
}

/// Compares the rows of `t` with their entries in both directions. `indexes` have one for each row.
async fn check(client: &Client, indexes: u64) {
    let listed = client.query_one("CHECK TABLES", &[]).await.unwrap();
    let tables: Vec<Value> = serde_json::from_str(listed.get("tables")).unwrap();
    let table = tables.iter().find(|table| table["table"] == "t").unwrap();
    let id = table["id"].as_i64().unwrap();
    let mut next = Some(Vec::<u8>::new());
    let mut entries = 0;
    while let Some(cursor) = next {
        let step = client
            .query_one("CHECK TABLE $1, $2", &[&id, &cursor])
            .await;
        let step = step.unwrap();
        let report: Value = serde_json::from_str(step.get("report")).unwrap();
        assert_eq!(report["problems"], Value::Array(Vec::new()));
        entries += report["entries"].as_u64().unwrap();
        next = step.get("resume");
    }
    let count = query(client, "SELECT count(*) FROM t").await;
    assert_eq!(entries, indexes * count.parse::<u64>().unwrap());
}

/// Each kind of change, to the 200 rows from `k` on.
fn changes(k: u64) -> [String; 7] {
    let some = |n: u64| format!("k >= {} AND k < {}", k + 40 * n, k + 40 * (n + 1));
    [
        format!("UPDATE t SET v = (v + 1) % 100, u = -u WHERE {}", some(0)),
        format!("UPDATE t SET other = 1 WHERE {}", some(1)),
        format!("DELETE FROM t WHERE {}", some(2)),
        format!("UPDATE t SET v = 99 - v, u = -u WHERE {}", some(3)),
        format!("UPDATE t SET v = 99 - v, u = -u WHERE {}", some(3)),
        format!("UPDATE t SET k = k + 1000000 WHERE {}", some(4)),
        format!("INSERT INTO t VALUES ({0}, 5, {0}, 0)", 2_000_000 + k),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn indexes_match_their_table_after_each_kind_of_change() {
    let (cluster, client, _) = start(2).await;
    let writer = cluster.connect(2).await;
    let next = Cell::new(100);
    let write = async || {
        let k = next.replace(next.get() + 200);
        for change in changes(k) {
            query(&writer, &change).await;
        }
        // Some rows must be left for the last statement.
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    for statement in [
        "CREATE INDEX ON t (slow(k, v))",
        "CREATE UNIQUE INDEX ON t (slow(k, u))",
        "ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES parent",
    ] {
        let build = async { drop(query(&client, statement).await) };
        beside(build, &write).await;
    }
    check(&client, 3).await;
}

/// The chunks of these statements delete entries that are not stored yet.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_index_matches_its_table_after_a_change_of_most_rows() {
    let (cluster, client, _) = start(2).await;
    let writer = cluster.connect(2).await;
    let change = async {
        eventually(&writer, UNFINISHED, |count| count == "1").await;
        query(&writer, "UPDATE t SET u = u * (1 - k % 2 * 2), other = 1").await;
        query(&writer, "DELETE FROM t WHERE k % 3 = 0").await;
    };
    let build = query(&client, "CREATE UNIQUE INDEX ON t (slow(k, u))");
    tokio::join!(build, change);
    check(&client, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_build_beside_a_writer_takes_few_requests() {
    let (cluster, client, port) = start(1).await;
    let writer = cluster.connect(1).await;
    let requests = || scrape(port)["dbos_requests_total"] as u64;
    for statement in [
        "CREATE UNIQUE INDEX ON t (u)",
        "ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES parent",
    ] {
        let write = async || {
            query(&writer, "UPDATE t SET other = other + 1 WHERE k = 77").await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        let before = requests();
        let build = async { drop(query(&client, statement).await) };
        let writes = beside(build, write).await;
        let made = requests() - before - u64::from(writes);
        assert!(made < ROWS / 100, "{statement}: {made} requests");
    }
    check(&client, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_build_and_a_writer_never_both_get_a_unique_value() {
    let (cluster, client, _) = start(2).await;
    let writer = cluster.connect(2).await;
    let build = rows(&client, "CREATE UNIQUE INDEX ON t (slow(k, u))");
    let insert = async {
        eventually(&writer, UNFINISHED, |count| count == "1").await;
        rows(&writer, "INSERT INTO t VALUES (50000, 0, 20000, 0)").await
    };
    let (built, inserted) = tokio::join!(build, insert);
    let indexes = built.is_ok().into();
    let failures = Vec::from_iter(built.err().into_iter().chain(inserted.err()));
    assert_eq!(failures, ["23505"]);
    assert_eq!(query(&client, UNFINISHED).await, "0");
    check(&client, indexes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_cancel_leaves_no_index_and_a_crash_a_right_one() {
    let (mut cluster, client, _) = start(1).await;
    let other = cluster.connect(1).await;
    let create = "CREATE UNIQUE INDEX late ON t (slow(k, u))";
    let cancel = async {
        eventually(&other, UNFINISHED, |count| count == "1").await;
        client.cancel_token().cancel_query(NoTls).await.unwrap();
    };
    assert_eq!(tokio::join!(state(&client, create), cancel).0, "57014");
    assert_eq!(
        query(&other, "SELECT to_regclass('late') IS NULL").await,
        "t"
    );

    let crash = async {
        eventually(&other, UNFINISHED, |count| count == "1").await;
        for change in changes(100) {
            query(&other, &change).await;
        }
        cluster.kill(1);
    };
    let _ = tokio::join!(client.batch_execute(create), crash);
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    eventually(&client, UNFINISHED, |count| count == "0").await;
    check(&client, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_broken_foreign_key_of_a_large_table_leaves_no_hidden_index() {
    let (_cluster, client, _) = start(2).await;
    let size = "SELECT pg_indexes_size('t')";
    let before = query(&client, size).await;
    query(
        &client,
        "ALTER TABLE parent ADD other int8 DEFAULT 0, ADD UNIQUE (k, other)",
    )
    .await;
    let simple = "ALTER TABLE t ADD FOREIGN KEY (v, other) REFERENCES parent (k, other)";
    let full = format!("{simple} MATCH FULL");
    query(&client, "UPDATE t SET v = 100 WHERE k = 29000").await;
    let error = client.batch_execute(simple).await.unwrap_err();
    let detail = "Key (v, other)=(100, 0) is not present in table \"parent\".";
    assert_eq!(error.as_db_error().unwrap().detail(), Some(detail));
    query(&client, "UPDATE t SET v = NULL WHERE k = 29000").await;
    assert_eq!(state(&client, &full).await, "23503");
    eventually(&client, size, |after| after == before).await;

    query(&client, simple).await;
    check(&client, 1).await;
    assert_eq!(
        state(&client, "DELETE FROM parent WHERE k = 7").await,
        "23503"
    );
}
