use super::{changes, listing, started};
use crate::cluster::{query, stamp, state};

const FUNCTIONS: &str = "
    CREATE FUNCTION guarded(key int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO t VALUES (key, 'before');
        BEGIN
            UPDATE t SET v = 'undone' WHERE k = key;
            RAISE EXCEPTION 'no';
        EXCEPTION WHEN OTHERS THEN
            UPDATE t SET v = 'after' WHERE k = key;
        END;
    END $$;
    CREATE FUNCTION emptied() RETURNS void LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO t VALUES (20, 'x'); TRUNCATE t; INSERT INTO t VALUES (20, 'y');
    END $$";

#[tokio::test]
async fn each_committed_write_is_one_event() {
    let (_cluster, client) = started("write_data", |_| {}).await;
    query(&client, FUNCTIONS).await;
    let upsert = "INSERT INTO t VALUES (2, 'c') ON CONFLICT (k) DO";
    for (sql, expected) in [
        ("INSERT INTO t VALUES (2, 'a')", "insert 2 >a"),
        ("UPDATE t SET v = 'b' WHERE k = 2", "update 2 a>b"),
        (&format!("{upsert} NOTHING"), ""),
        (
            &format!("{upsert} UPDATE SET v = excluded.v"),
            "update 2 b>c",
        ),
        ("UPDATE t SET k = 3 WHERE k = 2", "delete 2 c>; insert 3 >c"),
        ("DELETE FROM t WHERE k = 3", "delete 3 c>"),
        ("INSERT INTO t VALUES (4, 'a'), (4, 'b')", ""),
        (
            "INSERT INTO t VALUES (4, 'a'), (5, 'b')",
            "insert 4 >a; insert 5 >b",
        ),
        ("DELETE FROM t WHERE v = 'a'", "delete 4 a>"),
        ("BEGIN; DELETE FROM t; ROLLBACK", ""),
        (
            "BEGIN; UPDATE t SET v = 'c'; SAVEPOINT s; DELETE FROM t; ROLLBACK TO s;
             UPDATE t SET v = 'd'; COMMIT",
            "update 5 b>c; update 5 c>d",
        ),
        (
            "MERGE INTO t USING (VALUES (5)) s (k) ON t.k = s.k WHEN MATCHED THEN DELETE",
            "delete 5 d>",
        ),
        (
            "SELECT guarded(6)",
            "insert 6 >before; update 6 before>after",
        ),
        (
            "BEGIN; SELECT guarded(7); COMMIT",
            "insert 7 >before; update 7 before>after",
        ),
        (
            "SELECT emptied()",
            "insert 20 >x; truncate  >; insert 20 >y",
        ),
        ("ALTER TABLE t ALTER v TYPE varchar(9)", ""),
        (
            "ALTER TABLE t SET (dbos.provenance = writes); UPDATE t SET v = 'z'",
            "update 20 >",
        ),
        ("ALTER TABLE t RESET (dbos.provenance); DELETE FROM t", ""),
    ] {
        assert_eq!(changes(&client, sql).await, expected, "{sql}");
    }
}

#[tokio::test]
async fn an_event_names_its_origin_and_its_commit_time() {
    let (_cluster, client) = started("write_data", |_| {}).await;
    query(&client, FUNCTIONS).await;
    let settings = "SET dbos.job = '0/7'; SET dbos.workflow = 'w'; SET dbos.mount = '9'";
    query(&client, settings).await;
    query(
        &client,
        "BEGIN; SELECT guarded(1); INSERT INTO t VALUES (2); COMMIT",
    )
    .await;
    let origin = "concat_ws(' ', database_name, table_name, table_oid::regclass, user_name, \
                  procedure_name, job, workflow, mount)";
    assert_eq!(
        query(&client, &listing(origin, "kind = 'insert'")).await,
        "dbos public.t t dbos 0/7 w 9; dbos public.t t dbos public.guarded 0/7 w 9"
    );
    let distinct = "SELECT count(DISTINCT (transaction_id, at)) FROM dbos.provenance_events";
    assert_eq!(query(&client, distinct).await, "1");
    let micros = "SELECT (extract(epoch FROM min(at)) * 1e6)::int8 FROM dbos.provenance_events";
    let at: u64 = query(&client, micros).await.parse().unwrap();
    assert!(at <= stamp(&client).await.parse().unwrap());
    for (time, rows) in [(at - 1, "0"), (at, "2")] {
        let count = format!("SELECT count(*) FROM t AS OF SYSTEM TIME {time}");
        assert_eq!(query(&client, &count).await, rows);
    }
    for (from, events) in [(at, "3"), (at + 1, "0")] {
        let from = format!("'epoch'::timestamptz + '{from} microseconds'");
        let count = format!("SELECT count(*) FROM dbos_provenance_between({from}, 'infinity')");
        assert_eq!(query(&client, &count).await, events);
    }
}

#[tokio::test]
async fn events_keep_exact_values_through_changes_of_the_schema() {
    let (_cluster, client) = started("writes", |_| {}).await;
    let script = r#"
        CREATE TABLE "Odd name" (n numeric, f float8, j json, a int[], z timestamptz, secret text)
            WITH (dbos.provenance = write_data, dbos.provenance_omit = 'secret');
        SET TimeZone = 'Asia/Tokyo';
        INSERT INTO "Odd name" VALUES (1.50, 'NaN', 'null', '[0:1]={1,2}', '2020-01-01 09:00', 'x');
        ALTER TABLE "Odd name" DROP n, DROP f, DROP j, DROP a, ADD b bool DEFAULT true;
        ALTER TABLE "Odd name" RENAME z TO y;
        ALTER TABLE "Odd name" RENAME secret TO hidden"#;
    query(&client, script).await;
    let tables = "SELECT concat(table_name, level, omitted) FROM dbos.provenance_tables \
                  WHERE level <> 'writes'";
    assert_eq!(
        query(&client, tables).await,
        r#"public."Odd name"write_data{hidden}"#
    );
    query(&client, r#"DELETE FROM "Odd name"; DROP TABLE "Odd name""#).await;
    assert_eq!(
        query(
            &client,
            &listing("coalesce(new_row, old_row)::text", "true")
        )
        .await,
        r#"{"a": "[0:1]={1,2}", "f": "NaN", "j": "null", "n": 1.50, "z": "2020-01-01 00:00:00+00"}; {"b": true, "y": "2020-01-01 00:00:00+00"}"#
    );
}

#[tokio::test]
async fn cascades_and_large_transactions_are_captured() {
    let (_cluster, client) = started("write_data", |_| {}).await;
    let child = "CREATE TABLE c (k int PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE) \
                 WITH (dbos.provenance = writes)";
    query(&client, child).await;
    query(
        &client,
        "INSERT INTO t SELECT g, repeat('x', 2000) FROM generate_series(1, 6000) g",
    )
    .await;
    query(
        &client,
        "INSERT INTO c VALUES (1, 2); DELETE FROM t WHERE k = 2",
    )
    .await;
    let counts = "SELECT string_agg(line, '; ' ORDER BY line) FROM (
        SELECT concat_ws(' ', table_name, kind, count(*), count(DISTINCT at)) AS line
        FROM dbos.provenance_events GROUP BY table_name, kind) lines";
    assert_eq!(
        query(&client, counts).await,
        "public.c delete 1 1; public.c insert 1 1; public.t delete 1 1; public.t insert 6000 1"
    );
}

#[tokio::test]
async fn wrong_settings_are_refused_and_dumps_do_not_show_the_right_ones() {
    let (_cluster, client) = started("reads", |_| {}).await;
    for (sql, code) in [
        ("ALTER TABLE t SET (dbos.provenance = everything)", "22023"),
        ("ALTER TABLE t SET (dbos.provenance_omit = 'k')", "22023"),
        ("ALTER TABLE t SET (dbos.provenance_omit = 'none')", "42703"),
        (
            "CREATE TABLE u (k int) WITH (dbos.provenance_omit = 'k')",
            "22023",
        ),
        (
            "CREATE INDEX ON t (v) WITH (dbos.provenance = writes)",
            "22023",
        ),
        ("SELECT * FROM dbos_provenance_feed(2, 0, 1)", "22023"),
        ("SELECT * FROM dbos_provenance_feed(0, -1, 1)", "22023"),
        ("SELECT dbos_provenance_ack('a', 0, 1)", "22023"),
        ("SELECT dbos_provenance_ack('', 0, 0)", "22023"),
    ] {
        assert_eq!(state(&client, sql).await, code, "{sql}");
    }
    let options = "SELECT reloptions IS NULL FROM pg_class WHERE relname = 't'";
    assert_eq!(query(&client, options).await, "t");
}
