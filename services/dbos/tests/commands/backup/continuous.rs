//! `create --continuous` and `restore --to`.

use std::cell::Cell;
use std::fs;
use std::time::Duration;

use rustix::process::Signal;
use testkit::sql::{connect, query};
use testkit::wait_until;

use super::contents::{BANK, UNBALANCED, assert_rules_hold};
use super::faults::Running;
use super::stores::{MAIL, PROBLEMS, files, site_with_people};
use super::{DIGEST, Site, fill};

/// Returns once the store covers the present. `store` includes its flags.
pub fn start(site: &Site, store: &str) -> Running {
    let running = Running::start(
        site,
        &format!("backup create {store} --continuous --pace 100"),
    );
    await_coverage(site);
    running
}

pub fn await_coverage(site: &Site) {
    let covered = format!(
        "SELECT backed_up_at > to_timestamp({} / 1e6) FROM dbos_backup.watched",
        now(site)
    );
    wait_until("the backup", || {
        site.0
            .output(&["sql", "--json", "-c", &covered])
            .stdout
            .contains("true")
    });
}

/// Returns the command's standard error.
pub fn stop(site: &Site, backup: Running) -> String {
    backup.signal(Signal::TERM);
    backup.finish(site)
}

pub fn now(site: &Site) -> i64 {
    site.value("default", "SELECT stamp FROM dbos.clock")
        .as_i64()
        .unwrap()
}

/// Replaces the cluster `copy`.
pub fn restore(site: &Site, arguments: &str) {
    site.output("cluster destroy --name copy --yes");
    site.run("cluster up --name copy --nodes 1 --partitions 3");
    site.run(&format!("backup restore {arguments} --name copy"));
    site.run("cluster check --name copy");
}

#[test]
fn objects_that_are_newer_than_the_backup_are_restored_from_changes() {
    let site = Site::new("--nodes 1 --partitions 2");
    let backup = start(&site, "b");
    site.sql("default", include_str!("objects.sql"));
    let before = now(&site);
    let expected = site.sql("default", include_str!("queries.sql"));
    site.sql("default", "DROP SCHEMA shop CASCADE");
    stop(&site, backup);
    restore(&site, &format!("b --to {before}"));
    // The sequence continues after the 32 values that were logged ahead.
    let expected = expected.replace(r#""ticket":"105""#, r#""ticket":"265""#);
    assert_eq!(site.sql("copy", include_str!("queries.sql")), expected);
    assert_rules_hold(&site);
    assert_eq!(
        site.json(&format!("backup restore b --name copy --to {before}"))["already_restored"],
        true
    );
    site.refused("backup restore b --name copy", 1, "not empty");
}

#[test]
fn the_store_gets_no_row_of_a_transient_table() {
    let site = Site::new("--nodes 1 --partitions 2");
    let tables = "CREATE TABLE kept (noise text); \
                  CREATE TABLE passing (noise text) WITH (dbos.cluster_local = true, dbos.transient = true)";
    site.sql("default", tables);
    let backup = start(&site, "b");
    let growth = |table: &str| {
        let size = || -> u64 {
            let all = files(&site, "b").into_iter();
            all.map(|file| fs::metadata(file).map_or(0, |found| found.len()))
                .sum()
        };
        let before = size();
        let rows = "SELECT md5(i::text) FROM generate_series(1, 20000) i";
        site.sql("default", &format!("INSERT INTO {table} {rows}"));
        await_coverage(&site);
        size() - before
    };
    assert!(growth("passing") < 100_000);
    assert!(growth("kept") > 300_000);
    stop(&site, backup);
    restore(&site, "b");
    assert_eq!(site.value("copy", "SELECT count(*) FROM kept"), 20000);
}

#[test]
fn a_restored_sequence_repeats_no_value_and_a_full_backup_leaves_no_gap() {
    let site = Site::new("--nodes 1 --partitions 2");
    let next = "SELECT nextval('ticket')";
    site.sql("default", "CREATE SEQUENCE ticket");
    assert_eq!(site.value("default", next), 1);
    let backup = start(&site, "b");
    let after_full_backup = now(&site);
    // Only the first of these writes to the log.
    assert_eq!(site.value("default", next), 2);
    assert_eq!(site.value("default", next), 3);
    let later = now(&site);
    stop(&site, backup);
    for (stamp, expected) in [(after_full_backup, 2), (later, 35)] {
        restore(&site, &format!("b --to {stamp}"));
        assert_eq!(site.value("copy", next), expected);
    }
}

#[test]
fn each_moment_is_restored_across_a_rollback_rewrites_and_a_repartitioning() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 3000);
    site.sql("default", "ALTER TABLE big ADD n serial");
    let undropped = now(&site);
    site.sql("default", "DROP TABLE big");
    let backup = start(&site, "b");
    // A restored sequence continues after its ceiling, as it does after a failover.
    let state = format!(
        "{DIGEST}; SELECT last_value - (SELECT max(n) FROM big) BETWEEN 0 AND 200 FROM big_n_seq"
    );
    let mut moments = Vec::new();
    let mut note = || moments.push((now(&site), site.sql("default", &state)));
    site.run(&format!(
        "cluster rollback --to {undropped} --table big --yes"
    ));
    note();
    for change in [
        "CREATE INDEX ON big (n)",
        "DELETE FROM big WHERE k % 3 = 0",
        "UPDATE big SET v = repeat(v, 100) WHERE k < 9",
        "UPDATE big SET v = v || 'patched' WHERE k = 1",
        "UPDATE big SET v = v || 'prepared' WHERE k < 9",
    ] {
        site.sql("default", change);
    }
    note();
    site.run("cluster repartition 4 --pace 100");
    site.sql(
        "default",
        "INSERT INTO big SELECT -n, 'new' FROM generate_series(1, 8) n",
    );
    note();
    site.sql("default", "ALTER TABLE big ALTER k TYPE bigint USING k + 1");
    note();
    assert!(!stop(&site, backup).contains("no longer have"));
    for (stamp, expected) in moments {
        restore(&site, &format!("b --to {stamp}"));
        assert_eq!(site.sql("copy", &state), expected);
    }
}

#[test]
fn a_killed_command_leaves_no_gap_and_a_missing_moment_or_file_is_refused() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 1000);
    let too_early = now(&site);
    let killed = start(&site, "b");
    site.refused("backup create b --continuous", 6, "another backup");
    drop(killed);
    site.sql("default", "DELETE FROM big WHERE k > 500");
    let (between, expected) = (now(&site), site.sql("default", DIGEST));
    site.sql("default", "TRUNCATE big");
    stop(&site, start(&site, "b"));
    assert_eq!(site.json("backup verify b")["number"], 1);

    site.run("cluster up --name copy --nodes 1 --partitions 1");
    let restore = |to: i64| format!("backup restore b --name copy --to {to}");
    for outside in [too_early, now(&site)] {
        site.refused(&restore(outside), 4, "does not cover");
    }
    site.refused(
        "backup restore b --name copy --to soon",
        2,
        "expected a time",
    );
    let segments = files(&site, "b/segments");
    let (needed, last) = (&segments[segments.len() - 2], &segments[segments.len() - 1]);
    let intact = fs::read(needed).unwrap();
    for (content, cause) in [
        (&intact[1..], "checksum"),
        (&fs::read(&segments[0]).unwrap(), "does not continue"),
    ] {
        fs::write(needed, content).unwrap();
        site.refused("backup restore b --name copy", 1, cause);
    }
    fs::remove_file(needed).unwrap();
    site.refused("backup verify b", 1, "is missing");
    site.refused("backup restore b --name copy", 1, "is missing");
    fs::write(needed, intact).unwrap();
    fs::write(last, "damage after the wanted moment").unwrap();
    site.run(&restore(between));
    assert_eq!(site.sql("copy", DIGEST), expected);
}

#[test]
fn forget_needs_no_key_while_the_backup_runs_and_every_moment_repeats_it() {
    let site = site_with_people();
    let backup = start(&site, "b --key-file key");
    site.sql("default", "UPDATE person SET mail = mail || '2'");
    let before = now(&site);
    await_coverage(&site);
    assert_eq!(site.json("forget 7 --yes")["backups"][0]["updated"], true);
    drop(backup);
    for (moment, mail) in [
        (&format!(" --to {before}")[..], "b2,c2"),
        (" --number 1", "b,c"),
        ("", "b2,c2"),
    ] {
        restore(&site, &format!("b --key-file key{moment}"));
        assert_eq!(site.value("copy", MAIL), mail);
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_lost_changes_start_a_new_stream_and_retention_removes_the_old_one() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 1000);
    let backup = start(&site, "b --every 3s --max-age 8s");
    wait_until("a second backup", || {
        site.path("b/000002.manifest").exists()
    });
    let (covered, expected) = (now(&site), site.sql("default", DIGEST));
    await_coverage(&site);
    backup.signal(Signal::STOP);
    wait_until("the problem", || {
        site.value("default", PROBLEMS) == "backup_old"
    });
    site.sql("default", "DELETE FROM big WHERE k > 500");
    let lost = now(&site);
    site.run("cluster kill 1");
    site.run("cluster restart 1");
    backup.signal(Signal::CONT);
    await_coverage(&site);
    site.sql("default", "DELETE FROM big WHERE k > 200");
    assert!(stop(&site, backup).contains("no longer have"));
    assert_eq!(
        site.json("backup prune b --keep-for 1h")["removed_backups"],
        serde_json::json!([])
    );
    restore(&site, &format!("b --to {covered}"));
    assert_eq!(site.sql("copy", DIGEST), expected);
    site.refused(
        &format!("backup restore b --name copy --to {lost}"),
        4,
        "does not cover",
    );

    site.run("backup prune b --keep 1");
    assert_eq!(fs::read_dir(site.path("b/segments")).unwrap().count(), 1);
    restore(&site, "b");
    assert_eq!(site.sql("copy", DIGEST), site.sql("default", DIGEST));
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_large_transaction_and_a_sorted_index_are_restored_from_changes() {
    let site = Site::new("--nodes 1 --partitions 2");
    let backup = start(&site, "b");
    fill(&site, 300_000);
    site.sql("default", "CREATE INDEX ON big (left(v, 8))");
    site.sql("default", "UPDATE big SET v = upper(v) WHERE k % 2 = 0");
    assert!(!stop(&site, backup).contains("no longer have"));
    restore(&site, "b");
    assert_eq!(site.sql("copy", DIGEST), site.sql("default", DIGEST));
}

#[tokio::test]
#[ignore = "long: make test-long"]
async fn long_every_moment_of_transfers_and_node_failures_is_consistent() {
    let site = Site::new("--nodes 3 --partitions 4");
    site.sql("default", BANK);
    let backup = start(&site, "b --every 4s");
    let (first, stops) = (now(&site), Cell::new(false));
    let client = async || connect(&site.url("default", 3, "dbos", "dbos")).await;
    let transfer = async |offset: i32| {
        let client = client().await;
        for payer in (0..)
            .map(|n| (n * 7) % 60 + offset)
            .take_while(|_| !stops.get())
        {
            let statements = format!(
                "UPDATE account SET balance = balance - 1 WHERE id = {payer};
                 UPDATE account SET balance = balance + 1 WHERE id = {payer} + 1;
                 INSERT INTO transfer (payer, payee) VALUES ({payer}, {payer} + 1)"
            );
            let _ = client.batch_execute(&statements).await;
        }
    };
    let fail = async {
        for line in [
            "cluster kill 1",
            "cluster up",
            "cluster kill 2",
            "cluster up",
        ] {
            let ended = tokio::process::Command::from(site.command(line))
                .output()
                .await
                .unwrap();
            assert!(ended.status.success(), "{ended:?}");
            tokio::time::sleep(Duration::from_secs(4)).await;
        }
        drop(backup);
        stops.set(true);
    };
    tokio::join!(fail, transfer(0), transfer(65), transfer(130));
    // The killed backup may lose the last ten seconds.
    let last = now(&site) - 10_000_000;
    for stamp in (0..=6).map(|n| first + (last - first) * n / 6) {
        restore(&site, &format!("b --to {stamp}"));
        assert_eq!(site.value("copy", UNBALANCED), 0);
        let count = "SELECT count(*) FROM transfer";
        let original = query(
            &client().await,
            &format!("{count} AS OF SYSTEM TIME '{stamp}'"),
        )
        .await;
        assert_eq!(site.value("copy", count).to_string(), original);
    }
}

#[test]
fn an_empty_cluster_at_the_same_address_replaces_no_backup_and_stays_restorable() {
    let site = Site::new("--nodes 1 --partitions 1");
    fill(&site, 100);
    let expected = site.sql("default", DIGEST);
    let backup = start(&site, "b --keep 1");
    site.run("cluster destroy --yes");
    site.run("cluster up --nodes 1 --partitions 1");
    let refusal = "warning: b holds the backups of another cluster";
    wait_until("the refusal", || {
        fs::read_to_string(site.path("stderr"))
            .unwrap()
            .contains(refusal)
    });
    drop(backup);
    for flags in [
        "--continuous",
        "--incremental --keep 1",
        "--incremental --max-age 1h",
    ] {
        site.refused(&format!("backup create b {flags}"), 1, "another cluster");
    }
    site.run("backup restore b");
    assert_eq!(site.sql("default", DIGEST), expected);
    site.run("backup take-over b");
    site.run("backup create b --incremental --keep 1 --pace 100");
}

#[test]
fn retention_keeps_the_backup_before_a_gap() {
    let site = Site::new("--nodes 1 --partitions 1");
    let backup = start(&site, "b --keep 1");
    fill(&site, 100);
    let (covered, expected) = (now(&site), site.sql("default", DIGEST));
    stop(&site, backup);
    site.sql("default", "DELETE FROM big");
    site.run("cluster kill 1");
    site.run("cluster restart 1");
    assert!(stop(&site, start(&site, "b --keep 1")).contains("no longer have"));
    restore(&site, &format!("b --to {covered}"));
    assert_eq!(site.sql("copy", DIGEST), expected);
}
