//! The services, the workers and the dashboard of a secure cluster.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use testkit::{Home, wait_until};

use super::{SMALL, command, fails, json, ok, run, sql, text};
use crate::dashboard::Dashboard;

/// Just enough of an application's tables to cancel a workflow. The trigger notes who it ran as.
const APPLICATION: &str = include_str!("application.sql");

#[test]
fn services_run_and_never_lend_the_administrators_rights() {
    let home = Home::new();
    let mut up = command(&home, &format!("up --secure --nodes 1 {SMALL} --json"));
    let up = ok(up.env("PGPASSWORD", "s3cret"));
    let environment = run(&home, "run --no-env -- env");
    assert!(environment.contains("PATH="), "{environment}");
    for secret in ["s3cret", "admin.pem"] {
        assert!(!environment.contains(secret), "{environment}");
    }
    run(&home, "fs ls /");

    let dashboard = Dashboard::of(&up, "dashboard");
    let anonymous = dashboard.send("POST /api/panels/cluster/nodes", &[], "{}");
    anonymous.fails(401, "token");
    assert_eq!(dashboard.panel("cluster/nodes", json!({})).len(), 1);

    sql(&home, APPLICATION);
    run(&home, "workflow cancel a");
    let cancel = json!({"action": "workflow", "change": "cancel", "database": "dbos", "schema": "app",
        "id": "b", "status": "PENDING"});
    dashboard.post("actions", cancel).ok();
    let ran_as = "SELECT string_agg(ran_as, ' ') FROM app.workflow_status";
    assert_eq!(sql(&home, ran_as), "ann ann");
    let admin = text(&json(&home, "cluster status")["nodes"][0]["url"]);
    let mut remote = home.command(&["workflow", "cancel", "a", "--target", &admin]);
    fails(&mut remote, "log in as ann");
}

#[test]
fn in_the_foreground_a_dead_node_restarts_and_a_signal_stops_everything() {
    let home = Home::new();
    let line = format!("cluster up --secure --foreground --nodes 1 {SMALL} --json");
    let mut up = command(&home, &line);
    let mut up = up.stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(up.stdout.take().unwrap());
    output.read_line(&mut String::new()).unwrap();
    run(&home, "cluster kill 1");
    wait_until("the node is back", || {
        json(&home, "cluster status")["answers"] == true
    });
    kill_process(Pid::from_child(&up), Signal::TERM).unwrap();
    assert!(up.wait().unwrap().success());
    assert!(json(&home, "cluster status")["nodes"][0]["pid"].is_null());
}
