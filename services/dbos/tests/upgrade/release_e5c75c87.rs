//! A cluster and a backup of release e5c75c87, with the objects of `definitions.sql`.

use testkit::Home;

use super::all_services::assert_everything_works;
use super::{answer, assert_tables_are_whole, restored, unpack, value};

const ARCHIVE: &str = "e5c75c87.tar.gz";
const TABLES: usize = 97;

fn assert_definitions_work(home: &Home) {
    let zoned = |sql: &str| answer(home, "dbos", "zoned", sql);
    let opening = "SET TimeZone = 'UTC'; SELECT opening() = '2024-01-01 00:00+00'";
    assert_eq!(zoned(opening), "t");
    zoned("CALL add_visit('b'); SELECT 1");
    let tagged = "SELECT string_agg(first_of(tags), '' ORDER BY id) FROM visit WHERE tags @> '{b}'";
    assert_eq!(zoned(tagged), "ab");
    assert_eq!(zoned("SELECT source::text FROM seat WHERE id = 1"), "visit");
    zoned("UPDATE seat SET number = 3 - number; SELECT 1");
    assert_eq!(zoned("SELECT id FROM seat WHERE number = 1"), "2");
    let taken = "INSERT INTO seat VALUES (3, 3, 'ab')";
    let refused = home.output(&["sql", "-d", "zoned", "-c", taken]);
    assert!(refused.stderr.contains("23P01"), "{refused:?}");

    // Its indexes need no REINDEX.
    for (index, query) in [
        ("visit_tags", "visit WHERE tags @> '{b}'"),
        ("seat_end", "seat WHERE (code ~ 'b$') = true"),
    ] {
        let explain = format!("EXPLAIN SELECT id FROM {query}");
        let plan = home.dbos(&["sql", "-d", "zoned", "-c", &explain]);
        assert!(plan.contains(index), "{plan}");
    }
}

fn assert_undo_knows_when_notes_began(home: &Home) {
    let undo = |since: &str| {
        let line = format!("provenance undo --workflow none --since {since} --dry-run");
        home.output(&line.split(' ').collect::<Vec<_>>())
    };
    let before = undo("1d");
    assert_eq!(before.code, Some(1), "{before:?}");
    assert!(before.stderr.contains("cluster's upgrade"), "{before:?}");
    let now = "SELECT replace(clock_timestamp()::text, ' ', 'T')";
    let after = undo(&answer(home, "dbos", "dbos", now));
    assert_eq!(after.code, Some(0), "{after:?}");
}

#[test]
fn a_cluster_of_release_e5c75c87_opens_and_migrates() {
    let home = unpack(ARCHIVE);
    home.dbos(&["cluster", "up"]);
    assert_tables_are_whole(&home, TABLES);
    let in_snapshot = "SELECT count(*) FROM item AS OF SYSTEM TIME 'kept'";
    assert_eq!(value(&home, in_snapshot), 40);
    assert_definitions_work(&home);
    assert_everything_works(&home);
    assert_undo_knows_when_notes_began(&home);

    // The commands call procedures that the base of this branch lacks.
    let local = home.path().join("note");
    std::fs::write(&local, "new\n").unwrap();
    home.dbos(&["branch", "create", "old", "--from", "kept"]);
    home.dbos(&[
        "fs",
        "put",
        "--branch",
        "old",
        local.to_str().unwrap(),
        "/note",
    ]);
    assert_eq!(
        home.dbos(&["fs", "cat", "--branch", "old", "/note"]),
        "new\n"
    );
    // Its rows have not fired the triggers that the upgrade has added.
    home.dbos(&["branch", "merge", "old"]);
    assert_eq!(home.dbos(&["fs", "cat", "/note"]), "new\n");
}

#[test]
fn a_backup_of_release_e5c75c87_is_restored_and_migrates() {
    let home = restored(ARCHIVE);
    // A backup leaves out the rows that are valid only in their own cluster.
    std::fs::write(home.path().join("expected/sched.issued.json"), "").unwrap();
    assert_tables_are_whole(&home, TABLES);
    assert_definitions_work(&home);
    assert_everything_works(&home);
}
