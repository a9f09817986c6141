//! An error points at the same character of the client's text as on PostgreSQL.

use tokio_postgres::Client;
use tokio_postgres::error::ErrorPosition;

use crate::server;

const STATEMENTS: &[&str] = &[
    "SELEC 1",
    "SELECT 1 +",
    "SELECT (1",
    "SELECT 1)",
    "SELECT a FROM t WHERE a = = 1",
    "SELECT a FROM t ORDER a",
    "INSERT INTO t VALUES (1, 'x'",
    "EXPLAIN SELECT a FROM t WHERE",
    "SELECT 'open",
    "SELECT \"open",
    "SELECT $$open",
    "SELECT 1 /* open",
    "/* open",
    "SELECT 1; /* open /* nested */",
    "SELECT 12abc",
    "SELECT nothing FROM t",
    "SELECT 'é', 'ü',\n  t.nothing FROM t",
    "SELECT x.a FROM t",
    "SELECT x.* FROM t",
    "SELECT a FROM t, t u",
    "SELECT * FROM nowhere",
    "SELECT * FROM t JOIN public.nowhere ON true",
    "SELECT a FROM t ORDER BY nothing",
    "SELECT a FROM t ORDER BY 3",
    "SELECT a FROM t GROUP BY 3",
    "SELECT t.b, count(*) FROM t",
    "SELECT a FROM t WHERE count(*) > 1",
    "SELECT a FROM t WHERE a",
    "INSERT INTO nowhere VALUES (1)",
    "INSERT INTO t (a, nothing) VALUES (1, 2)",
    "UPDATE t SET nothing = 1",
    "UPDATE t SET a = b",
    "DELETE FROM t WHERE nothing",
    "SELECT 1, nothing(a) FROM t",
    "SELECT lower(a) FROM t",
    "SELECT * FROM nothing(1)",
    "SELECT * FROM unnest(1)",
    "SELECT a + b FROM t",
    "SELECT a FROM t WHERE b = (a + 1)",
    "SELECT a FROM t WHERE b != -a::int8",
    "SELECT a FROM t WHERE a LIKE 'x'",
    "SELECT a FROM t WHERE a IN (b, b)",
    "SELECT a FROM t WHERE a = ANY (ARRAY[b])",
    "SELECT - b FROM t",
    "SELECT 1::nothing",
    "SELECT CAST(a AS nothing[]) FROM t",
    "CREATE TABLE u (a int, b nothing)",
    "SELECT 'x'::int",
    "SELECT a FROM t WHERE a = 'x'",
    "SELECT a FROM t WHERE 'x' < a",
    "SELECT a FROM t WHERE b = 'x' AND a IN (1, 'x')",
    "SELECT coalesce(a, 'x'), date '2026-13-01' FROM t",
    "SELECT date '2026-13-01'",
    "SELECT '{'::jsonb",
    "SELECT 1 UNION SELECT 'x'",
    "INSERT INTO t VALUES ('99999999999', 'x')",
    "SELECT 1; SELECT 'é'; SELECT nothing",
    "SELECT 1;\n-- comment\nSELECT 2 +; SELECT 3",
    "SET application_name = 'x'; SELECT 1 FROM nowhere",
];

/// The SQLSTATE and position of the error that `sql` ends with.
async fn error_of(client: &Client, sql: &str) -> Option<(String, Option<u32>)> {
    let error = client.batch_execute(sql).await.err()?;
    let error = error.as_db_error().expect("the server lives");
    let position = match error.position() {
        Some(ErrorPosition::Original(position)) => Some(*position),
        _ => None,
    };
    Some((error.code().code().to_string(), position))
}

#[tokio::test]
async fn errors_have_the_position_that_postgresql_reports() {
    let postgres = testkit::postgres(&[]);
    let (node, oracle) = (
        server::start(1).await,
        testkit::sql::connect(&postgres.url()).await,
    );
    for client in [&node.client, &oracle] {
        client
            .batch_execute("CREATE TABLE t (a int PRIMARY KEY, b text)")
            .await
            .unwrap();
    }
    let mut differences = Vec::new();
    for sql in STATEMENTS {
        let (found, wanted) = (
            error_of(&node.client, sql).await,
            error_of(&oracle, sql).await,
        );
        assert!(matches!(wanted, Some((_, Some(_)))), "{sql}: {wanted:?}");
        if found != wanted {
            differences.push(format!("{sql}: {found:?}, on PostgreSQL {wanted:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
