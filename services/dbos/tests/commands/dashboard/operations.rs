//! Finding and fixing trouble: lock waits, crashing services, dead letters, and downloads.

use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::{Home, wait_until};

use super::{BINARY, Dashboard, up};
use crate::backup::faults::Running;

/// The panels that only these tests give data.
pub const PANELS: [&str; 6] = [
    "jobs/waits",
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
    cancel(&holding["started"]).fails(409, "has changed");
    cancel(&wait["started"]).ok();
    assert!(error_of(waiter).contains("cancel"));
    let job_script =
        "BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE stock SET n = 2 WHERE id = 1; COMMIT";
    let job = home.dbos(&["job", "submit", "--", BINARY, "sql", "-c", job_script]);
    let params = json!(["0", job.trim(), "0", "0"]);
    let waiting = row(dashboard, "jobs/waits", params, "object", "stock");
    assert_eq!(waiting["holder_connection_id"], holding["pid"]);
    let end = |transaction: &Value| {
        let action = json!({"action": "end_connection", "pid": wait["blocker"],
            "connected": wait["blocker_connected"], "transaction": transaction});
        dashboard.post("actions", action)
    };
    // That of an earlier transaction of the blocker.
    end(&wait["blocker_connected"]).fails(409, "has changed");
    end(&wait["blocker_transaction"]).ok();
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
    let scale = |to: i64| {
        act(
            json!({"action": "scale_service", "pool": 0, "service": "crash", "version": 1, "from": 1, "to": to}),
        )
    };
    scale(-1).fails(422, "0 to 1000");
    scale(99_999_999_999).fails(422, "0 to 1000");
    scale(0).ok();
    scale(5).fails(409, "has changed");
    row(dashboard, "services/list", service, "replicas", "0");

    for (action, state) in [("drain_worker", "draining"), ("resume_worker", "ready")] {
        let press = |worker: i32| {
            act(
                json!({"action": action, "pool": 0, "worker": worker, "reason": "drained in the dashboard"}),
            )
        };
        press(1).ok();
        press(1).fails(409, "has changed");
        row(
            dashboard,
            "workers/list",
            json!(["0", "1", "0"]),
            "state",
            state,
        );
        press(99).fails(422, "P0002");
    }

    home.dbos(&["queue", "create", "orders"]);
    for payload in ["one", "two", "three"] {
        home.dbos(&["queue", "send", "orders", payload]);
        let message: Value = home
            .dbos(&["queue", "receive", "orders", "--json"])
            .parse()
            .unwrap();
        let receipt = message["receipt"].as_str().unwrap();
        home.dbos(&["queue", "reject", "orders", receipt, "--dead"]);
    }
    let found = dashboard.panel(
        "queues/dead_letters",
        json!({"params": ["orders", "0", "tw"]}),
    );
    assert_eq!(found.len(), 1);
    let one =
        json!({"action": "redrive_message", "queue": "orders", "id": found[0]["id"].to_string()});
    act(one.clone()).ok();
    act(one).fails(409, "has changed");
    let all = |dead: i64| act(json!({"action": "redrive", "queue": "orders", "dead": dead}));
    all(3).fails(409, "has changed");
    assert_eq!(all(2).ok()["message"], "dead letters sent again: 2");
    row(dashboard, "queues/show", json!(["orders"]), "ready", "3");
    check_file_downloads(home, dashboard);
}

#[test]
fn the_attempts_of_a_worker_are_found_behind_those_of_a_busier_one() {
    let home = Home::new();
    let dashboard = up(&home, "1");
    home.dbos(&["run", "--job-name", "early", "--", "true"]);
    let later =
        "INSERT INTO sched.attempt (pool, job_id, task_index, attempt, user_name, worker_id,
                                            cpus, started_at, finished_at, cause)
        SELECT 0, 2, n, 1, 'dbos', 7, 1, now(), now() + n * interval '1 ms', 'exit'
        FROM generate_series(1, 20000) n";
    home.dbos(&["sql", "-c", later]);
    let shown = |worker: &str, whole: &str, column: &str| -> Vec<Value> {
        let request = json!({"params": ["0", "3600", worker, whole]});
        let rows = dashboard.panel("workers/timeline", request);
        rows.iter().map(|row| row[column].clone()).collect()
    };
    assert!(shown("1", "false", "name").is_empty());
    assert_eq!(shown("1", "true", "name"), ["early"]);
    for whole in ["false", "true"] {
        let mut tasks = shown("7", whole, "task_index");
        tasks.sort_by_key(Value::as_i64);
        assert_eq!(tasks, Vec::from_iter(19_001..=20_000));
    }
}

#[test]
fn a_drained_worker_and_a_stopping_one_are_named_as_such() {
    let home = Home::new();
    let dashboard = up(&home, "1");
    let job = home.dbos(&["job", "submit", "--array", "0-1", "--", "printf", "out"]);
    home.dbos(&["job", "wait", job.trim()]);
    let output = json!({"kind": "output", "pool": 0, "job": 1});
    let labelled = "==> task 0 <==\nout\n==> task 1 <==\nout";
    assert_eq!(dashboard.post("download", output).body, labelled);

    let drain = json!({"action": "drain_worker", "pool": 0, "worker": 1});
    dashboard.post("actions", drain).ok();
    let job = home.dbos(&["job", "submit", "--", "true"]);
    let why = dashboard.panel("jobs/why", json!({"params": ["0", job.trim()]}));
    assert_eq!(why[0]["explanation"], "the workers that fit are draining");

    let worker = Running(home.command(&["worker", "--pool", "5"]).spawn().unwrap());
    home.dbos(&["job", "submit", "--pool", "5", "--", "sleep", "600"]);
    let params = json!(["5", "1", "0"]);
    row(&dashboard, "workers/list", params.clone(), "tasks", "1");
    home.dbos(&["sql", "-c", "SELECT sched.drain(5, 1, 'repair')"]);
    worker.signal(Signal::TERM);
    row(&dashboard, "workers/list", params, "is_stopping", "true");
    let resume = json!({"action": "resume_worker", "pool": 5, "worker": 1, "reason": "repair"});
    dashboard.post("actions", resume).fails(422, "is stopping");
}

#[test]
fn a_preview_leads_to_no_later_write_of_its_user() {
    let home = Home::new();
    let dashboard = up(&home, "1");
    let local = home.path().join("local");
    std::fs::write(&local, "text").unwrap();
    let put = |path| home.dbos(&["fs", "put", local.to_str().unwrap(), path]);
    put("/secret");
    let tree = dashboard
        .panel("files/home", json!({"params": ["dbos"]}))
        .remove(0);
    let key = json!([
        "dbos",
        "/",
        tree["home"].to_string().replace('"', ""),
        "secret"
    ]);
    assert_eq!(
        dashboard
            .panel("files/preview", json!({"params": key}))
            .len(),
        1
    );
    put("/unrelated");
    let params = json!(["/secret", "1 hour"]);
    row(
        &dashboard,
        "provenance/upstream",
        json!(["/unrelated", null]),
        "source",
        "user:dbos",
    );
    row(
        &dashboard,
        "provenance/downstream",
        params.clone(),
        "target",
        "mount:dashboard",
    );
    let reached = dashboard.panel("provenance/downstream", json!({"params": params}));
    assert_eq!(reached.len(), 1, "{reached:?}");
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
