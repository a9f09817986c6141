//! COPY FROM of several batches stores what INSERT stores, whichever way its rows take.

use std::ops::Range;

use bytes::Bytes;
use futures::SinkExt;
use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, query};
use crate::pushdown::{long_timeout, rows};

const ROWS: u64 = 5000;
/// The values of [`lines`].
const SAME_ROWS: &str = "SELECT g, 'v' || g % 97, g * 0.125, 'c', \
     timestamptz '2024-03-01 10:00' + g % 60 * interval '1 minute', 'ok'::mood, nullif(g % 3, 0) \
     FROM generate_series(1, 5000) g";
const NAMES: &str = "k, v, n, c, at, m, p";
const TYPES: &str =
    "k int8, v varchar(5), n numeric(8, 2), c char(3), at timestamptz, m mood, p int";

async fn start() -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(2, 3, 1, Durability::Memory);
    let cluster = cluster.configured(long_timeout).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let schema = "CREATE TYPE mood AS ENUM ('sad', 'ok');
                  CREATE TABLE parent (k int PRIMARY KEY); INSERT INTO parent VALUES (1), (2)";
    query(&client, schema).await;
    query(&client, "SET TIME ZONE 'Asia/Tokyo'").await;
    (cluster, client)
}

fn lines(keys: Range<u64>) -> String {
    let line = |k: u64| {
        let (n, parent) = (k as f64 * 0.125, ["", "1", "2"][k as usize % 3]);
        format!(
            "{k},\"v{}\",{n},c,2024-03-01 10:{:02},ok,{parent}\n",
            k % 97,
            k % 60
        )
    };
    keys.map(line).collect()
}

/// The number of rows, or the SQLSTATE and the context. `between` runs after the first part.
async fn copy(
    client: &Client,
    parts: [String; 2],
    between: impl Future<Output = ()>,
) -> Result<u64, String> {
    let sql = format!("COPY t ({NAMES}) FROM STDIN (FORMAT csv)");
    let mut sink = std::pin::pin!(client.copy_in(&sql).await.unwrap());
    let [first, second] = parts.map(Bytes::from);
    sink.send(first).await.unwrap();
    between.await;
    sink.send(second).await.unwrap();
    sink.finish().await.map_err(|error| {
        let error = error.as_db_error().unwrap();
        format!("{} {}", error.code().code(), error.where_().unwrap_or(""))
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_kind_of_table_gets_the_rows_that_insert_writes() {
    let (_cluster, client) = start().await;
    for (more, then) in [
        (", PRIMARY KEY (k)", ""),
        ("", ""),
        ("", "CREATE INDEX ON @ (p)"),
        (", gone int", "ALTER TABLE @ DROP gone"),
        (
            ", gone int, PRIMARY KEY (v, k)",
            "ALTER TABLE @ DROP gone; CREATE INDEX ON @ (p)",
        ),
        (
            ", PRIMARY KEY (v, k), UNIQUE (k), FOREIGN KEY (p) REFERENCES parent",
            "",
        ),
        (
            ", PRIMARY KEY (k), d int DEFAULT 7, g int8 GENERATED ALWAYS AS (k + d) STORED",
            "",
        ),
        (
            ", PRIMARY KEY (k), s serial",
            "CREATE INDEX ON @ (upper(v)) WHERE p = 1",
        ),
    ] {
        for table in ["t", "inserted"] {
            let then = then.replace('@', table);
            query(
                &client,
                &format!("CREATE TABLE {table} ({TYPES}{more}); {then}"),
            )
            .await;
        }
        let data = [lines(1..ROWS + 1), String::new()];
        assert_eq!(copy(&client, data, async {}).await, Ok(ROWS), "{more}");
        query(
            &client,
            &format!("INSERT INTO inserted ({NAMES}) {SAME_ROWS}"),
        )
        .await;
        for filter in ["true", "p = 1 AND upper(v) = 'V5'", "k = 4999"] {
            let all = |table| format!("SELECT r::text FROM {table} r WHERE {filter} ORDER BY k");
            let expected = rows(&client, &all("inserted")).await.unwrap();
            assert!(!expected.is_empty());
            assert!(
                rows(&client, &all("t")).await.unwrap() == expected,
                "{more}: {filter}"
            );
        }
        // These find each row and each entry where the load has put it.
        query(
            &client,
            "UPDATE t SET p = 2 WHERE p = 1; DELETE FROM t WHERE p = 2",
        )
        .await;
        assert_eq!(query(&client, "SELECT count(*) FROM t").await, "1666");
        query(&client, "DROP TABLE t, inserted").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_first_bad_row_is_named_and_nothing_is_loaded() {
    let (_cluster, client) = start().await;
    let rules = "PRIMARY KEY (k), UNIQUE (n), CHECK (k > 0), FOREIGN KEY (p) REFERENCES parent";
    query(&client, &format!("CREATE TABLE t ({TYPES}, {rules})")).await;
    for (bad, expected) in [
        ("7,,,,,,", "23505 COPY t, line 3001"),
        ("2999,,,,,,", "23505 COPY t, line 3001"),
        ("9000,,1,,,,", "23505 COPY t, line 3001"),
        ("0,,,,,,", "23514 COPY t, line 3001"),
        (",,,,,,", "23502 COPY t, line 3001, column k"),
        ("9000,,,,,,5", "23503 COPY t, line 3001"),
        ("9000,too long,,,,,", "22001 COPY t, line 3001, column v"),
        ("9000,,x,,,,", "22P02 COPY t, line 3001, column n: \"x\""),
        ("9000,", "22P04 COPY t, line 3001: \"9000,\""),
    ] {
        // Threads meet the later errors before the first one is inserted.
        let rest = format!("{bad}\n{}x,,,,,,\n\"", lines(3001..4500));
        let failed = copy(&client, [lines(1..3001), rest], async {}).await;
        assert_eq!(failed, Err(expected.to_string()));
    }
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_load_follows_a_schema_change_after_its_start() {
    let (cluster, client) = start().await;
    let other = cluster.connect(1).await;
    query(
        &client,
        &format!("CREATE TABLE t ({TYPES}, PRIMARY KEY (k))"),
    )
    .await;
    let change = "CREATE INDEX ON t (p); ALTER TABLE t ADD d int DEFAULT 7, \
                  ADD CHECK (k < 6000); ALTER TABLE t SET (dbos.provenance = 'write_data')";
    let data = [String::new(), lines(1..9000)];
    let failed = copy(&client, data, async { drop(query(&other, change).await) }).await;
    assert_eq!(failed, Err("23514 COPY t, line 6000".to_string()));

    let change = async { drop(query(&other, "CREATE INDEX ON t (v)").await) };
    assert_eq!(
        copy(&client, [String::new(), lines(1..6000)], change).await,
        Ok(5999)
    );
    let counts = "SELECT sum(d) FROM t WHERE p = 1 UNION ALL SELECT count(*) FROM t WHERE v = 'v0' \
                  UNION ALL SELECT count(*) FROM dbos.provenance_events WHERE kind = 'insert'";
    assert_eq!(
        rows(&client, counts).await.unwrap(),
        ["14000", "61", "5999"]
    );
}
