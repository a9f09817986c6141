//! Nodes that are added and removed by commands that come to no good end, and by those that go on with them.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testkit::LocalCluster;

/// For the command to write down the node that it adds.
const BEGINS_WITHIN: Duration = Duration::from_secs(30);

fn status(cluster: &LocalCluster) -> Value {
    serde_json::from_str(&cluster.dbos(&["cluster", "status", "--json"]).unwrap()).unwrap()
}

/// Where the cluster's data and its description are.
fn folder(cluster: &LocalCluster) -> PathBuf {
    PathBuf::from(status(cluster)["data"].as_str().unwrap())
}

/// As the cluster itself tells.
fn nodes(cluster: &LocalCluster) -> String {
    let told = status(cluster);
    let rows = told["dbos.nodes"].as_array().unwrap();
    let ids = rows.iter().map(|row| row["node_id"].to_string());
    ids.collect::<Vec<_>>().join(" ")
}

#[test]
fn what_was_interrupted_is_brought_to_its_end() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let description = folder(&cluster).join("cluster.toml");
    // A paused node is not asked: it would do what the command was told to have failed.
    cluster.dbos(&["cluster", "pause", "1"]).unwrap();
    let output = cluster.dbos(&["cluster", "add"]).unwrap();
    assert!(output.contains("node 4 is added"), "{output}");
    cluster.dbos(&["cluster", "resume", "1"]).unwrap();
    for there in ["4", "2"] {
        let error = cluster.dbos(&["cluster", "add", there]).unwrap_err();
        let expected = format!("node {there} already exists");
        assert!(error.to_string().contains(&expected), "{error}");
    }

    // The command ended before it wrote down that the node is gone.
    let before = std::fs::read_to_string(&description).unwrap();
    cluster.dbos(&["cluster", "remove", "4"]).unwrap();
    std::fs::write(&description, before).unwrap();
    let output = cluster.dbos(&["cluster", "remove", "4"]).unwrap();
    assert!(output.contains("node 4 is removed"), "{output}");
    let error = cluster.dbos(&["cluster", "remove", "4"]).unwrap_err();
    assert!(error.to_string().contains("has nodes 1, 2, 3, not 4"));
    assert_eq!(nodes(&cluster), "1 2 3");

    // The cluster has a node that the description lacks.
    let before = std::fs::read_to_string(&description).unwrap();
    let output = cluster.dbos(&["cluster", "add"]).unwrap();
    assert!(output.contains("node 5 is added"), "{output}");
    cluster.dbos(&["cluster", "kill", "5"]).unwrap();
    std::fs::write(&description, before).unwrap();
    let error = cluster.dbos(&["cluster", "add"]).unwrap_err().to_string();
    assert!(error.contains("`dbos cluster rm 5"), "{error}");
    assert!(folder(&cluster).join("node-5/data").exists(), "{error}");
    let output = cluster.dbos(&["cluster", "remove", "5"]).unwrap();
    assert!(output.contains("node 5 is removed"), "{output}");
    assert_eq!(nodes(&cluster), "1 2 3");
    let output = cluster.dbos(&["cluster", "add"]).unwrap();
    assert!(output.contains("node 6 is added"), "{output}");

    cluster.dbos(&["cluster", "remove", "1"]).unwrap();
    let listed = cluster.dbos(&["cluster", "list", "--json"]).unwrap();
    let listed: Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed["url"], cluster.url(2));
}

#[test]
fn a_dead_node_is_started_beside_the_command_that_waits_for_it() {
    let cluster = LocalCluster::start(&["--nodes", "5", "--partitions", "1"]).unwrap();
    for (leaving, dead, remedy) in [
        ("1", &["4", "5"][..], &["cluster", "up"][..]),
        ("2", &["5"], &["cluster", "restart", "5"]),
    ] {
        for node in dead {
            cluster.dbos(&["cluster", "kill", node]).unwrap();
        }
        let mut command = cluster.command(&["cluster", "rm", leaving]);
        let mut removing = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(removing.stderr.take().unwrap()).lines();
        let told = lines.next().expect("the command waits").unwrap();
        let advice = "is not running, and `dbos cluster up";
        assert!(told.contains(advice), "{told}");
        cluster.dbos(remedy).unwrap();
        assert!(removing.wait().unwrap().success(), "{remedy:?}");
    }
    assert_eq!(nodes(&cluster), "3 4 5");
}

#[test]
fn a_node_whose_addition_is_unknown_is_kept() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let told = status(&cluster);
    let pids: Vec<Pid> = told["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| Pid::from_raw(node["pid"].as_i64().unwrap() as i32).unwrap())
        .collect();
    let begun = folder(&cluster).join("node-4");
    let mut command = cluster.command(&["cluster", "add"]);
    let adding = command.stdout(Stdio::null()).stderr(Stdio::piped());
    let adding = adding.spawn().unwrap();
    let until = Instant::now() + BEGINS_WITHIN;
    while !begun.exists() {
        assert!(Instant::now() < until, "the command does not begin");
        std::thread::sleep(Duration::from_micros(200));
    }
    // After it has chosen whom to ask.
    for pid in pids {
        kill_process(pid, Signal::STOP).unwrap();
    }
    let ended = adding.wait_with_output().unwrap();
    let error = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(5), "{error}");
    assert!(begun.exists(), "{error}");

    for node in ["1", "2", "3"] {
        cluster.dbos(&["cluster", "resume", node]).unwrap();
    }
    // The cluster may have done what it was asked for as soon as it went on.
    match cluster.dbos(&["cluster", "add", "4"]) {
        Ok(output) => assert!(output.contains("node 4 is added"), "{output}"),
        Err(error) => {
            let error = error.to_string();
            assert!(error.contains("node 4 already exists"), "{error}");
        }
    }
    assert_eq!(nodes(&cluster), "1 2 3 4");
}

#[test]
fn another_node_is_asked_when_the_first_dies_before_it_answers() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "1"]).unwrap();
    let told = status(&cluster);
    let signal = |node: usize, signal| {
        let pid = told["nodes"][node - 1]["pid"].as_i64().unwrap();
        kill_process(Pid::from_raw(pid as i32).unwrap(), signal).unwrap();
    };
    // Without the others node 1 cannot answer, once its lease is over.
    signal(2, Signal::STOP);
    signal(3, Signal::STOP);
    // A lease ends by time alone, within an election timeout.
    std::thread::sleep(Duration::from_secs(1));
    let mut command = cluster.command(&["cluster", "add"]);
    let adding = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let adding = adding.spawn().unwrap();
    // Nothing shows that the question has arrived. A command that is slower than this asks node 2 at once, and succeeds too.
    std::thread::sleep(Duration::from_millis(500));
    signal(1, Signal::KILL);
    signal(2, Signal::CONT);
    signal(3, Signal::CONT);
    let ended = adding.wait_with_output().unwrap();
    assert!(ended.status.success(), "{ended:?}");
}

#[test]
fn an_addition_fails_when_its_node_ends_and_can_continue() {
    let cluster = LocalCluster::start(&["--nodes", "3", "--partitions", "2"]).unwrap();
    let data = folder(&cluster).join("node-4/data");
    std::fs::create_dir_all(&data).unwrap();
    std::fs::write(data.join("PROTOCOL"), "rubbish").unwrap();
    let error = cluster.dbos(&["cluster", "add"]).unwrap_err().to_string();
    for part in ["PROTOCOL is damaged", "`dbos cluster add 4"] {
        assert!(error.contains(part), "{error}");
    }
    std::fs::remove_file(data.join("PROTOCOL")).unwrap();
    cluster.dbos(&["cluster", "add", "4"]).unwrap();
    assert_eq!(nodes(&cluster), "1 2 3 4");
}
