//! Atomic jobs and consumers.

use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::branches::{SMALL, generator};
use super::sandbox::{has_fuse, secure};
use super::{Process, Site};

const EFFECTS: &str = r#"#!/bin/sh -e
mkdir "${DBOS_FILES?}/$DBOS_JOB_ID"
echo once >> "$DBOS_FILES/$DBOS_JOB_ID/small"
psql -qc "INSERT INTO effect VALUES ($DBOS_JOB_ID)" -c 'UPDATE total SET n = n + 1'
head -c 300000 /dev/zero >> "$DBOS_FILES/$DBOS_JOB_ID/large"
psql -qc "SELECT mq.send('q', '$DBOS_JOB_ID')"
"#;

const ADD_ROW_AND_FILE: &str = r#"import os, subprocess, sys
job, task = os.environ["DBOS_JOB_ID"], os.environ["DBOS_TASK_INDEX"]
subprocess.run(["psql", "-Xqc", f"INSERT INTO result VALUES ({task})"], check=True)
with open(f"{sys.argv[1]}/{job}-{task}", "w") as result:
    result.write(task)
"#;

#[test]
fn effects_commit_with_the_success() {
    if has_fuse() {
        Site::up(SMALL).play("atomic");
    }
}

#[test]
#[ignore = "make test-long"]
fn long_effects_commit_with_the_success_on_three_nodes() {
    Site::up("").play("atomic");
}

#[test]
fn the_locks_of_a_program_hold_in_an_atomic_job() {
    if has_fuse() {
        Site::up(SMALL).play("atomic_locks");
    }
}

#[test]
fn a_task_is_serializable_and_a_review_holds_its_followers() {
    if has_fuse() {
        Site::up(SMALL).play("atomic_isolation");
    }
}

/// Python lists the directory of its script when it imports a module.
#[test]
#[ignore = "make test-long"]
fn long_two_hundred_python_tasks_finish_in_few_attempts() {
    let site = Site::up("");
    site.write("task.py", ADD_ROW_AND_FILE);
    site.ok("sql -c 'CREATE TABLE result (task int)'");
    site.sh("dbos fs mkdir /app; dbos fs mkdir /app/out; dbos fs put - /app/task.py < task.py");
    for (directory, attempts_max) in [("out", 200), (".", 300)] {
        let job = site.submit(&format!(
            "--atomic --array 1-200 --cwd /run/dbos-task/files/app -- /usr/bin/python3 task.py {directory}"
        ));
        site.ok(&format!("job wait {job}"));
        let counts = &site.rows(&format!(
            "sql -c \"SELECT (SELECT count(*) FROM sched.attempt WHERE job_id = {job}) AS attempts, \
             (SELECT count(*) FROM fs.files WHERE name LIKE '{job}-%') AS files, count(*) AS added FROM result\""
        ))[0];
        assert!(counts["files"] == 200 && counts["added"] == 200, "{counts}");
        assert!(
            counts["attempts"].as_i64().unwrap() <= attempts_max,
            "{counts}"
        );
        site.ok("sql -c 'DELETE FROM result'");
    }
}

#[test]
fn only_the_tasks_that_a_change_reaches_run_again() {
    if has_fuse() {
        secure("up --no-dashboard").0.play("stale");
    }
}

#[test]
fn lost_outputs_make_a_task_stale_and_its_own_pipeline_does_not() {
    if has_fuse() {
        Site::up(SMALL).play("stale_outputs");
    }
}

#[test]
fn a_consumer_commits_with_its_acknowledgement() {
    if has_fuse() {
        Site::up(SMALL).play("atomic_consumer");
    }
}

/// The runners, tasks and mounts of a worker.
fn descendants(pid: &str) -> Vec<String> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let children: String = threads
        .filter_map(|own| std::fs::read_to_string(own.path().join("children")).ok())
        .collect();
    children
        .split_whitespace()
        .flat_map(|child| [vec![child.to_owned()], descendants(child)].concat())
        .collect()
}

/// Each round submits a job, and kills something at a random moment of its run.
fn kill_at_random_moments(rounds: u32) {
    let site = Site::installed(3, "install");
    let mut random = generator(rounds.into());
    site.ok("queue create q");
    site.ok("sql -c 'CREATE TABLE effect (job int8); CREATE TABLE total AS SELECT 0 AS n'");
    site.ok(
        "sql -c 'SELECT sched.lock_pool(0); UPDATE sched.pool SET lease_s = 3, losses_max = 1000'",
    );
    site.write_program("effects", EFFECTS);
    let mut worker: Process = site.worker("--cpus 2");
    site.ok("run --atomic -- ./effects");
    let began = std::time::Instant::now();
    site.ok("run --atomic -- ./effects");
    let run_ms = began.elapsed().as_millis() as u64;
    for round in 0..rounds {
        let flags = ["--retries 100", "--no-requeue"][random(2) as usize];
        let job = site.submit(&format!("--atomic {flags} -- ./effects"));
        sleep(Duration::from_millis(random(run_ms)));
        match round % 10 {
            0 => {
                let node = &site.rows(&format!(
                    "sql -c 'SELECT leader FROM dbos.partitions WHERE partition_id = {}'",
                    random(2)
                ))[0]["leader"];
                site.ok(&format!("cluster kill {node}"));
                site.ok("cluster up");
            }
            1 | 5 => {
                drop(worker);
                worker = site.worker("--cpus 2");
            }
            2 => drop(site.ok(&format!("job cancel {job}"))),
            _ => {
                let all = descendants(&worker.0.id().to_string());
                if let Some(victim) = all.get(random(all.len().max(1) as u64) as usize) {
                    // It may have ended by itself.
                    let _ = kill_process(
                        Pid::from_raw(victim.parse().unwrap()).unwrap(),
                        Signal::KILL,
                    );
                }
            }
        }
        assert_ne!(
            site.run(&format!("job wait {job} --timeout 2m")).code,
            Some(6),
            "{}",
            site.show(job)
        );
    }
    println!(
        "{}",
        site.ok("sql -c 'SELECT cause, exit_code, count(*) FROM sched.attempt GROUP BY 1, 2'")
    );
    site.play("atomic_audit");
}

#[test]
fn kills_leave_each_effect_once_or_none() {
    if has_fuse() {
        // Ten rounds have each kind of kill.
        kill_at_random_moments(10);
    }
}

#[test]
#[ignore = "make test-long"]
fn long_three_hundred_kills_leave_each_effect_once_or_none() {
    kill_at_random_moments(300);
}
