//! Finding and fixing trouble: lock waits, crashing services, dead letters, and downloads.

use std::process::{Child, Stdio};

use serde_json::{Value, json};
use testkit::{Home, wait_until};

use super::{Dashboard, up};

/// The panels that only these tests give data.
pub const PANELS: [&str; 5] = [
    "services/exits",
    "statements/list",
    "statements/running",
    "statements/show",
    "statements/waits",
];

/// Waits for a row of a panel whose `column` contains `words`.
fn row(dashboard: &Dashboard, panel: &str, params: Value, column: &str, words: &str) -> Value {
    let mut found = None;
    wait_until(&format!("{panel} to show {words}"), || {
        let rows = dashboard.panel(panel, json!({"params": params}));
        found = rows
            .into_iter()
            .find(|row| row[column].to_string().contains(words));
        found.is_some()
    });
    found.unwrap()
}

fn error_of(child: Child) -> String {
    let output = child.wait_with_output().unwrap();
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn trouble_is_found_and_fixed() {
    let home = Home::new();
    let dashboard = up(&home, "1");
    a_lock_wait_is_shown_and_ended(&home, &dashboard);
    services_workers_and_dead_letters_are_looked_after(&home, &dashboard);
}

fn a_lock_wait_is_shown_and_ended(home: &Home, dashboard: &Dashboard) {
    home.dbos(&[
        "sql",
        "-c",
        "CREATE TABLE stock (id int PRIMARY KEY, n int)",
    ]);
    for id in 1..=3 {
        home.dbos(&["sql", "-c", &format!("INSERT INTO stock VALUES ({id}, 0)")]);
    }
    let start = |end: &str| {
        let script = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE stock SET n = 1 WHERE id = 1; {end}"
        );
        let mut command = home.command(&["sql", "-c", &script]);
        command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    };
    let holder = start("SELECT pg_sleep(100)");
    let holding = row(
        dashboard,
        "statements/running",
        json!(["0"]),
        "query",
        "pg_sleep",
    );
    let waiter = start("COMMIT");
    let wait = row(
        dashboard,
        "statements/waits",
        json!(["0"]),
        "query",
        "stock",
    );
    assert_eq!(wait["blocker"], holding["pid"]);
    let cancel = |started: &Value| {
        let action = json!({"action": "cancel_statement", "pid": wait["pid"], "started": started});
        dashboard.post("actions", action)
    };
    cancel(&holding["started"]).fails(422, "already ended");
    cancel(&wait["started"]).ok();
    assert!(error_of(waiter).contains("cancel"));
    let (pid, connected) = (&wait["blocker"], &wait["blocker_connected"]);
    let end = json!({"action": "end_connection", "pid": pid, "connected": connected});
    dashboard.post("actions", end).ok();
    error_of(holder);

    let inserts = row(
        dashboard,
        "statements/list",
        json!(["into stock", "calls", "0"]),
        "calls",
        "3",
    );
    row(
        dashboard,
        "statements/show",
        json!([inserts["queryid"], inserts["user_name"], "dbos"]),
        "plan",
        "stock",
    );
}

fn services_workers_and_dead_letters_are_looked_after(home: &Home, dashboard: &Dashboard) {
    let act = |action: Value| dashboard.post("actions", action);
    home.dbos(&[
        "service",
        "create",
        "crash",
        "--",
        "sh",
        "-c",
        "echo no config; exit 7",
    ]);
    let service = json!(["0", "crash", "0"]);
    let exit = row(
        dashboard,
        "services/exits",
        service.clone(),
        "exit_code",
        "7",
    );
    let output =
        |job: &Value| dashboard.post("download", json!({"kind": "output", "pool": 0, "job": job}));
    assert!(output(&exit["job_id"]).body.starts_with("no config\n"));
    output(&json!(99)).fails(422, "no output");
    let scale = |n: i32| {
        act(json!({"action": "scale_service", "pool": 0, "service": "crash", "replicas": n}))
    };
    scale(-1).fails(422, "0 to 1000");
    scale(0).ok();
    row(dashboard, "services/list", service, "replicas", "0");

    for (action, state) in [("drain_worker", "draining"), ("resume_worker", "ready")] {
        act(json!({"action": action, "pool": 0, "worker": 1})).ok();
        row(
            dashboard,
            "workers/list",
            json!(["0", "1", "0"]),
            "state",
            state,
        );
        act(json!({"action": action, "pool": 0, "worker": 99})).fails(422, "P0002");
    }

    home.dbos(&["queue", "create", "orders"]);
    home.dbos(&["queue", "send", "orders", "one"]);
    let message: Value = home
        .dbos(&["queue", "receive", "orders", "--json"])
        .parse()
        .unwrap();
    home.dbos(&[
        "queue",
        "reject",
        "orders",
        message["receipt"].as_str().unwrap(),
        "--dead",
    ]);
    let done = act(json!({"action": "redrive", "queue": "orders"})).ok();
    assert_eq!(done["message"], "dead letters sent again: 1");
    row(dashboard, "queues/show", json!(["orders"]), "ready", "1");
    check_file_downloads(home, dashboard);
}

fn check_file_downloads(home: &Home, dashboard: &Dashboard) {
    let get = |path: &str| {
        dashboard.post(
            "download",
            json!({"kind": "file", "user": "dbos", "path": path}),
        )
    };
    let local = home.path().join("local");
    let long = "0123456".repeat(30_000);
    home.dbos(&["fs", "mkdir", "/d"]);
    for (path, flag, content) in [
        ("/a", "--force", &long[..]),
        ("/d/b", "--parallel", &long),
        ("/empty", "--force", ""),
    ] {
        std::fs::write(&local, content).unwrap();
        home.dbos(&["fs", "put", flag, local.to_str().unwrap(), path]);
        let response = get(path);
        assert!(response.head.contains("octet-stream"), "{response:?}");
        assert!(response.body == content, "{path}");
    }
    for path in ["/d", "/absent", "a"] {
        get(path).fails(422, "no file");
    }
    dashboard
        .send("POST /api/download", &[], "")
        .fails(401, "token");
    dashboard
        .post("login", json!({"role": "dbos", "password": "any"}))
        .fails(422, "secure cluster");
}
