//! Transaction blocks whose statements run on a thread of their own.

use std::time::Duration;

use kernel_db::node::Durability;

use crate::cluster::{Cluster, query, state};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn after_a_statement_that_was_given_up_a_block_commits_all_or_nothing() {
    let cluster = Cluster::start(1, 2, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (id int8 PRIMARY KEY)").await;
    for sql in [
        "BEGIN",
        "INSERT INTO t VALUES (1), (2)",
        "SAVEPOINT a",
        "SET statement_timeout = 300",
    ] {
        query(&client, sql).await;
    }
    let long = "SELECT count(*) FROM generate_series(1, 1000000000) g WHERE g < 0";
    assert_eq!(state(&client, long).await, "57014");
    query(&client, "ROLLBACK TO a").await;
    let committed = client.simple_query("COMMIT").await;
    let rows = query(&client, "SELECT count(*) FROM t").await;
    match committed {
        Ok(_) => assert_eq!(rows, "2"),
        Err(error) => {
            assert_eq!(error.code().unwrap().code(), "40001");
            assert_eq!(rows, "0");
        }
    }
}

/// READ COMMITTED runs a statement again that met a newer row, though its body may have caught the error.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_run_again_is_written_once() {
    let cluster = Cluster::start(1, 2, 1, Durability::Memory);
    let [first, second] = [cluster.connect(1).await, cluster.connect(1).await];
    cluster.ready(&first).await;
    for sql in [
        "CREATE TABLE t (id int8 PRIMARY KEY, n int8)",
        "INSERT INTO t SELECT g, 0 FROM generate_series(1, 40) g",
        // So many rows, one after the other, that a thread takes it over.
        "CREATE FUNCTION add_to_all() RETURNS int8 LANGUAGE plpgsql AS $$
        BEGIN
            FOR i IN 1..39 LOOP
                UPDATE t SET n = n + 1 WHERE id = i;
            END LOOP;
            BEGIN
                UPDATE t SET n = n + 1 WHERE id = 40;
            EXCEPTION WHEN OTHERS THEN
                RETURN -1;
            END;
            RETURN 1;
        END $$",
        "BEGIN ISOLATION LEVEL READ COMMITTED",
        "SELECT count(*) FROM t",
    ] {
        query(&first, sql).await;
    }
    for sql in ["BEGIN", "UPDATE t SET n = 10 WHERE id = 40"] {
        query(&second, sql).await;
    }
    let commits = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        query(&second, "COMMIT").await;
    };
    let (told, ()) = tokio::join!(query(&first, "SELECT add_to_all()"), commits);
    query(&first, "COMMIT").await;
    let rows = query(&first, "SELECT count(*) FROM t WHERE n = 1").await;
    assert_eq!(rows, "39");
    let last = query(&first, "SELECT n FROM t WHERE id = 40").await;
    let added = if told == "1" { "11" } else { "10" };
    assert_eq!(last, added);
}

/// Many keys are locked page by page: who meets a lock in a late page holds the earlier ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_update_waits_for_its_last_row_and_loses_no_change() {
    let cluster = Cluster::start(1, 2, 1, Durability::Memory);
    let [large, small] = [cluster.connect(1).await, cluster.connect(1).await];
    cluster.ready(&large).await;
    query(
        &large,
        "CREATE TABLE t (p int4, k int4, n int8, PRIMARY KEY (p, k))",
    )
    .await;
    query(
        &large,
        "INSERT INTO t SELECT 0, g, g FROM generate_series(1, 7000) g",
    )
    .await;
    for sql in ["BEGIN", "UPDATE t SET n = n + 10 WHERE p = 0 AND k = 7000"] {
        query(&small, sql).await;
    }
    let commits = async {
        // For the large one to come to that row; if it is slower, the result must be the same.
        tokio::time::sleep(Duration::from_millis(500)).await;
        query(&small, "COMMIT").await;
    };
    query(&large, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    tokio::join!(query(&large, "UPDATE t SET n = n + 1 WHERE p = 0"), commits);
    query(&large, "COMMIT").await;
    assert_eq!(
        query(&large, "SELECT n FROM t WHERE n <> k + 1").await,
        "7011"
    );
}
