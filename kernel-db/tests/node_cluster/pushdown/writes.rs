//! A statement that writes finds its rows as a query does, and locks only those.

use tokio_postgres::Client;

use super::{cluster, rows};
use crate::cluster::{eventually, query, state};

/// Changes the 2,000 even rows above 16,000, and scans all 20,000.
const UPDATE: &str = "UPDATE t SET v = v + 1 WHERE parent = 7";

async fn reset(client: &Client) {
    query(client, "DROP TABLE IF EXISTS t").await;
    query(
        client,
        "CREATE TABLE t (k int4 PRIMARY KEY, parent int4, v int4)",
    )
    .await;
    let parent = "CASE WHEN g > 16000 AND g % 2 = 0 THEN 7 ELSE 0 END";
    let fill = format!("INSERT INTO t SELECT g, {parent}, 0 FROM generate_series(1, 20000) g");
    query(client, &fill).await;
}

/// Runs `statement` until it waits for row 20,000. Then `writer` runs `beside`, and the holder of
/// the row runs `end`. Returns the number of rows that the statement has changed.
async fn interrupted(
    [client, holder, writer]: [&Client; 3],
    statement: &str,
    beside: &str,
    end: &str,
) -> u64 {
    reset(client).await;
    query(holder, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    query(holder, "SELECT k FROM t WHERE k = 20000 FOR UPDATE").await;
    let others = async {
        let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted";
        eventually(writer, waiting, |count| count != "0").await;
        query(writer, beside).await;
        query(holder, end).await;
    };
    tokio::join!(client.execute(statement, &[]), others)
        .0
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_statement_that_scans_stops_no_writer_of_other_rows() {
    let (cluster, client) = cluster(|config| config.read_rows_max = 15_000).await;
    let (holder, writer) = (cluster.connect(2).await, cluster.connect(3).await);
    let clients = [&client, &holder, &writer];
    let others = "UPDATE t SET v = 5 WHERE k IN (1, 2, 3, 4, 19001)";
    let phantom = "INSERT INTO t VALUES (0, 7, 0)";
    for (level, with_phantom) in [("read committed", 2000), ("serializable", 2001)] {
        query(
            &client,
            &format!("SET default_transaction_isolation = '{level}'"),
        )
        .await;
        assert_eq!(interrupted(clients, UPDATE, others, "COMMIT").await, 2000);
        assert_eq!(
            interrupted(clients, UPDATE, phantom, "COMMIT").await,
            with_phantom
        );

        let leaves = "UPDATE t SET parent = 8 WHERE k = 20000; COMMIT";
        assert_eq!(interrupted(clients, UPDATE, others, leaves).await, 1999);
        let stays = "UPDATE t SET v = 10 WHERE k = 20000; COMMIT";
        let all_even = "UPDATE t SET v = v + 1 WHERE k % 2 = 0";
        let odd = "UPDATE t SET v = 5 WHERE k = 1";
        assert_eq!(interrupted(clients, all_even, odd, stays).await, 10_000);
        let last = "SELECT sum(v) FROM t WHERE k > 19000";
        assert_eq!(query(&client, last).await, "510", "{level}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn only_a_change_of_its_result_makes_a_serializable_scan_fail() {
    let (cluster, client) = cluster(|config| config.run_limit_steps = 2000).await;
    let writer = cluster.connect(2).await;
    let count = "INSERT INTO report SELECT count(*) FROM t";
    let sum = "INSERT INTO report SELECT sum(v) FROM t";
    query(&client, "CREATE TABLE report (n int8)").await;
    for (statement, beside, commits) in [
        (UPDATE, "UPDATE t SET v = 5 WHERE k < 9", true),
        (UPDATE, "DELETE FROM t WHERE k = 19001", true),
        (UPDATE, "INSERT INTO t VALUES (0, 8, 0)", true),
        (UPDATE, "INSERT INTO t VALUES (0, 7, 0)", false),
        (UPDATE, "UPDATE t SET parent = 7 WHERE k = 3", false),
        (count, "UPDATE t SET v = 5 WHERE k < 9", true),
        (count, "DELETE FROM t WHERE k = 3", false),
        (sum, "UPDATE t SET parent = 5 WHERE k = 3", true),
        (sum, "UPDATE t SET v = 5 WHERE k = 3", false),
    ] {
        reset(&client).await;
        query(&client, "BEGIN ISOLATION LEVEL SERIALIZABLE").await;
        query(&client, statement).await;
        query(&writer, beside).await;
        let expected = if commits {
            Ok(Vec::new())
        } else {
            Err("40001".to_owned())
        };
        assert_eq!(
            rows(&client, "COMMIT").await,
            expected,
            "{statement} beside {beside}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_statement_outlasts_the_recent_changes_of_its_partitions() {
    let (cluster, client) = cluster(|config| config.changes_bytes_max = 4096).await;
    let (holder, writer) = (cluster.connect(2).await, cluster.connect(3).await);
    let clients = [&client, &holder, &writer];
    let churn = "UPDATE t SET v = 5 WHERE k <= 1000";
    for level in ["read committed", "serializable"] {
        query(
            &client,
            &format!("SET default_transaction_isolation = '{level}'"),
        )
        .await;
        let changes = "UPDATE t SET v = 10 WHERE k = 20000; COMMIT";
        for (end, sum) in [("COMMIT", "2000"), (changes, "2010")] {
            assert_eq!(interrupted(clients, UPDATE, churn, end).await, 2000);
            let found = query(&client, "SELECT sum(v) FROM t WHERE parent = 7").await;
            assert_eq!(found, sum, "{level}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_large_commit_conflicts_only_with_the_rows_that_it_has_written() {
    let (cluster, client) = cluster(|config| config.locks_max = 8000).await;
    let writer = cluster.connect(2).await;
    reset(&client).await;
    for level in ["REPEATABLE READ", "SERIALIZABLE"] {
        for (key, commits) in [(9001, true), (9002, false)] {
            query(&client, &format!("BEGIN ISOLATION LEVEL {level}")).await;
            query(&client, "SELECT v FROM t WHERE k = 5001").await;
            query(&writer, "UPDATE t SET v = v + 1 WHERE k % 2 = 0").await;
            let update = format!("UPDATE t SET v = v + 1 WHERE k = {key}");
            if commits {
                query(&client, &update).await;
            } else {
                assert_eq!(state(&client, &update).await, "40001", "{level}");
            }
            query(&client, "COMMIT").await;
        }
    }
    assert_eq!(query(&client, "SELECT v FROM t WHERE k = 9001").await, "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_row_with_several_matches_is_changed_once() {
    let (_cluster, client) = cluster(|_| {}).await;
    reset(&client).await;
    let update = "UPDATE t SET v = v + 1 FROM generate_series(0, 59999) g WHERE k = g % 20000";
    assert_eq!(client.execute(update, &[]).await.unwrap(), 19_999);
    assert_eq!(
        query(&client, "SELECT count(*) FROM t WHERE v = 1").await,
        "19999"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_row_that_an_insert_has_waited_for_is_not_updated_from_its_old_version() {
    let (cluster, client) = cluster(|_| {}).await;
    let holder = cluster.connect(2).await;
    let writer = cluster.connect(3).await;
    query(
        &client,
        "CREATE TABLE src AS SELECT g AS k FROM generate_series(16001, 20000) g",
    )
    .await;
    query(
        &client,
        "SET default_transaction_isolation = 'read committed'",
    )
    .await;
    let statement = "WITH i AS (INSERT INTO t SELECT k, 0, 1 FROM src ORDER BY -k
                                ON CONFLICT DO NOTHING RETURNING k)
                     UPDATE t SET v = v + 1 WHERE k > 16000 AND k NOT IN (SELECT k FROM i)";
    let changes = "UPDATE t SET v = v + 100 WHERE k = 20000; COMMIT";
    for (begin, end) in [("", ""), ("BEGIN;", "; COMMIT")] {
        reset(&client).await;
        query(&holder, "BEGIN; SELECT k FROM t WHERE k = 20000 FOR UPDATE").await;
        let others = async {
            let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted";
            eventually(&writer, waiting, |count| count != "0").await;
            query(&holder, changes).await;
        };
        let script = format!("{begin}{statement}{end}");
        tokio::join!(query(&client, &script), others);
        let value = query(&client, "SELECT v FROM t WHERE k = 20000").await;
        assert_eq!(value, "101", "{begin}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_condition_meets_no_row_that_a_joining_view_leaves_out() {
    let (_cluster, client) = cluster(|_| {}).await;
    let schema = "CREATE TABLE doc (id int PRIMARY KEY, who text, body text);
        INSERT INTO doc VALUES (1, 'bob', 'secret'), (2, 'ann', '2'), (3, 'ann', '3');
        CREATE TABLE acl (who text PRIMARY KEY, ok bool);
        INSERT INTO acl VALUES ('ann', true), ('bob', false);
        CREATE VIEW shown AS SELECT id, body FROM doc d JOIN acl a ON a.who = d.who WHERE ok";
    query(&client, schema).await;
    for sql in [
        "SELECT count(*) FROM shown WHERE body::int > 0",
        "SELECT count(*) FROM generate_series(1, 3) g
         WHERE EXISTS (SELECT 1 FROM shown WHERE body::int = g)",
        "SELECT sum((SELECT count(*) FROM shown WHERE body::int = g)) FROM generate_series(1, 3) g",
    ] {
        assert_eq!(query(&client, sql).await, "2", "{sql}");
    }
}
