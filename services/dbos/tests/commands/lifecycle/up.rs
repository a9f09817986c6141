//! `dbos up` and `dbos down`.

use std::fs;
use std::process::{Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;
use testkit::{Home, wait_until};

use super::{file, is_alive, json, leads_a_session, processes, refused, run, signal, sql};

const UP: &str = "up --nodes 1 --partitions 1";
const RUN_A_TASK: &str = "task submit --wait 60s -- true";
const WORKER: &str = " cluster worker ";

fn installed(report: &Value) -> Vec<&str> {
    let services = report["services"].as_array().unwrap().iter();
    let installed = services.filter(|service| service["installed"] == true);
    installed.map(|s| s["name"].as_str().unwrap()).collect()
}

/// Submits a task that never ends. Each attempt starts a child with an empty environment, and
/// appends the child's pid to a file.
fn submit_endless_task(home: &Home) {
    let attempts = home.path().join("attempts");
    let line = format!(
        "env -i sleep 600 & echo $! >> '{}'; wait",
        attempts.display()
    );
    home.dbos(&["task", "submit", "--", &line]);
}

/// Waits for an attempt of that task, counted from 0, and returns its pid.
fn attempt(home: &Home, number: usize) -> Value {
    let pid = || {
        let attempts = fs::read_to_string(home.path().join("attempts")).ok()?;
        serde_json::from_str::<Value>(attempts.lines().nth(number)?).ok()
    };
    wait_until("the task has started", || pid().is_some());
    pid().unwrap()
}

#[test]
fn the_printed_examples_work_when_pasted() {
    let home = Home::new();
    let printed = run(&home, &format!("{UP} --name other"));
    let (_, examples) = printed.split_once("\nTry ").expect(&printed);
    let examples: Vec<&str> = examples.lines().skip(1).take(3).collect();
    let binary = testkit::binary().unwrap();
    let path = std::env::var("PATH").unwrap();
    let path = format!("{}:{path}", binary.parent().unwrap().display());
    for example in examples.repeat(2) {
        let mut shell = Command::new("sh");
        shell.args(["-c", example]).current_dir(home.path());
        let ended = shell.envs(home.environment()).env("PATH", &path).output();
        let ended = ended.unwrap();
        assert!(ended.status.success(), "{example}: {ended:?}");
        assert!(String::from_utf8(ended.stdout).unwrap().contains("hello"));
    }
    run(&home, "task submit --name other --wait 60s -- echo hello");
    let log = run(&home, "cluster logs worker --name other");
    assert_eq!(log.matches("hello\n").count(), 1, "{log}");
    let down = json(&home, "down --name other");
    assert_eq!(down["worker_stopped"], true);
    assert_eq!(down["nodes_stopped"], 1);
    assert_eq!(processes(&home, ""), 0);
    assert_eq!(json(&home, "down --name other")["worker_stopped"], false);
}

#[test]
fn up_installs_what_is_missing_and_keeps_replaced_procedures() {
    let home = Home::new();
    run(&home, &format!("cluster {UP}"));
    run(&home, "msg install");
    let first = json(&home, "up");
    assert_eq!(installed(&first), ["scheduler", "files"]);
    assert!(leads_a_session(&first["worker"]["pid"]));
    let again = json(&home, "up");
    assert_eq!(installed(&again), [""; 0]);
    assert_eq!(again["worker"]["started"], false);
    assert_eq!(again["worker"]["pid"], first["worker"]["pid"]);

    // One procedure of a file is replaced, and another of the same file is missing.
    let replace = "CREATE OR REPLACE FUNCTION msg_unread(in_receiver int8) RETURNS int8 \
                   LANGUAGE sql AS $$ SELECT 77::int8 $$";
    sql(&home, replace);
    sql(&home, "DROP FUNCTION msg_receive_ack");
    sql(&home, "DROP FUNCTION sched_locality");
    run(&home, "down");
    assert_eq!(installed(&json(&home, "up")), ["scheduler", "messages"]);
    assert_eq!(sql(&home, "SELECT msg_unread(1) AS n")[0]["n"], 77);
    assert!(sql(&home, "SELECT * FROM msg_receive_ack(1, 0, 1, 0)").is_empty());
    run(&home, "task submit --policy locality --wait 60s -- true");
}

#[test]
fn a_users_table_with_a_services_name_stops_the_installation() {
    let home = Home::new();
    run(&home, &format!("cluster {UP}"));
    sql(&home, "CREATE TABLE message (id int4 PRIMARY KEY)");
    let error = refused(&home, "up");
    assert!(error.contains("table names mailbox, message"), "{error}");
    assert!(refused(&home, "msg receive 1").contains("not installed"));
    sql(&home, "ALTER TABLE message RENAME TO mine");
    run(&home, "up");
}

#[test]
fn a_plain_worker_starts_beside_the_background_worker() {
    let home = Home::new();
    run(&home, UP);
    let mut own = home.command(&["worker"]).spawn().unwrap();
    wait_until("both workers are registered", || {
        assert!(own.try_wait().unwrap().is_none());
        sql(&home, "SELECT worker_id FROM worker").len() == 2
    });
    signal(&own.id().into(), Signal::TERM);
    assert!(own.wait().unwrap().success());
}

#[test]
fn up_replaces_a_killed_worker_and_destroy_leaves_no_process() {
    let home = Home::new();
    let worker = json(&home, UP)["worker"]["pid"].clone();
    submit_endless_task(&home);
    let first = attempt(&home, 0);
    signal(&worker, Signal::KILL);
    wait_until("the worker has died", || !is_alive(&worker));
    let replaced = json(&home, "up")["worker"].clone();
    assert_eq!(replaced["started"], true);
    assert!(!is_alive(&first), "two attempts are running");
    let second = attempt(&home, 1);

    // As if `up` had been killed before it recorded the pid.
    fs::remove_file(file(&home, "worker.pid")).unwrap();
    assert_eq!(json(&home, "up")["worker"]["pid"], replaced["pid"]);
    run(&home, "cluster destroy --yes");
    assert!(!is_alive(&second) && !is_alive(&replaced["pid"]));
    assert!(!file(&home, "").exists());
}

#[test]
fn down_lets_a_task_finish_and_kills_one_that_does_not() {
    let home = Home::new();
    run(&home, UP);
    // This task ends as soon as the worker has been asked to stop.
    let stopping = file(&home, "worker.stopping");
    let line = format!("until [ -e '{}' ]; do sleep 0.1; done", stopping.display());
    home.dbos(&["task", "submit", "--", &line]);
    submit_endless_task(&home);
    let endless = attempt(&home, 0);
    run(&home, "cluster down");
    assert!(!is_alive(&endless));
    assert_eq!(processes(&home, ""), 0);
    run(&home, "cluster up");
    assert_eq!(processes(&home, WORKER), 0);
    let tasks = sql(&home, "SELECT exit_code FROM task ORDER BY task_id");
    assert_eq!(tasks[0]["exit_code"], 0);
    assert_eq!(tasks[1]["exit_code"], Value::Null);
    run(&home, "up");
    attempt(&home, 1);
}

#[test]
fn up_recovers_from_being_killed_or_interrupted() {
    let home = Home::new();
    // As if `up` had been killed before it wrote the description.
    fs::create_dir_all(file(&home, "node-1")).unwrap();
    fs::write(file(&home, ".dbos-cluster"), "0").unwrap();
    let args: Vec<&str> = UP.split(' ').collect();
    for (reached, how) in [
        ("node-1/pid", Signal::KILL),
        ("node-1/data/NODE", Signal::INT),
        ("worker.pid", Signal::KILL),
    ] {
        let mut up = home.command(&args).stdout(Stdio::null()).spawn().unwrap();
        wait_until(reached, || file(&home, reached).exists());
        signal(&up.id().into(), how);
        up.wait().unwrap();
    }
    let up = |_| home.command(&args).stdout(Stdio::null()).spawn().unwrap();
    for mut concurrent in [0, 1].map(up) {
        assert!(concurrent.wait().unwrap().success());
    }
    assert_eq!(processes(&home, WORKER), 1);
    run(&home, RUN_A_TASK);

    // A cluster that has run is never taken for an unfinished one.
    run(&home, "down");
    fs::remove_file(file(&home, "cluster.toml")).unwrap();
    assert!(refused(&home, "up").contains("has no cluster.toml"));
    assert!(file(&home, "node-1/data/NODE").exists());
}

#[test]
fn the_worker_survives_killed_nodes() {
    let home = Home::new();
    let worker = json(&home, "up --nodes 3 --partitions 1")["worker"]["pid"].clone();
    run(&home, "cluster kill 1");
    run(&home, RUN_A_TASK);
    run(&home, "cluster kill 2");
    run(&home, "cluster kill 3");
    assert_eq!(json(&home, "up")["worker"]["pid"], worker);
    run(&home, RUN_A_TASK);
    assert_eq!(json(&home, "cluster status")["worker"]["pid"], worker);
    assert_eq!(processes(&home, WORKER), 3, "one worker per node");
    run(&home, "run --gang 3 -- true");
    run(&home, "down");
    assert_eq!(processes(&home, ""), 0);
}

#[test]
fn the_worker_outlasts_an_error_of_the_service() {
    let home = Home::new();
    let worker = json(&home, UP)["worker"]["pid"].clone();
    sql(&home, "DROP FUNCTION sched_heartbeat");
    wait_until("the worker logs the error", || {
        run(&home, "cluster logs worker").contains("42883")
    });
    assert_eq!(json(&home, "up")["worker"]["pid"], worker);
    run(&home, RUN_A_TASK);
}

#[test]
fn up_does_not_rely_on_a_worker_that_a_killed_down_was_stopping() {
    let home = Home::new();
    let worker = json(&home, UP)["worker"]["pid"].clone();
    submit_endless_task(&home);
    let first = attempt(&home, 0);
    let mut down = home.command(&["down"]).spawn().unwrap();
    wait_until("the worker is asked to stop", || {
        fs::read_to_string(file(&home, "worker.stopping")).is_ok_and(|pid| !pid.is_empty())
    });
    down.kill().unwrap();
    down.wait().unwrap();
    assert_ne!(json(&home, "up")["worker"]["pid"], worker);
    assert!(!is_alive(&worker) && !is_alive(&first));
    attempt(&home, 1);
}
