//! The column cache gives the rows of each snapshot while the tables, the schema and the leaders change.

use std::cell::Cell;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio_postgres::Client;

use super::{queries, result, shop};
use crate::cluster::{query, stamp};
use crate::purge::Purge;

/// Reads every column of the two large tables.
const PICTURE: &str = "SELECT \
    (SELECT sum(hashtext(concat_ws('/', sale, line, good, amount, loose, sent, gift))) FROM item), \
    (SELECT sum(hashtext(concat_ws('/', id, buyer, day, state, note, rate))) FROM sale)";
/// The first queries read one table each. A join past the cache would take a request for each row.
const GROUP_QUERIES: usize = 9;
/// A transaction reads the tables that it has written row by row, past the cache.
const WRITE_ALL: &str = "SAVEPOINT s; INSERT INTO item VALUES (-1, -1); INSERT INTO sale VALUES (-1); \
    INSERT INTO buyer VALUES (-1); INSERT INTO land VALUES (-1); ROLLBACK TO s";

fn change(random: &mut StdRng) -> String {
    let (at, n) = (random.random_range(1..3100), random.random_range(1..40));
    match random.random_range(0..12) {
        0..3 => format!("UPDATE item SET amount = amount + {n}, loose = {n}.5 WHERE sale = {at}"),
        3..5 => format!("DELETE FROM item WHERE sale BETWEEN {at} AND {at} + {n} / 8"),
        5..7 => format!(
            "INSERT INTO item (sale, line, good, amount) SELECT {at} + g, {n}, g, g \
             FROM generate_series(1, 5) g ON CONFLICT DO NOTHING"
        ),
        7..9 => format!("UPDATE sale SET note = repeat('n', {n}), rate = NULL WHERE id = {at}"),
        9 => format!(
            "UPDATE sale SET buyer = {n} WHERE id = {at}; UPDATE item SET good = NULL WHERE sale = {at} + 1"
        ),
        10 => {
            format!("UPDATE item SET gift = NOT gift WHERE sale BETWEEN {at} AND {at} + 10 * {n}")
        }
        _ => format!("UPDATE buyer SET credit = credit + {n} WHERE id = {at} % 400"),
    }
}

/// Runs the queries through the cache and past it, at one snapshot.
async fn compare(client: &Client, queries: &[&str]) {
    query(client, "BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    query(client, "SET LOCAL dbos.batches = on").await;
    let mut cached = Vec::new();
    for sql in queries {
        cached.push(result(client, sql).await);
    }
    query(client, "SET LOCAL dbos.batches = off").await;
    client.batch_execute(WRITE_ALL).await.unwrap();
    for (sql, cached) in queries.iter().zip(cached) {
        assert!(cached.is_ok(), "{sql}: {cached:?}");
        assert_eq!(cached, result(client, sql).await, "{sql}");
    }
    query(client, "ROLLBACK").await;
}

/// Compares `rounds` times while another connection writes.
async fn compare_under_writes((reader, writer): (&Client, &Client), seed: u64, rounds: usize) {
    let is_done = Cell::new(false);
    let write = async {
        let mut random = StdRng::seed_from_u64(seed);
        while !is_done.get() {
            writer.batch_execute(&change(&mut random)).await.unwrap();
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    let read = async {
        let (mut random, all) = (
            StdRng::seed_from_u64(!seed),
            Vec::from_iter(queries().take(GROUP_QUERIES)),
        );
        for _ in 0..rounds {
            let other = all[random.random_range(0..all.len())];
            let top = "SELECT * FROM item WHERE line > 1 ORDER BY amount DESC, sale, line LIMIT 5";
            compare(reader, &[PICTURE, other, top]).await;
        }
        is_done.set(true);
    };
    tokio::join!(write, read);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cached_and_uncached_answers_agree_under_writes_schema_changes_and_a_failover() {
    let (mut cluster, reader) = shop((3, 3), |_| {}).await;
    let writer = cluster.connect(2).await;
    let changes = [
        "ALTER TABLE item DROP COLUMN gift, ADD COLUMN gift bool DEFAULT true",
        "ALTER TABLE item ALTER COLUMN amount TYPE numeric(12, 3)",
    ];
    for (seed, change) in (0..).zip(changes) {
        compare_under_writes((&reader, &writer), seed, 3).await;
        query(&writer, change).await;
    }
    // `dbos forget` changes rows, and then purges their history.
    query(&writer, "UPDATE sale SET note = NULL WHERE buyer = 7").await;
    Purge::begin(&writer).await.complete().await;
    compare(&reader, &[PICTURE]).await;
    cluster.kill(3);
    for partition in 0..4 {
        let write = format!("UPDATE sale SET rate = 9 WHERE id = {partition} + 4 RETURNING id");
        testkit::sql::eventually(&writer, &write, |id| !id.is_empty()).await;
    }
    compare_under_writes((&reader, &writer), 9, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_cache_serves_earlier_snapshots_and_forgets_what_is_purged() {
    for bytes in [1 << 30, 200 << 10, 0] {
        let (_cluster, client) = shop((1, 1), |config| config.column_cache_bytes = bytes).await;
        let (mut random, mut history) = (StdRng::seed_from_u64(bytes), Vec::new());
        let total = "SELECT count(*), sum(amount), sum(good), count(gift) FROM item";
        for _ in 0..10 {
            let at = stamp(&client).await;
            history.push((at, result(&client, total).await.unwrap()));
            client.batch_execute(&change(&mut random)).await.unwrap();
        }
        let as_of = |at: &str| format!("{total} AS OF SYSTEM TIME {at}");
        for (at, then) in history.iter().rev().chain(&history) {
            assert_eq!(result(&client, &as_of(at)).await.as_ref(), Ok(then));
        }
        query(&client, "DELETE FROM item WHERE sale = 77").await;
        Purge::begin(&client).await.complete().await;
        let earlier = result(&client, &as_of(&history[9].0)).await;
        assert_eq!(earlier, Err("72000".to_string()));
        compare(&client, &[PICTURE, total]).await;
    }
}
