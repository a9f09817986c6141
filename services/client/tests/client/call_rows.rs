//! The lean connection against tokio-postgres: the same values and errors on every engine.

use dbos_client::{Client, Params};
use futures::future::join_all;
use testkit::engines;
use tokio_postgres::types::{FromSql, Type};

/// The type and the binary form of any value.
#[derive(Debug, PartialEq)]
struct Raw(String, Vec<u8>);

impl FromSql<'_> for Raw {
    fn from_sql(of: &Type, raw: &[u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(of.name().into(), raw.to_vec()))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

async fn assert_same_rows(client: &Client, sql: &str, params: Params<'_>) {
    let expected = client.call(1, sql, params).await.unwrap();
    let found = client.call_rows(1, sql, params).await.unwrap();
    assert_eq!(found.len(), expected.len(), "{sql}");
    for (number, row) in expected.iter().enumerate() {
        for column in 0..row.len() {
            let value: Option<Raw> = found.field(number, column).unwrap();
            assert!(value == row.get(column), "{sql}: {number}, {column}");
        }
    }
}

#[tokio::test]
async fn call_rows_gives_the_values_and_errors_of_call() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        let schema = "CREATE TYPE mood AS ENUM ('calm'); CREATE TABLE t (k int4 PRIMARY KEY)";
        client.script(schema).await.unwrap();
        let large = vec![7_u8; 3 << 20];
        let cases: [(&str, Params<'_>); 6] = [
            (
                "SELECT $1::int4, $2::text, NULL::int8",
                &[&1, &None::<&str>],
            ),
            ("SELECT n, 'é' || n FROM generate_series(1, 5000) n", &[]),
            (
                "SELECT $1::bytea, $2::text[]",
                &[&large, &["a", ""].as_slice()],
            ),
            ("SELECT 'calm'::mood", &[]),
            ("SELECT k FROM t WHERE k = 1", &[]),
            ("DELETE FROM t WHERE k = 1", &[]),
        ];
        for (sql, params) in cases {
            assert_same_rows(&client, sql, params).await;
        }
        let faults: [(&str, Params<'_>); 4] = [
            ("SELECT 1 / $1::int4", &[&0]),
            ("SELECT missing FROM t", &[]),
            ("SELECT $1::int4", &[&"text"]),
            ("SELECT $1::int4", &[]),
        ];
        for (sql, params) in faults {
            let expected = client.call(1, sql, params).await.unwrap_err();
            let found = client.call_rows(1, sql, params).await.unwrap_err();
            assert_eq!(found.sqlstate(), expected.sqlstate(), "{sql}");
            assert_eq!(found.class(), expected.class(), "{sql}");
        }

        let insert = async |n: i32| {
            let sql = "INSERT INTO t VALUES ($1) RETURNING k";
            let rows = client.call_rows(1, sql, &[&(n / 2)]).await.ok()?;
            Some(rows.field::<i32>(0, 0).unwrap())
        };
        let pipelined = join_all((0..200).map(insert)).await;
        let inserted = Vec::from_iter(pipelined.into_iter().flatten());
        assert_eq!(inserted, Vec::from_iter(0..100));
    }
}

#[tokio::test]
async fn a_statement_is_prepared_again_when_its_columns_change() {
    const SQL: &str = "UPDATE t SET n = n + 1 WHERE k = 1 RETURNING *";
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        let schema = "CREATE TABLE t (k int4 PRIMARY KEY, n int4); INSERT INTO t VALUES (1, 0)";
        client.script(schema).await.unwrap();
        for round in 0..3 {
            let calls = join_all([(); 3].map(|()| client.call(1, SQL, &[]))).await;
            for rows in calls {
                assert_eq!(rows.unwrap()[0].len(), 2 + round);
            }
            let lean = client.call_rows(1, SQL, &[]).await.unwrap();
            assert_eq!(lean.field::<i32>(0, 1).unwrap() as usize, 4 * (round + 1));
            let read = client.read(1, "SELECT * FROM t WHERE k = 1", &[]).await;
            assert_eq!(read.unwrap()[0].len(), 2 + round);
            let change = format!("ALTER TABLE t ADD COLUMN c{round} int4");
            client.script(&change).await.unwrap();
        }
    }
}
