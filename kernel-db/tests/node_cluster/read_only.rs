//! Connections that start with `default_transaction_read_only=on`.

use kernel_db::node::Durability;
use testkit::raw::{self, kinds, sqlstate};

use crate::cluster::{Cluster, query};

const WRITES: [&str; 18] = [
    "INSERT INTO t VALUES (11, 11)",
    "WITH gone AS (DELETE FROM t RETURNING k) TABLE gone",
    "MERGE INTO t USING (SELECT 1 AS k) n ON t.k = n.k WHEN MATCHED THEN DELETE",
    "DO $$ BEGIN DELETE FROM t; END $$",
    "DO $$ BEGIN PERFORM set_config('default_transaction_read_only', 'off', false);
        EXECUTE 'DELETE FROM t'; END $$",
    "SELECT add_anyway()",
    "SELECT set_config('default_transaction_read_only', 'off', false), add_if(true)",
    "SELECT run('DELETE FROM t RETURNING k')",
    "SELECT run('DROP VIEW summary')",
    "EXPLAIN ANALYZE UPDATE t SET v = 0",
    "EXPLAIN ANALYZE SELECT add_if(true)",
    "COPY t FROM STDIN",
    "COPY (DELETE FROM t RETURNING k) TO STDOUT",
    "DECLARE c CURSOR WITH HOLD FOR SELECT add_if(true)",
    "SELECT nextval('s')",
    "SELECT setval('s', 7)",
    "TRUNCATE t",
    "CREATE TABLE u AS TABLE t",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_single_statement_can_write() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let writer = cluster.connect(1).await;
    cluster.ready(&writer).await;
    query(&writer, include_str!("as_of.sql")).await;
    let pairs = [
        ("user", "dbos"),
        ("options", "-c default_transaction_read_only=on"),
    ];
    let mut raw = raw::Client::connect_with(cluster.address(1).port(), &pairs);
    for sql in WRITES {
        let replies = raw.run(sql).sync().ask();
        assert!(kinds(&replies).contains('E'), "{sql} succeeded");
        assert_eq!(sqlstate(&replies), "25006", "{sql}");
    }
    // The read-only transaction around it rules this one out.
    let replies = raw.run("CREATE DATABASE d").sync().ask();
    assert_eq!(sqlstate(&replies), "25001");
    for several in [
        "SET default_transaction_read_only = off; DELETE FROM t",
        "BEGIN READ WRITE; DELETE FROM t; COMMIT",
    ] {
        assert_eq!(sqlstate(&raw.parse("", several).sync().ask()), "42601");
    }

    // A function that only read when the statement was prepared.
    raw.parse("early", "SELECT key_of(1)").sync().ask();
    let replace = "CREATE OR REPLACE FUNCTION key_of(n int4) RETURNS int4 LANGUAGE sql
        AS 'DELETE FROM t WHERE k = n RETURNING k'";
    query(&writer, replace).await;
    raw.bind("", "early", (0, 0), &[]).execute("", 0).sync();
    assert_eq!(sqlstate(&raw.ask()), "25006");

    assert_eq!(query(&writer, "TABLE summary").await, "55");
    assert_eq!(query(&writer, "SELECT nextval('s')").await, "1");
}
