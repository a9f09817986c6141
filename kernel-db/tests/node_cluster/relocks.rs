//! READ COMMITTED transactions whose partition changes its leader.

use kernel_db::node::Durability;

use crate::cluster::{Cluster, eventually, query, state};

/// The statements before the failover, those after it, and their SQLSTATE if they fail.
const CASES: [(&str, &str, Option<&str>); 7] = [
    ("UPDATE t SET v = v + 1 WHERE k = 1", "COMMIT", None),
    (
        "SELECT v FROM t WHERE k = 2 FOR UPDATE",
        "UPDATE t SET v = v + 1 WHERE k = 3; UPDATE t SET v = v + 1 WHERE k = 2; COMMIT",
        None,
    ),
    (
        "INSERT INTO u VALUES (1, 'a') ON CONFLICT (k) DO UPDATE SET name = 'b' RETURNING name",
        "COMMIT",
        None,
    ),
    // Another transaction changes the row, or takes the key, after the failover.
    (
        "UPDATE t SET v = v + 1 WHERE k = 4",
        "COMMIT",
        Some("40001"),
    ),
    ("INSERT INTO u VALUES (2, 'taken')", "COMMIT", Some("40001")),
    // The lock may have guarded the other row.
    (
        "UPDATE t SET v = v + 1 WHERE k = 5; SELECT v FROM t WHERE k = 6",
        "COMMIT",
        Some("40001"),
    ),
    ("INSERT INTO heap VALUES (1)", "COMMIT", Some("40001")),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_goes_on_if_it_has_relied_only_on_locked_rows_that_are_unchanged() {
    let mut cluster = Cluster::start(3, 1, 3, Durability::Memory);
    let first = cluster.connect(1).await;
    cluster.ready(&first).await;
    let tables = "CREATE TABLE t (k int PRIMARY KEY, v int);
                  CREATE TABLE u (k int PRIMARY KEY, name text UNIQUE);
                  CREATE TABLE heap (v int);
                  INSERT INTO t SELECT g, 0 FROM generate_series(1, 6) g";
    query(&first, tables).await;
    let victim = cluster.leader(&first, 0).await;
    let survivor = victim % 3 + 1;
    let mut clients = Vec::new();
    for (before, ..) in CASES {
        let client = cluster.connect(survivor).await;
        query(&client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
        query(&client, before).await;
        clients.push(client);
    }
    cluster.kill(victim);
    let other = cluster.connect(survivor).await;
    let change = "UPDATE t SET v = 40 WHERE k = 4 RETURNING v";
    eventually(&other, change, |v| v == "40").await;
    query(&other, "INSERT INTO u VALUES (3, 'taken')").await;
    for (client, (before, after, failure)) in clients.iter().zip(CASES) {
        match failure {
            Some(failure) => assert_eq!(state(client, after).await, failure, "{before}"),
            None => drop(query(client, after).await),
        }
    }
    let values = "SELECT string_agg(v::text, ' ' ORDER BY k) FROM t";
    assert_eq!(query(&other, values).await, "1 1 1 40 0 0");
    let names = "SELECT string_agg(k || name, ' ' ORDER BY k) FROM u";
    assert_eq!(query(&other, names).await, "1a 3taken");
}
