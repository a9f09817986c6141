//! A query gives the same result with pushdown, without it, and on PostgreSQL.

use tokio_postgres::Client;

use super::{cluster, pushed_down, rows};
use crate::cluster::{query, state};

async fn load(client: &Client) {
    for script in include_str!("tables.sql").split("\n\n") {
        client.batch_execute(script).await.unwrap();
    }
    query(client, "SET TimeZone = 'Asia/Tokyo'").await;
}

/// A transaction reads all rows of the tables that it has written at the gateway.
async fn unpushed(client: &Client, sql: &str) -> Result<Vec<String>, String> {
    let write_all = "BEGIN ISOLATION LEVEL REPEATABLE READ;
        INSERT INTO c (id) VALUES (-1); INSERT INTO o (id) VALUES (-1);
        INSERT INTO empty (id) VALUES (-1); INSERT INTO typed (p, id) VALUES (-1, -1);
        DELETE FROM o WHERE id = -1; DELETE FROM c WHERE id = -1;
        DELETE FROM empty WHERE id = -1; DELETE FROM typed WHERE p = -1 AND id = -1";
    client.batch_execute(write_all).await.unwrap();
    assert_eq!(pushed_down(client, sql).await, "", "{sql}");
    let result = rows(client, sql).await;
    query(client, "ROLLBACK").await;
    result
}

/// Runs each query of a script on the cluster and on PostgreSQL. `also_unpushed`: it runs
/// without pushdown too, and otherwise in a transaction that has not written.
async fn compare(client: &Client, script: &str, also_unpushed: bool) {
    let server = testkit::postgres(&[]);
    let postgres = testkit::sql::connect(&server.url()).await;
    tokio::join!(load(client), load(&postgres));
    let mut plan = "";
    for sql in script.lines() {
        plan = sql.strip_prefix("-- plan: ").unwrap_or(plan);
        if sql.is_empty() || sql.starts_with("--") {
            continue;
        }
        assert!(pushed_down(client, sql).await.contains(plan), "{sql}");
        let (mut pushed, mut expected) = tokio::join!(rows(client, sql), rows(&postgres, sql));
        // Even without ORDER BY, the order is the same.
        if also_unpushed {
            assert_eq!(pushed, unpushed(client, sql).await, "{sql}");
        } else {
            query(client, "BEGIN").await;
            assert_eq!(pushed, rows(client, sql).await, "{sql}");
            query(client, "ROLLBACK").await;
        }
        if !sql.contains("ORDER BY") {
            let results = pushed.iter_mut().chain(&mut expected);
            results.for_each(|rows| rows.sort());
        }
        assert_eq!(pushed, expected, "{sql}");
        // The only intended error is a division by zero.
        assert!(pushed.err().is_none_or(|code| code == "22012"), "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pushed_queries_agree_with_unpushed_ones_and_with_postgresql() {
    let (_cluster, client) = cluster(|_| {}).await;
    compare(&client, include_str!("queries.sql"), true).await;

    // Each run of a prepared statement sends its own parameters to the partitions.
    let count = "SELECT count(*) FROM o WHERE id % 100 < $1";
    let count = client.prepare(count).await.unwrap();
    for below in [1_i64, 40, 0] {
        let row = client.query_one(&count, &[&below]).await.unwrap();
        assert_eq!(row.get::<_, i64>(0), below * 102);
    }
    // A partition reads ahead to row 5000, but its error counts only if the query gets there.
    let failing = "SELECT id FROM o WHERE 1 / (id - 5000) < 1 ORDER BY id";
    assert_eq!(query(&client, &format!("{failing} LIMIT 4999")).await, "1");
    assert_eq!(state(&client, failing).await, "22012");
    // A volatile function runs at the gateway, once for each row.
    query(&client, "CREATE SEQUENCE calls").await;
    let volatile = "SELECT count(*) FROM c WHERE nextval('calls') > 100";
    assert_eq!(query(&client, volatile).await, "200");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn queries_that_spill_agree_with_postgresql() {
    let (_cluster, client) = cluster(|config| config.result_bytes_max = 1 << 20).await;
    compare(&client, include_str!("spills.sql"), false).await;
    let wide = "SELECT repeat(md5(g::text), 100) FROM generate_series(1, 1200) g";
    for (clause, count) in [("ORDER BY 1 OFFSET 1", "1199"), ("GROUP BY 1", "1200")] {
        let without_table = format!("SELECT count(*) FROM ({wide} {clause}) t");
        assert_eq!(query(&client, &without_table).await, count);
    }
    let records = "SELECT count(*) FROM (SELECT (id, pad) FROM o ORDER BY 1 OFFSET 1) t";
    assert_eq!(state(&client, records).await, "54000");

    // The keys of a subquery.
    let keys = "SELECT repeat(md5((g % 3000)::text), 16) FROM generate_series(1, 5000) g";
    query(&client, "CREATE TABLE w (k text PRIMARY KEY)").await;
    query(&client, &format!("INSERT INTO w {keys} WHERE g <= 2000")).await;
    let found = format!("SELECT count(*) FROM w WHERE k IN ({keys})");
    query(&client, "SET dbos.batches = off").await;
    assert_eq!(query(&client, &found).await, "2000");

    // The joined rows of MERGE.
    query(&client, "CREATE TABLE m (k int4 PRIMARY KEY, n int4)").await;
    let merge = |rows: u32| {
        format!(
            "MERGE INTO m USING (SELECT g % 1000, repeat('x', 2000) FROM generate_series(1, {rows}) g) \
             s (k, v) ON m.k = s.k WHEN MATCHED THEN UPDATE SET n = n + length(s.v) \
             WHEN NOT MATCHED THEN INSERT VALUES (s.k, length(s.v))"
        )
    };
    for _ in 0..2 {
        query(&client, &merge(1000)).await;
    }
    assert_eq!(state(&client, &merge(1001)).await, "21000");
    assert_eq!(query(&client, "SELECT sum(n) FROM m").await, "4000000");
}

/// Rows wait for their lookups on other nodes, also between outer joins.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn joins_with_batched_lookups_agree_with_postgresql() {
    let (_cluster, client) = cluster(|_| {}).await;
    query(&client, "SET dbos.batches = off").await;
    let joins = "
SELECT g, x.a, c.region, t.id FROM generate_series(9500, 10500) g LEFT JOIN o x ON x.id = g JOIN c ON c.id = x.cu LEFT JOIN typed t ON t.p = x.a
SELECT g, x.a, c.id, y.s FROM generate_series(1, 700) g JOIN o x ON x.id = g RIGHT JOIN c ON c.id = x.a LEFT JOIN o y ON y.id = c.id
SELECT x.id, y.a, z.s FROM o x JOIN o y ON y.id = x.a LEFT JOIN o z ON z.id = y.cu";
    compare(&client, joins, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn limits_on_rows_and_on_temporary_files_name_their_settings() {
    let (_cluster, client) = cluster(|config| {
        config.read_rows_max = 2000;
        config.result_bytes_max = 1 << 20;
        config.transaction_bytes_max = config.write_set_bytes_max;
    })
    .await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    query(&client, "INSERT INTO t SELECT generate_series(1, 3000)").await;
    for (sql, setting) in [
        ("SELECT count(*) FROM t WHERE k % 2 = 7", "read_rows_max"),
        (
            "SELECT k FROM t WHERE k <= 1000 ORDER BY repeat(md5(k::text), 1000)",
            "transaction_bytes_max",
        ),
    ] {
        let error = client.simple_query(sql).await.unwrap_err();
        let error = error.as_db_error().unwrap();
        assert_eq!(error.code().code(), "54000", "{error}");
        assert!(error.hint().unwrap().contains(setting), "{error}");
    }
    // Rows that are read ahead, or to estimate a table's size, do not count.
    query(&client, "CREATE TABLE u (k int4 PRIMARY KEY)").await;
    query(&client, "INSERT INTO u SELECT generate_series(1, 50)").await;
    for (rows, count) in [
        ("t WHERE k <= 1900", "1900"),
        ("(SELECT k FROM t WHERE k % 2 = 0 LIMIT 600) first", "600"),
        ("(SELECT k FROM t WHERE k + 0 = 9 LIMIT 1) first", "1"),
        ("t JOIN u USING (k) WHERE t.k <= 1800", "50"),
    ] {
        let within = format!("SELECT count(*) FROM {rows}");
        assert_eq!(query(&client, &within).await, count);
    }
}
