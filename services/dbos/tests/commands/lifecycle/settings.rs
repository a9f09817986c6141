//! Settings that users edit in `config.toml` and `cluster.toml`, and moving to other ports.

use std::fs;
use std::net::TcpListener;

use serde_json::Value;
use testkit::{Home, wait_until};

use super::{file, json, refused, run, set, sql};

const UP: &str = "cluster up --nodes 1 --partitions 1";

#[test]
fn status_and_list_report_the_durability_that_the_nodes_run_with() {
    let home = Home::new();
    let reported = |expected: &str| {
        assert_eq!(json(&home, "cluster status")["durability"], expected);
        assert_eq!(json(&home, "cluster list")["durability"], expected);
    };
    run(&home, UP);
    set(&file(&home, "node-1/config.toml"), "durability", "'memory'");
    reported("fsync");
    run(&home, "cluster restart --rolling");
    reported("memory");
    assert!(refused(&home, "cluster up --durability fsync").contains("is memory, not fsync"));
    run(&home, "cluster add");
    let status = json(&home, "cluster status");
    assert_eq!(status["nodes"][1]["durability"], "memory");
    run(&home, "down");
    reported("memory");
}

#[test]
fn a_restart_stops_nothing_if_a_configuration_is_invalid() {
    let home = Home::new();
    run(&home, "cluster up --nodes 2 --partitions 1");
    let pids = || {
        let status = json(&home, "cluster status");
        [0, 1].map(|node| status["nodes"][node]["pid"].as_u64().unwrap())
    };
    let before = pids();
    let config = file(&home, "node-2/config.toml");
    for (setting, value) in [
        ("history_window_s", "'1h'"),
        ("log_level", "'warning'"),
        ("log_file", "'config.toml/log'"),
        ("data_dir", "'elsewhere'"),
        ("partitions", "2"),
    ] {
        let original = set(&config, setting, value);
        for command in ["cluster restart --rolling", "cluster restart 2"] {
            let error = refused(&home, command);
            assert!(error.contains(setting), "{error}");
            assert!(error.contains("node-2/config.toml"), "{error}");
        }
        fs::write(&config, original).unwrap();
    }
    assert_eq!(pids(), before);
}

#[test]
fn a_mistake_in_the_description_is_named_at_once() {
    let home = Home::new();
    run(&home, UP);
    run(&home, "down");
    let description = file(&home, "cluster.toml");
    let other_port = (home.port() + 10).to_string();
    for (setting, value, expected) in [
        ("durability", "'Fsync'", "hint: correct this in the file"),
        ("name", "'other'", "must be \"default\""),
        ("durability", "'Fsync'", "at line 7"),
        ("port", "65535", "port = 65535 is out of range"),
        ("port", &other_port, "the SQL address is"),
        ("partitions", "8", "partitions is 8"),
        ("nodes", "2", "initial nodes is 2"),
    ] {
        let original = set(&description, setting, value);
        let error = refused(&home, "cluster up");
        assert!(error.contains(expected), "{error}");
        fs::write(&description, original).unwrap();
    }
    // The hint for an edited port works, also in a file that a Windows editor has saved.
    set(&description, "port", &other_port);
    let text = fs::read_to_string(&description).unwrap();
    fs::write(
        &description,
        format!("\u{feff}{}", text.replace('\n', "\r\n")),
    )
    .unwrap();
    run(&home, &format!("cluster up --port {other_port}"));
}

#[test]
fn a_stopped_cluster_moves_to_other_ports() {
    let home = Home::new();
    run(&home, UP);
    sql(&home, "CREATE TABLE t (k int4 PRIMARY KEY)");
    sql(&home, "INSERT INTO t VALUES (7)");
    // From the first change of members on, the cluster records the addresses of its nodes.
    run(&home, "cluster add");
    let config = file(&home, "node-1/config.toml");
    set(&config, "history_window_s", "600 # ten minutes");
    let port = home.port() + 20;
    let up = format!("cluster up --port {port}");
    assert!(refused(&home, &up).contains("`dbos down`"));
    run(&home, "down");
    let bind = |offset| TcpListener::bind(("127.0.0.1", home.port() + offset)).unwrap();
    let _taken = [0, 1, 100, 101, 150, 151].map(bind);
    assert!(refused(&home, "cluster up").contains("--port"));
    run(&home, &up);
    assert!(
        fs::read_to_string(&config)
            .unwrap()
            .contains("600 # ten minutes")
    );
    run(&home, "cluster add");
    let expected: Vec<Value> = (port..port + 3)
        .map(|port| format!("127.0.0.1:{port}").into())
        .collect();
    wait_until("all nodes are alive at their new addresses", || {
        let query = "SELECT sql_address FROM dbos.nodes WHERE alive ORDER BY node_id";
        let nodes = sql(&home, query);
        nodes.iter().map(|node| &node["sql_address"]).eq(&expected)
    });
    assert_eq!(sql(&home, "SELECT k FROM t")[0]["k"], 7);
}

#[test]
fn a_tilde_in_the_data_flag_is_the_home_directory() {
    let home = Home::new();
    let mut up = home.command(&["cluster", "up", "--nodes=1", "--data=~/data"]);
    up.env("HOME", home.path()).current_dir(home.path());
    assert!(up.status().unwrap().success());
    assert!(home.path().join("data/node-1/data/NODE").exists());
}
