//! What happens to tasks when their worker is killed, suspended or stopped.

use rustix::process::Signal;
use serde_json::Value;
use testkit::wait_until;

use super::{Site, is_alive};

/// Appends the pid of a process that has left the task's session, and waits for it.
const ENDLESS: &str = "setsid sleep 600 & echo $! >> $0; wait";

fn causes(job: &Value) -> Vec<&str> {
    let attempts = job["attempts"].as_array().unwrap().iter();
    attempts
        .filter_map(|attempt| attempt["cause"].as_str())
        .collect()
}

#[test]
fn no_task_outlives_a_killed_or_suspended_worker() {
    let site = Site::new(1);
    let mut worker = site.worker("");
    let job = site.submit(&format!("-- sh -c '{ENDLESS}' job"));
    let path = site.path("task").display().to_string();
    site.ok(&format!("task submit -- sh -c '{ENDLESS}' {path}"));
    let mut earlier = Vec::new();
    for (attempt, signal) in [(1, Signal::KILL), (2, Signal::STOP)] {
        let pids = ["task", "job"].map(|file| site.lines(file, attempt).pop().unwrap());
        worker.signal(signal);
        let successor = site.worker("");
        for (file, pid) in ["task", "job"].iter().zip(&pids) {
            site.lines(file, attempt + 1);
            assert!(!is_alive(pid), "two attempts of the {file} are running");
        }
        assert_eq!(site.worker_row(&worker).unwrap()["state"], "lost");
        earlier.push(std::mem::replace(&mut worker, successor));
    }
    earlier[1].signal(Signal::CONT);
    wait_until("the suspended worker has joined again", || {
        site.worker_row(&earlier[1]).unwrap()["state"] == "ready"
    });
    assert_eq!(causes(&site.show(job)), ["worker_lost"; 2]);
}

#[test]
fn a_stopped_worker_or_runner_leaves_no_process() {
    let site = Site::new(1);
    a_stopped_worker_returns_its_work(&site);
    a_task_that_kills_its_parent_fails_alone(&site);
}

fn a_stopped_worker_returns_its_work(site: &Site) {
    let mut worker = site.worker("--cpus 2");
    let polite = site.submit("-- sh -c 'echo >> up; until test -e go; do sleep 0.05; done'");
    let endless = site.submit(&format!("-- sh -c '{ENDLESS}' up"));
    site.lines("up", 2);
    worker.signal(Signal::TERM);
    wait_until("the worker drains", || {
        site.worker_row(&worker).unwrap()["state"] == "draining"
    });
    site.write("go", "");
    site.ok(&format!("job wait {polite}"));
    worker.signal(Signal::TERM);
    assert_eq!(worker.exit_code(), Some(130));
    assert_eq!(site.task_processes(), 0);
    let job = site.show(endless);
    assert_eq!(
        (job["state"].as_str(), causes(&job)),
        (Some("pending"), vec!["worker_stopped"])
    );
    site.ok(&format!("job cancel {endless}"));
}

fn a_task_that_kills_its_parent_fails_alone(site: &Site) {
    let _worker = site.worker("--cpus 1");
    site.assert_fails(
        "run -- sh -c 'sleep 600 & setsid sh -c \"kill -9 $PPID; exec sleep 600\" & wait'",
        137,
        "signal 9",
    );
    wait_until("the end of its processes", || site.task_processes() == 0);
    site.ok("run true");
}

#[test]
fn released_task_commands_cancel_wait_and_show_a_lost_worker() {
    let site = Site::new(1);
    site.assert_fails("task submit --key 9 true", 0, "no worker of key 9");
    let worker = site.worker("--capacity 1");
    let path = site.path("task").display().to_string();
    let submit = || {
        let line = format!("task submit --json -- sh -c '{ENDLESS}' {path}");
        serde_json::from_str::<Value>(&site.ok(&line)).unwrap()["task_id"].clone()
    };
    let first = submit();
    site.lines("task", 1);
    site.assert_fails(
        &format!("task wait {first} --timeout 10ms"),
        6,
        "running on worker 1",
    );
    site.ok(&format!("task cancel {first}"));
    site.assert_fails(&format!("task wait {first}"), 1, "exit code 143");
    let second = submit();
    site.lines("task", 2);
    site.ok(&format!(
        "sql -c 'DELETE FROM task WHERE task_id = {second}'"
    ));
    site.assert_fails("task submit --wait 60s 'kill -KILL $$'", 1, "exit code 137");
    submit();
    let pids = site.lines("task", 3);
    assert!(!is_alive(&pids[0]) && !is_alive(&pids[1]));

    // With no worker left, the commands notice the loss.
    let job = site.submit(&format!("-- sh -c '{ENDLESS}' job"));
    site.lines("job", 1);
    drop(worker);
    site.ok(&format!("job cancel {job}"));
    site.assert_fails(&format!("job wait {job}"), 1, "cancelled");
    wait_until("the worker is lost", || {
        site.rows("task workers")[0]["state"] == "lost"
    });
    assert!(
        site.rows("task list")
            .iter()
            .any(|task| task["state"] == "lost")
    );
}

#[test]
fn a_task_uses_the_named_cluster_of_its_worker() {
    let home = testkit::Home::new();
    home.dbos(&["up", "--name", "other", "--nodes", "1", "--partitions", "1"]);
    let dbos = env!("CARGO_BIN_EXE_dbos");
    let printed = home.dbos(&[
        "run",
        "--name",
        "other",
        "--",
        dbos,
        "sql",
        "--csv",
        "-c",
        "SELECT count(*) FROM sched.job",
    ]);
    assert_eq!(printed.lines().last(), Some("1"));
}
