//! Who sees which events and jobs, and erasure.

use std::fs::{self, File};

use datafusion::arrow::util::pretty::pretty_format_batches;
use serde_json::{Value, json};

use super::{assert_same_events, decode, files, in_archive, in_kernel, root, status, url, value};
use crate::fixture::Fixture;

const CAPTURED: &str = "WITH (dbos.provenance = 'write_data')";

#[test]
fn a_role_sees_the_events_that_the_kernel_shows_it() {
    let fixture = &Fixture::start();
    for table in ["open", "hidden", "guarded"] {
        fixture.kernel(&format!("CREATE TABLE {table} (id int PRIMARY KEY) {CAPTURED}; INSERT INTO {table} VALUES (7), (8)"));
    }
    // The events of this transaction precede the right too.
    fixture.kernel("DELETE FROM open; CREATE USER ann; GRANT SELECT ON open, guarded TO ann; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY");
    for table in ["open", "hidden", "guarded"] {
        fixture.kernel(&format!("INSERT INTO {table} VALUES (1), (2)"));
    }
    fixture.kernel(&format!(
        "CREATE SCHEMA closed; CREATE TABLE closed.t (id int PRIMARY KEY) {CAPTURED};
         INSERT INTO closed.t VALUES (1); GRANT SELECT ON closed.t TO ann"
    ));
    fixture.history(&["drain"]);
    assert_eq!(assert_same_events(fixture, "ann"), 2);
    fixture.kernel("ALTER ROLE ann SET provenance.partial = on");
    for query in [
        "SELECT target FROM provenance.downstream('user:dbos')",
        "SELECT object FROM provenance.writers",
        // This condition would fail on a hidden row.
        "SELECT table_name FROM history.events WHERE replace(table_name, 'public.open', '1')::int = 1",
    ] {
        let rows = in_archive(fixture, "ann", query).split_off(1);
        assert!(
            rows.len() == 2 && rows.iter().all(|row| row.contains("public.open")),
            "{rows:?}"
        );
    }
    fixture.kernel("REVOKE SELECT ON open FROM ann");
    assert_eq!(assert_same_events(fixture, "ann"), 0);
    let ann = url(fixture, "ann");
    assert!(
        fixture
            .refused(&["disable", "--target", &ann])
            .contains("only a superuser")
    );
    let jobs = ["sql", "--target", &ann, "-c", "SELECT * FROM history.jobs"];
    assert!(fixture.refused(&jobs).contains("permission denied"));
}

#[test]
fn a_purpose_withholds_the_rows_of_personal_tables() {
    let fixture = &Fixture::start();
    fixture.kernel(&format!(
        "CREATE TABLE person (id int PRIMARY KEY, mail text) {CAPTURED};
         CREATE TABLE thing (id int PRIMARY KEY) {CAPTURED};
         ALTER TABLE person SET (dbos.subject = 'id', dbos.personal = 'mail');
         INSERT INTO person VALUES (1, 'a@b'); INSERT INTO thing VALUES (1)"
    ));
    fixture.home.dbos(&["governance", "purpose", "marketing"]);
    fixture.history(&["drain"]);
    let shown = "SELECT table_name FROM history.events WHERE new_row IS NOT NULL";
    assert_eq!(fixture.query(shown).len(), 2);
    for change in ["SELECT 1", "DROP TABLE person"] {
        fixture.kernel(change);
        let rows = fixture.history(&["sql", "--csv", "--purpose", "marketing", "-c", shown]);
        assert_eq!(super::lines(&rows)[1..], ["public.thing"]);
        assert_eq!(
            value(
                fixture,
                "SET dbos.purpose = marketing; SELECT count(new_row) FROM dbos.provenance_events"
            ),
            "1"
        );
    }
}

#[test]
fn an_expired_job_is_archived_with_its_readers_even_without_capture() {
    let fixture = &Fixture::start();
    fixture.home.dbos(&["install", "--access-rules"]);
    fixture.history(&["drain"]);
    assert_eq!(status(fixture)["expired_jobs"], "on");
    fixture.kernel(
        "CREATE USER ann; CREATE USER bob; CREATE USER cy; CREATE USER wrk IN ROLE dbos_worker",
    );
    let call = |user, call: &str| in_kernel(fixture, user, &format!("SELECT sched.{call}")).pop();
    for job in 1..=2 {
        call("wrk", r#"join(0, '{"cpus": 1, "memory": 1, "host": "h"}')"#);
        call(
            "ann",
            r#"submit(0, '{"command": ["work"], "name": "report"}')"#,
        );
        call("ann", &format!("share(0, {job}, 'cy')"));
        call("ann", &format!("cancel(0, {job})"));
        call("wrk", &format!("leave(0, {job})"));
        fixture.kernel("UPDATE sched.pool SET keep = '0 s'");
        assert_eq!(call("wrk", "expire(0)"), Some(job.to_string()));
        while call("wrk", &format!("purge(0, {job})")).unwrap() == "t" {}
        fixture.kernel("ALTER TABLE sched.job RESET (dbos.provenance); ALTER TABLE sched.attempt RESET (dbos.provenance)");
    }
    fixture.history(&["drain"]);
    let jobs = "SELECT job_id, name, state, finished_at < expired_at FROM history.jobs ORDER BY 1";
    assert_eq!(
        in_archive(fixture, "bob", jobs)[1..],
        ["1|report|cancelled|t", "2|report|cancelled|t"]
    );
    let attempts = |user| in_archive(fixture, user, "SELECT host, command FROM history.attempts");
    for (user, count) in [("dbos", 2), ("ann", 2), ("cy", 2), ("bob", 0)] {
        assert_eq!(attempts(user)[1..], vec!["h|{work}"; count], "{user}");
    }
    // Neither a later member of a reader sees them, nor a new role with a reader's name.
    fixture.kernel("GRANT ann TO bob; DROP USER cy; CREATE USER cy");
    for (user, count) in [("ann", 2), ("cy", 0), ("bob", 0)] {
        assert_eq!(attempts(user).len() - 1, count, "{user}");
    }
    fixture
        .kernel("CREATE POLICY own ON sched.job AS RESTRICTIVE USING (user_name = current_user)");
    let as_cy = ["sql", "--target", &super::url(fixture, "cy"), "-c", jobs];
    assert!(fixture.refused(&as_cy).contains("policies of sched.job"));
}

#[test]
fn erasure_leaves_a_subjects_values_in_no_file() {
    let fixture = &Fixture::start();
    for table in ["person", "gone", "other"] {
        let secret = if table == "other" { "stays" } else { "MARKER" };
        fixture.kernel(&format!(
            "CREATE TABLE {table} (id int PRIMARY KEY, mail text, n numeric) {CAPTURED};
             INSERT INTO {table} VALUES (7, '{secret}', 1.10), (8, 'stays', 2)"
        ));
        fixture.history(&["drain"]);
    }
    fixture.kernel("UPDATE person SET n = 7; DROP TABLE gone");
    fixture.history(&["drain"]);
    fixture.history(&["compact"]);
    let segments = root(fixture).join("segments");
    let orphan = segments.join(format!("{}.events", "0".repeat(32)));
    fs::copy(&files(&root(fixture).join("events"))[0], orphan).unwrap();
    let has_marker = || {
        let batches = [decode(&segments), decode(&root(fixture).join("events"))].concat();
        batches.chunks(1).any(|batch| {
            pretty_format_batches(batch)
                .unwrap()
                .to_string()
                .contains("MARKER")
        })
    };
    assert!(has_marker());

    let oid = |table| -> i64 {
        value(fixture, &format!("SELECT '{table}'::regclass::oid"))
            .parse()
            .unwrap()
    };
    let person = json!({"oid": oid("person"), "subject_column": "id", "kept": ["id", "n"]});
    let request = json!({"database": "dbos", "subject": "7", "tables": [person], "other_oids": [oid("other")]});
    let path = fixture.home.path().join("request");
    fs::write(&path, request.to_string()).unwrap();
    for expected in [3, 0] {
        let ended = fixture
            .command(&["erase", "--json"])
            .stdin(File::open(&path).unwrap())
            .output()
            .unwrap();
        assert!(ended.status.success(), "{ended:?}");
        assert_eq!(
            serde_json::from_slice::<Value>(&ended.stdout).unwrap()["events_erased"],
            expected
        );
        assert!(!has_marker());
    }
    let erased = "SELECT table_name, new_row FROM history.events WHERE new_row NOT LIKE '%stays%' ORDER BY at";
    let expected = [
        r#"public.person|{"n": 1.10, "id": 7, "mail": null}"#,
        r#"public.gone|{"n": null, "id": 7, "mail": null}"#,
        r#"public.person|{"n": 7, "id": 7, "mail": null}"#,
    ];
    assert_eq!(in_archive(fixture, "dbos", erased)[1..], expected);
    assert!(fixture.refused(&["erase"]).contains("not a request"));
}

#[test]
fn forget_reaches_linked_rows_and_replaced_directories_after_a_rollback() {
    let fixture = &Fixture::start();
    fixture.kernel(&format!(
        "CREATE TABLE sale (id int PRIMARY KEY, who int, place text) {CAPTURED};
         ALTER TABLE sale SET (dbos.subject = who, dbos.personal = place);
         INSERT INTO sale VALUES (1, NULL, 'SEVEN'), (2, NULL, 'GUEST'), (3, 8, 'EIGHT');
         ALTER TABLE sale RENAME place TO old_place; ALTER TABLE sale ADD place text"
    ));
    let before = value(fixture, "SELECT clock_timestamp()");
    fixture.history(&["drain"]);
    let first = root(fixture);
    let left = || {
        let text = pretty_format_batches(&decode(&first.join("events")))
            .unwrap()
            .to_string();
        ["SEVEN", "EIGHT", "GUEST"].map(|marker| text.contains(marker))
    };
    let forget = |subject| {
        let history = std::path::Path::new(env!("CARGO_BIN_EXE_dbos-history"));
        let mut command = fixture
            .home
            .command(&["forget", subject, "--yes", "--keep-uncertain"]);
        let ended = command
            .env("PATH", history.parent().unwrap())
            .output()
            .unwrap();
        assert!(ended.status.success(), "{ended:?}");
    };
    fixture
        .home
        .dbos(&["cluster", "rollback", "--to", &before, "--yes"]);
    fixture.kernel("UPDATE sale SET who = 7 WHERE id = 1");
    forget("7");
    assert_eq!(left(), [false, true, true]);

    let second = fixture.home.path().join("second");
    fixture.history(&["enable", "--directory", second.to_str().unwrap()]);
    forget("8");
    assert_eq!(left(), [false, false, true]);
    fixture.home.dbos(&["cluster", "destroy", "--yes"]);
    assert!(!first.exists() && second.exists());
}

#[test]
fn forget_follows_changes_of_subject_and_key_that_only_the_archive_still_shows() {
    let fixture = &Fixture::start();
    fixture.kernel(&format!(
        "CREATE TABLE sale (id int PRIMARY KEY, who int, place text) {CAPTURED};
         ALTER TABLE sale SET (dbos.subject = who, dbos.personal = place);
         CREATE TABLE pad (id int PRIMARY KEY, v text) {CAPTURED};
         INSERT INTO sale VALUES (1, 100, 'SEVEN'), (2, 100, 'GUEST')"
    ));
    fixture.kernel("UPDATE sale SET who = 101 WHERE id = 1");
    fixture.kernel("UPDATE sale SET id = 3, who = 7 WHERE id = 1");
    fixture.kernel("INSERT INTO pad SELECT n, repeat('x', 5000) FROM generate_series(1, 200) n");
    fixture.history(&["drain"]);
    let path = fixture.home.path().join("dbos/default/node-1/config.toml");
    let config = fs::read_to_string(&path).unwrap();
    let others = config
        .lines()
        .filter(|line| !line.starts_with("provenance_"));
    let others = others.collect::<Vec<_>>().join("\n");
    fs::write(&path, format!("provenance_bytes_max = 65536\n{others}")).unwrap();
    fixture.home.dbos(&["cluster", "restart", "1"]);
    let retained = "SELECT count(*) FROM dbos.provenance_events WHERE table_name = 'public.sale'";
    testkit::wait_until("the events to expire", || value(fixture, retained) == "0");

    let history = std::path::Path::new(env!("CARGO_BIN_EXE_dbos-history"));
    let mut command = fixture.home.command(&["forget", "7", "--yes"]);
    let ended = command
        .env("PATH", history.parent().unwrap())
        .output()
        .unwrap();
    assert!(ended.status.success(), "{ended:?}");
    let left = pretty_format_batches(&decode(&root(fixture).join("events")));
    let left = left.unwrap().to_string();
    assert!(!left.contains("SEVEN") && left.contains("GUEST"));
}
