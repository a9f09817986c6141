//! Each event reaches the archive once, whatever happens to the drain or the cluster.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::{Child, Stdio};
use std::time::Duration;

use testkit::wait_until;

use super::{assert_same_events, decode, files, in_archive, root, status, value};
use crate::fixture::{Fixture, python};

const INSERT: &str = "INSERT INTO t (note) SELECT repeat('x', 200) FROM generate_series(1, 50)";

fn start() -> Fixture {
    let fixture = Fixture::start();
    fixture.kernel(
        "CREATE TABLE t (id serial PRIMARY KEY, note text) WITH (dbos.provenance = 'write_data')",
    );
    fixture.kernel(INSERT);
    fixture
}

#[track_caller]
fn assert_complete(fixture: &Fixture, events: usize) {
    fixture.history(&["drain"]);
    assert_eq!(assert_same_events(fixture, "dbos"), events);
    let published = decode(&root(fixture).join("events"));
    assert_eq!(
        published
            .iter()
            .map(|batch| batch.num_rows())
            .sum::<usize>(),
        events
    );
}

#[test]
fn two_drains_that_are_killed_archive_each_event_once() {
    let fixture = &start();
    let spawn = |_| {
        fixture
            .command(&["drain"])
            .stdout(Stdio::null())
            .spawn()
            .unwrap()
    };
    for mut first in [0, 1].map(spawn) {
        assert!(first.wait().unwrap().success());
    }
    let segments = root(fixture).join("segments");
    for round in 0..12 {
        fixture.kernel(INSERT);
        let (before, mut drains) = (files(&segments), [0, 1].map(spawn));
        // The kills fall at different points after the creation of a file.
        while files(&segments).iter().all(|file| before.contains(file))
            && drains[0].try_wait().unwrap().is_none()
        {
            std::thread::sleep(Duration::from_millis(1));
        }
        for drain in &mut drains {
            std::thread::sleep(Duration::from_millis(round * round));
            drain.kill().unwrap();
            drain.wait().unwrap();
        }
    }
    assert_complete(fixture, 650);
    let acknowledged = value(
        fixture,
        "SELECT sum(position) FROM dbos.provenance_consumers",
    );
    assert_eq!(acknowledged, "650");

    // A drain has died between its commit and the link.
    fs::remove_file(&files(&root(fixture).join("events"))[0]).unwrap();
    fixture.home.dbos(&["cluster", "repartition", "3"]);
    fixture.kernel(INSERT);
    assert_complete(fixture, 700);
    assert_eq!(
        value(
            fixture,
            "SELECT count(*) FROM dbos.provenance_consumers WHERE position > 0"
        ),
        "3"
    );

    fixture.history(&["compact"]);
    assert_complete(fixture, 700);
    let days = value(
        fixture,
        "SELECT count(DISTINCT at::date) FROM dbos.provenance_events",
    );
    assert!(status(fixture)["segments"].as_u64() <= days.parse().ok());
    for path in [files(&root(fixture)), files(&segments), vec![root(fixture)]].concat() {
        assert_eq!(path.metadata().unwrap().mode() & 0o077, 0, "{path:?}");
    }
}

#[test]
fn a_rollback_and_a_pause_lose_and_repeat_nothing() {
    let fixture = &start();
    let before = value(fixture, "SELECT clock_timestamp()");
    assert!(fixture.refused(&["status"]).contains("has no archive"));
    let home = fixture.home.path().to_str().unwrap();
    assert!(
        fixture
            .refused(&["drain", "--directory", home])
            .contains("neither empty nor")
    );
    fixture.kernel(INSERT);
    assert_complete(fixture, 100);
    assert!(
        fixture
            .refused(&["drain", "--directory", home])
            .contains("this database is in")
    );
    fixture
        .home
        .dbos(&["cluster", "rollback", "--to", &before, "--yes"]);
    fixture.kernel(INSERT);
    assert_complete(fixture, 150);

    fixture.history(&["disable"]);
    assert_eq!(
        value(fixture, "SELECT count(*) FROM dbos.provenance_consumers"),
        "0"
    );
    assert!(fixture.refused(&["drain"]).contains("the archive is off"));
    fixture.history(&["compact"]);
    fixture.kernel(INSERT);
    fixture.history(&["enable"]);
    assert_complete(fixture, 200);
}

#[test]
fn only_one_cluster_changes_the_archive_and_a_takeover_repeats_nothing() {
    let (fixture, copy) = (&start(), &Fixture::start());
    assert_complete(fixture, 50);
    let backup = format!("{}/backup", fixture.home.path().display());
    fixture.home.dbos(&["backup", "create", &backup]);
    copy.home.dbos(&["backup", "restore", &backup]);
    copy.kernel(&[INSERT; 6].join(";"));
    let assert_foreign = |other: &Fixture| {
        for command in [&["drain"][..], &["compact"], &["retention", "1s"]] {
            assert!(other.refused(command).contains("another cluster feeds"));
        }
    };
    assert_foreign(copy);
    for (own, other, events) in [
        (copy, fixture, 350),
        (fixture, copy, 400),
        (copy, fixture, 450),
    ] {
        own.history(&["enable"]);
        own.history(&["drain"]);
        assert_eq!(status(own)["events"], events);
        assert_foreign(other);
        other.kernel(INSERT);
    }

    fs::remove_file(root(fixture).join("manifest.json")).unwrap();
    let directory = root(fixture).display().to_string();
    assert!(
        copy.refused(&["enable", "--directory", &directory])
            .contains("has lost its")
    );
    copy.history(&["disable"]);
}

#[test]
fn lost_events_are_recorded_and_retention_removes_old_ones() {
    let fixture = &start();
    let path = fixture.home.path().join("dbos/default/node-1/config.toml");
    let config = fs::read_to_string(&path).unwrap();
    let others: Vec<_> = config
        .lines()
        .filter(|line| !line.starts_with("provenance_"))
        .collect();
    let small = "provenance_bytes_max = 65536\nprovenance_when_full = \"gap\"\n";
    fs::write(&path, small.to_owned() + &others.join("\n")).unwrap();
    fixture.home.dbos(&["cluster", "restart", "1"]);
    fixture.history(&["drain"]);
    let moment = value(fixture, "SELECT clock_timestamp()");
    let past = [
        "sql",
        "-c",
        &format!("SELECT * FROM provenance.table_as_of('t', '{moment}')"),
    ];
    fixture.kernel("INSERT INTO t (note) SELECT repeat('x', 4000) FROM generate_series(1, 100)");
    let gaps = "SELECT count(DISTINCT partition_id) FROM dbos.provenance_events WHERE kind = 'gap'";
    wait_until("a gap in each partition", || value(fixture, gaps) == "2");
    fixture.history(&["drain"]);
    let counts = "SELECT kind, sum(coalesce(lost, 1)) FROM history.events GROUP BY 1 ORDER BY 1";
    assert_eq!(
        in_archive(fixture, "dbos", counts)[1..],
        ["expired|100", "gap|100", "insert|50"]
    );
    assert_eq!(status(fixture)["gaps"], 4);
    assert!(fixture.refused(&past).contains("events were lost"));

    assert!(
        fixture
            .refused(&["retention", "0s"])
            .contains("must be from 1s")
    );
    fixture.history(&["retention", "1d"]);
    fixture.history(&["compact"]);
    assert_eq!(status(fixture)["events"], 54);
    fixture.history(&["retention", "1s"]);
    wait_until("the events to be removed", || {
        fixture.history(&["drain"]);
        files(&root(fixture).join("events")).is_empty()
    });
    assert_eq!(
        in_archive(fixture, "dbos", "SELECT count(*) FROM history.events")[1],
        "0"
    );
    assert!(fixture.refused(&past).contains("events were removed"));
}

#[test]
#[ignore = "needs DuckDB and pandas, which `make test-long` installs"]
fn long_duckdb_and_pandas_read_the_files() {
    let fixture = &start();
    assert_complete(fixture, 50);
    let mut check = python(include_str!("check_readers.py"));
    assert!(check.arg(root(fixture)).status().unwrap().success());
}

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn serve_keeps_draining_after_the_node_restarts() {
    let fixture = &start();
    fixture.history(&["enable"]);
    let mut serve = fixture.command(&["serve", "--port", "0"]);
    let _server = Server(serve.stdout(Stdio::null()).spawn().unwrap());
    wait_until("the first events", || status(fixture)["events"] == 50);
    fixture.home.dbos(&["cluster", "restart", "1"]);
    fixture.kernel(INSERT);
    wait_until("the later events", || status(fixture)["events"] == 100);
}

#[test]
fn a_renamed_database_keeps_its_waiting_events() {
    let fixture = &start();
    let url = |name: &str| format!("postgres://dbos@127.0.0.1:{}/{name}", fixture.home.port());
    let (old, new) = (url("old"), url("new"));
    let directory = fixture.home.path().join("renamed");
    let directory = directory.to_str().unwrap();
    fixture.kernel("CREATE DATABASE old");
    fixture.history(&["drain", "--target", &old, "--directory", directory]);
    let run = |sql: &str| fixture.home.dbos(&["sql", "--target", &old, "-c", sql]);
    let write = |table: &str| {
        run(&format!(
            "CREATE TABLE {table} (id int) WITH (dbos.provenance = 'write_data');
             INSERT INTO {table} VALUES (1)"
        ))
    };
    write("kept");
    write("dropped");
    run("DROP TABLE dropped");
    fixture.kernel("ALTER DATABASE old RENAME TO new; CREATE DATABASE old");
    write("of_another");
    fixture.history(&["drain", "--target", &new]);
    let tables = "SELECT table_name FROM history.events ORDER BY 1";
    let archived = fixture.history(&["sql", "--csv", "--target", &new, "-c", tables]);
    assert_eq!(archived, "table_name\npublic.dropped\npublic.kept\n");
}
