//! Statements with long lists, which threads parse in pieces.

use kernel_db::node::Durability;
use tokio_postgres::error::ErrorPosition;

use crate::cluster::{Cluster, query, state};

/// 20,000 items, with the number of each in the place of `#`.
fn list(item: &str) -> String {
    Vec::from_iter((0..20_000).map(|n| item.replace('#', &n.to_string()))).join(",\n")
}

/// Statements and their results.
fn cases(numbers: &str) -> Vec<(String, &'static str)> {
    vec![
        (
            "SELECT concat(count(*), max(v), sum(d)) FROM t".into(),
            "20001x140000",
        ),
        (
            format!("SELECT count(*) FROM t WHERE k IN ({})", list("#0")),
            "2000",
        ),
        (
            format!("SELECT count(*) FROM t WHERE k IN ({})", list("2000")),
            "1",
        ),
        (
            format!(
                "SELECT count(*) FROM t WHERE v IN ({})",
                list(r"E'it\'s, (#)'::text")
            ),
            "20000",
        ),
        (
            format!("SELECT k FROM t WHERE k IN ({numbers}) ORDER BY k DESC OFFSET 19999"),
            "0",
        ),
        (
            format!("(SELECT k FROM t WHERE k NOT IN ({numbers}))"),
            "-1",
        ),
        (
            format!("SELECT count(*) FROM t WHERE k NOT IN ({numbers}, NULL)"),
            "0",
        ),
        (
            format!("SELECT (19999, 'a') IN ({})", list("(#, 'a')")),
            "t",
        ),
        (
            format!("SELECT pg_typeof(ARRAY[{numbers}, 0.5])"),
            "numeric[]",
        ),
        (
            format!("SELECT (ARRAY[{}]::text[])[20000][2]", list("[#, -#]")),
            "-19999",
        ),
        (
            format!("SELECT sum(n) FROM (VALUES {}) v (n)", list("(# + 1)")),
            "200010000",
        ),
        (
            format!("SELECT 5 IN ({numbers}) AS b INTO u; TABLE u; DROP TABLE u"),
            "t",
        ),
        (
            format!(
                "UPDATE w SET d = 7 WHERE k IN ({}) RETURNING k",
                list("2000")
            ),
            "2000",
        ),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn long_lists_mean_the_same_as_short_ones() {
    let cluster = Cluster::steady(3, 3, 3, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(
        &client,
        "CREATE TABLE t (k int PRIMARY KEY, v text, d int DEFAULT 7); CREATE VIEW w AS TABLE t",
    )
    .await;
    query(
        &client,
        &format!(
            "INSERT INTO w VALUES {}, (-1, lower('X'), 0)",
            list("(#, 'it''s, (#)', DEFAULT)")
        ),
    )
    .await;
    let numbers = list("#");
    for (begin, end) in [("", ""), ("BEGIN;", "; COMMIT")] {
        for (sql, expected) in &cases(&numbers) {
            assert_eq!(
                query(&client, &format!("{begin}{sql}{end}")).await,
                *expected,
                "{}",
                &sql[..40]
            );
        }
    }
    assert_eq!(
        state(
            &client,
            &format!("DELETE FROM t; VALUES {}, (1, 2)", list("(#)"))
        )
        .await,
        "42601"
    );
    let sql = format!("SELECT 1 IN ({numbers}, 'x', 3)");
    let error = client.batch_execute(&sql).await.unwrap_err();
    let position = ErrorPosition::Original(sql.find('\'').unwrap() as u32 + 1);
    assert_eq!(error.as_db_error().unwrap().position(), Some(&position));

    let prepared = client
        .prepare(&format!(
            "SELECT count(*) FROM t WHERE k IN ({numbers}, $1)"
        ))
        .await
        .unwrap();
    let count = async || {
        client
            .query_one(&prepared, &[&-1])
            .await
            .unwrap()
            .get::<_, i64>(0)
    };
    assert_eq!(count().await, 20_001);
    query(
        &cluster.connect(2).await,
        "TRUNCATE t; INSERT INTO t VALUES (-1), (-2)",
    )
    .await;
    assert_eq!(count().await, 1);
}
