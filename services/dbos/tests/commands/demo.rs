//! The demo, to its end. `home.rs` tests how it ends early.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use testkit::Home;

use crate::dashboard::Dashboard;
use crate::home::demo;
use crate::quick_build::is_quick_build;

/// The only row of a query on the cluster `demo`.
fn row(home: &Home, sql: &str) -> Value {
    let output = home.dbos(&["sql", "--name", "demo", "--json", "-c", sql]);
    serde_json::from_str(&output).unwrap()
}

/// Runs the demo, checks its report, and returns that.
fn run(home: &Home, flags: &[&str]) -> (Value, String) {
    let shown = home.dbos(&[&["demo", "--json"], flags].concat());
    assert!(!shown.contains("not measured"), "{shown}");
    let report: Value = serde_json::from_str(shown.lines().last().unwrap()).unwrap();
    let number = |name: &str| report[name].as_u64().expect(name);
    assert!(number("acked") > 4000, "{report}");
    assert_eq!(number("found"), number("acked"), "{report}");
    assert_eq!([number("lost"), number("doubled")], [0, 0], "{report}");
    let booked = number("found")..=number("found") + number("unknown");
    assert!(booked.contains(&number("restored")), "{report}");
    assert!(number("failover_ms") > 0, "{report}");
    assert_eq!(report["leader_killed"], true, "{report}");
    let intact = ["tasks", "tasks_succeeded_once", "files_intact"].map(number);
    assert_eq!(intact, [9, 9, 5], "{report}");
    assert!(shown.contains("worker_lost"), "{shown}");
    (report, shown)
}

#[test]
fn the_demo_finds_what_was_acknowledged_once() {
    let home = Home::new();
    let (report, shown) = run(&home, &[]);
    assert_eq!(report["kept"], Value::Null);
    let left = std::fs::read_dir(home.path()).unwrap().count();
    assert_eq!(left, 0, "{shown}");
    assert_eq!(shown.contains("tasks/s"), !is_quick_build(), "{shown}");

    let advice = shown.lines().rev().nth(1).unwrap();
    let script = format!("{advice}; command -v dbos");
    let found = Command::new("sh").args(["-c", &script]).output().unwrap();
    let found = String::from_utf8(found.stdout).unwrap();
    assert_eq!(Path::new(found.trim()), testkit::binary().unwrap());
}

#[test]
fn a_kept_demo_goes_on_working_and_survives_the_next_demo() {
    let home = Home::new();
    let (report, shown) = run(&home, &["--keep"]);
    assert_eq!(report["kept"], "demo");
    assert!(shown.contains("dbos cluster destroy --name demo --yes"));
    let dashboard = Dashboard::of(&report.to_string(), "dashboard");
    assert!(shown.contains(&dashboard.url));
    assert_eq!(dashboard.panel("cluster/nodes", json!({})).len(), 3);

    let (next, output) = demo(&home);
    drop(output);
    assert_eq!(next.wait_with_output().unwrap().status.code(), Some(141));

    for order in ["not an order", "1,home,250"] {
        home.dbos(&["queue", "send", "--name", "demo", "orders", order]);
    }
    let state = "SELECT (SELECT count(*) FROM dbos.nodes WHERE alive) AS nodes,
        (SELECT count(*) FROM sched.worker_list WHERE state = 'ready') AS workers,
        (SELECT dead FROM mq.queues) AS dead,
        (SELECT sum(cents)::int8 FROM shop.sale WHERE shop = 'home') AS cents";
    let expected = json!({"nodes": 3, "workers": 3, "dead": 1, "cents": 250});
    testkit::wait_until("the order is booked", || row(&home, state) == expected);
}
