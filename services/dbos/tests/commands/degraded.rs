//! `dbos up` runs the healthy part of a cluster, and `replace` and `recover` repair the rest.

use std::fs;

use crate::site::{Site, tree};

const ROWS: &str = "SELECT count(*) FROM u";

/// A killed cluster, in which these nodes have a changed byte in the middle of their logs.
fn with_damaged_logs(nodes: &[u16]) -> Site {
    let site = Site::new("--partitions 1 --zone a,b,c");
    let zones = "SELECT count(zone) FROM dbos.zones";
    testkit::wait_until("the zones", || site.value("default", zones) == 3);
    site.sql("default", "CREATE TABLE u (v text)");
    for value in ["NEEDLE", "a", "b", "c"] {
        site.sql("default", &format!("INSERT INTO u VALUES ('{value}')"));
        let is_everywhere =
            "SELECT min(commit_index) = max(last_index) FROM dbos.replicas WHERE partition_id = 0";
        testkit::wait_until("the followers", || {
            site.value("default", is_everywhere) == true
        });
    }
    for node in 1..=3 {
        site.run(&format!("cluster kill {node}"));
    }
    for node in nodes {
        let mut logs = tree(&site.path(&format!("dbos/default/node-{node}/data/log")));
        logs.retain(|path| path.is_file());
        for log in logs {
            let mut bytes = fs::read(&log).unwrap();
            if let Some(position) = bytes.windows(6).position(|word| word == b"NEEDLE") {
                bytes[position] ^= 1;
                fs::write(log, bytes).unwrap();
            }
        }
    }
    site
}

#[test]
fn a_node_with_a_damaged_log_stays_down_until_it_is_replaced() {
    let site = with_damaged_logs(&[1]);
    site.configure(2, &[("history_window_s", 77.into())]);
    let up = site.output("up --no-dashboard");
    assert_eq!(up.code, Some(0), "{up:?}");
    assert!(up.stderr.contains("`dbos cluster replace 1`"), "{up:?}");
    assert!(up.stdout.contains("not running"), "{up:?}");
    assert_eq!(site.value("default", ROWS), 4);
    assert_eq!(site.run("run -- echo served").trim(), "served");

    fs::remove_file(site.path("dbos/default/node-1/config.toml")).unwrap();
    assert_eq!(site.json("cluster replace 1")["added"], 4);
    let config = fs::read_to_string(site.path("dbos/default/node-4/config.toml")).unwrap();
    let config: toml::Table = config.parse().unwrap();
    assert_eq!(config["zone"].as_str(), Some("a"));
    assert_eq!(config["history_window_s"].as_integer(), Some(77));
    site.run("up --no-dashboard");
    site.run("cluster kill 2");
    // A stall of one remaining node leaves the outcome unknown, so the statement may be repeated.
    let insert = [
        "sql",
        "-c",
        "INSERT INTO u SELECT 'd' FROM u HAVING count(*) = 4",
    ];
    testkit::wait_until("a write", || site.0.output(&insert).code == Some(0));
    assert_eq!(site.value("default", ROWS), 5);
}

#[test]
fn a_recovery_counts_only_the_replicas_that_open() {
    let site = with_damaged_logs(&[1, 3]);
    site.refused("cluster up", 1, "`dbos cluster recover`");
    site.run("cluster recover --yes");
    assert_eq!(site.value("default", ROWS), 4);
}

#[test]
fn a_node_with_unreadable_settings_keeps_no_other_down() {
    let site = Site::new("--partitions 1");
    site.run("down");
    fs::write(site.path("dbos/default/node-2/config.toml"), [0; 100]).unwrap();
    assert_eq!(
        site.json("cluster up")["started"],
        serde_json::json!([1, 3])
    );
}

#[test]
fn clusters_of_two_homes_that_start_together_choose_different_ports() {
    let sites = [(); 2].map(|()| Site(testkit::Home::new()));
    let first_port = sites[0].0.port().to_string();
    let start = |site: &Site| {
        let mut up = site.command("cluster up --nodes 1 --partitions 1");
        up.env("DBOS_FIRST_PORT", &first_port).spawn().unwrap()
    };
    for mut up in sites.each_ref().map(start) {
        assert!(up.wait().unwrap().success());
    }
}
