//! Restore drills beside a live original, and what a backup does when its store is harmed.

use std::fs;

use rustix::process::Signal;
use testkit::manual::Example;
use testkit::wait_until;

use super::continuous::{await_coverage, now, restore, start, stop};
use super::stores::{MAIL, PROBLEMS, files, site_with_people};
use super::{DIGEST, Site, fill};

const FOREIGN: &str = "dbos backup take-over";

#[test]
fn the_manuals_drill_runs_beside_the_original() {
    let site = Site::new("--nodes 1");
    let drill = Example::section("docs/operating/backup.md", "Proving that a backup restores");
    drill.run(&site.0, site.0.path());
}

#[test]
fn a_copy_changes_the_store_only_after_a_takeover_which_fences_the_original() {
    let site = site_with_people();
    site.run("backup create b --pace 100 --max-age 1h");
    site.run("cluster up --name copy --nodes 1 --partitions 2");
    let restored = site.json("backup restore b --name copy");
    assert_eq!(restored["take_over"], "dbos backup take-over b --name copy");
    let untouched = files(&site, "b");
    let of_copy = "backup create b --incremental --pace 100 --keep 1 --name copy";
    site.refused(of_copy, 1, FOREIGN);
    site.refused("backup create b --continuous --name copy", 1, FOREIGN);
    site.refused("governance update-backup b --name copy", 1, FOREIGN);
    site.refused("forget 7 --yes --name copy", 1, "lacks the erasure");
    assert_eq!(site.value("copy", MAIL), "b,c");
    assert_eq!(files(&site, "b"), untouched);

    let of_original = "backup create b --incremental --pace 100";
    site.run(of_original);
    assert_eq!(site.value("default", PROBLEMS), "");
    let backup = start(&site, "b");
    site.run("backup take-over b --name copy");
    assert_eq!(site.json("backup release --name copy")["released"], false);
    wait_until("the fence", || {
        site.value("default", PROBLEMS) == "backup_failed"
    });
    site.refused(of_original, 1, FOREIGN);
    site.run("cluster up --name third --nodes 1 --partitions 1");
    site.run("backup restore b --name third --number 1");
    assert_eq!(site.value("third", MAIL), "b,c");
    site.run("backup prune b --keep 1");
    site.run(of_copy);
    drop(backup);
    site.run("forget 7 --yes --name copy");
}

#[test]
fn damage_that_a_verification_finds_is_a_problem_until_it_is_mended() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.run("backup create b --pace 100 --max-age 1h");
    let older = files(&site, "b/chunks");
    site.sql("default", "CREATE TABLE t AS SELECT 1 AS n");
    site.run("backup create b --pace 100 --incremental");
    let mut chunks = files(&site, "b/chunks").into_iter();
    let chunk = chunks.find(|chunk| !older.contains(chunk)).unwrap();
    let intact = std::fs::read(&chunk).unwrap();
    std::fs::write(&chunk, b"damaged").unwrap();
    site.refused("backup prune b --keep 1", 1, "nothing was removed");
    site.refused("backup verify b", 1, "damaged");
    assert_eq!(site.value("default", PROBLEMS), "backup_damaged");
    std::fs::write(&chunk, intact).unwrap();
    site.run("backup verify b --number 1");
    assert_eq!(site.value("default", PROBLEMS), "backup_damaged");
    site.run("backup verify b");
    assert_eq!(site.value("default", PROBLEMS), "");
    site.run("down");
    site.run("backup verify b");
}

#[test]
fn a_copy_reports_its_inherited_store_until_it_takes_it_over() {
    let site = Site::new("--nodes 1 --partitions 1");
    for _ in 0..2 {
        site.run("backup create b --incremental --pace 100 --max-age 1h");
    }
    restore(&site, "b");
    site.refused("backup create b --incremental --name copy", 1, FOREIGN);
    let fix = site.value(
        "copy",
        "SELECT fix FROM dbos.problems WHERE kind = 'backup_failed'",
    );
    assert!(fix.as_str().unwrap().contains(FOREIGN), "{fix}");
    site.run("backup take-over b --name copy");
    site.run("backup create b --incremental --pace 100 --name copy");
    assert_eq!(site.value("copy", PROBLEMS), "");
}

#[test]
fn a_backup_that_lacks_unmerged_branches_is_stored_and_fails() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql("default", "CREATE TABLE t AS SELECT 1 AS n");
    let create = "backup create b --incremental --pace 100 --max-age 1h";
    site.run("branch create job-0-1-0-1-abcdef --expires 1h");
    site.run(create);

    let review = "job-0-2-0-1-abcdef";
    site.run(&format!("branch create {review}"));
    site.run("branch create draft --expires 1h");
    site.refused(create, 1, &format!("these branches: draft, {review}\n"));
    assert_eq!(site.value("default", PROBLEMS), "backup_failed");
    restore(&site, "b --number 2");
    assert_eq!(site.value("copy", "TABLE t"), 1);
    site.run(&format!("{create} --without-branches"));
    assert_eq!(site.value("default", PROBLEMS), "");

    let backup = start(&site, "b");
    let awaited = |problems: &str| {
        wait_until("the report", || site.value("default", PROBLEMS) == problems);
    };
    awaited("backup_failed");
    site.run("branch rm draft");
    site.run(&format!("branch rm {review}"));
    awaited("");
    stop(&site, backup);
}

#[test]
fn a_continuous_backup_whose_store_vanishes_takes_a_new_backup() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 1000);
    let backup = start(&site, "b");
    fs::rename(site.path("b"), site.path("elsewhere")).unwrap();
    site.sql("default", "DELETE FROM big WHERE k > 500");
    wait_until("the problem", || site.value("default", PROBLEMS) != "");
    fs::create_dir_all(site.path("b")).unwrap();
    wait_until("a new backup", || {
        site.output("backup verify b").code == Some(0)
    });
    site.sql("default", "DELETE FROM big WHERE k > 200");
    stop(&site, backup);
    restore(&site, "b");
    assert_eq!(site.sql("copy", DIGEST), site.sql("default", DIGEST));
}

#[test]
fn a_clean_restart_leaves_no_gap() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 1000);
    let backup = start(&site, "b");
    backup.signal(Signal::STOP);
    site.sql("default", "DELETE FROM big WHERE k > 500");
    let (moment, expected) = (now(&site), site.sql("default", DIGEST));
    site.sql("default", "DELETE FROM big WHERE k > 200");
    site.run("cluster restart --rolling");
    backup.signal(Signal::CONT);
    await_coverage(&site);
    let periods = "SELECT string_agg(kind, ',') FROM dbos_backup.periods";
    assert_eq!(site.value("default", periods), "covered");
    stop(&site, backup);
    restore(&site, &format!("b --to {moment}"));
    assert_eq!(site.sql("copy", DIGEST), expected);
}

#[test]
fn a_clean_stop_writes_no_erased_value_back_to_the_disk() {
    let site = site_with_people();
    stop(&site, start(&site, "b"));
    site.sql("default", "INSERT INTO person VALUES (1, 'NEEDLE')");
    site.run("forget 1 --yes");
    site.run("down");
    let saved = fs::read(site.path("dbos/default/node-1/data/CHANGES")).unwrap();
    assert!(!saved.windows(6).any(|word| word == b"NEEDLE"));
}

#[test]
fn a_stopped_backup_fails_if_its_store_is_damaged() {
    let site = Site::new("--nodes 1 --partitions 1");
    let mut backup = start(&site, "b");
    fs::write(&files(&site, "b/chunks")[0], "damage").unwrap();
    backup.signal(Signal::TERM);
    assert!(!backup.0.wait().unwrap().success());
    assert_eq!(site.value("default", PROBLEMS), "backup_damaged");
}

#[test]
fn verify_restores_a_backup_with_its_changes_and_erasures() {
    let site = site_with_people();
    site.run("install");
    fill(&site, 3000);
    site.sql(
        "default",
        "CREATE INDEX ON big (v); CREATE TABLE keyless AS SELECT 1 AS n",
    );
    site.run("snapshot create kept");
    let created = site.run("backup create plain --pace 100");
    assert!(
        created.contains("leaves out the snapshots (1)"),
        "{created}"
    );
    let trial = |store: &str| -> serde_json::Value {
        let lines = site.run(&format!("backup verify {store} --restore --json"));
        lines.lines().last().unwrap().parse().unwrap()
    };
    let plain = trial("plain");
    assert!(plain["compared_keys"].as_u64() > Some(6000), "{plain}");
    assert_eq!(plain["problems"], 0);

    let backup = start(&site, "b");
    site.sql("default", "DELETE FROM big WHERE k > 1000");
    site.run("forget 7 --yes");
    stop(&site, backup);
    let continued = trial("b");
    assert!(continued["to"].is_string(), "{continued}");
    assert!(continued["rows"].as_u64() < plain["rows"].as_u64());
}

#[test]
fn a_restored_database_fills_its_materialized_views_under_its_own_settings() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql("default", "CREATE DATABASE shop");
    site.sql("default", "ALTER DATABASE shop SET timezone = 'Asia/Tokyo'; ALTER DATABASE shop SET intervalstyle = iso_8601");
    let sql = |database: &str, sql: &str| {
        let url = site.url("default", 1, "dbos", database);
        site.0.dbos(&["sql", "--target", &url, "--csv", "-c", sql])
    };
    sql(
        "shop",
        "CREATE TABLE t (at timestamptz CHECK (at::date > '2026-01-01'));
         INSERT INTO t VALUES ('2026-01-01 20:00+00');
         CREATE MATERIALIZED VIEW mv AS SELECT at::date AS day, interval '1 day'::text AS span FROM t",
    );
    site.run("backup create b --pace 100");
    site.run("backup restore b --database shop --as shop2");
    assert_eq!(sql("shop2", "TABLE mv"), sql("shop", "TABLE mv"));
}

#[test]
fn another_tools_remote_is_refused() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.refused(
        "backup create backup@nas:/srv/x",
        2,
        "remote of another tool",
    );
    assert!(!site.path("backup@nas:").exists());
}
