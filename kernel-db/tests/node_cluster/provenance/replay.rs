use tokio_postgres::Client;

use super::started;
use crate::cluster::{Cluster, eventually, query, state};
use crate::users::connect_as;

const CALLS: &str = "dbos_recorded_calls('-infinity', 'infinity')";

async fn with_functions() -> (Cluster, Client) {
    let (cluster, client) = started("write_data", |_| {}).await;
    query(&client, include_str!("replay.sql")).await;
    for name in ["append", "everything", "peek", "total", "dynamic", "twice"] {
        query(
            &client,
            &format!("ALTER FUNCTION {name} SET dbos.record = on"),
        )
        .await;
    }
    (cluster, client)
}

/// Runs `sql`, which may fail, and returns the id of the transaction of its recorded calls.
async fn recorded(client: &Client, sql: &str) -> String {
    let job = query(
        client,
        "SELECT set_config('dbos.job', gen_random_uuid()::text, false)",
    )
    .await;
    let _ = client.batch_execute(sql).await;
    let id = format!(
        "SELECT coalesce(min(transaction_id)::text, '') FROM dbos.provenance_events \
         WHERE kind = 'call' AND job = '{job}'"
    );
    eventually(client, &id, |id| !id.is_empty()).await
}

async fn replayed(client: &Client, id: &str, shown: &str) -> String {
    query(
        client,
        &format!("SELECT string_agg(({shown})::text, '; ') FROM dbos_replay({id})"),
    )
    .await
}

#[tokio::test]
async fn a_call_is_replayed_exactly_on_every_path_and_changes_nothing() {
    let (_cluster, client) = with_functions().await;
    let mut ids = Vec::new();
    for (sql, same) in [
        ("SELECT append(1, 'a')", "true"),
        ("SELECT append(1, 'b'); SELECT append(1, 'c')", "true; true"),
        (
            "BEGIN; SELECT append(2, 'd'); SELECT peek(2); COMMIT",
            "true; true",
        ),
        ("SET TIME ZONE 'Asia/Tokyo'; SELECT everything(2)", "true"),
        ("SET TIME ZONE 'UTC'; SELECT everything(1)", "true"),
        ("SELECT peek(1)", "true"),
        ("SELECT * FROM total()", "true"),
        ("SELECT dynamic(1)", "true"),
        ("SELECT twice(4)", "true"),
        ("SELECT append(1, 'fail')", "true"),
        ("SELECT append(3, repeat('x', 9000))", "true"),
        (
            "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT everything(7); COMMIT",
            "true",
        ),
    ] {
        ids.push((recorded(&client, sql).await, sql, same));
    }
    // A call without writes may still be on its way.
    eventually(&client, &format!("SELECT count(*) FROM {CALLS}"), |n| {
        n == "14"
    })
    .await;
    query(
        &client,
        "UPDATE t SET v = 'later'; ALTER FUNCTION append RESET dbos.record",
    )
    .await;
    let everything = "SELECT concat((SELECT string_agg(v, ',') FROM t), (SELECT count(*) FROM log), \
        (SELECT last_value FROM counter), (SELECT count(*) FROM dbos.provenance_events))";
    let before = query(&client, everything).await;
    for (id, sql, same) in &ids {
        assert_eq!(replayed(&client, id, "is_same").await, *same, "{sql}");
    }
    assert_eq!(query(&client, everything).await, before);
    assert_eq!(replayed(&client, &ids[1].0, "replayed").await, "ab; abc");
    let first = "concat_ws(' ', steps->0->'line', steps->0->'rows', steps->0->'variables'->'old')";
    let shown = replayed(&client, &ids[1].0, first).await;
    assert_eq!(shown, r#"4 ["(a)"] "a"; 4 ["(ab)"] "ab""#);
    assert_eq!(
        replayed(&client, &ids[9].0, "replayed").await,
        "error P0001: refused"
    );
    assert!(
        replayed(&client, &ids[10].0, "recorded")
            .await
            .starts_with("digest ")
    );
}

/// Stored tapes have the subquery's reads and the statement's. Two of a large row exceed a tape.
#[tokio::test]
async fn a_recorded_call_reads_the_first_rows_as_written() {
    let (_cluster, client) = started("write_data", |_| {}).await;
    let table = "CREATE TABLE q (k int, id int, v text, PRIMARY KEY (k, id))";
    query(&client, table).await;
    let first = "(SELECT id FROM q WHERE k = p ORDER BY id LIMIT 1)";
    for condition in [
        format!("id IN {first}"),
        format!("id = {first}"),
        format!("id < {first} + 1"),
    ] {
        let function = format!(
            "CREATE OR REPLACE FUNCTION take(p int) RETURNS int LANGUAGE sql \
             AS 'DELETE FROM q WHERE k = p AND {condition} RETURNING length(v)'"
        );
        query(&client, &function).await;
        query(&client, "ALTER FUNCTION take SET dbos.record = on").await;
        query(&client, "INSERT INTO q VALUES (1, 1, 'small')").await;
        let small = recorded(&client, "SELECT take(1)").await;
        assert_eq!(replayed(&client, &small, "replayed").await, "5");
        query(&client, "INSERT INTO q VALUES (1, 2, repeat('x', 140000))").await;
        let large = recorded(&client, "SELECT take(1)").await;
        let replay = format!("SELECT * FROM dbos_replay({large})");
        assert_eq!(state(&client, &replay).await, "55000", "{condition}");
    }
}

#[tokio::test]
async fn what_cannot_be_replayed_is_refused() {
    let (cluster, client) = with_functions().await;
    let replay = |id: &str| format!("SELECT * FROM dbos_replay({id})");
    let small = recorded(&client, "SELECT append(1, repeat('x', 200000))").await;
    let arguments = recorded(&client, "SELECT append(1, repeat('x', 300000))").await;
    let reads = recorded(&client, "SELECT peek(1)").await;
    let dynamic = recorded(&client, "SELECT dynamic(2)").await;
    for id in [&arguments, &reads] {
        assert_eq!(state(&client, &replay(id)).await, "55000");
    }
    assert_eq!(state(&client, &replay("1")).await, "P0002");

    query(&client, "BEGIN; SELECT append(5, 'undone'); ROLLBACK").await;
    let undone = format!("SELECT count(*) FROM {CALLS} WHERE arguments LIKE '%undone%'");
    assert_eq!(query(&client, &undone).await, "0");

    query(&client, "CREATE USER ann; GRANT ALL ON t TO ann").await;
    let ann = connect_as(&cluster, 1, "ann").await;
    for sql in [
        &replay(&small),
        &format!("SELECT * FROM {CALLS}"),
        "SELECT * FROM dbos_replay_period(now(), now(), '')",
        "ALTER FUNCTION peek SET dbos.record = off",
    ] {
        assert_eq!(state(&ann, sql).await, "42501", "{sql}");
    }
    assert_eq!(replayed(&client, &small, "is_same").await, "true");
    let seen = "SELECT count(*) FROM dbos.provenance_events WHERE kind = 'call'";
    assert_eq!(query(&ann, seen).await, "0");

    let replace = "CREATE OR REPLACE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS 'SELECT n'";
    let doubled = recorded(&client, "SELECT twice(1)").await;
    assert_eq!(state(&client, "SET dbos.record = off").await, "42704");
    query(
        &client,
        &format!("{replace}; ALTER TABLE t ADD COLUMN w int"),
    )
    .await;
    for id in [&doubled, &small, &dynamic] {
        assert_eq!(state(&client, &replay(id)).await, "55000");
    }
    let id = recorded(&client, "SELECT twice(1)").await;
    assert_eq!(replayed(&client, &id, "replayed").await, "1");
    let definition = query(&client, "SELECT pg_get_functiondef('twice'::regproc)").await;
    assert!(!definition.contains("record"), "{definition}");
    assert_eq!(
        state(&client, "ALTER FUNCTION twice SET dbos.record = 7").await,
        "22023"
    );
}

#[tokio::test]
async fn a_period_runs_in_a_sandbox_with_the_writes_of_other_transactions() {
    let (_cluster, client) = with_functions().await;
    query(
        &client,
        "INSERT INTO t SELECT g, 'v' FROM generate_series(1, 3000) g",
    )
    .await;
    let start = query(&client, "SELECT clock_timestamp()").await;
    for sql in [
        "SELECT append(1, 'a')",
        "SELECT everything(2)",
        "UPDATE t SET v = 'w' WHERE k IN (1, 2); DELETE FROM t WHERE k BETWEEN 10 AND 2000",
        "SELECT append(1, 'fail')",
        "SELECT append(4000, 'b')",
        "SELECT * FROM total()",
        "SELECT peek(1)",
    ] {
        match sql.starts_with("SELECT") {
            true => recorded(&client, sql).await,
            false => query(&client, sql).await,
        };
    }
    let period = |script: &str| {
        format!(
            "SELECT string_agg(concat_ws(' ', kind, CASE WHEN kind <> 'same' THEN \
             concat(subject, ' ', unchanged, '>', changed) END), '; ') \
             FROM dbos_replay_period('{start}', 'infinity', $script${script}$script$)"
        )
    };
    assert_eq!(query(&client, &period("")).await, ["same"; 6].join("; "));
    let script = "CREATE OR REPLACE FUNCTION peek(p int) RETURNS text LANGUAGE sql \
        AS 'UPDATE t SET v = CASE k WHEN 1 THEN upper(v) ELSE v END WHERE k = p RETURNING v'; \
        CREATE INDEX ON t (k, v)";
    let differences =
        r#"changed public.peek w>W; row public.t {"k": 1, "v": "w"}>{"k": 1, "v": "W"}"#;
    let expected = format!("{}{differences}", "same; ".repeat(5));
    assert_eq!(query(&client, &period(script)).await, expected);
    assert_eq!(query(&client, "SELECT peek(1)").await, "w");
    assert_eq!(
        state(&client, &period("SELECT * FROM nothing")).await,
        "42P01"
    );

    query(&client, "ALTER TABLE t SET (dbos.provenance = writes)").await;
    query(&client, "UPDATE t SET v = 'hidden' WHERE k = 3").await;
    recorded(&client, "SELECT peek(3)").await;
    let found = query(&client, &period("")).await;
    for unseen in [
        "unreproduced public.peek v>v",
        "note a change of public.t (alter) was left out",
        "note a write to public.t was left out",
    ] {
        assert!(found.contains(unseen), "{found}");
    }
    let old = "SELECT * FROM dbos_replay_period('2001-01-01', now(), '')";
    assert_eq!(state(&client, old).await, "72000");
}

#[tokio::test]
async fn records_reveal_no_omitted_column_and_nothing_to_a_session_with_a_purpose() {
    let (_cluster, client) = with_functions().await;
    let plain = recorded(&client, "SELECT append(2, 'open')").await;
    query(&client, "ALTER TABLE t SET (dbos.provenance_omit = 'v')").await;
    for call in ["append(1, 'secret')", "peek(1)", "dynamic(1)"] {
        let id = recorded(&client, &format!("SELECT {call}")).await;
        let kept = format!(
            "SELECT concat(arguments, result, obstacle) FROM {CALLS} WHERE transaction_id = {id}"
        );
        let expected = "it uses a table with dbos.provenance_omit";
        assert_eq!(query(&client, &kept).await, expected, "{call}");
        let replay = format!("SELECT * FROM dbos_replay({id})");
        assert_eq!(state(&client, &replay).await, "55000");
    }

    query(&client, "SET dbos.purpose = 'marketing'").await;
    let single = format!("dbos_replay({plain})");
    for source in [CALLS, &single, "dbos_replay_period(now(), now(), '')"] {
        let sql = format!("SELECT * FROM {source}");
        assert_eq!(state(&client, &sql).await, "42501", "{sql}");
    }
    query(&client, "RESET dbos.purpose").await;
    assert_eq!(replayed(&client, &plain, "replayed").await, "open");
}
