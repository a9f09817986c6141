//! AS OF SYSTEM TIME.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, stamp, state};
use crate::numbers::scrape;
use crate::rollback::refused;

/// What the tables of the next test hold at a time: rows, sum, rows of one partition, and a join over partitions.
async fn past(client: &Client, at: &str) -> [String; 4] {
    let ask = |sql: &str| query_owned(client, sql.replace("@", &format!("AS OF SYSTEM TIME {at}")));
    [
        ask("SELECT count(*) FROM t @").await,
        ask("SELECT sum(v) FROM t @ WHERE k >= 0").await,
        ask("SELECT v FROM t @ WHERE k = 7").await,
        ask("SELECT string_agg(t.v || u.s, ' ' ORDER BY t.k) FROM t JOIN u ON u.k = t.k + 1 @ WHERE t.k < 3").await,
    ]
}

async fn query_owned(client: &Client, sql: String) -> String {
    query(client, &sql).await
}

/// What `past` sees at the first and at the second moment.
const FIRST: [&str; 4] = ["10", "45", "7", "0u1 1u2 2u3"];
const SECOND: [&str; 4] = ["9", "836", "-1", "100u1"];

async fn every_form_of_a_time(
    client: &Client,
    other: &Client,
    empty: &str,
    first: &str,
    second: &str,
) {
    let moment = |stamp: &str| {
        let micros: i64 = stamp.parse().unwrap();
        kernel_db::sql::text::to_text(&kernel_db::sql::Value::Timestamptz(micros)).unwrap()
    };
    for client in [client, other] {
        assert_eq!(past(client, empty).await, ["0", "", "", ""]);
        assert_eq!(past(client, first).await, FIRST);
        assert_eq!(past(client, &format!("'{second}'")).await, SECOND);
        assert_eq!(past(client, &format!("'{}'", moment(first))).await, FIRST);
        let typed = format!("timestamptz '{}'", moment(second));
        assert_eq!(past(client, &typed).await, SECOND);
        assert_eq!(past(client, "'-0s'").await[..2], ["8", "736"]);
        assert_eq!(query(client, "SELECT count(*) FROM t").await, "8");
    }
    let row = other
        .query_one(
            "SELECT v FROM t AS OF SYSTEM TIME $1 WHERE k = $2",
            &[&first, &4_i32],
        )
        .await
        .unwrap();
    assert_eq!(row.get::<_, i32>(0), 4);
}

/// Times that cannot be read at, each with its code.
async fn wrong_times(other: &Client, one_table: &str) {
    for (at, code) in [
        ("'-400s'", "72000"),
        ("'+1h'", "22007"),
        ("now() + interval '1 hour'", "22023"),
        ("9000000000000000", "22023"),
        ("'never'", "22007"),
        ("true", "42804"),
        ("NULL", "22023"),
    ] {
        let sql = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {at}");
        assert_eq!(state(other, &sql).await, code, "{at}");
    }
    // When there was one table, that one can be read.
    let sql = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {one_table}");
    assert_eq!(query(other, &sql).await, "0");
    let sql = format!("SELECT count(*) FROM u AS OF SYSTEM TIME {one_table}");
    assert_eq!(state(other, &sql).await, "0A000");
    for sql in [
        "UPDATE t SET v = 0 WHERE k = 1 AS OF SYSTEM TIME '-1s'",
        "SELECT 1 FROM t AS OF SYSTEM TIME '-1s' AS OF SYSTEM TIME '-2s'",
    ] {
        assert_eq!(state(other, sql).await, "42601", "{sql}");
    }
    for sql in [
        "SELECT count(*) FROM t AS OF SYSTEM TIME '-0s'; SELECT 1 FROM t",
        "SELECT count(*) FROM dbos.nodes AS OF SYSTEM TIME '-0s'",
    ] {
        assert_eq!(state(other, sql).await, "0A000", "{sql}");
    }
}

/// What the schema becomes takes nothing of the past away.
async fn after_other_schemas(client: &Client, second: &str) {
    query(client, "TRUNCATE t").await;
    query(client, "CREATE TABLE v (k int PRIMARY KEY)").await;
    query(client, "CREATE INDEX u_s ON u (s)").await;
    assert_eq!(past(client, second).await, SECOND);
    let sql = format!("SELECT k FROM u AS OF SYSTEM TIME {second} WHERE s = 'u5'");
    assert_eq!(query(client, &sql).await, "5");
    let sql = format!("SELECT count(*) FROM v AS OF SYSTEM TIME {second}");
    assert_eq!(state(client, &sql).await, "0A000");
    assert_eq!(past(client, &stamp(client).await).await[0], "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_past_is_as_it_was_after_updates_restarts_and_other_leaders() {
    let mut cluster = Cluster::steady(3, 4, 3, Durability::Fsync);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    let one_table = stamp(&client).await;
    query(&client, "CREATE TABLE u (k int PRIMARY KEY, s text)").await;
    let empty = stamp(&client).await;
    for k in 0..10 {
        query(&client, &format!("INSERT INTO t VALUES ({k}, {k})")).await;
        query(&client, &format!("INSERT INTO u VALUES ({k}, 'u{k}')")).await;
    }
    let first = stamp(&client).await;
    let first_seen = FIRST.map(str::to_string);
    assert_eq!(past(&client, &first).await, first_seen);
    for k in 0..10 {
        query(&client, &format!("UPDATE t SET v = v + 100 WHERE k = {k}")).await;
    }
    for k in [1, 7] {
        query(&client, &format!("DELETE FROM t WHERE k = {k}")).await;
    }
    query(&client, "INSERT INTO t VALUES (7, -1)").await;
    query(&client, "DELETE FROM u WHERE k = 3").await;
    let second = stamp(&client).await;
    let second_seen = SECOND.map(str::to_string);
    query(&client, "DELETE FROM t WHERE k = 0").await;

    let other = cluster.connect(2).await;
    every_form_of_a_time(&client, &other, &empty, &first, &second).await;
    wrong_times(&other, &one_table).await;

    // In a block that only reads, beside what the block itself sees.
    query(&other, "BEGIN READ ONLY").await;
    assert_eq!(past(&other, &first).await, first_seen);
    assert_eq!(query(&other, "SELECT count(*) FROM t").await, "8");
    assert_eq!(past(&other, &second).await, second_seen);
    let sql = "SELECT count(*) FROM dbos.nodes AS OF SYSTEM TIME '-0s'";
    assert_eq!(state(&other, sql).await, "0A000");
    query(&other, "ROLLBACK").await;
    query(&other, "BEGIN").await;
    let sql = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {first}");
    assert_eq!(state(&other, &sql).await, "0A000");
    query(&other, "ROLLBACK").await;

    // Another leader of every partition that node 1 led, and a node that comes back.
    cluster.kill(1);
    let count = "SELECT count(*) FROM t";
    eventually(&other, count, |rows| rows == "8").await;
    assert_eq!(past(&other, &first).await, first_seen, "{}", cluster.logs());
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    cluster.kill(2);
    cluster.kill(3);
    cluster.spawn(2);
    cluster.spawn(3);
    for node in [2, 3] {
        cluster.connect(node).await;
    }
    // Node 1 still thinks that they lead.
    eventually(&client, count, |rows| rows == "8").await;
    assert_eq!(past(&client, &first).await, first_seen);
    assert_eq!(past(&client, &second).await, second_seen);

    after_other_schemas(&client, &second).await;
}

/// An index that was made since has no entries of then.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_read_of_the_past_does_without_indexes_made_since() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    for sql in [
        "CREATE TABLE t (k int PRIMARY KEY, v int, w int, s text)",
        "CREATE FUNCTION with_w(x int) RETURNS bigint LANGUAGE sql AS $$ SELECT count(*) FROM t WHERE w = x $$",
    ] {
        query(&client, sql).await;
    }
    let empty = stamp(&client).await;
    query(&client, "CREATE INDEX t_v ON t (v)").await;
    let rows = "SELECT g, g % 5, g % 5, 'n' || g FROM generate_series(1, 40) g";
    query(&client, &format!("INSERT INTO t {rows}")).await;
    let filled = stamp(&client).await;
    query(&client, "CREATE INDEX t_w ON t (w)").await;
    query(&client, "CREATE UNIQUE INDEX t_s ON t (s)").await;
    let indexed = stamp(&client).await;
    query(&client, "UPDATE t SET v = 9, w = 9, s = 'm' || k").await;
    let changed = stamp(&client).await;
    for (select, counts) in [
        ("SELECT count(*) FROM t @ WHERE v = 3", ["0", "8", "8", "0"]),
        ("SELECT count(*) FROM t @ WHERE w = 3", ["0", "8", "8", "0"]),
        // Its entries are in other partitions than the rows.
        (
            "SELECT count(*) FROM t @ WHERE s = 'n7'",
            ["0", "1", "1", "0"],
        ),
        ("SELECT with_w(3) @", ["0", "8", "8", "0"]),
    ] {
        for (at, count) in [&empty, &filled, &indexed, &changed]
            .into_iter()
            .zip(counts)
        {
            let sql = select.replace('@', &format!("AS OF SYSTEM TIME {at}"));
            assert_eq!(query(&client, &sql).await, count, "{sql}");
        }
    }
    let sql = "SELECT k FROM t AS OF SYSTEM TIME $1 WHERE s = $2";
    let row = client.query_one(sql, &[&filled, &"n7"]).await.unwrap();
    assert_eq!(row.get::<_, i32>(0), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn what_truncate_took_is_there_in_the_past() {
    let cluster = Cluster::steady(3, 4, 3, Durability::Memory);
    let (client, other) = (cluster.connect(1).await, cluster.connect(2).await);
    cluster.ready(&client).await;
    let create = "CREATE TABLE t (k int PRIMARY KEY, v int)";
    query(&client, create).await;
    query(&client, "CREATE INDEX t_v ON t (v)").await;
    let mut moments = Vec::new();
    for rows in [10, 20, 30] {
        let series = format!("SELECT g, {rows} FROM generate_series(1, {rows}) g");
        query(&client, &format!("INSERT INTO t {series}")).await;
        moments.push((stamp(&client).await, rows));
        query(&client, "TRUNCATE t").await;
        moments.push((stamp(&client).await, 0));
    }
    for (at, rows) in &moments {
        for filter in ["", "WHERE k > 0", "WHERE v IN (10, 20, 30)"] {
            let sql = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {at} {filter}");
            assert_eq!(query(&client, &sql).await, rows.to_string(), "{sql}");
            assert_eq!(query(&other, &sql).await, rows.to_string(), "{sql}");
        }
    }

    // It waits for those who have begun to write.
    query(&client, "INSERT INTO t VALUES (1, 1)").await;
    query(&other, "BEGIN").await;
    query(&other, "UPDATE t SET v = 2 WHERE k = 1").await;
    let truncate = tokio::spawn(async move {
        query(&client, "TRUNCATE t").await;
        client
    });
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert!(!truncate.is_finished());
    query(&other, "COMMIT").await;
    let client = truncate.await.unwrap();
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "0");

    // Another table of the same name has another past.
    query(&client, "DROP TABLE t").await;
    query(&client, create).await;
    let sql = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {}", moments[0].0);
    assert_eq!(state(&client, &sql).await, "0A000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn without_a_window_a_snapshot_of_another_node_keeps_its_old_versions() {
    let cluster = Cluster::prepare_steady(3, 4, 1, Durability::Memory)
        .configured(|config| {
            config.history_window_s = 0;
            config.statement_timeout_ms = 3_600_000;
        })
        .started();
    let reader = cluster.connect(1).await;
    let writer = cluster.connect(2).await;
    cluster.ready(&reader).await;
    query(&writer, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    query(
        &writer,
        "INSERT INTO t SELECT g, 1 FROM generate_series(0, 3) g",
    )
    .await;
    query(&reader, "BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    assert_eq!(query(&reader, "SELECT v FROM t WHERE k = 0").await, "1");
    // The leaders ask several times meanwhile.
    tokio::time::sleep(Duration::from_secs(2)).await;
    query(&writer, "UPDATE t SET v = 2").await;
    assert_eq!(query(&reader, "SELECT sum(v) FROM t").await, "4");
    query(&reader, "COMMIT").await;
}

/// To keep an old version, apply must look it up.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn without_a_window_no_old_version_is_kept_after_the_last_snapshot() {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory).configured(|config| {
        config.metrics_port = port;
        config.history_window_s = 0;
        config.statement_timeout_ms = 3_600_000;
    });
    let mut cluster = cluster.started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let rows = "CREATE TABLE t (k int, n int, v text, PRIMARY KEY (k, n)); \
                INSERT INTO t SELECT g / 50, g, repeat('x', 500) FROM generate_series(0, 1999) g";
    query(&client, rows).await;
    assert_eq!(cluster.stop(1), Some(0));
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let lookups_of_update = async |key: u32| {
        let before = scrape(port)["dbos_state_lookups_total"];
        query(&client, &format!("UPDATE t SET v = 'y' WHERE k = {key}")).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
        scrape(port)["dbos_state_lookups_total"] - before
    };
    let reader = cluster.connect(1).await;
    query(
        &reader,
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t",
    )
    .await;
    let mut keys = 0..40;
    while lookups_of_update(keys.next().expect("no lookups")).await < 50.0 {}
    query(&reader, "COMMIT").await;
    while lookups_of_update(keys.next().expect("the lookups go on")).await >= 50.0 {}
}

/// Rows that are overwritten are kept for those who have begun to read, and for nobody else.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn without_a_window_there_is_no_past_and_snapshots_hold() {
    let cluster = Cluster::prepare_steady(3, 4, 3, Durability::Memory)
        .configured(|config| config.history_window_s = 0)
        .started();
    let (reader, writer) = (cluster.connect(1).await, cluster.connect(2).await);
    cluster.ready(&reader).await;
    query(&reader, "CREATE TABLE t (k int PRIMARY KEY, v int)").await;
    query(
        &writer,
        "INSERT INTO t SELECT g, 1 FROM generate_series(1, 40) g",
    )
    .await;
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        let before: i64 = query(&writer, "SELECT sum(v) FROM t")
            .await
            .parse()
            .unwrap();
        query(&reader, &format!("BEGIN ISOLATION LEVEL {level}")).await;
        let sum = "SELECT sum(v) FROM t";
        assert_eq!(query(&reader, sum).await, before.to_string());
        // Each of them ends a version in every partition.
        for _ in 0..3 {
            query(&writer, "UPDATE t SET v = v + 1").await;
        }
        let after = before + 3 * 40;
        let seen = if level == "READ COMMITTED" {
            after
        } else {
            before
        };
        assert_eq!(query(&reader, sum).await, seen.to_string(), "{level}");
        query(&reader, "COMMIT").await;
        assert_eq!(query(&reader, sum).await, after.to_string());
    }

    let now = query(&reader, "SELECT count(*) FROM t AS OF SYSTEM TIME now()").await;
    assert_eq!(now, "40");
    let stamp = stamp(&reader).await;
    for at in [&stamp, "'-1s'"] {
        let sql = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {at}");
        assert_eq!(state(&reader, &sql).await, "72000", "{at}");
        let at = at.trim_matches('\'');
        assert_eq!(refused(&cluster, at).await, "72000", "{at}");
    }
}

/// The last commit's time would be out of the history window some minutes after it.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_stamp_is_as_late_as_the_clock_where_nothing_is_written() {
    let cluster = Cluster::steady(1, 2, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let stamp: u128 = stamp(&client).await.parse().unwrap();
    assert!(stamp >= now.as_micros(), "{stamp} is before {now:?}");
}
