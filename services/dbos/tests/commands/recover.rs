//! `dbos cluster recover`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kernel_db::node::NodeConfig;
use kernel_db::storage::engine::{EngineLog, EngineLogOptions};
use kernel_db::storage::format::Identity;
use kernel_db::storage::replaceable::ReplaceableState;
use kernel_db::storage::rocks::RocksShared;
use kernel_db::storage::{LogStore, LogWrite, StateStore};
use serde_json::Value;
use testkit::manual::Example;
use testkit::{Home, wait_until};

const BALANCES: &str = "SELECT sum(balance), max(balance) FROM account";

fn run(home: &Home, line: &str) -> String {
    home.dbos(&line.split(' ').collect::<Vec<_>>())
}

fn refused(home: &Home, line: &str, cause: &str) {
    let ended = home
        .command(&line.split(' ').collect::<Vec<_>>())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(!ended.status.success() && said.contains(cause), "{said}");
}

fn sql(home: &Home, text: &str) -> String {
    let printed = home.dbos(&["sql", "--csv", "-c", text]);
    printed.lines().last().unwrap_or_default().to_owned()
}

fn node_dir(home: &Home, node: u16) -> PathBuf {
    let listed: Value = serde_json::from_str(&run(home, "cluster list --json")).unwrap();
    Path::new(listed["data"].as_str().unwrap()).join(format!("node-{node}"))
}

/// The accounts are in the groups 1 and 2. Group 3 stays idle.
fn bank() -> Home {
    let home = Home::new();
    run(&home, "cluster up --nodes 3 --partitions 3");
    sql(
        &home,
        "CREATE TABLE account (id int PRIMARY KEY, balance int)",
    );
    sql(&home, "INSERT INTO account VALUES (0, 100), (1, 100)");
    transfer(&home, 5);
    home
}

fn transfer(home: &Home, times: usize) {
    for _ in 0..times {
        sql(
            home,
            "BEGIN; UPDATE account SET balance = balance - 1 WHERE id = 0; \
                   UPDATE account SET balance = balance + 1 WHERE id = 1; COMMIT",
        );
    }
}

fn catch_up(home: &Home) {
    let lagging = "SELECT count(*) FROM (SELECT 1 FROM dbos.replicas GROUP BY partition_id \
                   HAVING min(last_index) < max(last_index) OR count(last_index) < 3) AS lagging";
    wait_until("all replicas have the whole log", || {
        sql(home, lagging) == "0"
    });
}

fn lose_majority(home: &Home) {
    catch_up(home);
    for node in 1..=3 {
        run(home, &format!("cluster kill {node}"));
    }
    for node in [2, 3] {
        let dir = node_dir(home, node);
        fs::rename(&dir, dir.with_extension("lost")).unwrap();
    }
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let (name, path) = (PathBuf::from(entry.file_name()), entry.path());
        if path.is_dir() {
            found.extend(
                files(&path)
                    .into_iter()
                    .map(|(file, bytes)| (name.join(file), bytes)),
            );
        } else {
            found.insert(name, fs::read(path).unwrap());
        }
    }
    found
}

fn log_of_survivor(home: &Home) -> EngineLog {
    let config = NodeConfig::load(&node_dir(home, 1).join("config.toml")).unwrap();
    let identity = Identity {
        cluster: config.cluster_number(),
        number: 1,
    };
    EngineLog::open(
        &config.data_dir.join("log"),
        &EngineLogOptions::default(),
        identity,
    )
    .unwrap()
}

/// Loses the majority after `missed`, of which the survivor's replica of `group` receives nothing.
fn lag(home: &Home, group: u32, missed: impl FnOnce()) {
    catch_up(home);
    run(home, "cluster kill 1");
    let state = node_dir(home, 1).join(format!("data/state/{group}"));
    let (stored, log) = (files(&state), log_of_survivor(home));
    let (first, last, hard_state) = log.load(group).unwrap();
    let entries = log.entries(group, first, last + 1, 1 << 30).unwrap();
    drop(log);
    run(home, "cluster up");
    missed();
    lose_majority(home);
    let write = LogWrite {
        group,
        entries,
        hard_state: Some(hard_state),
        reset: true,
        member: None,
    };
    log_of_survivor(home).append(vec![write], true).unwrap();
    fs::remove_dir_all(&state).unwrap();
    for (file, bytes) in stored {
        fs::create_dir_all(state.join(&file).parent().unwrap()).unwrap();
        fs::write(state.join(file), bytes).unwrap();
    }
}

#[test]
fn the_drill_of_the_manual_prints_what_it_shows() {
    let directory = tempfile::tempdir().unwrap();
    Example::opening("docs/operating/recovery.md").run(&Home::new(), directory.path());
}

#[test]
fn transfers_that_a_coordinator_or_a_participant_missed_are_undone() {
    for group in [1, 2] {
        let home = bank();
        lag(&home, group, || transfer(&home, 7));
        run(&home, "cluster recover --yes");
        assert_eq!(sql(&home, BALANCES), "200,105", "I12, group {group}");
        transfer(&home, 1);
        assert_eq!(sql(&home, BALANCES), "200,106");
    }
}

#[test]
fn a_schema_change_that_one_group_missed_is_undone() {
    for group in [0, 3] {
        let home = bank();
        lag(&home, group, || {
            transfer(&home, 2);
            sql(&home, "ALTER TABLE account ADD COLUMN note text");
            transfer(&home, 3);
        });
        run(&home, "cluster recover --yes");
        assert_eq!(sql(&home, "SELECT * FROM account WHERE id = 1"), "1,107");
        sql(&home, "ALTER TABLE account ADD COLUMN note text");
        assert_eq!(sql(&home, BALANCES), "200,107");
        run(&home, "cluster check");
    }
}

/// Leaves the survivor's logs as short as those of a cluster that has run for long.
fn truncate_logs(home: &Home) {
    // A clean stop flushes the states, after which the logs may be truncated.
    run(home, "cluster restart 1");
    run(home, "down");
    let log = log_of_survivor(home);
    for group in 0..=3 {
        let (_, _, hard_state) = log.load(group).unwrap();
        log.truncate(group, hard_state.commit).unwrap();
    }
    log.sync().unwrap();
}

/// Pushes the transfers out of the last entries of their groups, which no truncation removes.
fn open_empty_accounts(home: &Home) {
    for id in [3, 4, 6, 7, 9, 10] {
        sql(home, &format!("INSERT INTO account VALUES ({id}, 0)"));
        catch_up(home);
    }
}

#[test]
fn an_idle_partition_costs_no_commit_when_the_logs_are_truncated() {
    let home = bank();
    open_empty_accounts(&home);
    lose_majority(&home);
    truncate_logs(&home);
    run(&home, "cluster recover --yes");
    assert_eq!(sql(&home, BALANCES), "200,105");
    assert_eq!(sql(&home, "SELECT count(*) FROM account"), "8");
}

#[test]
fn missed_transfers_are_undone_when_no_log_shows_them() {
    for group in [1, 2] {
        let home = bank();
        open_empty_accounts(&home);
        lag(&home, group, || {
            transfer(&home, 7);
            for id in [3, 4, 6, 7] {
                sql(&home, &format!("DELETE FROM account WHERE id = {id}"));
            }
        });
        truncate_logs(&home);
        run(&home, "cluster recover --yes");
        assert_eq!(sql(&home, BALANCES), "200,105", "I12, group {group}");
    }
}

#[test]
fn sequences_continue_after_the_surviving_rows() {
    let home = bank();
    sql(
        &home,
        "CREATE SEQUENCE \"Down\" INCREMENT -5; CREATE TABLE item (k int PRIMARY KEY, a serial, \
         b int8 GENERATED ALWAYS AS IDENTITY, c int DEFAULT nextval('\"Down\"'))",
    );
    let insert = |k: i32| sql(&home, &format!("INSERT INTO item VALUES ({k})"));
    lag(&home, 1, || {
        insert(1);
        insert(2);
        sql(&home, "INSERT INTO item VALUES (4, 2147483647)");
    });
    run(&home, "cluster recover --yes");
    insert(5);
    let follows = "SELECT count(*) FROM item old, item new WHERE new.k = 5 \
                   AND (old.a < new.a OR old.k = 4) AND old.b < new.b AND old.c > new.c";
    assert_eq!(sql(&home, follows), "3");
}

/// The transaction writes only to the table's home, and each sequence is in another partition.
#[test]
#[ignore = "long: make test-long"]
fn long_sequences_continue_after_the_rows_of_a_large_transaction() {
    let home = bank();
    sql(
        &home,
        "CREATE TABLE item (a serial, b serial, c serial) WITH (dbos.layout = home)",
    );
    lag(&home, 2, || {
        sql(
            &home,
            "INSERT INTO item SELECT FROM generate_series(1, 60000)",
        );
    });
    run(&home, "cluster recover --yes");
    sql(&home, "INSERT INTO item DEFAULT VALUES");
    let distinct = "SELECT count(DISTINCT a), count(DISTINCT b), count(DISTINCT c) FROM item";
    assert_eq!(sql(&home, distinct), "60001,60001,60001");
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_large_transaction_survives_whole_or_not_at_all() {
    for group in [1, 2] {
        let home = bank();
        let fill = |first: u32| {
            let last = first + 59_999;
            sql(
                &home,
                &format!("INSERT INTO account SELECT generate_series({first}, {last}), 1"),
            );
        };
        fill(100_000);
        open_empty_accounts(&home);
        lag(&home, group, || fill(200_000));
        if group == 2 {
            truncate_logs(&home);
        }
        run(&home, "cluster recover --yes");
        assert_eq!(sql(&home, BALANCES), "60200,105", "I12, group {group}");
        run(&home, "cluster check");
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_repartitioned_cluster_recovers() {
    let home = bank();
    sql(
        &home,
        "INSERT INTO account SELECT generate_series(20, 119), 1",
    );
    run(&home, "cluster repartition 4");
    transfer(&home, 1);
    lag(&home, 4, || {
        drop(sql(&home, "UPDATE account SET balance = 0"))
    });
    run(&home, "cluster recover --yes");
    assert_eq!(sql(&home, BALANCES), "300,106");
    run(&home, "cluster check");
}

#[test]
fn the_newest_replica_among_several_survivors_is_used() {
    let home = Home::new();
    run(&home, "cluster up --nodes 5 --replicas 5 --partitions 2");
    sql(
        &home,
        "CREATE TABLE account (id int PRIMARY KEY, balance int)",
    );
    // Every later commit needs node 2.
    for node in [1, 5] {
        run(&home, &format!("cluster kill {node}"));
    }
    sql(&home, "INSERT INTO account VALUES (0, 100), (1, 100)");
    transfer(&home, 3);
    assert_eq!(sql(&home, BALANCES), "200,103");
    for node in 2..=4 {
        run(&home, &format!("cluster kill {node}"));
    }
    for node in 3..=5 {
        fs::remove_dir_all(node_dir(&home, node)).unwrap();
    }
    let plan: Value = serde_json::from_str(&run(&home, "cluster recover --yes --json")).unwrap();
    assert!(
        plan["node"] == 1 && plan["partitions"][1]["from_node"] == 2,
        "{plan}"
    );
    assert_eq!(sql(&home, BALANCES), "200,103");
}

#[test]
fn it_refuses_to_go_back_across_a_named_snapshot() {
    let home = bank();
    lag(&home, 2, || {
        transfer(&home, 1);
        run(&home, "snapshot create later");
    });
    refused(&home, "cluster recover --yes", "has a later snapshot");
    assert!(!node_dir(&home, 1).join("recovering").exists());
}

/// Takes effect at the survivor's next start.
fn set_history_window(home: &Home, seconds: u32) {
    let path = node_dir(home, 1).join("config.toml");
    let text = fs::read_to_string(&path).unwrap();
    let short = text.replace(
        "history_window_s = 300\n",
        &format!("history_window_s = {seconds}\n"),
    );
    assert_ne!(short, text);
    fs::write(path, short).unwrap();
}

#[test]
fn it_refuses_to_go_back_beyond_the_history() {
    let home = bank();
    lag(&home, 2, || transfer(&home, 7));
    truncate_logs(&home);
    let config = NodeConfig::load(&node_dir(&home, 1).join("config.toml")).unwrap();
    let identity = Identity {
        cluster: config.cluster_number(),
        number: 1,
    };
    let rocks = RocksShared::new(16 << 20, 8 << 20);
    let store = ReplaceableState::open(&config.data_dir.join("state/1"), &rocks, identity).unwrap();
    store.drop_history(store.meta().last_ts).unwrap();
    store.flush().unwrap();
    drop(store);
    refused(&home, "cluster recover --yes", "no longer has that history");
}

#[test]
fn a_survivor_without_a_leader_keeps_its_history() {
    let home = bank();
    lag(&home, 2, || transfer(&home, 7));
    set_history_window(&home, 1);
    run(&home, "cluster restart 1");
    // Nothing may happen in this time, so there is no condition to wait for.
    std::thread::sleep(Duration::from_secs(4));
    run(&home, "down");
    run(&home, "cluster recover --yes");
    assert_eq!(sql(&home, BALANCES), "200,105");
}

#[test]
fn it_survives_kills_keeps_the_original_and_refuses_lost_nodes() {
    let home = bank();
    refused(&home, "cluster recover --yes", "still has a majority");
    lose_majority(&home);
    refused(&home, "cluster up", "dbos cluster recover");
    let dir = node_dir(&home, 1);
    fs::rename(dir.join("data/state/2"), dir.join("aside")).unwrap();
    refused(
        &home,
        "cluster recover --yes",
        "partition 1 has no surviving replica",
    );
    fs::rename(dir.join("aside"), dir.join("data/state/2")).unwrap();
    let original = files(&dir.join("data"));
    refused(
        &home,
        "cluster recover",
        "partition 2: loses any commit after",
    );
    let kept = dir.join("before-recovery-1/data");
    for step in ["copies", "new", "data"] {
        let mut command = home
            .command(&["cluster", "recover", "--yes"])
            .spawn()
            .unwrap();
        while !dir.join("recovering").join(step).exists() && command.try_wait().unwrap().is_none() {
            std::thread::sleep(Duration::from_millis(1));
        }
        command.kill().unwrap();
        command.wait().unwrap();
    }
    if !kept.exists() {
        run(&home, "cluster recover --yes");
    }
    assert!(files(&kept) == original);
    let lost = dir.with_file_name("node-2.lost").join("config.toml");
    refused(
        &home,
        &format!("node --config {}", lost.display()),
        "cannot rejoin",
    );
    assert_eq!(sql(&home, BALANCES), "200,105");

    run(
        &home,
        "governance mark account --subject id --personal balance",
    );
    wait_until("an erasure that names the originals", || {
        let ended = home.output(&["forget", "1", "--yes", "--timeout", "5s"]);
        assert_eq!(ended.code, Some(1), "{ended:?}");
        ended.stderr.contains("before-recovery-1")
    });
    // An interrupted recovery leaves its copies under this name.
    fs::rename(dir.join("before-recovery-1"), dir.join("recovering")).unwrap();
    wait_until("an erasure that names the copies", || {
        let ended = home.output(&["forget", "1", "--yes", "--timeout", "5s"]);
        assert_eq!(ended.code, Some(1), "{ended:?}");
        ended.stderr.contains("recovering,")
    });
    fs::remove_dir_all(dir.join("recovering")).unwrap();
    run(&home, "forget 1 --yes");
}

#[test]
fn the_surviving_machine_recovers_and_takes_new_machines() {
    let [first, second, third, fourth] = [(); 4].map(|()| Home::new());
    let join = |home: &Home, member: &Home, listen: &str| {
        let invite: Value = serde_json::from_str(&run(member, "cluster token --json")).unwrap();
        let [address, token] = ["address", "token"].map(|field| invite[field].as_str().unwrap());
        run(
            home,
            &format!("cluster join {address} --listen {listen} --token {token}"),
        );
    };
    run(&first, "cluster init --listen 127.0.0.2 --partitions 2");
    join(&second, &first, "127.0.0.3");
    join(&third, &first, "127.0.0.4");
    sql(
        &first,
        "CREATE TABLE account (id int PRIMARY KEY, balance int)",
    );
    sql(&first, "INSERT INTO account VALUES (0, 100), (1, 100)");
    catch_up(&first);
    run(&first, "cluster kill 1");
    refused(&second, "cluster recover --yes", "node 3 is alive");
    run(&third, "cluster kill 3");
    refused(&second, "cluster recover --yes", "node 2 is running");
    run(&second, "down");
    run(&second, "cluster recover --yes");
    join(&fourth, &second, "127.0.0.5");
    transfer(&fourth, 1);
    assert_eq!(sql(&fourth, BALANCES), "200,101");
    assert_eq!(
        sql(&fourth, "SELECT min(node_id), max(node_id) FROM dbos.nodes"),
        "2,4"
    );
}
