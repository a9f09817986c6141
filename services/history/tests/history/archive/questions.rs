//! The archive gives the kernel's answers.

use serde_json::Value;
use testkit::sql::{connect, query};
use testkit::wait_until;

use super::{in_archive, in_kernel, url, value};
use crate::fixture::Fixture;

const SETUP: &str = "
    CREATE TABLE account (id int PRIMARY KEY, balance int8) WITH (dbos.provenance = 'reads');
    CREATE TABLE scratch (id int PRIMARY KEY) WITH (dbos.provenance = 'write_data');
    ALTER TABLE message SET (dbos.provenance = 'write_data');
    ALTER TABLE localized_file RESET (dbos.provenance_omit);
    INSERT INTO account VALUES (1, 10), (2, 20), (3, 30);
    SELECT mq.subscribe('all', 'news'), mq.create_queue('q');
    SELECT fs.write_file('dbos', '/secret', 'classified'), fs.write_file('dbos', '/notes', 'plain')";

#[track_caller]
fn assert_same(fixture: &Fixture, query: &str) {
    let expected = in_kernel(fixture, "dbos", query);
    assert!(expected.len() > 1, "{query} has no rows");
    assert_eq!(in_archive(fixture, "dbos", query), expected, "{query}");
}

/// The read of a transaction is archived before its write commits.
fn drain_within_a_transaction(fixture: &Fixture) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = runtime.block_on(connect(&fixture.url));
    let work = "SET dbos.workflow = 'slow'; BEGIN; UPDATE localized_file SET data = data";
    runtime.block_on(query(&client, work));
    let reads = "SELECT count(*) > 0 FROM dbos.provenance_events WHERE workflow = 'slow'";
    wait_until("the read's event", || value(fixture, reads) == "t");
    fixture.history(&["drain"]);
    runtime.block_on(query(&client, "COMMIT"));
}

/// Returns a time between the setup and the activity, as a literal.
fn act(fixture: &Fixture) -> String {
    fixture.home.dbos(&["install"]);
    fixture.home.dbos(&["fs", "mkdir", "/old"]);
    fixture.kernel(SETUP);
    let before = value(fixture, "SELECT clock_timestamp()");
    for part in include_str!("activity.sql").split("-- drain") {
        fixture.kernel(part);
        fixture.history(&["drain"]);
    }
    let local = fixture.home.path().join("local");
    std::fs::write(&local, "clean").unwrap();
    let dbos = |args: &[&str]| fixture.home.dbos(args);
    dbos(&["fs", "mv", "/old", "/new"]);
    dbos(&["fs", "mv", "/secret", "/moved"]);
    dbos(&["fs", "rm", "/moved"]);
    dbos(&["fs", "put", "--force", local.to_str().unwrap(), "/new/out"]);
    dbos(&["fs", "put", "--parallel", local.to_str().unwrap(), "/wide"]);
    dbos(&["fs", "cat", "/wide"]);
    drain_within_a_transaction(fixture);
    // From here on, the questions' own reads must not add events.
    for table in ["account", "localized_file"] {
        fixture.kernel(&format!(
            "ALTER TABLE {table} SET (dbos.provenance = 'write_data')"
        ));
    }
    fixture.history(&["drain"]);
    format!("'{before}'")
}

#[test]
fn the_ten_queries_give_the_kernels_answers() {
    let fixture = &Fixture::start();
    let before = act(fixture);
    for call in [
        "upstream('job:2')",
        "downstream('job:2')",
        "who('row:account:1')",
    ] {
        let query = format!("SELECT * FROM provenance.{call}");
        let error = fixture.refused(&["sql", "-c", &query]);
        assert!(
            error.contains("public.account (level write_data)"),
            "{error}"
        );
    }
    fixture.kernel("ALTER DATABASE dbos SET provenance.partial = on");
    for line in include_str!("questions.txt").lines() {
        assert_same(
            fixture,
            &format!("SELECT {}", line.replace("BEFORE", &before)),
        );
    }
    fixture.kernel(
        "CREATE OR REPLACE VIEW provenance.score AS SELECT object, count(*)::float8 AS score
         FROM provenance.accesses WHERE action = 'delete' GROUP BY object;
         UPDATE account SET balance = 31 WHERE id = 3",
    );
    fixture.history(&["compact"]);
    // The last change is not archived yet.
    assert_same(
        fixture,
        &format!("SELECT * FROM provenance.table_as_of('account', {before}) ORDER BY key::text"),
    );
    assert_same(fixture, "SELECT * FROM provenance.ranking()");
    for (call, message) in [
        (
            "leak('job:1', 'job:2', max_depth => 2)",
            "may be a longer one",
        ),
        ("upstream('secret')", "names no file"),
        ("upstream()", "needs the argument node"),
        (
            "upstream('job:1', depth => 1)",
            "has no parameter for depth",
        ),
        ("upstream('job:1', '-1 s')", "the window must be"),
        (
            "upstream('job:1', since => NULL)",
            "since of provenance.upstream is NULL",
        ),
        ("reachable('job:1')", "names no machine or user"),
        ("table_as_of('scratch', BEFORE)", "it was truncated"),
        ("file_as_of('dbos', '/wide', BEFORE)", "had no file /wide"),
    ] {
        let query = format!(
            "SELECT * FROM provenance.{}",
            call.replace("BEFORE", &before)
        );
        let error = fixture.refused(&["sql", "-c", &query]);
        assert!(error.contains(message), "{call}: {error}");
    }
}

#[test]
fn a_question_covers_the_waiting_events_or_fails() {
    let fixture = &Fixture::start();
    fixture.kernel(
        "CREATE TABLE t (id int PRIMARY KEY) WITH (dbos.provenance = 'write_data');
         CREATE USER ann; GRANT SELECT ON t TO ann",
    );
    fixture.history(&["drain"]);
    let count = "SELECT count(*) AS n FROM provenance.changes('table:t')";
    fixture.kernel("INSERT INTO t VALUES (1)");
    assert_eq!(in_archive(fixture, "dbos", count), ["n", "1"]);

    fixture.kernel("INSERT INTO t VALUES (2)");
    let error = fixture.refused(&["sql", "--target", &url(fixture, "ann"), "-c", count]);
    assert!(error.contains("nothing drains"), "{error}");
    std::thread::scope(|scope| {
        let question = scope.spawn(|| in_archive(fixture, "ann", count));
        wait_until("the answer", || {
            fixture.history(&["drain"]);
            question.is_finished()
        });
        assert_eq!(question.join().unwrap(), ["n", "2"]);
    });

    fixture.history(&["disable"]);
    let error = fixture.refused(&["sql", "-c", count]);
    assert!(error.contains("does not feed the archive"), "{error}");
    let partial = format!("SET provenance.partial = on; {count}");
    assert_eq!(in_archive(fixture, "dbos", &partial), ["n", "2"]);
}

#[test]
fn the_benchmark_gets_the_same_answers_from_postgresql() {
    let mut bench = std::process::Command::new(env!("CARGO_BIN_EXE_dbos-history"));
    let ended = bench
        .args(["bench", "--events", "10000", "--pairs", "1", "--json"])
        .output()
        .unwrap();
    assert!(ended.status.success(), "{ended:?}");
    let lines = String::from_utf8(ended.stdout).unwrap();
    let has_rows = |line: &&str| line.parse::<Value>().unwrap()["rows"] != 0;
    assert_eq!(lines.lines().filter(has_rows).count(), 11, "{lines}");
}
