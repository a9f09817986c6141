//! Data written by a release opens whole, and the procedures stored in it still answer.
//!
//! Each archive beside this file was written by that release's binary, with
//! `scripts/build/upgrade-fixture.sh`. Its nodes were killed, so part of the data is only in the Raft log.

mod all_services;
mod protocol_13;
mod release_26a52e5f;
mod release_e5c75c87;

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use testkit::Home;

/// The folder and the first port of the cluster in an archive.
const FIXTURE_HOME: &str = "/tmp/dbos-upgrade-fixture";
const FIXTURE_PORT: u16 = 27440;

/// Unpacks `archive` into a new home, and points the settings at that home and its ports.
fn unpack(archive: &str) -> Home {
    let home = Home::new();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/upgrade")
        .join(archive);
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(archive).arg("-C").arg(home.path());
    assert!(tar.status().unwrap().success());
    let nodes = (1..=3).map(|node| format!("node-{node}/config.toml"));
    for file in nodes.chain(["cluster.toml".to_string()]) {
        let path = home.path().join("dbos/default").join(file);
        // Some archives have one node.
        let Ok(text) = std::fs::read_to_string(&path) else {
            continue;
        };
        let lines: Vec<String> = text.lines().map(|line| relocate(line, &home)).collect();
        std::fs::write(&path, lines.join("\n")).unwrap();
    }
    home
}

/// A new cluster of another shape, into which the backup of `archive` is restored.
fn restored(archive: &str) -> Home {
    let home = unpack(archive);
    let backup = home.path().join("backup");
    let backup = backup.to_str().unwrap();
    home.dbos(&["cluster", "destroy", "--yes"]);
    home.dbos(&["cluster", "up", "--nodes", "1", "--partitions", "3"]);
    home.dbos(&["backup", "verify", backup]);
    home.dbos(&["backup", "restore", backup]);
    home.dbos(&["backup", "release"]);
    home
}

fn relocate(line: &str, home: &Home) -> String {
    if !["port =", "metrics_port =", "nodes ="]
        .iter()
        .any(|key| line.starts_with(key))
    {
        return line.replace(FIXTURE_HOME, home.path().to_str().unwrap());
    }
    let moved = |piece: &str| {
        let (digits, rest) = piece.split_at(
            piece
                .find(|c: char| !c.is_ascii_digit())
                .unwrap_or(piece.len()),
        );
        match digits.parse::<u16>() {
            Ok(port) if port >= FIXTURE_PORT => {
                format!("{}{rest}", port - FIXTURE_PORT + home.port())
            }
            _ => piece.to_string(),
        }
    };
    line.split_inclusive(|c: char| !c.is_ascii_digit())
        .map(moved)
        .collect()
}

fn sorted_rows(json_lines: &str) -> Vec<Value> {
    let mut rows: Vec<Value> = json_lines
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    rows.sort_by_key(Value::to_string);
    rows
}

/// The first value of the first row of a query.
fn value(home: &Home, sql: &str) -> Value {
    let rows = sorted_rows(&home.dbos(&["sql", "--json", "-c", sql]));
    rows[0]
        .as_object()
        .unwrap()
        .values()
        .next()
        .unwrap()
        .clone()
}

/// The last line of what `sql` prints for a role in a database.
#[track_caller]
fn answer(home: &Home, role: &str, database: &str, sql: &str) -> String {
    let url = format!("postgres://{role}@127.0.0.1:{}/{database}", home.port());
    let printed = home.dbos(&["sql", "--target", &url, "--csv", "-c", sql]);
    printed.lines().last().unwrap().to_owned()
}

/// Every table has the rows that the release printed. Columns added since then are not compared.
fn assert_tables_are_whole(home: &Home, tables: usize) {
    let mut compared = 0;
    for file in std::fs::read_dir(home.path().join("expected")).unwrap() {
        let path = file.unwrap().path();
        let table = path.file_stem().unwrap().to_str().unwrap();
        let expected = sorted_rows(&std::fs::read_to_string(&path).unwrap());
        let columns = expected.first().map_or("*".to_string(), |row| {
            let names = row.as_object().unwrap().keys();
            names
                .map(|name| format!("\"{name}\""))
                .collect::<Vec<_>>()
                .join(", ")
        });
        let query = format!("SELECT {columns} FROM {table}");
        let found = sorted_rows(&home.dbos(&["sql", "--json", "-c", &query]));
        assert_eq!(found, expected, "{table}");
        compared += 1;
    }
    assert_eq!(compared, tables);
}

fn assert_user_schema_works(home: &Home) {
    assert_eq!(value(home, "SELECT rename_item(7, 'seven')"), "item 7");
    assert_eq!(value(home, "SELECT k FROM item WHERE name = 'seven'"), 7);
    for (values, sqlstate) in [
        ("(50, 'item 8', 'c')", "23505"),
        ("(50, 'new', '')", "23514"),
    ] {
        let insert = format!("INSERT INTO item (k, name, code) VALUES {values}");
        let refused = home.output(&["sql", "-c", &insert]);
        assert!(refused.stderr.contains(sqlstate), "{}", refused.stderr);
    }
    assert_eq!(
        value(
            home,
            "INSERT INTO item (k, name) VALUES (50, 'new') RETURNING flag"
        ),
        true
    );
    // The sequence continues, and gives no value twice.
    assert_eq!(value(home, "SELECT count(DISTINCT id) FROM item"), 36);
}

fn assert_services_work(home: &Home) {
    let digits = "0123456789\n".repeat(9000);
    assert_eq!(home.dbos(&["fs", "cat", "/docs/digits"]), digits);
    assert_eq!(home.dbos(&["fs", "cat", "/docs/parallel"]), digits);
    home.dbos(&["fs", "mv", "/docs/late", "/late"]);
    assert_eq!(home.dbos(&["fs", "cat", "/late"]), "late\n");

    assert_eq!(value(home, "SELECT msg_send(1, 9, 'third')"), 3);
    assert_eq!(
        home.dbos(&["msg", "receive", "1"]),
        "1 from 7: first\n2 from 8: second\n3 from 9: third\n"
    );
    assert_eq!(value(home, "SELECT msg_unread(2)"), 1);

    home.dbos(&["sql", "-c", "SELECT sched_register(7, 1, 4, 0, NULL)"]);
    assert_eq!(value(home, "SELECT sched_fifo(7, 42)"), 1);
}

fn assert_commands_ask_for_the_migration(home: &Home) {
    let point = home.path().to_str().unwrap();
    for command in [
        &["fs", "check"][..],
        &["fs", "mount", point],
        &["msg", "unread"],
        &["task", "workers"],
        &["queue", "list"],
        &["job", "list"],
    ] {
        let ended = home.output(command);
        assert_eq!(ended.code, Some(1), "{command:?}: {ended:?}");
        for part in ["finish the upgrade", "`dbos up`"] {
            assert!(ended.stderr.contains(part), "{command:?}: {ended:?}");
        }
    }
}

#[test]
fn a_cluster_of_release_46ffae7_opens_whole_and_its_services_answer() {
    let home = unpack("46ffae7.tar.gz");
    home.dbos(&["cluster", "up"]);
    assert_tables_are_whole(&home, 10);
    assert_user_schema_works(&home);
    assert_commands_ask_for_the_migration(&home);

    // `dbos up` migrates the services, and its worker runs the task that the release had queued.
    let own_policy = "CREATE OR REPLACE FUNCTION sched_locality(in_key int4, in_task_id int8, \
                      in_shard int4) RETURNS int4 LANGUAGE sql AS $$ SELECT 77 $$";
    home.dbos(&["sql", "-c", own_policy]);
    home.dbos(&["up"]);
    assert_services_work(&home);
    assert_eq!(value(&home, "SELECT sched_locality(7, 43, 0)"), 77);
    let renewed = "SELECT prosrc LIKE '%capacity DESC, worker_id%' FROM pg_proc \
                   WHERE proname = 'sched_least_loaded'";
    assert_eq!(value(&home, renewed), true);
    assert_eq!(home.dbos(&["run", "--", "echo", "job"]), "job\n");
    let captured = "SELECT count(*) > 0 FROM dbos.provenance_events WHERE table_name = 'sched.job'";
    assert_eq!(value(&home, captured), true);
    let wait = "SELECT task_id FROM task WHERE p_key = 0 AND command = 'exit 3'";
    let wait = format!("SELECT sched_wait(0, {}, 25)", value(&home, wait));
    assert_eq!(value(&home, &wait), 3);

    // What this program has added to the released files opens again.
    home.dbos(&["down"]);
    home.dbos(&["up"]);
    assert_eq!(value(&home, "SELECT name FROM item WHERE k = 7"), "seven");
    assert_eq!(home.dbos(&["fs", "cat", "/late"]), "late\n");
}

#[test]
fn a_backup_of_a_cluster_of_release_46ffae7_is_restored_into_another_shape() {
    let home = unpack("46ffae7.tar.gz");
    let backup = home.path().join("backup");
    let backup = backup.to_str().unwrap();
    home.dbos(&["cluster", "up"]);
    home.dbos(&["backup", "create", backup, "--pace", "100"]);
    home.dbos(&["cluster", "destroy", "--yes"]);
    home.dbos(&["cluster", "up", "--nodes", "1", "--partitions", "3"]);
    home.dbos(&["backup", "restore", backup]);
    home.dbos(&["backup", "release"]);
    assert_tables_are_whole(&home, 10);
    assert_user_schema_works(&home);
    home.dbos(&["install"]);
    assert_services_work(&home);
}
