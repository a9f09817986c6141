//! The setting `dbos.as_of`.

use kernel_db::node::Durability;
use testkit::raw::{self, kinds, rows, sqlstate};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, stamp, state};

const SUM: &str = "SELECT sum(v) FROM t";

/// Two nodes. The values of `t` add up to 55 at the returned stamp, and to 1,055 now.
async fn cluster() -> (Cluster, Client, String) {
    let cluster = Cluster::steady(2, 4, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, include_str!("as_of.sql")).await;
    let then = stamp(&client).await;
    query(&client, "UPDATE t SET v = v + 100").await;
    (cluster, client, then)
}

async fn set(client: &Client, time: &str) {
    let sql = "SELECT set_config('dbos.as_of', $1, false)";
    client.query_one(sql, &[&time]).await.unwrap();
}

fn first_value(raw: &mut raw::Client) -> String {
    String::from_utf8(rows(&raw.ask())[0][0].clone().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_kind_of_query_reads_the_past() {
    let (cluster, writer, then) = cluster().await;
    let client = cluster.connect(2).await;
    let point = client
        .prepare("SELECT v FROM t WHERE k = $1")
        .await
        .unwrap();
    let value_of = async |k: i32| -> i32 { client.query_one(&point, &[&k]).await.unwrap().get(0) };
    let micros = |clock| format!("(extract(epoch FROM {clock}) * 1000000)::int8");
    set(&client, &then).await;
    // The second round must not use the index, which had no entries then.
    for change in ["SELECT 1", "CREATE INDEX ON t (v)", "TRUNCATE t"] {
        query(&writer, change).await;
        for k in 1..=10 {
            assert_eq!(value_of(k).await, k);
        }
        for (sql, expected) in [
            (SUM, "55"),
            ("SELECT total FROM summary", "55"),
            ("SELECT key_of(7)", "7"),
            ("SELECT sum(n) FROM keys_below(4) n", "6"),
            ("SELECT run('SELECT sum(v) FROM t WHERE v < 5')", "10"),
            ("SELECT add_if(false)", "55"),
            ("SELECT 1 WHERE false; SELECT max(v) FROM t", "10"),
            ("BEGIN; SELECT sum(v) FROM t; COMMIT", "55"),
            ("DECLARE c CURSOR FOR TABLE summary; FETCH c", "55"),
            ("SELECT count(*) FROM pg_tables WHERE tablename = 't'", "1"),
        ] {
            assert_eq!(query(&client, sql).await, expected, "{sql} after {change}");
        }
    }
    let changes = "CREATE TABLE later (k int); ALTER VIEW summary RENAME TO total;
        DROP FUNCTION add_anyway()";
    query(&writer, changes).await;
    for (sql, expected) in [
        (
            "SELECT string_agg(tablename, ' ') FROM pg_tables WHERE schemaname = 'public'",
            "t",
        ),
        (
            "SELECT table_name FROM information_schema.views WHERE table_schema = 'public'",
            "summary",
        ),
        ("SELECT count(*) FROM pg_indexes WHERE tablename = 't'", "1"),
        (
            "SELECT oid::regproc FROM pg_proc WHERE proname = 'add_anyway' AND pg_function_is_visible(oid)",
            "add_anyway",
        ),
        ("SELECT to_regclass('later') IS NULL", "t"),
        (
            "SELECT run('SELECT count(*) FROM pg_class WHERE relname = $$later$$')",
            "0",
        ),
        (
            "SELECT sum(v) FROM t, pg_class WHERE relname = 'summary'",
            "55",
        ),
    ] {
        assert_eq!(query(&client, sql).await, expected, "{sql}");
    }
    for relation in ["pg_locks", "pg_stat_activity"] {
        let refused = client.simple_query(&format!("TABLE {relation}")).await;
        assert_eq!(refused.unwrap_err().code().unwrap().code(), "0A000");
    }
    for clock in ["now()", "statement_timestamp()", "clock_timestamp()"] {
        let alone = format!("SELECT {}", micros(clock));
        assert_eq!(query(&client, &alone).await, then);
        let pushed = format!(
            "SELECT count(*) FROM t WHERE {} = {then} + k - v",
            micros(clock)
        );
        assert_eq!(query(&client, &pushed).await, "10");
    }
    query(&writer, "INSERT INTO t VALUES (1, 1000)").await;
    query(&client, "RESET dbos.as_of").await;
    assert_eq!(value_of(1).await, 1000);
    assert_eq!(query(&client, "SELECT key_of(1000)").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_change_of_the_setting_applies_from_the_next_statement() {
    let (cluster, client, then) = cluster().await;
    let mut raw = raw::Client::connect(cluster.address(1).port());
    let batch = format!("{SUM}; SET dbos.as_of = {then}; {SUM}; SET dbos.as_of = ''; {SUM}");
    let sums = rows(&raw.query(&batch).ask()).concat();
    assert_eq!(sums, ["1055", "55", "1055"].map(|sum| Some(sum.into())));

    // Some of these keys are in partitions that node 1 leads, so their calls suit the short path.
    raw.parse("get", "SELECT v FROM t WHERE k = $1")
        .sync()
        .ask();
    for (time, added) in [("", 100), (then.as_str(), 0), ("", 100)] {
        raw.query(&format!("SET dbos.as_of = '{time}'")).ask();
        for k in 1..=10 {
            raw.bind("", "get", (0, 0), &[Some(k.to_string().as_bytes())]);
            raw.execute("", 0).sync();
            assert_eq!(first_value(&mut raw), (k + added).to_string());
        }
    }
    let local = format!("BEGIN; SET LOCAL dbos.as_of = {then}; {SUM}; COMMIT");
    assert_eq!(query(&client, &local).await, "55");
    assert_eq!(query(&client, SUM).await, "1055");

    let options = format!("-c dbos.as_of={then} -c default_transaction_read_only=on");
    let pairs = [("user", "dbos"), ("options", options.as_str())];
    let mut raw = raw::Client::connect_with(cluster.address(2).port(), &pairs);
    assert_eq!(first_value(raw.run("SELECT add_if(false)").sync()), "55");
    let copied = raw.query("COPY (TABLE summary) TO STDOUT").ask();
    assert_eq!(kinds(&copied), "HdcCZ");
    assert_eq!(copied[1].body, b"55\n");

    query(&client, "SET TIME ZONE 'Asia/Tokyo'").await;
    query(&client, "SET dbos.as_of = '2020-01-01 09:00'").await;
    let shown = query(&client, "SHOW dbos.as_of").await;
    assert_eq!(shown, "2020-01-01 00:00:00+00");
    assert_eq!(state(&client, SUM).await, "72000");
    set(&client, "2999-12-27T09:00:00.000Z").await;
    assert_eq!(state(&client, SUM).await, "22023");
    // An interval is resolved once.
    set(&client, "-0s").await;
    query(&cluster.connect(2).await, "DELETE FROM t").await;
    assert_eq!(query(&client, SUM).await, "1055");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn writes_and_what_has_no_past_are_refused() {
    let (cluster, client, then) = cluster().await;
    for (sql, code) in [
        ("SET dbos.as_of = 'never'", "22023"),
        ("SET dbos.as_of = 'infinity'", "22023"),
        ("SELECT set_config('dbos.as_of', '10s', false)", "22023"),
        (
            "DO $$ BEGIN PERFORM set_config('dbos.as_of', '-1s', true); END $$",
            "0A000",
        ),
        (
            "ALTER FUNCTION key_of(int4) SET dbos.as_of = '-1s'",
            "0A000",
        ),
        (
            "CREATE FUNCTION f() RETURNS int4 SET dbos.as_of = '-1s' LANGUAGE sql AS 'SELECT 1'",
            "0A000",
        ),
        ("ALTER DATABASE dbos SET dbos.as_of = '-1s'", "0A000"),
    ] {
        assert_eq!(state(&client, sql).await, code, "{sql}");
    }
    // Its ON COMMIT action is a write of the connection itself.
    query(
        &client,
        "CREATE TEMP TABLE scratch (k int4) ON COMMIT DELETE ROWS",
    )
    .await;
    set(&client, &then).await;
    for (sql, code) in [
        ("INSERT INTO t VALUES (11, 11)", "25006"),
        ("DELETE FROM t WHERE k = 99", "25006"),
        (
            "WITH gone AS (DELETE FROM t RETURNING k) TABLE gone",
            "25006",
        ),
        ("EXPLAIN ANALYZE UPDATE t SET v = 0", "25006"),
        ("SELECT add_if(true)", "25006"),
        ("SELECT run('CREATE TABLE u (k int4)')", "25006"),
        ("TRUNCATE t", "25006"),
        ("SELECT nextval('s')", "25006"),
        ("NOTIFY channel", "25006"),
        ("SELECT v FROM t WHERE k = 1 FOR UPDATE", "25006"),
        ("SELECT pg_advisory_lock(1)", "25006"),
        ("SELECT pg_advisory_xact_lock(1)", "25006"),
        ("SELECT 1; SET work_mem = 8192; DELETE FROM t", "25006"),
        ("SELECT * FROM dbos.nodes", "0A000"),
        (
            "SELECT run('SELECT count(*) FROM dbos.partitions')",
            "0A000",
        ),
        ("SELECT last_value FROM s", "0A000"),
        ("SELECT v FROM t AS OF SYSTEM TIME '-0s'", "0A000"),
        ("SELECT wait_for_change(1) FROM t WHERE k = 1", "0A000"),
    ] {
        assert_eq!(state(&client, sql).await, code, "{sql}");
    }
    let refused = client.execute("DELETE FROM t", &[]).await.unwrap_err();
    let hint = refused.as_db_error().unwrap().hint().unwrap();
    assert!(hint.contains("RESET dbos.as_of"), "{hint}");
    let mut raw = raw::Client::connect(cluster.address(1).port());
    raw.query(&format!("SET dbos.as_of = {then}")).ask();
    assert_eq!(sqlstate(&raw.query("COPY t FROM STDIN").ask()), "25006");
    set(&client, "").await;
    assert_eq!(query(&client, SUM).await, "1055");
    assert_eq!(query(&client, "SELECT nextval('s')").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_history_tables_are_filtered_by_the_time_of_the_session() {
    let (_cluster, client, _) = cluster().await;
    for table in ["events", "samples", "replica_samples"] {
        let any = format!("SELECT count(*) > 0 FROM dbos.{table}");
        let any_by_now = format!("{any} WHERE at <= now()");
        set(&client, "2020-01-01").await;
        eventually(&client, &any, |found| found == "t").await;
        assert_eq!(query(&client, &any_by_now).await, "f", "{table}");
        set(&client, "-0s").await;
        assert_eq!(query(&client, &any_by_now).await, "t", "{table}");
    }
    assert_eq!(state(&client, "TABLE dbos.procedures").await, "0A000");
}
