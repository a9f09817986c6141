//! Statements that write many rows: their requests, their locks, and the order of their errors.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, query, state};
use crate::commit_path::ready;
use crate::numbers::scrape;

/// One node with four partitions, a client, and the node's metrics port.
async fn start(tables: &str) -> (Cluster, Client, u16) {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory)
        .configured(|config| config.metrics_port = port)
        .started();
    let client = ready(&cluster).await;
    client.batch_execute(tables).await.unwrap();
    (cluster, client, port)
}

/// Each statement changes `ROWS` rows or more, and the query after it must then return `ROWS`.
async fn check_requests(tables: &str, cases: &[(&str, &str)]) {
    const ROWS: u32 = 20_000;
    let with_rows = |sql: &str| sql.replace("ROWS", &ROWS.to_string());
    let (_cluster, client, port) = start(&with_rows(tables)).await;
    let requests = || scrape(port)["dbos_requests_total"];
    for (statement, count) in cases {
        query(&client, "BEGIN ISOLATION LEVEL REPEATABLE READ").await;
        let before = requests();
        query(&client, &with_rows(statement)).await;
        let each = (requests() - before) / f64::from(ROWS);
        query(&client, "COMMIT").await;
        // A cascade changes twice as many rows, and renewals of locks add requests as time passes.
        assert!(each < 0.02, "{each} requests for each row of {statement}");
        let count = format!("SELECT count(*) FROM {}", with_rows(count));
        assert_eq!(
            query(&client, &count).await,
            ROWS.to_string(),
            "{statement}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn changes_of_unique_keys_share_their_requests() {
    let tables = "
        CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE, d int UNIQUE DEFERRABLE, v int);
        CREATE TABLE fired (id int PRIMARY KEY, u int UNIQUE);
        CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS
            'BEGIN NEW.u := abs(NEW.id); RETURN NEW; END';
        CREATE TRIGGER fill BEFORE INSERT OR UPDATE ON fired FOR EACH ROW EXECUTE FUNCTION fill();
        CREATE SEQUENCE s START 1000000;
        INSERT INTO t SELECT g, 4 * g, g FROM generate_series(1, ROWS) g";
    let cases = [
        ("UPDATE t SET u = u + 1", "t WHERE u = 4 * id + 1"),
        ("UPDATE t SET d = d + 1", "t WHERE d = id + 1"),
        ("UPDATE t SET id = -id", "t WHERE id < 0"),
        ("UPDATE t SET u = u + (SELECT 1)", "t WHERE u % 4 = 2"),
        (
            "INSERT INTO t SELECT g, 4 * g FROM generate_series(1, ROWS) g",
            "t WHERE id > 0",
        ),
        (
            "INSERT INTO t SELECT ROWS + g, 4 * g FROM generate_series(1, ROWS) g
             ON CONFLICT (u) DO UPDATE SET v = 1",
            "t WHERE v = 1",
        ),
        (
            "INSERT INTO t SELECT g, -g FROM generate_series(1, ROWS) g
             ON CONFLICT (id) DO UPDATE SET u = excluded.u",
            "t WHERE u < 0",
        ),
        ("DELETE FROM t WHERE id < 0", "t"),
        (
            "WITH gone AS (DELETE FROM t RETURNING *) INSERT INTO t SELECT -id, u FROM gone",
            "t WHERE id < 0",
        ),
        ("UPDATE t SET u = nextval('s')", "t WHERE u >= 1000000"),
        (
            "INSERT INTO fired SELECT generate_series(1, ROWS)",
            "fired WHERE u = id",
        ),
        ("UPDATE fired SET id = -id", "fired WHERE u = -id"),
    ];
    check_requests(tables, &cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn actions_and_checks_of_foreign_keys_share_their_requests() {
    let tables = "
        CREATE TABLE parent (id int PRIMARY KEY, code int UNIQUE);
        CREATE TABLE child (id int PRIMARY KEY, u int UNIQUE,
                            parent int REFERENCES parent ON DELETE CASCADE);
        CREATE TABLE coded (id int PRIMARY KEY, code int REFERENCES parent (code));
        CREATE TABLE owner (id int PRIMARY KEY);
        CREATE TABLE part (owner int PRIMARY KEY REFERENCES owner ON UPDATE CASCADE);
        INSERT INTO parent SELECT g, g FROM generate_series(1, 2 * ROWS) g;
        INSERT INTO child SELECT g, g, g FROM generate_series(1, 2 * ROWS) g;
        CREATE TABLE box (id int PRIMARY KEY);
        CREATE TABLE item (id int PRIMARY KEY, box int REFERENCES box);
        INSERT INTO box SELECT 2 * generate_series(0, 999);
        INSERT INTO item SELECT g, 0 FROM generate_series(1, ROWS) g;
        INSERT INTO item SELECT -g, 2 + g % 999 * 2 FROM generate_series(1, ROWS) g;
        INSERT INTO owner SELECT 3 * generate_series(1, ROWS);
        INSERT INTO part SELECT id FROM owner";
    let cases = [
        (
            "INSERT INTO coded SELECT g, g FROM generate_series(1, ROWS) g",
            "coded",
        ),
        ("UPDATE owner SET id = -id", "part WHERE owner < 0"),
        ("DELETE FROM parent WHERE id > ROWS", "child"),
        (
            "DELETE FROM item WHERE box <> 0; DELETE FROM box WHERE id <> 0",
            "item",
        ),
        ("DELETE FROM item; DELETE FROM box", "coded"),
    ];
    check_requests(tables, &cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_batch_reports_the_error_of_its_first_wrong_row() {
    let tables = "
        CREATE TABLE t (k int, id int, u int CHECK (u <> -1050), PRIMARY KEY (k, id));
        CREATE UNIQUE INDEX ON t (u);
        CREATE UNIQUE INDEX ON t ((100000 / (u + 2060) + id * 1000000));
        INSERT INTO t SELECT 0, g, g FROM generate_series(1, 100) g;
        INSERT INTO t VALUES (1, 1000, -30), (1, 1001, -2030)";
    let (_cluster, client, _) = start(tables).await;
    for (value, error) in [
        ("-id + 0 / (id - 60)", "23505"),
        ("-id + 0 / (id - 20)", "22012"),
        ("-1000 - id + 0 / (id - 60)", "23514"),
        // The expression of the index fails in row 60.
        ("-2000 - id", "23505"),
        ("-2040 - id", "22012"),
        ("u + 1", "23505"),
        ("CASE WHEN id < 50 THEN -500 ELSE u END", "23505"),
    ] {
        query(&client, "BEGIN").await;
        let update = format!("UPDATE t SET u = {value} WHERE k = 0");
        assert_eq!(state(&client, &update).await, error, "{value}");
        query(&client, "ROLLBACK").await;
    }
    // Each row takes the keys that the one before has freed.
    let shift = "BEGIN; UPDATE t SET u = u - 1, id = id - 1 WHERE k = 0; COMMIT";
    query(&client, shift).await;
    let shifted = "SELECT count(*) FROM t WHERE u = id AND u BETWEEN 0 AND 99";
    assert_eq!(query(&client, shifted).await, "100");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_batch_locks_the_values_that_it_frees_and_no_others() {
    let tables = "
        CREATE TABLE parent (id int PRIMARY KEY, u int UNIQUE);
        CREATE TABLE child (id int PRIMARY KEY, u int UNIQUE,
                            parent int REFERENCES parent ON DELETE CASCADE);
        CREATE TABLE pair (k int, id int, u int, PRIMARY KEY (k, id), UNIQUE (k, u));
        INSERT INTO pair VALUES (0, 1, 1), (0, 2, 2), (0, 3, 3);
        INSERT INTO parent SELECT g, 2 * g FROM generate_series(1, 2000) g;
        INSERT INTO child SELECT g, 2 * g, g FROM generate_series(1, 2000) g";
    let (cluster, client, _) = start(tables).await;
    let other = cluster.connect(1).await;
    query(&other, "SET lock_timeout = '300ms'").await;
    query(&client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    query(&client, "DELETE FROM pair WHERE k = 0 AND id = 1").await;
    query(&client, "DELETE FROM pair WHERE k = 0 AND id > 1").await;
    query(&client, "DELETE FROM parent WHERE id <> 700").await;
    for waiting in [
        "INSERT INTO pair VALUES (0, 8, 1)",
        "INSERT INTO pair VALUES (0, 9, 3)",
        "INSERT INTO parent VALUES (-1, 10)",
        "INSERT INTO child VALUES (-1, 10, NULL)",
    ] {
        assert_eq!(state(&other, waiting).await, "55P03", "{waiting}");
    }
    query(&other, "INSERT INTO parent VALUES (-1, 11)").await;
    query(&other, "INSERT INTO child VALUES (-1, 11, 700)").await;
    query(&client, "COMMIT").await;
    let children = "SELECT string_agg(id::text, ' ' ORDER BY id) FROM child";
    assert_eq!(query(&other, children).await, "-1 700");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn concurrent_refreshes_take_turns_and_commit_no_schema_version() {
    let tables = "
        CREATE TABLE t (id int PRIMARY KEY);
        CREATE MATERIALIZED VIEW m AS SELECT id FROM t;
        CREATE UNIQUE INDEX ON m (id);
        INSERT INTO t SELECT generate_series(1, 10000)";
    let (cluster, client, _) = start(tables).await;
    let other = cluster.connect(1).await;
    query(&other, "SET lock_timeout = 100").await;
    let refresh = "REFRESH MATERIALIZED VIEW CONCURRENTLY m";
    let version = "SELECT max(schema_version) FROM dbos.partitions";
    let before = query(&client, version).await;
    query(&client, "BEGIN READ ONLY").await;
    assert_eq!(state(&client, refresh).await, "25006");
    query(&client, "ROLLBACK").await;
    query(&client, "BEGIN").await;
    query(&client, refresh).await;
    assert_eq!(state(&other, refresh).await, "55P03");
    assert_eq!(query(&other, "SELECT count(*) FROM m").await, "0");
    query(&other, "SET lock_timeout = 0").await;
    tokio::join!(query(&other, refresh), query(&client, "COMMIT"));
    let rows = "SELECT count(*) || ' ' || count(DISTINCT id) FROM m";
    assert_eq!(query(&other, rows).await, "10000 10000");
    assert_eq!(query(&client, version).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_concurrent_refresh_writes_only_the_rows_that_differ() {
    let tables = "
        CREATE TABLE t (id int PRIMARY KEY, k int, n numeric);
        INSERT INTO t SELECT g, g, 1.0 FROM generate_series(1, 10000) g;
        INSERT INTO t SELECT -g, NULL, 2 FROM generate_series(1, 3) g;
        CREATE MATERIALIZED VIEW m AS SELECT k, n FROM t;
        CREATE UNIQUE INDEX ON m (k);
        CREATE TABLE earlier AS SELECT k, ctid::text AS place FROM m";
    let (_cluster, client, _) = start(tables).await;
    let refresh = "REFRESH MATERIALIZED VIEW CONCURRENTLY m";
    let differing = "
        WITH a AS (SELECT k, n::text FROM t), b AS (SELECT k, n::text FROM m)
        SELECT (SELECT count(*) FROM (SELECT * FROM a EXCEPT ALL SELECT * FROM b) x)
             + (SELECT count(*) FROM (SELECT * FROM b EXCEPT ALL SELECT * FROM a) y)";
    let kept = "SELECT count(*) FROM m JOIN earlier USING (k) WHERE m.ctid::text = place";
    for (change, rows_kept) in [
        ("UPDATE t SET n = n", "10000"),
        ("UPDATE t SET n = 1.00 WHERE id IN (5, 6)", "9998"),
        ("DELETE FROM t WHERE id IN (7, -1)", "9997"),
        ("INSERT INTO t VALUES (-8, NULL, 2), (-9, NULL, 2)", "9997"),
        ("UPDATE t SET n = 3", "0"),
    ] {
        query(&client, change).await;
        query(&client, refresh).await;
        assert_eq!(query(&client, differing).await, "0", "{change}");
        assert_eq!(query(&client, kept).await, rows_kept, "{change}");
    }
    query(&client, "INSERT INTO t VALUES (0, 1, 3)").await;
    assert_eq!(state(&client, refresh).await, "23505");
    assert_eq!(query(&client, "SELECT n FROM m WHERE k = 1").await, "3");
}
