//! Index expressions and policies mean the same under every session's settings.

use kernel_db::node::Durability;

use crate::cluster::{Cluster, query, state};
use crate::commit_path::ready;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_index_that_prints_values_finds_the_rows_of_every_output_style() {
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory).started();
    let client = ready(&cluster).await;
    for (of, value, other) in [
        ("interval", "'1 day'", "SET IntervalStyle = iso_8601"),
        ("bytea", "'abc'", "SET bytea_output = escape"),
    ] {
        let setup = format!(
            "CREATE TABLE t (k int PRIMARY KEY, n int, v {of});
             CREATE UNIQUE INDEX printed ON t ((v::text), n);
             INSERT INTO t VALUES (1, 1, {value}); {other}; INSERT INTO t VALUES (2, 2, {value})"
        );
        for statement in setup.split(';') {
            query(&client, statement).await;
        }
        let count = format!("SELECT count(*) FROM t WHERE v::text = {value}::{of}::text");
        let duplicate = format!("INSERT INTO t VALUES (3, 1, {value})");
        assert_eq!(query(&client, &count).await, "2");
        assert_eq!(state(&client, &duplicate).await, "23505");
        query(&client, "RESET ALL").await;
        assert_eq!(query(&client, &count).await, "2");
        let plan = client.query("EXPLAIN SELECT k FROM t WHERE v::text = 'a'", &[]);
        let plan = plan.await.unwrap();
        assert!(
            plan.iter()
                .any(|row| row.get::<_, &str>(0).contains("printed"))
        );
        query(&client, "DROP TABLE t").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_enum_hides_a_newer_built_in_type_except_in_stored_text() {
    let cluster = Cluster::prepare_steady(1, 1, 1, Durability::Memory).started();
    let client = ready(&cluster).await;
    let setup = "
        CREATE ROLE ann; CREATE SCHEMA ann AUTHORIZATION ann;
        CREATE TABLE t (host text PRIMARY KEY); INSERT INTO t VALUES ('10.0.0.1'), ('10.0.0.9');
        CREATE POLICY low ON t USING (host::inet < inet '10.0.0.5');
        CREATE VIEW v AS SELECT max(host::inet) AS top FROM t;
        ALTER TABLE t ENABLE ROW LEVEL SECURITY; GRANT SELECT ON t, v TO ann;
        SET ROLE ann; SET search_path = ann, public;
        CREATE TYPE inet AS ENUM ('a', '10.0.0.9', '10.0.0.5', '10.0.0.1')";
    for statement in setup.split(';') {
        query(&client, statement).await;
    }
    assert_eq!(query(&client, "SELECT 'a'::ann.inet").await, "a");
    assert_eq!(query(&client, "SELECT max(host) FROM t").await, "10.0.0.1");
    assert_eq!(query(&client, "SELECT top FROM v").await, "10.0.0.9");
}
