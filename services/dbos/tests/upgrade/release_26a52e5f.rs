//! A cluster and a backup of release 26a52e5f, with a snapshot, a branch and stored definitions.

use testkit::Home;

use super::all_services::assert_everything_works;
use super::{answer, assert_tables_are_whole, restored, sorted_rows, unpack, value};

const ARCHIVE: &str = "26a52e5f.tar.gz";
const TABLES: usize = 87;

fn assert_definitions_follow_their_database(home: &Home) {
    for zone in ["UTC", "Pacific/Kiritimati"] {
        let ids = |role, relation| {
            let sql = format!("SET TimeZone = '{zone}'; SELECT array_agg(id) FROM {relation}");
            answer(home, role, "zoned", &sql)
        };
        assert_eq!(ids("ann", "visit"), "{2}");
        assert_eq!(ids("dbos", "late_visit"), "{2}");
    }
    let zoned = |sql| answer(home, "dbos", "zoned", sql);
    zoned("SET TimeZone = 'UTC'; INSERT INTO visit VALUES (3); SELECT 1");
    let default = "SELECT at = '2024-01-01 00:00+00' FROM visit WHERE id = 3";
    assert_eq!(zoned(default), "t");
    assert_eq!(zoned("SELECT count(*) FROM past_visit"), "3");

    let checked = home.output(&["cluster", "check", "--json"]);
    let problems = sorted_rows(&checked.stdout);
    let has = |kind: &str| problems.iter().any(|row| row["kind"] == kind);
    assert!(
        has("unfixed_constant") && has("not_immutable"),
        "{checked:?}"
    );
    zoned("DROP VIEW past_visit; DROP INDEX visit_digest; SELECT 1");
}

fn assert_retyped_expressions_work(home: &Home) {
    let zoned = |sql: &str| answer(home, "dbos", "zoned", sql);
    let row = "V,0.5,2024-01-01 00:00:00";
    assert_eq!(zoned("SELECT * FROM retyped"), row);
    zoned("REFRESH MATERIALIZED VIEW retyped_copy; SELECT 1");
    assert_eq!(zoned("SELECT * FROM retyped_copy"), row);
    assert_eq!(zoned("SELECT * FROM retyped_rows()"), "V");
    zoned(
        "CREATE OR REPLACE VIEW retyped AS SELECT CASE WHEN id = 1 THEN upper(v) ELSE v END AS a, \
         nullif(f, 0) AS b, nullif(d, ts) AS c FROM mixed; SELECT 1",
    );
    assert_eq!(zoned("SELECT * FROM retyped"), row);

    let assert_rows_are_found = || {
        for condition in ["nullif(d, ts) = date '2024-01-01'", "(c ~ 'b$') = false"] {
            let count = format!("SELECT count(*) FROM mixed WHERE {condition}");
            assert_eq!(zoned(&count), "1", "{condition}");
        }
    };
    assert_rows_are_found();
    let checked = home.output(&["cluster", "check", "--json"]).stdout;
    assert_eq!(checked.matches("outdated_index").count(), 2, "{checked}");
    zoned("REINDEX TABLE mixed; SELECT 1");
    assert_rows_are_found();
}

#[test]
fn a_cluster_of_release_26a52e5f_opens_and_migrates() {
    let home = unpack(ARCHIVE);
    home.dbos(&["cluster", "up"]);
    assert_tables_are_whole(&home, TABLES);
    let in_snapshot = "SELECT count(*) FROM item AS OF SYSTEM TIME 'kept'";
    assert_eq!(value(&home, in_snapshot), 40);
    assert_definitions_follow_their_database(&home);
    assert_retyped_expressions_work(&home);
    assert_everything_works(&home);
}

#[test]
fn a_rollback_to_a_snapshot_of_release_26a52e5f_brings_its_definitions_back() {
    let home = unpack(ARCHIVE);
    home.dbos(&["cluster", "up"]);
    home.dbos(&["install"]);
    let changes = "DROP MATERIALIZED VIEW retyped_copy; DROP VIEW retyped, late_visit; \
                   DROP FUNCTION retyped_rows; DROP INDEX mixed_day; REINDEX TABLE mixed; SELECT 1";
    answer(&home, "dbos", "zoned", changes);
    home.dbos(&["cluster", "rollback", "--to", "kept", "--yes"]);
    assert_eq!(value(&home, "SELECT count(*) FROM item"), 40);
    assert_definitions_follow_their_database(&home);
    assert_retyped_expressions_work(&home);

    // The services went back too, and migrate again.
    home.dbos(&["up", "--no-dashboard"]);
    assert_eq!(home.dbos(&["run", "--", "echo", "back"]), "back\n");
    assert_eq!(home.dbos(&["fs", "cat", "/docs/parallel"]).len(), 99_000);
    home.dbos(&["cluster", "check"]);
}

#[test]
fn a_branch_of_release_26a52e5f_is_read_and_merged() {
    let home = unpack(ARCHIVE);
    // A branch lives for at most 90 days, so the node runs shortly after the archive's time.
    let written = home.path().join("expected").metadata().unwrap().modified();
    let age_s = written.unwrap().elapsed().map_or(0, |age| age.as_secs());
    let mut up = home.command(&["cluster", "up"]);
    up.env("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1")
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .env("FAKETIME", format!("-{}", age_s.saturating_sub(60)));
    let started = up.output().unwrap();
    assert!(started.status.success(), "{started:?}");
    let drafts = "SELECT count(*) FROM draft";
    assert_eq!(answer(&home, "dbos", "dbos@sketch", drafts), "1");
    assert_eq!(value(&home, drafts), 0);
    home.dbos(&["branch", "merge", "sketch"]);
    assert_eq!(value(&home, drafts), 1);
}

#[test]
fn a_backup_of_release_26a52e5f_is_restored_and_migrates() {
    let home = restored(ARCHIVE);
    assert_tables_are_whole(&home, TABLES);
    assert_definitions_follow_their_database(&home);
    assert_retyped_expressions_work(&home);
    assert_everything_works(&home);
}
