//! `ALTER TABLE ... SET (dbos.layout = ...)` beside writers, kills, branches and rollbacks.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use kernel_db::node::Durability;
use kernel_db::node::admin::RollbackStage;
use tokio_postgres::Client;

use super::{layout, run, shop};
use crate::cluster::{Cluster, eventually, query, stamp, state};
use crate::databases::connect;
use crate::rollback::roll_back;

const SPREAD: &str = "ALTER TABLE t SET (dbos.layout = spread)";
const HOME: &str = "ALTER TABLE t SET (dbos.layout = home)";
const TABLE: &str = "
    CREATE TABLE t (k int PRIMARY KEY, u text UNIQUE, v int);
    CREATE INDEX ON t (v);
    INSERT INTO t SELECT k, 'u' || k, k FROM generate_series(1, 100) k";
/// The sum of `v` by a scan, through the unique index and through the other one.
const SUMS: &str = "
    SELECT (SELECT sum(v) FROM t)
        || ' ' || (SELECT sum((SELECT v FROM t i WHERE i.u = t.u)) FROM t)
        || ' ' || (SELECT sum(v) FROM t WHERE v > -1000)";

async fn sum(client: &Client) -> i64 {
    let sums = query(client, SUMS).await;
    let distinct = BTreeSet::from_iter(sums.split(' '));
    assert_eq!(
        distinct.len(),
        1,
        "the indexes differ from the rows: {sums}"
    );
    distinct.first().unwrap().parse().unwrap()
}

async fn until_copying(client: &Client) {
    let last =
        "SELECT detail FROM dbos.events WHERE detail LIKE '%layout%' ORDER BY at DESC LIMIT 1";
    eventually(client, last, |detail| detail.contains("began")).await;
}

async fn in_branch(cluster: &Cluster, name: &str) -> Client {
    let address = cluster.address(1);
    let url = format!("postgres://ann@{address}/shop?options=-c%20dbos.branch%3D{name}");
    testkit::sql::connect(&url).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_that_is_being_spread_loses_no_write_through_a_kill() {
    let mut cluster = Cluster::start(3, 4, 3, Durability::Fsync);
    let client = shop(&cluster).await;
    run(&client, TABLE).await;
    let fill = "INSERT INTO t SELECT k, 'u' || k, 0 FROM generate_series(101, 10000) k";
    run(&client, fill).await;
    let writer = connect(&cluster, 2, "shop").await.unwrap();
    let mover = connect(&cluster, 3, "shop").await.unwrap();
    let is_over = AtomicBool::new(false);
    let commits = AtomicUsize::new(0);
    // Each commit replaces a row by one with the negated key, which is in another partition.
    let write = async {
        let mut done = Vec::new();
        for k in (101..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            let sql =
                format!("DELETE FROM t WHERE k = {k}; INSERT INTO t VALUES (-{k}, 'u{k}', 0)");
            if writer.batch_execute(&sql).await.is_ok() {
                done.push(-k);
                commits.fetch_add(1, Ordering::Relaxed);
            }
            tokio::time::sleep(Duration::from_millis(15)).await;
        }
        done
    };
    let more_commits = async || {
        let wanted = commits.load(Ordering::Relaxed) + 10;
        while commits.load(Ordering::Relaxed) < wanted {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let alter = async {
        run(&mover, "SET statement_timeout = '5min'").await;
        // Node 1 runs the mover.
        let kill = async {
            until_copying(&client).await;
            more_commits().await;
            cluster.kill(1);
        };
        let spread = async { while mover.batch_execute(SPREAD).await.is_err() {} };
        tokio::join!(spread, kill);
        assert_eq!(layout(&mover, "t").await, "spread");
        more_commits().await;
        run(&mover, HOME).await;
        more_commits().await;
        is_over.store(true, Ordering::Relaxed);
    };
    let (done, ()) = tokio::join!(write, alter);
    let found = "SELECT count(*) FROM t WHERE k = ANY ($1)";
    let found: i64 = writer.query_one(found, &[&done]).await.unwrap().get(0);
    assert_eq!(found, done.len() as i64);
    let rows = "SELECT count(*) = 10000 AND count(DISTINCT abs(k)) = 10000 FROM t";
    assert_eq!(query(&writer, rows).await, "t");
    assert_eq!(sum(&writer).await, 5050);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_move_waits_for_a_writer_and_starts_over_after_a_schema_change_or_a_cancel() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = shop(&cluster).await;
    run(&client, TABLE).await;
    let writer = connect(&cluster, 1, "shop").await.unwrap();
    run(&writer, "BEGIN; UPDATE t SET v = v + 1000 WHERE k = 2").await;
    run(&client, "SET statement_timeout = '1s'").await;
    assert_eq!(state(&client, SPREAD).await, "57014");
    run(&client, "RESET statement_timeout").await;
    let given_up = "SELECT count(*) FROM dbos.events WHERE detail LIKE '%gave up%'";
    eventually(&client, given_up, |count| count == "1").await;
    assert_eq!(layout(&client, "t").await, "home");

    let other = connect(&cluster, 1, "shop").await.unwrap();
    let meanwhile = async {
        until_copying(&other).await;
        let grow = other.query_one("REPARTITION TO $1 PACE $2", &[&5_i64, &100_i64]);
        assert_eq!(grow.await.unwrap_err().code().unwrap().code(), "55006");
        run(
            &writer,
            "ALTER TABLE t ADD w int DEFAULT 7; CREATE INDEX ON t (w); COMMIT",
        )
        .await;
    };
    tokio::join!(run(&client, SPREAD), meanwhile);
    assert_eq!(layout(&client, "t").await, "spread");
    assert_eq!(sum(&client).await, 6050);
    assert_eq!(
        query(&client, "SELECT count(*) FROM t WHERE w = 7").await,
        "100"
    );
    assert_eq!(
        state(&client, "INSERT INTO t VALUES (0, 'u7')").await,
        "23505"
    );

    run(
        &client,
        &format!("BEGIN; {HOME}; DELETE FROM t WHERE u = 'u2'"),
    )
    .await;
    assert_eq!(sum(&client).await, 5048);
    run(&client, "ROLLBACK").await;
    assert_eq!(layout(&client, "t").await, "spread");
    run(&client, "BEGIN; ALTER TABLE t RESET (dbos.layout); COMMIT").await;
    assert_eq!(layout(&client, "t").await, "home");
    assert_eq!(sum(&client).await, 6050);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_move_does_not_wait_for_a_schema_change_in_the_default_database() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = shop(&cluster).await;
    run(&client, TABLE).await;
    let other = cluster.connect(1).await;
    let open = "BEGIN; CREATE SCHEMA s; CREATE TABLE s.u AS SELECT generate_series(1, 9) AS k";
    run(&other, open).await;
    run(&client, SPREAD).await;
    run(&other, "ALTER DATABASE dbos SET work_mem = '8MB'; COMMIT").await;
    assert_eq!(query(&other, "SELECT sum(k) FROM s.u").await, "45");
    assert_eq!(layout(&client, "t").await, "spread");
    run(&client, HOME).await;
    assert_eq!(sum(&client).await, 5050);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_branch_that_is_older_than_a_move_is_merged_row_by_row() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = shop(&cluster).await;
    run(&client, TABLE).await;
    run(
        &client,
        "CREATE TABLE log (n int); INSERT INTO log VALUES (1)",
    )
    .await;
    for name in ["clean", "clashing"] {
        run(&client, &format!("SELECT dbos_create_branch('{name}')")).await;
    }
    let clean = in_branch(&cluster, "clean").await;
    run(
        &clean,
        "UPDATE t SET v = v + 1000 WHERE k <= 4; DELETE FROM t WHERE k = 100",
    )
    .await;
    run(&client, SPREAD).await;
    run(&client, "ALTER TABLE log SET (dbos.layout = spread)").await;
    run(&client, "UPDATE t SET v = 0 WHERE k = 50").await;
    for n in 0..4 {
        let insert =
            format!("INSERT INTO log VALUES (10); INSERT INTO t VALUES (-{n}, NULL, NULL)");
        run(if n % 2 == 0 { &client } else { &clean }, &insert).await;
    }
    run(&clean, "INSERT INTO t VALUES (101, repeat('x', 3000), 1)").await;
    assert_eq!(sum(&clean).await, 8951);
    run(&client, "SELECT dbos_merge_branch('clean')").await;
    assert_eq!(sum(&client).await, 8901);
    assert_eq!(query(&client, "SELECT sum(n) FROM log").await, "41");
    let clashing = in_branch(&cluster, "clashing").await;
    run(&clashing, "UPDATE t SET v = 1 WHERE k = 50").await;
    let merged = client
        .batch_execute("SELECT dbos_merge_branch('clashing')")
        .await;
    let error = format!("{:?}", merged.unwrap_err());
    assert!(error.contains("the trunk has changed it"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn rollbacks_and_snapshots_work_during_a_move_and_across_it() {
    let cluster = Cluster::steady(1, 4, 1, Durability::Memory);
    let client = shop(&cluster).await;
    run(&client, TABLE).await;
    let before = stamp(&client).await;
    run(
        &client,
        "DELETE FROM t WHERE k > 10; INSERT INTO t VALUES (0, 'u0', 1)",
    )
    .await;
    // The move cannot switch while this transaction uses the table's definition.
    let holder = connect(&cluster, 1, "shop").await.unwrap();
    run(&holder, "BEGIN; CREATE VIEW uses AS TABLE t").await;
    let other = connect(&cluster, 1, "shop").await.unwrap();
    let meanwhile = async {
        until_copying(&other).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
        run(&holder, "ROLLBACK").await;
        let progress = roll_back(&cluster, 1, &before).await;
        assert_eq!(progress.stage, RollbackStage::Done, "{progress:?}");
    };
    tokio::join!(run(&client, SPREAD), meanwhile);
    assert_eq!(sum(&client).await, 5050);

    run(&client, SPREAD).await;
    crate::named_snapshots::create(&client, "spread", None)
        .await
        .unwrap();
    run(&client, HOME).await;
    run(&client, "DELETE FROM t WHERE k > 10").await;
    let then = "SELECT v FROM t AS OF SYSTEM TIME 'spread' WHERE k = 42";
    assert_eq!(query(&client, then).await, "42");
    let progress = roll_back(&cluster, 1, "spread").await;
    assert_eq!(progress.stage, RollbackStage::Done, "{progress:?}");
    assert_eq!(layout(&client, "t").await, "spread");
    assert_eq!(sum(&client).await, 5050);
}
