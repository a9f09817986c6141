//! `dbos run` and `dbos job`.

use std::process::Stdio;

use rustix::process::Signal;
use serde_json::json;

use super::{Process, Site};

/// The first scenario expects the first job ids.
#[test]
fn commands_scripts_and_graphs_run_and_keep_their_output() {
    let site = Site::new(1);
    let _worker = site.worker("--cpus 2 --resource gpu=2");
    a_task_runs_as_its_submitter_would_run_it(&site);
    output_is_exact_bounded_and_kept_per_attempt(&site);
    scripts_and_graph_files_work_as_windows_saves_them(&site);
}

fn a_task_runs_as_its_submitter_would_run_it(site: &Site) {
    let line = "echo $DBOS_JOB_ID $DBOS_TASK_INDEX $DBOS_ATTEMPT $SUBMITTER $WORKER $A; ls";
    site.write("here", "");
    let print = |flags: &str| site.ok(&format!("run {flags} --env A=b=c -- sh -c '{line}'"));
    assert_eq!(print(""), "1 0 1 submitter's secret b=c\nhere\n");
    assert_eq!(print("--no-env"), "2 0 1 yes b=c\nhere\n");
    assert_eq!(
        site.ok("run -- printf '[%s]' '$HOME' 'a b' '' '*;'"),
        "[$HOME][a b][][*;]"
    );
    assert_eq!(site.ok("run --cwd / -- pwd"), "/\n");
    let nested = format!(
        "umask 077; {} run -- sh -c umask",
        testkit::binary().unwrap().display()
    );
    assert_eq!(site.ok(&format!("run -- sh -c '{nested}'")), "0077\n");
    assert_eq!(
        site.ok("run --resource gpu=2 -- printenv CUDA_VISIBLE_DEVICES"),
        "0,1\n"
    );
    for listing in [
        "job list",
        "job list --json",
        "job show 1",
        "job show 1 --json",
    ] {
        assert!(!site.ok(listing).contains("secret"), "{listing}");
    }

    site.assert_fails("run -- sh -c 'echo oops >&2; exit 42'", 42, "oops\n");
    site.assert_fails("run -- sh -c 'kill -SEGV $$'", 139, "signal 11");
    site.assert_fails("run -- no-such-program", 127, "no such program in PATH");
    site.assert_fails("run -- ./here", 126, "Permission denied");
    site.assert_fails(
        "run --cwd missing -- true",
        127,
        "cannot enter the directory",
    );
    site.assert_fails("run --time-limit 200ms -- sleep 600", 143, "time limit");
    site.assert_fails(
        "run --memory 20M -- sh -c 'dd if=/dev/zero bs=99M count=1 | sleep 600'",
        137,
        "memory",
    );
    site.assert_fails("job show 999", 4, "there is no job 999");
    site.assert_fails("run --array 9-1 -- true", 2, "1-200");
    site.assert_fails("run --cpus 0 -- true", 2, "cpus must be");

    let job = site.submit("--job-name '\x1b[2J' -- dd if=/dev/zero of=/dev/null bs=64M count=1");
    site.ok(&format!("job wait {job}"));
    let attempt = &site.show(job)["attempts"][0];
    assert_eq!(
        (&attempt["cause"], &attempt["exit_code"]),
        (&json!("exit"), &json!(0))
    );
    assert!(
        attempt["peak_memory"].as_u64() > Some(64 << 20),
        "{attempt}"
    );
    assert!(
        attempt["cpu_s"].as_f64() > Some(0.0) && attempt["limits"].is_string(),
        "{attempt}"
    );
    assert!(!(site.ok("job list") + &site.ok(&format!("job show {job}"))).contains('\x1b'));
}

fn output_is_exact_bounded_and_kept_per_attempt(site: &Site) {
    let binary = site
        .command(r"run -- printf 'a\0\377\303'")
        .output()
        .unwrap();
    assert_eq!(binary.stdout, b"a\0\xff\xc3");

    // dd leaves the pipe that later tasks share non-blocking.
    site.ok("run --gang 2 -- dd if=/dev/null oflag=nonblock status=none");
    assert_eq!(site.ok("run -- head -c 9000000 /dev/zero").len(), 9_000_000);

    let flaky = "echo try $DBOS_ATTEMPT; test $DBOS_TASK_INDEX = 1 -o $DBOS_ATTEMPT = 3";
    let job = site.submit(&format!("--array 1-2 --retries 1 -- sh -c '{flaky}'"));
    site.assert_fails(&format!("job wait {job}"), 1, "task 2: exit code 1");
    site.ok(&format!("job retry {job}"));
    assert_eq!(
        site.ok(&format!(
            "job logs {job} -f --task 2 --allow-inexact-output"
        )),
        "try 1\ntry 2\ntry 3\n"
    );
    assert_eq!(
        site.ok(&format!("job logs {job} --attempt 2 --label")),
        "2: try 2\n"
    );
    assert_eq!(site.show(job)["state"], "succeeded");

    let flood = site.run("run -- sh -c 'echo first; yes | head -c 40000000; echo last'");
    assert!(flood.stdout.starts_with("first\n") && flood.stdout.ends_with("y\nlast\n"));
    assert!((15 << 20..17 << 20).contains(&flood.stdout.len()));
    assert_eq!(flood.code, Some(1));
    let dropped = 40_000_011 - flood.stdout.len();
    assert!(
        flood
            .stderr
            .contains(&format!("truncated: {dropped} bytes")),
        "{}",
        flood.stderr
    );
}

/// The first scenario needs a cluster without pools, and the second one without workers.
#[test]
fn jobs_are_replayed_explained_and_cancelled() {
    let site = Site::new(1);
    a_trace_is_replayed_through_the_policy(&site);
    a_session_in_the_past_sees_why_a_cancelled_job_waited(&site);
    ctrl_c_cancels_the_job_and_its_whole_process_tree(&site);
}

fn ctrl_c_cancels_the_job_and_its_whole_process_tree(site: &Site) {
    let _worker = site.worker("--cpus 1");
    site.ok("run -- sh -c 'setsid sleep 600 & (sleep 600 &)'");
    assert_eq!(
        site.task_processes(),
        0,
        "a task's processes end with its first"
    );

    let stubborn = "trap \"\" TERM; setsid sleep 600 & echo $DBOS_JOB_ID >> started; wait";
    let mut run = site.command(&format!("run -- sh -c '{stubborn}'"));
    let mut run = Process(run.stderr(Stdio::null()).spawn().unwrap());
    let job: i64 = site.lines("started", 1)[0].parse().unwrap();
    let queued = site.submit("true");
    let follower = site.submit(&format!("--after {job} true"));
    assert!(
        site.ok(&format!("job why {queued}"))
            .contains("waits for 1 free cpus")
    );
    site.assert_fails(
        &format!("job wait {job} --timeout 100ms"),
        6,
        "has not ended",
    );
    run.signal(Signal::INT);
    assert_eq!(run.exit_code(), Some(130));
    site.ok(&format!("job wait {queued}"));
    assert_eq!(site.task_processes(), 0);
    assert_eq!(site.show(job)["state"], "cancelled");
    assert_eq!(site.show(follower)["state"], "aborted");
    site.assert_fails("job submit --cpus 2 true", 0, "no worker has 2 cpus");
}

fn scripts_and_graph_files_work_as_windows_saves_them(site: &Site) {
    let script = "#!/usr/bin/env bash\nif true; then\necho \"$0 $1\"\nfi\n";
    let batch = "#!/bin/sh\n#SBATCH -J sweep --array=3-4 -o out-%2a\n#SBATCH --mail-type=ALL\n\
                 cd $SLURM_SUBMIT_DIR\ncat name; echo $SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT\n";
    let graph = "[tasks.b]\ncommand = ['cat', 'a']\nafter = ['a']\n\
                 [tasks.a]\ncommand = ['sh', '-c', 'echo $N > a']\nenv = { N = 7 }\n";
    site.write("name", "sweep ");
    for (mark, line_end) in [
        ("", "\n"),
        ("", "\r\n"),
        ("\u{feff}", "\n"),
        ("\u{feff}", "\r\n"),
    ] {
        let saved = |text: &str| format!("{mark}{}", text.replace('\n', line_end));
        site.write_program("plain.sh", &saved(script));
        assert!(site.ok("run ./plain.sh x").ends_with("/plain.sh x\n"));
        site.write("batch.sh", &saved(batch));
        site.assert_fails(
            "run batch.sh",
            0,
            "line 3: #SBATCH --mail-type is not supported",
        );
        assert_eq!(site.read("out-04"), "sweep 4/2\n");
        site.write_program("bare", &saved("echo bare\n"));
        assert_eq!(site.ok("run ./bare"), "bare\n");
        site.write_program("other", &saved("#!/usr/bin/env readlink\n"));
        let _ = std::os::unix::fs::symlink("other", site.path("link"));
        assert_eq!(
            site.ok("run ./link"),
            "other\n",
            "the interpreter gets the real path"
        );
        site.write("graph.toml", &saved(graph));
        assert_eq!(site.ok("run --file graph.toml"), "7\n");
    }
    site.write(
        "cycle.json",
        r#"{"tasks": [{"name": "a", "command": ["true"], "after": ["a"]}]}"#,
    );
    site.assert_fails("job submit --file cycle.json", 2, "cycle: a after a");
}

/// Job 3 overtakes job 2 only if the scheduler knows that it ends before job 1 does.
fn a_trace_is_replayed_through_the_policy(site: &Site) {
    let record = |id, submit, run, cpus, estimate| {
        format!("{id} {submit} 0 {run} {cpus} -1 -1 {cpus} {estimate} -1 1 1 1 -1 -1 -1 -1 -1\n")
    };
    let jobs = [
        record(1, 0, 100, 1, 100),
        record(2, 10, 100, 2, 100),
        record(3, 20, 20, 1, 500),
    ];
    site.write("t.swf", &format!("; MaxProcs: 2\n{}", jobs.concat()));
    for (flags, slowdowns) in [("", [1.0, 1.9, 10.0]), ("--exact", [1.0, 1.9, 1.0])] {
        let report = &site.rows(&format!("bench sched --trace t.swf {flags}"))[0];
        assert_eq!(report["bounded_slowdown_by_third"], json!(slowdowns));
    }
    site.assert_fails(
        "bench sched --trace t.swf --policy none",
        2,
        "there is no policy",
    );
    assert_eq!(site.rows("sql -c 'TABLE sched.pool'").len(), 0);
}

fn a_session_in_the_past_sees_why_a_cancelled_job_waited(site: &Site) {
    let job = site.submit("-- true");
    let then = site.rows("sql -c 'SELECT stamp FROM dbos.clock'")[0]["stamp"].clone();
    site.ok(&format!("job cancel {job}"));
    let why = format!("SELECT reason FROM sched.why(0, {job})");
    assert_eq!(site.rows(&format!("sql -c '{why}'")).len(), 0);
    let reasons = site.rows(&format!("sql -c 'SET dbos.as_of = {then}; {why}'"));
    assert_eq!(reasons, [json!({"reason": "no_worker"})]);
}
