//! Cursors, portals and dumps whose queries outlast their first rows.

use std::time::Duration;

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::{Client, Row};

use crate::bulk::copy_out;
use crate::cluster::{Cluster, eventually, query, state};
use crate::purge::Purge;
use crate::pushdown::long_timeout;

/// Its result would take hours, and exceed every limit.
const ENDLESS: &str = "SELECT a.k, b.pad FROM t a, t b, t c LIMIT 1000000000000";
const FAILING: &str = "SELECT k, pad, 1 / (k - 4900) FROM t ORDER BY k";

/// `t` has 5 MB in 5,000 rows, against a limit of 1 MiB for a result.
async fn start(change: impl Fn(&mut NodeConfig)) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(2, 3, 1, Durability::Memory).configured(long_timeout);
    let cluster = cluster.configured(|config| config.result_bytes_max = 1 << 20);
    let cluster = cluster.configured(change).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let table = "CREATE TABLE t (k int4 PRIMARY KEY, pad text);
                 INSERT INTO t SELECT g, repeat('x', 1000) FROM generate_series(1, 5000) g";
    client.batch_execute(table).await.unwrap();
    (cluster, client)
}

fn keys(rows: &[Row]) -> Vec<i32> {
    rows.iter().map(|row| row.get(0)).collect()
}

async fn fetch(client: &Client, what: &str) -> Vec<i32> {
    keys(&client.query(&format!("FETCH {what}"), &[]).await.unwrap())
}

#[tokio::test]
async fn a_cursor_gives_rows_before_its_query_ends_and_every_way_out_stops_the_query() {
    let (_cluster, client) = start(|_| {}).await;
    for (k, (end, is_committed)) in (6000..).zip([
        ("CLOSE c; SELECT 1; COMMIT", true),
        ("CLOSE ALL; SELECT 1; COMMIT", true),
        ("COMMIT", true),
        ("ROLLBACK TO s; COMMIT", true),
        ("ROLLBACK", false),
        ("FETCH absent", false),
    ]) {
        let begin = format!("BEGIN; INSERT INTO t VALUES ({k}); SAVEPOINT s");
        query(&client, &format!("{begin}; DECLARE c CURSOR FOR {ENDLESS}")).await;
        assert_eq!(fetch(&client, "3000 c").await, [1; 3000]);
        let ended = client.batch_execute(end).await;
        assert_eq!(ended.is_err(), end.contains("absent"), "{end}: {ended:?}");
        let count = format!("ROLLBACK; SELECT count(*) FROM t WHERE k = {k}");
        assert_eq!(query(&client, &count).await == "1", is_committed, "{end}");
    }
}

#[tokio::test]
async fn a_lost_connection_stops_its_query_and_releases_its_locks() {
    let (cluster, client) = start(|_| {}).await;
    let delete = "DELETE FROM t WHERE k = 9 RETURNING k";
    query(
        &client,
        &format!("BEGIN; {delete}; DECLARE c CURSOR FOR {ENDLESS}"),
    )
    .await;
    drop(client);
    assert_eq!(query(&cluster.connect(2).await, delete).await, "9");
}

#[tokio::test]
async fn a_running_cursor_scrolls_and_sees_no_later_write_of_its_transaction() {
    let (_cluster, client) = start(|_| {}).await;
    let declare = |name| format!("DECLARE {name} SCROLL CURSOR FOR SELECT * FROM t ORDER BY k");
    query(&client, "BEGIN; CREATE TABLE own (k int4 PRIMARY KEY)").await;
    query(&client, &declare("c")).await;
    assert_eq!(fetch(&client, "ABSOLUTE 2500 c").await, [2500]);
    assert_eq!(fetch(&client, "BACKWARD 2 c").await, [2499, 2498]);
    query(
        &client,
        "INSERT INTO own VALUES (1); DELETE FROM t WHERE k > 4500",
    )
    .await;
    query(&client, &declare("d")).await;
    assert_eq!(fetch(&client, "LAST d").await, [4500]);
    assert_eq!(fetch(&client, "ALL c").await, Vec::from_iter(2499..=5000));
    assert_eq!(
        query(&client, "COMMIT; SELECT count(*) FROM t, own").await,
        "4500"
    );
}

#[tokio::test]
async fn the_error_of_a_running_query_fails_its_transaction() {
    let (_cluster, client) = start(|_| {}).await;
    for next in ["FETCH ALL c", "MOVE LAST c", "SELECT 1", "SAVEPOINT s"] {
        query(&client, "BEGIN; DELETE FROM t WHERE k = 1").await;
        let statements = format!("DECLARE c CURSOR FOR {FAILING}; FETCH c; {next}");
        assert_eq!(state(&client, &statements).await, "22012", "{next}");
        assert_eq!(state(&client, "FETCH c").await, "25P02");
        assert_eq!(query(&client, "COMMIT; SELECT min(k) FROM t").await, "1");
    }
}

#[tokio::test]
async fn a_portal_that_is_executed_in_parts_exceeds_the_limit_of_a_result() {
    let (_cluster, mut client) = start(|_| {}).await;
    let txn = client.transaction().await.unwrap();
    for last in [10, 5000] {
        let select = "SELECT * FROM t WHERE k <= $1 ORDER BY k";
        let (portal, mut all) = (txn.bind(select, &[&last]).await.unwrap(), Vec::new());
        for part in [7, 2000, 0, 5] {
            all.extend(keys(&txn.query_portal(&portal, part).await.unwrap()));
        }
        assert_eq!(all, Vec::from_iter(1..=last));
    }
    let endless = txn.bind(ENDLESS, &[]).await.unwrap();
    assert_eq!(keys(&txn.query_portal(&endless, 2).await.unwrap()), [1, 1]);
    drop(endless);
    assert_eq!(
        txn.execute("DELETE FROM t WHERE k = 1", &[]).await.unwrap(),
        1
    );
    txn.commit().await.unwrap();
}

#[tokio::test]
async fn the_rows_that_a_failed_stream_has_sent_are_captured_as_read() {
    let (_cluster, client) = start(|_| {}).await;
    let setup = "ALTER TABLE t SET (dbos.provenance = 'reads');
        CREATE FUNCTION wide(k int4) RETURNS text STABLE LANGUAGE plpgsql AS $$ BEGIN
            IF k = 5 THEN RAISE serialization_failure; END IF;
            RETURN repeat('x', 600000);
        END $$";
    query(&client, setup).await;
    let copied = copy_out(&client, "(SELECT wide(k) FROM t)", Duration::ZERO).await;
    assert_eq!(copied.unwrap_err(), "40001");
    let read = "SELECT min((key->>'k')::int4) FROM dbos.provenance_events WHERE kind = 'read'";
    eventually(&client, read, |first| first == "1").await;
}

#[tokio::test]
async fn a_dump_keeps_its_snapshot_beyond_the_history_window_until_a_purge() {
    let (cluster, dump) = start(|config| config.history_window_s = 10).await;
    let writer = cluster.connect(2).await;
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SELECT count(*) FROM t";
    let change = "UPDATE t SET pad = pad || 'y' WHERE k <= 100";
    query(&dump, begin).await;
    let before = copy_out(&dump, "t", Duration::ZERO).await;
    query(&writer, change).await;
    query(&writer, change).await;
    // The window passes, and the nodes remove its history.
    tokio::time::sleep(Duration::from_secs(13)).await;
    assert!(before.is_ok() && copy_out(&dump, "t", Duration::ZERO).await == before);

    Purge::begin(&writer).await.complete().await;
    assert_eq!(
        copy_out(&dump, "t", Duration::ZERO).await.unwrap_err(),
        "72000"
    );
}
