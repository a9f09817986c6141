//! A cluster that was killed amid transfers between partitions, while protocol 13 was active.
//!
//! `scripts/build/switch-fixture.sh` has written the archive. Its node 3 has never started.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use kernel_db::node::NodeConfig;
use kernel_db::node::protocol::{PROTOCOL, PROTOCOL_OLDEST, VersionFile};
use kernel_db::partition::apply::{self, ApplyJob};
use kernel_db::partition::records::{self, Record};
use kernel_db::storage::engine::{EngineLog, EngineLogOptions};
use kernel_db::storage::format::Identity;
use kernel_db::storage::replaceable::ReplaceableState;
use kernel_db::storage::rocks::RocksShared;
use kernel_db::storage::{LogStore, StateStore};
use testkit::{Ended, Home, wait_until};

use super::{unpack, value};

const ARCHIVE: &str = "protocol-13.tar.gz";
const GROUPS: u32 = 5;
const AT_13: VersionFile = VersionFile {
    floor: 13,
    active: 13,
};

fn node_dir(home: &Home, node: u32) -> PathBuf {
    home.path().join(format!("dbos/default/node-{node}"))
}

fn versions(home: &Home, node: u32) -> VersionFile {
    VersionFile::read(&node_dir(home, node).join("data")).unwrap()
}

/// Calls `start` while node 3 cannot start, because it seems to have lost its data.
fn without_node_3(home: &Home, start: impl FnOnce()) {
    let mark = node_dir(home, 3).join(dbos_cluster::NEW_NODE);
    fs::remove_file(&mark).unwrap();
    start();
    fs::write(&mark, "").unwrap();
}

fn wait_for_active(home: &Home, protocol: u32) {
    let switched = format!("SELECT count(*) FROM dbos.versions WHERE active = {protocol}");
    wait_until("all nodes have switched", || value(home, &switched) == 3);
}

fn assert_transfers_are_whole(home: &Home) {
    let acknowledged = fs::read_to_string(home.path().join("acknowledged")).unwrap();
    let ids = Vec::from_iter(acknowledged.lines());
    let found = format!(
        "SELECT count(*) FROM transfer WHERE id IN ({})",
        ids.join(", ")
    );
    assert_eq!(value(home, &found), ids.len());
    // I12: each transfer has changed both accounts and has its row, or has left no trace.
    let explained = "SELECT count(*) FROM account a WHERE balance = 100
        + (SELECT count(*) FROM transfer WHERE target = a.id)
        - (SELECT count(*) FROM transfer WHERE source = a.id)";
    assert_eq!(value(home, explained), 64);
    let time = fs::read_to_string(home.path().join("before-transfers")).unwrap();
    let untouched = format!(
        "SELECT count(*) FROM account AS OF SYSTEM TIME '{}'
         WHERE balance = 100 AND terms = repeat('x', 2000)",
        time.trim()
    );
    assert_eq!(value(home, &untouched), 64);
    // This would wait for the locks of a transaction that is still prepared.
    home.dbos(&["sql", "-c", "UPDATE account SET terms = 'new'"]);
}

/// Runs a job that changes the schema and a table without capture. Counts the kinds of all notes.
fn notes_of_a_job(home: &Home) -> serde_json::Value {
    let job = "SET dbos.job = '0/1'; CREATE TABLE noted (n int); INSERT INTO noted VALUES (1);
        DROP TABLE noted";
    home.dbos(&["sql", "--autocommit", "-c", job]);
    let kinds = "SELECT count(DISTINCT kind) FROM dbos.provenance_events WHERE job = '0/1'";
    value(home, kinds)
}

#[track_caller]
fn assert_refused_with_advice(ended: &Ended, active: u32) {
    assert_ne!(ended.code, Some(0), "{ended:?}");
    // A running node passes on only this line of its successor's check.
    let message = ended.stderr.lines().next().unwrap();
    for part in [
        &format!("at protocol version {active}"),
        &format!("shows {PROTOCOL_OLDEST} as active"),
        "`dbos down`",
    ] {
        assert!(message.contains(part), "{ended:?}");
    }
}

#[test]
fn the_archive_has_prepared_transactions_with_and_without_a_decision_only_in_its_logs() {
    let home = unpack(ARCHIVE);
    assert_eq!([versions(&home, 1), versions(&home, 2)], [AT_13; 2]);
    let config = NodeConfig::load(&node_dir(&home, 1).join("config.toml")).unwrap();
    let identity = |number| Identity {
        cluster: config.cluster_number(),
        number,
    };
    let [log, other_log] = [1, 2].map(|node| {
        let dir = node_dir(&home, node).join("data/log");
        EngineLog::open(&dir, &EngineLogOptions::default(), identity(node)).unwrap()
    });
    let rocks = RocksShared::new(16 << 20, 8 << 20);
    let mut prepared = BTreeSet::new();
    let mut decided = BTreeSet::new();
    for group in 1..GROUPS {
        let dir = config.data_dir.join(format!("state/{group}"));
        let store = ReplaceableState::open(&dir, &rocks, identity(group)).unwrap();
        // Both nodes have these entries, so they survive.
        let last = log
            .load(group)
            .unwrap()
            .1
            .min(other_log.load(group).unwrap().1);
        let applied = store.meta().applied_index;
        assert!(0 < applied && applied + 5 < last, "{applied} of {last}");
        let job = ApplyJob {
            group,
            entries: log.entries(group, applied + 1, last + 1, u64::MAX).unwrap(),
            ..ApplyJob::default()
        };
        apply::run(&store, job).unwrap();
        for (txn, _, record) in records::load(&store).unwrap() {
            match record {
                Record::Prepared(_) => prepared.insert(txn),
                Record::Decided(decision) => decision.commit && decided.insert(txn),
            };
        }
    }
    assert!(!prepared.is_disjoint(&decided), "none is decided");
    assert!(!prepared.is_subset(&decided), "all are decided");
}

#[test]
fn a_stopped_cluster_moves_to_the_last_release_as_it_opens_and_resolves_its_commits() {
    let home = unpack(ARCHIVE);
    let moved = VersionFile {
        floor: PROTOCOL_OLDEST,
        active: PROTOCOL_OLDEST,
    };
    without_node_3(&home, || {
        home.dbos(&["cluster", "up"]);
        // The switch to the next version waits for node 3.
        assert_eq!([versions(&home, 1), versions(&home, 2)], [moved; 2]);
        // The logs now hold entries of both versions.
        home.dbos(&["cluster", "kill", "1"]);
        home.dbos(&["cluster", "kill", "2"]);
        home.dbos(&["cluster", "up"]);
        // The last release cannot decode a note.
        assert_eq!(notes_of_a_job(&home), 0);
    });
    assert_transfers_are_whole(&home);
    home.dbos(&["cluster", "up"]);
    wait_for_active(&home, PROTOCOL);
    assert_eq!(notes_of_a_job(&home), 3);
    home.dbos(&["cluster", "restart", "--rolling"]);
    assert_transfers_are_whole(&home);
    home.dbos(&["cluster", "check"]);
}

#[test]
fn no_node_starts_beside_one_that_runs_with_13_active() {
    let home = unpack(ARCHIVE);
    // A running node asks its successor so, before it stops for a restart.
    let config = node_dir(&home, 1).join("config.toml");
    let check = ["node", "--check", "--config", config.to_str().unwrap()];
    assert_refused_with_advice(&home.output(&check), 13);
    assert_eq!(versions(&home, 1), AT_13);

    // The commands of a local cluster read the files of the running nodes.
    without_node_3(&home, || drop(home.dbos(&["cluster", "up"])));
    fs::write(node_dir(&home, 2).join("data/PROTOCOL"), AT_13.text()).unwrap();
    assert_all_starts_are_refused(&home, 13);

    home.dbos(&["down"]);
    home.dbos(&["cluster", "up"]);
    wait_for_active(&home, PROTOCOL);
    assert_transfers_are_whole(&home);
}

fn assert_all_starts_are_refused(home: &Home, active: u32) {
    let starts = "SELECT string_agg(started_at::text, ' ' ORDER BY node_id) FROM dbos.node_health";
    let before = value(home, starts);
    for command in [
        &["cluster", "restart", "--rolling"][..],
        &["cluster", "restart", "1"],
        &["cluster", "up"],
    ] {
        assert_refused_with_advice(&home.output(command), active);
    }
    assert_eq!(value(home, starts), before);
    assert!(!node_dir(home, 3).join("data").exists());
}

#[test]
#[ignore = "needs the last release, which make test-long builds"]
fn long_a_rolling_restart_works_once_the_last_release_has_finished_its_switch() {
    let home = unpack(ARCHIVE);
    let released = Path::new(env!("CARGO_BIN_EXE_dbos")).with_file_name("dbos-released");
    let up_with_released = || {
        let mut up = Command::new(&released);
        up.args(["cluster", "up"]).envs(home.environment());
        let ended = up.output().unwrap();
        assert!(ended.status.success(), "{ended:?}");
    };
    without_node_3(&home, up_with_released);
    assert_all_starts_are_refused(&home, PROTOCOL_OLDEST - 1);
    let unfinished = [versions(&home, 1).active, versions(&home, 2).active];
    assert_eq!(unfinished, [PROTOCOL_OLDEST - 1; 2]);

    up_with_released();
    wait_for_active(&home, PROTOCOL_OLDEST);
    home.dbos(&["cluster", "restart", "--rolling"]);
    wait_for_active(&home, PROTOCOL);
    assert_transfers_are_whole(&home);
}
