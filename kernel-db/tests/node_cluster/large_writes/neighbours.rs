//! A large transaction locks what it touches, and readers pass its commit (I12).
//!
//! A statement that must not wait runs while the large transaction cannot end, so a wait ends in
//! its timeout. With small limits, the transaction also escalates and sends chunks before its commit.

use std::cell::Cell;
use std::fs;

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use super::small_limits;
use crate::bulk::beside;
use crate::cluster::{Cluster, SYNC_HANGS, eventually, query, state, until_runs};

const LEVELS: [&str; 2] = ["READ COMMITTED", "SERIALIZABLE"];
const COUNT: &str = "SELECT count(*) FROM t";

fn default_limits(_: &mut NodeConfig) {}

/// Three nodes and three partitions, with a client of each node.
async fn start(
    replicas: u32,
    durability: Durability,
    limits: fn(&mut NodeConfig),
) -> (Cluster, [Client; 3]) {
    let cluster = Cluster::prepare_steady(3, 3, replicas, durability);
    let cluster = cluster.configured(limits).started();
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    // A handover to the preferred node would take a transaction's locks away.
    let preferred = "SELECT count(*) FROM dbos.partitions WHERE leader = partition_id + 1";
    eventually(&first, preferred, |count| count == "3").await;
    let create = "CREATE TABLE t (k int8 PRIMARY KEY, u int8 UNIQUE, v int8 NOT NULL DEFAULT 0)";
    query(&first, create).await;
    let clients = [first, cluster.connect(2).await, cluster.connect(3).await];
    (cluster, clients)
}

/// Inserts the rows whose keys and unique values are `first`, `first + step` and so on.
fn load(first: i64, rows: i64, step: i64) -> String {
    let last = first + (rows - 1) * step;
    format!("INSERT INTO t SELECT g, g FROM generate_series({first}, {last}, {step}) g")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn two_loaders_with_different_keys_both_commit() {
    load_side_by_side(default_limits).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn two_loaders_above_the_limit_of_locks_both_commit() {
    load_side_by_side(small_limits).await;
}

async fn load_side_by_side(limits: fn(&mut NodeConfig)) {
    let (_cluster, [left, right, _]) = start(1, Durability::Memory, limits).await;
    // The right loader's keys lie above the left one's, or between them.
    for (level, offset, step) in [
        (LEVELS[0], 10_000, 1),
        (LEVELS[1], 10_000, 1),
        (LEVELS[0], 1, 2),
    ] {
        for loader in [&left, &right] {
            query(loader, &format!("BEGIN ISOLATION LEVEL {level}")).await;
        }
        for first in (0..10).map(|statement| statement * 1000 * step) {
            query(&left, &load(first, 1000, step)).await;
            query(&right, &load(first + offset, 1000, step)).await;
        }
        tokio::join!(query(&left, "COMMIT"), query(&right, "COMMIT"));
        assert_eq!(query(&left, COUNT).await, "20000");
        for u in ["0", "9999", "10000", "19999"] {
            assert_eq!(
                query(&right, &format!("SELECT k FROM t WHERE u = {u}")).await,
                u
            );
        }
        query(&left, "TRUNCATE t").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn other_rows_are_read_and_written_while_a_large_transaction_is_open() {
    let (_cluster, [large, small, _]) = start(1, Durability::Memory, small_limits).await;
    query(&small, &load(-3, 3, 1)).await;
    for (change, before, after) in [
        (load(1, 10_000, 1).as_str(), "3", "10003"),
        ("UPDATE t SET u = u + 10000 WHERE k > 0", "10003", "10003"),
        ("UPDATE t SET k = k + 10000 WHERE k > 0", "10003", "10003"),
        ("DELETE FROM t WHERE k > 0", "10003", "3"),
    ] {
        query(&large, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
        query(&large, change).await;
        assert_eq!(query(&small, COUNT).await, before, "{change}");
        // One key in each partition, below and above those of the large transaction.
        for k in 1..=3 {
            query(&small, &format!("UPDATE t SET v = v + 1 WHERE k = -{k}")).await;
            let above = 1_000_000 + k;
            query(&small, &format!("INSERT INTO t VALUES ({above}, {above})")).await;
            query(&small, &format!("DELETE FROM t WHERE u = {above}")).await;
        }
        query(&large, "COMMIT").await;
        assert_eq!(query(&small, COUNT).await, after, "{change}");
    }
    assert_eq!(query(&small, "SELECT sum(v) FROM t").await, "12");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn other_rows_are_read_and_written_while_a_large_commit_waits_for_a_disk() {
    let (cluster, [large, small, watcher]) = start(1, Durability::Fsync, default_limits).await;
    // The other rows are in the partitions 0 and 1. The commit waits for partition 2, on node 3.
    query(&small, "INSERT INTO t VALUES (0), (1)").await;
    query(&large, "BEGIN").await;
    query(&large, &load(10, 20_000, 1)).await;
    let logged = "SELECT last_index FROM dbos.replicas WHERE partition_id = 2";
    let before = eventually(&watcher, logged, |index| !index.is_empty()).await;
    let hangs = cluster.dir().join(format!("3.{SYNC_HANGS}"));
    fs::write(&hangs, "").unwrap();
    let is_committed = Cell::new(false);
    let commit = async {
        query(&large, "COMMIT").await;
        is_committed.set(true);
    };
    let meanwhile = async {
        eventually(&watcher, logged, |index| {
            !index.is_empty() && index != before
        })
        .await;
        for round in 0..10 {
            for k in [0, 1] {
                let read = format!("SELECT v FROM t WHERE k = {k}");
                assert_eq!(query(&small, &read).await, round.to_string());
                query(&small, &format!("UPDATE t SET v = v + 1 WHERE k = {k}")).await;
            }
        }
        assert!(!is_committed.get(), "the disk did not hold the commit");
        fs::remove_file(&hangs).unwrap();
    };
    tokio::join!(commit, meanwhile);
    let summary = "SELECT count(*) || ' ' || sum(v) FROM t";
    assert_eq!(query(&small, summary).await, "20002 20");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_reader_sees_all_of_a_large_commit_or_nothing_and_never_goes_back() {
    let (_cluster, [large, one, other]) = start(3, Durability::Memory, default_limits).await;
    query(&large, &load(0, 12_000, 1)).await;
    query(&other, "SET dbos.batches = off").await;
    // Each round deletes the lowest 3,000 rows, adds as many, and sets `v` of all rows.
    for round in 1..=3 {
        let low = round * 3000;
        for statement in [
            "BEGIN",
            &format!("DELETE FROM t WHERE k < {low}"),
            &load(low + 9000, 3000, 1),
            &format!("UPDATE t SET v = {round}"),
        ] {
            query(&large, statement).await;
        }
        // Each query returns the round that it sees, or nothing if it sees a mixture.
        let queries = [
            format!("SELECT v FROM t WHERE k = {low}"),
            "SELECT min(v) FROM t
             HAVING count(*) = 12000 AND max(v) = min(v) AND min(k) = min(v) * 3000"
                .into(),
            format!("SELECT v FROM t WHERE k = {}", low + 8999),
            format!("SELECT v FROM t WHERE u = {}", low + 4000),
        ];
        let newest = Cell::new(round - 1);
        let read_all = async || {
            for (sql, reader) in queries.iter().flat_map(|sql| [(sql, &one), (sql, &other)]) {
                let seen = query(reader, sql).await.parse().unwrap_or(-1);
                assert!(seen >= newest.replace(seen), "round {round}, {sql}: {seen}");
            }
        };
        beside(async { drop(query(&large, "COMMIT").await) }, &read_all).await;
        newest.set(round);
        read_all().await;
    }
}

/// `first` and `second` each insert so many rows. Then `second` inserts a value of `column` that
/// `first` has inserted, waits, and fails only if `first` commits.
async fn collide([first, second, watcher]: &[Client; 3], rows: [i64; 2], column: &str, end: &str) {
    for (client, (low, rows)) in [first, second]
        .into_iter()
        .zip([0, 100_000].into_iter().zip(rows))
    {
        query(client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
        query(client, &load(low, rows, 1)).await;
    }
    let taken = rows[0] / 2;
    let free = if column == "k" { "u" } else { "k" };
    let duplicate = format!("INSERT INTO t ({column}, {free}) VALUES ({taken}, 200000)");
    query(second, "SAVEPOINT s; SET LOCAL lock_timeout = 50").await;
    assert_eq!(
        state(second, &duplicate).await,
        "55P03",
        "{rows:?} {column}"
    );
    query(second, "ROLLBACK TO s").await;
    let (inserted, _) = tokio::join!(second.simple_query(&duplicate), async {
        until_runs(watcher, &duplicate).await;
        query(first, end).await
    });
    query(second, "COMMIT").await;
    let code = inserted
        .err()
        .map(|error| error.code().unwrap().code().to_owned());
    let count: i64 = query(watcher, COUNT).await.parse().unwrap();
    let expected = match end {
        "COMMIT" => (Some("23505"), rows[0]),
        _ => (None, rows[1] + 1),
    };
    assert_eq!(
        (code.as_deref(), count),
        expected,
        "{rows:?} {column} {end}"
    );
    query(watcher, "TRUNCATE t").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_duplicate_is_found_between_two_large_transactions() {
    let (_cluster, clients) = start(1, Durability::Memory, small_limits).await;
    for (column, end) in [("u", "COMMIT"), ("k", "COMMIT"), ("u", "ROLLBACK")] {
        collide(&clients, [10_000, 10_000], column, end).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_duplicate_is_found_between_a_large_and_a_small_transaction() {
    let (_cluster, clients) = start(1, Durability::Memory, small_limits).await;
    for rows in [[10_000, 1], [1, 10_000]] {
        for (column, end) in [("u", "COMMIT"), ("k", "COMMIT"), ("u", "ROLLBACK")] {
            collide(&clients, rows, column, end).await;
        }
    }
    // The duplicate is in the middle of a large statement, and the small transaction has ended.
    let [small, large, _] = &clients;
    query(small, "INSERT INTO t VALUES (-1, 7000)").await;
    assert_eq!(state(large, &load(0, 10_000, 1)).await, "23505");
    assert_eq!(query(small, COUNT).await, "1");
}
