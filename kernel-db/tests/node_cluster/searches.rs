//! Searches through GIN indexes that stay on the event loop, and long index builds.

use kernel_db::node::Durability;

use crate::cluster::{Cluster, query};
use crate::commit_path::ready;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_repeated_search_follows_its_operand_its_rows_and_the_schema() {
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory).started();
    let client = ready(&cluster).await;
    for statement in [
        "CREATE TABLE t (k int PRIMARY KEY, tags int[])",
        "INSERT INTO t SELECT g, ARRAY[-1, g % 500] FROM generate_series(1, 5000) g",
        "CREATE INDEX tagged ON t USING gin (tags)",
    ] {
        query(&client, statement).await;
    }
    let search = client.prepare("SELECT count(*) FROM t WHERE tags @> ARRAY[$1::int]");
    let search = search.await.unwrap();
    for (change, tag, expected) in [
        ("SELECT 1", -1, 5000),
        ("DELETE FROM t WHERE k = 7", 7, 9),
        ("REINDEX INDEX tagged", 7, 9),
        ("DROP INDEX tagged", 8, 10),
    ] {
        let count =
            async |tag: i32| -> i64 { client.query_one(&search, &[&tag]).await.unwrap().get(0) };
        for _ in 0..5 {
            assert_eq!(count(3).await, 10);
        }
        client.batch_execute(change).await.unwrap();
        assert_eq!(count(tag).await, expected, "{change}");
    }
}

/// The key sleeps, so the build lasts longer than an abandoned one waits.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_long_index_build_has_no_second_builder() {
    let cluster = Cluster::prepare_steady(1, 1, 1, Durability::Memory).started();
    let client = ready(&cluster).await;
    for statement in [
        "CREATE TABLE t (k int PRIMARY KEY)",
        "INSERT INTO t SELECT generate_series(1, 10000)",
        "CREATE FUNCTION slow(k int) RETURNS int IMMUTABLE LANGUAGE plpgsql
         AS 'BEGIN IF k = 1 THEN PERFORM pg_sleep(14); END IF; RETURN k; END'",
        "CREATE INDEX ON t (slow(k))",
    ] {
        client.batch_execute(statement).await.unwrap();
    }
    assert!(!cluster.logs().contains("abandoned index"));
}
