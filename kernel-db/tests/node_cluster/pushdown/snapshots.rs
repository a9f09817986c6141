//! All slices of a scan read one snapshot.

use std::cell::Cell;

use tokio_postgres::Client;

use super::{cluster, rows};
use crate::cluster::{query, stamp};

/// Each partition needs more than one slice.
async fn create_accounts(client: &Client) {
    query(client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    let fill = "INSERT INTO t SELECT g, 100 FROM generate_series(1, 6000) g";
    query(client, fill).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_scan_as_of_a_time_sees_the_rows_of_that_time() {
    let (_cluster, client) = cluster(|_| {}).await;
    create_accounts(&client).await;
    let queries = [
        "SELECT v, count(*), sum(k) FROM t @ GROUP BY v",
        "SELECT k, v FROM t @ WHERE k % 7 = 0",
        "SELECT k FROM t @ ORDER BY v DESC, k DESC LIMIT 5",
    ];
    let mut history = Vec::new();
    for change in [
        "UPDATE t SET v = k % 10 WHERE k % 3 = 0",
        "DELETE FROM t WHERE k > 500",
        "INSERT INTO t SELECT g, 200 FROM generate_series(5000, 7000) g",
    ] {
        let as_of = format!("AS OF SYSTEM TIME {}", stamp(&client).await);
        for sql in queries {
            let current = rows(&client, &sql.replace('@', "")).await.unwrap();
            history.push((sql.replace('@', &as_of), current));
        }
        query(&client, change).await;
    }
    assert_eq!(history[0].1, ["100|6000|18003000"]);
    for (sql, expected) in history {
        assert_eq!(rows(&client, &sql).await, Ok(expected), "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_scan_sees_no_part_of_a_concurrent_transaction() {
    const ROUNDS_MIN: i32 = 20;
    let (cluster, reader) = cluster(|_| {}).await;
    let writer = cluster.connect(2).await;
    create_accounts(&reader).await;
    let (writes, reads) = (Cell::new(0), Cell::new(0));
    let goes_on = || writes.get().min(reads.get()) < ROUNDS_MIN;
    let write = async {
        while goes_on() {
            // Moves money between partitions, and a row from one end of the table to the other.
            let n = writes.get() % 1000 + 1;
            let transaction = format!(
                "UPDATE t SET v = v + CASE WHEN k < 4000 THEN 7 ELSE -7 END
                 WHERE k IN (2000 + {n}, 4300 + {n});
                 UPDATE t SET k = 10000 - k WHERE k IN ({n}, 10000 - {n})"
            );
            writer.batch_execute(&transaction).await.unwrap();
            writes.set(writes.get() + 1);
        }
    };
    let read = async {
        while goes_on() {
            for sql in [
                "SELECT count(*), sum(v) FROM t",
                "SELECT count(*), sum(v::float8) FROM t WHERE k % 1 = 0",
            ] {
                assert_eq!(rows(&reader, sql).await.unwrap(), ["6000|600000"], "{sql}");
            }
            reads.set(reads.get() + 1);
        }
    };
    tokio::join!(write, read);
}
