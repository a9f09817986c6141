//! Nodes whose data is gone.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use testkit::LocalCluster;

fn rows(cluster: &LocalCluster, node: u16) -> String {
    let url = cluster.url(node);
    let count = "SELECT count(*) AS n FROM t";
    cluster
        .dbos(&["sql", "--json", "--target", &url, "-c", count])
        .unwrap()
}

fn insert(cluster: &LocalCluster, row: u32) {
    let sql = format!("INSERT INTO t VALUES ({row})");
    let url = cluster.url(1);
    cluster
        .dbos(&["sql", "--target", &url, "-c", &sql])
        .unwrap();
}

/// What was acknowledged by nodes 1 and 2 must not be forgotten by 2, without its disk, and 3, which was not there.
#[test]
fn a_node_that_lost_its_data_does_not_vote_and_is_replaced() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let table = "CREATE TABLE t (k int4 PRIMARY KEY)";
    cluster.dbos(&["sql", "-c", table]).unwrap();
    insert(&cluster, 0);
    cluster.dbos(&["cluster", "pause", "3"]).unwrap();
    for row in 1..=5 {
        insert(&cluster, row);
    }
    cluster.dbos(&["cluster", "kill", "2"]).unwrap();
    std::fs::remove_dir_all(cluster.data().join("node-2").join("data")).unwrap();
    cluster.dbos(&["cluster", "kill", "1"]).unwrap();
    cluster.dbos(&["cluster", "resume", "3"]).unwrap();
    for command in [
        &["cluster", "restart", "2"][..],
        &["cluster", "restart", "--rolling"],
    ] {
        let refused = cluster.dbos(command).unwrap_err().to_string();
        assert!(refused.contains("node 2"), "{refused}");
        assert!(refused.contains("cluster replace 2"), "{refused}");
    }
    // Nothing was restarted before that was known.
    let status = cluster.dbos(&["cluster", "status"]).unwrap();
    assert_eq!(status.matches("stopped").count(), 2, "{status}");
    // Nor does it start by hand: the others remember it.
    let config = cluster.data().join("node-2").join("config.toml");
    let refused = cluster.dbos(&["node", "--config", &config.to_string_lossy()]);
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("node 2 has lost its data"), "{refused}");
    std::fs::remove_dir_all(cluster.data().join("node-2").join("data")).unwrap();
    // The others can be started, and have everything; the one that lost its data stays down.
    cluster.dbos(&["cluster", "up"]).unwrap();
    assert_eq!(rows(&cluster, 1).trim(), r#"{"n":6}"#);
    assert!(!cluster.data().join("node-2").join("data").exists());
    cluster.dbos(&["cluster", "replace", "2"]).unwrap();
    insert(&cluster, 6);
    assert_eq!(rows(&cluster, 4).trim(), r#"{"n":7}"#);
}

#[test]
fn the_hint_of_a_damaged_node_works_when_followed() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let table = "CREATE TABLE t (k int4 PRIMARY KEY)";
    cluster.dbos(&["sql", "-c", table]).unwrap();
    insert(&cluster, 0);
    cluster.dbos(&["cluster", "kill", "2"]).unwrap();
    let node = cluster.data().join("node-2");
    std::fs::write(node.join("data/TOPOLOGY"), "rubbish").unwrap();
    let config = node.join("config.toml");
    let refused = cluster.dbos(&["node", "--config", &config.to_string_lossy()]);
    let refused = refused.unwrap_err().to_string();
    let hint = kernel_db::error::REPLACE_NODE_HINT;
    assert!(refused.contains(hint), "{refused}");

    for command in hint.split('`').skip(1).step_by(2) {
        let command = command.strip_prefix("dbos ").unwrap().replace("ID", "2");
        let words: Vec<&str> = command.split(' ').collect();
        cluster.dbos(&words).unwrap();
    }
    assert!(!node.exists());
    insert(&cluster, 1);
    assert_eq!(rows(&cluster, 4).trim(), r#"{"n":2}"#);
}

/// As if the disk of a node that is stopped were not mounted. Returns the folder, and what was in it, elsewhere.
fn unmount(cluster: &LocalCluster, node: u16) -> [PathBuf; 2] {
    let folder = cluster.data().join(format!("node-{node}"));
    let [data, disk] = ["data", "disk"].map(|name| folder.join(name));
    std::fs::rename(&data, &disk).unwrap();
    std::fs::create_dir(&data).unwrap();
    [data, disk]
}

#[test]
fn the_others_start_if_they_are_a_majority() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let table = "CREATE TABLE t (k int4 PRIMARY KEY)";
    cluster.dbos(&["sql", "-c", table]).unwrap();
    insert(&cluster, 0);
    cluster.dbos(&["cluster", "down"]).unwrap();
    let [data, disk] = unmount(&cluster, 2);
    let up = cluster.command(&["cluster", "up"]).output().unwrap();
    let said = String::from_utf8(up.stderr).unwrap();
    assert!(up.status.success(), "{said}");
    assert!(said.contains("not started: node 2"), "{said}");
    assert!(said.contains("cluster replace 2"), "{said}");
    assert_eq!(rows(&cluster, 1).trim(), r#"{"n":1}"#);

    cluster.dbos(&["cluster", "down"]).unwrap();
    unmount(&cluster, 3);
    let start = Instant::now();
    let refused = cluster.dbos(&["cluster", "up"]).unwrap_err().to_string();
    assert!(start.elapsed() < Duration::from_secs(30), "{refused}");
    assert!(refused.contains("the majority"), "{refused}");
    let survivor = format!("Keep {}", cluster.data().join("node-1/data").display());
    assert!(refused.contains(&survivor), "{refused}");
    assert!(
        refused.contains("backup restore") && !refused.contains("destroy"),
        "{refused}"
    );
    let status = cluster.dbos(&["cluster", "status"]).unwrap();
    assert!(status.contains("no node answers SQL"), "{status}");

    // One of the disks is there again.
    std::fs::remove_dir(&data).unwrap();
    std::fs::rename(&disk, &data).unwrap();
    cluster.dbos(&["cluster", "up"]).unwrap();
    assert_eq!(rows(&cluster, 2).trim(), r#"{"n":1}"#);
}

#[test]
fn only_a_new_cluster_starts_without_data() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    cluster.dbos(&["cluster", "down"]).unwrap();
    unmount(&cluster, 1);
    let refused = cluster.dbos(&["cluster", "up"]).unwrap_err().to_string();
    assert!(refused.contains("cluster destroy"), "{refused}");
    // As after a first start that was ended before the node ran.
    let new = cluster.data().join("node-1").join(".dbos-new");
    std::fs::write(&new, "").unwrap();
    cluster.dbos(&["cluster", "up"]).unwrap();
    assert!(!new.exists());
}
