//! The dashboard of a PostgreSQL server, and a browser on another machine.

use std::process::Command;

use serde_json::json;
use testkit::Home;

use super::{BINARY, Foreground, script, succeed};

#[test]
fn the_pages_of_the_services_work_on_postgresql() {
    let home = Home::new();
    let postgres = testkit::postgres(&[]);
    let port = postgres.port();
    let url = format!("postgresql://postgres@127.0.0.1:{port}/postgres");
    for line in [
        "install",
        "job submit --job-name nightly -- true",
        "service create web -- true",
        "cron add tick @daily -- true",
        "fs mkdir /docs",
        "queue create orders",
        "queue send orders first",
        "topic subscribe news --group reader --limit 0",
        "topic publish news headline",
    ] {
        let mut words = Vec::from_iter(line.split(' '));
        let end = words.iter().position(|word| *word == "--");
        let end = end.unwrap_or(words.len());
        words.splice(end..end, ["--target", &url]);
        home.dbos(&words);
    }
    let server = Foreground::start(&home, &["--target", &url]);
    let rows = |panel, params| server.dashboard.panel(panel, json!({"params": params}));
    let tree = rows("files/home", json!(["dbos"]))[0]["home"].to_string();
    let tree = tree.trim_matches('"');
    for (panel, params, count) in [
        ("cluster/role", json!([]), 1),
        ("console/tables", json!(["sched.hook_call"]), 1),
        ("console/columns", json!(["sched", "hook"]), 2),
        ("jobs/queue", json!(["0", "0", "NIGHT"]), 1),
        ("jobs/show", json!(["0", "1", "0"]), 1),
        ("jobs/why", json!(["0", "1"]), 1),
        (
            "jobs/attempts",
            json!(["0", "1", "0", "9", "0", "failed"]),
            0,
        ),
        ("jobs/processes", json!(["0", "1", null, "0", null]), 0),
        ("jobs/open_files", json!(["0", "1", null, "0", null]), 0),
        ("jobs/waits", json!(["0", "1", null, "0", null]), 0),
        ("workers/list", json!(["0", null, "0", "a"]), 0),
        ("workers/timeline", json!(["0", "60", "1"]), 0),
        ("workers/timeline", json!(["0", "60", "1", "true"]), 0),
        ("services/list", json!(["0", null, "0", "we"]), 1),
        ("services/cron", json!(["0", null, "0", "tick"]), 1),
        ("files/list", json!(["dbos", "/", tree, "", "oc"]), 1),
        ("queues/list", json!(["", "ord"]), 1),
        ("queues/messages", json!(["orders", "0", "irs"]), 1),
        ("queues/dead_letters", json!(["orders", "0", "a"]), 0),
        ("queues/show", json!(["sub:reader"]), 1),
        ("queues/unread", json!(["sub:reader", "0", "head"]), 1),
        ("queues/publications", json!(["news", "9", "head"]), 1),
        ("statements/running", json!(["0", "absent"]), 0),
        ("statements/waits", json!(["0", null]), 0),
    ] {
        assert_eq!(rows(panel, params).len(), count, "{panel}");
    }
    let act = |action| server.dashboard.post("actions", action);
    act(json!({"action": "cancel_job", "pool": 0, "job": 1, "state": "pending"})).ok();
    let finished = &rows("jobs/show", json!(["0", "1"]))[0]["finished_at"];
    act(json!({"action": "retry_job", "pool": 0, "job": 1, "finished": finished})).ok();
    act(json!({"action": "redrive", "queue": "orders", "dead": 0})).ok();
    act(json!({"action": "scale_service", "pool": 0, "service": "web", "version": 1, "from": 1, "to": 2})).ok();
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_login_from_another_network_namespace_needs_https() {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--pid", "--mount-proc"]);
    command.args(["--kill-child", "bash"]);
    let home = Home::new();
    succeed(&home, command.arg(script("remote_login.sh")).arg(BINARY));
}
