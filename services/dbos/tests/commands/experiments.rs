//! `dbos bench sched --trace` and `dbos bench jobs`.

use std::fs;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use testkit::manual::Example;
use testkit::{Home, wait_until};

use crate::site::Site;

const SHAPE: &str = "--nodes 1 --partitions 2";
/// Job 13 waits for both processors until second 1100. Only one of the jobs 14 and 15 fits into the
/// gap before it: `fifo` takes 14, and `shortest-first` takes 15. Record 16 has no run time.
const TRACE: &str = "; MaxProcs: 2
11 1000 0 100 1 -1 -1 1 100 -1 1 7 1 -1 -1 -1 -1 -1
12 1000 0  20 1 -1 -1 1  30 -1 1 7 1 -1 -1 -1 -1 -1
13 1005 0 100 2 -1 -1 2 100 -1 1 8 1 -1 -1 -1 -1 -1
14 1010 0  70 1 -1 -1 1  70 -1 1 8 1 -1 -1 -1 -1 -1
15 1015 0  20 1 -1 -1 1  20 -1 1 9 1 -1 -1 -1 -1 -1
16 1020 0   0 1 -1 -1 1  20 -1 1 9 1 -1 -1 -1 -1 -1
";
const BOTH: &str = "bench sched --trace t.swf --policy fifo,shortest-first";
/// The rows that a benchmark's pool and worker have, while they exist.
const LEFTOVERS: &str =
    "SELECT (SELECT count(*) FROM sched.pool) + (SELECT count(*) FROM sched.job)
    + (SELECT count(*) FROM sched.attempt) + (SELECT count(*) FROM sched.worker)
    + (SELECT count(*) FROM sched.output_size) + (SELECT count(*) FROM worker)";

fn with_trace(site: Site) -> Site {
    fs::write(site.path("t.swf"), TRACE).unwrap();
    site
}

fn json_lines(site: &Site, line: &str) -> Vec<Value> {
    let text = site.run(&format!("{line} --json"));
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// The stored waits of each trace and policy.
fn stored_waits(site: &Site) -> Value {
    let sql = "SELECT string_agg(line, '; ' ORDER BY line) FROM (
        SELECT trace || ' ' || policy || ' ' || string_agg(wait_s::text, ',' ORDER BY submit_order)
        FROM bench_trace.jobs GROUP BY trace, policy) lines (line)";
    site.value("default", sql)
}

fn gzipped(site: &Site, text: &str) -> Vec<u8> {
    let file = site.path("plain");
    fs::write(&file, text).unwrap();
    Command::new("gzip")
        .arg("-c")
        .arg(file)
        .output()
        .unwrap()
        .stdout
}

#[test]
fn traces_give_statistics_rows_and_plots() {
    let site = with_trace(Site::new(SHAPE));
    each_policy_gets_its_statistics_and_rows(&site);
    a_run_replaces_only_the_rows_of_its_trace_and_policies(&site);
    compression_and_line_ends_do_not_change_the_result(&site);
    a_misspelt_policy_is_refused_before_any_replay(&site);
    a_failing_policy_leaves_the_results_of_the_others(&site);
    the_plot_shows_each_policy(&site);
    a_files_name_stays_text(&site);
    assert_eq!(site.value("default", LEFTOVERS), 0);
    let guide = Example::section("docs/guides/policies.md", "Comparing policies on a trace");
    guide.run(&site.0, site.0.path());
}

fn each_policy_gets_its_statistics_and_rows(site: &Site) {
    let lines = json_lines(site, BOTH);
    assert_eq!(lines.len(), 2);
    let mut fifo = lines[0].clone();
    let fields = fifo.as_object_mut().unwrap();
    let mut number = |name: &str| fields.remove(name).unwrap().as_f64().unwrap();
    assert!((number("utilisation") - 410.0 / 440.0).abs() < 1e-9);
    assert!((number("bounded_slowdown") - (14.2 + 8.0 / 7.0) / 5.0).abs() < 1e-9);
    assert_eq!(
        fields.remove("bounded_slowdown_by_third").unwrap()[2],
        10.25
    );
    let expected = json!({
        "trace": "t.swf", "table": "bench_trace.jobs", "policy": "fifo", "exact": false,
        "learning_rate": null, "quantile": null, "jobs": 5, "skipped": 1, "cpus": 2,
        "mean_wait_s": 58.0, "p50_wait_s": 10, "p90_wait_s": 185, "p99_wait_s": 185,
        "max_wait_s": 185,
    });
    assert_eq!(fifo, expected);
    assert_eq!(lines[1]["policy"], "shortest-first");
    assert_eq!(lines[1]["p50_wait_s"], 5);

    let waits = "t.swf fifo 0,0,95,10,185; t.swf shortest-first 0,0,95,190,5";
    assert_eq!(stored_waits(site), waits);
    let sql = "SELECT j::text FROM bench_trace.jobs j WHERE policy = 'fifo' AND job_number = 13";
    assert_eq!(
        site.value("default", sql),
        "(t.swf,fifo,3,13,8,2,1005,95,100,100,1.95)"
    );
    let is_described = "SELECT bool_and(col_description(attrelid, attnum) IS NOT NULL
        AND obj_description(attrelid, 'pg_class') IS NOT NULL)
        FROM pg_attribute WHERE attrelid = 'bench_trace.jobs'::regclass AND attnum > 0";
    assert_eq!(site.value("default", is_described), true);
}

fn a_run_replaces_only_the_rows_of_its_trace_and_policies(site: &Site) {
    // More rows than one batch deletes.
    let many = "INSERT INTO bench_trace.jobs
        SELECT 't.swf', 'fifo', n, n, 1, 1, 0, 0, 1, 1, 1 FROM generate_series(6, 4500) n";
    site.sql("default", many);
    fs::write(site.path("u.swf"), TRACE).unwrap();
    site.run("bench sched --trace u.swf --jobs 1");
    site.run("bench sched --trace ./t.swf --jobs 3 --exact");
    let waits = "t.swf fifo 0,0,95; t.swf shortest-first 0,0,95,190,5; u.swf fifo 0";
    assert_eq!(stored_waits(site), waits);
    let limits = "SELECT string_agg(time_limit_s::text, ',' ORDER BY policy)
        FROM bench_trace.jobs WHERE job_number = 12";
    assert_eq!(site.value("default", limits), "20,30");
}

fn compression_and_line_ends_do_not_change_the_result(site: &Site) {
    let expected = site.json("bench sched --trace t.swf");
    let from_windows = format!("\u{feff}{}", TRACE.replace('\n', "\r\n"));
    let two_members = [gzipped(site, &TRACE[..70]), gzipped(site, &TRACE[70..])].concat();
    fs::create_dir(site.path("other")).unwrap();
    for content in [gzipped(site, &from_windows), two_members] {
        fs::write(site.path("other/t.swf"), content).unwrap();
        assert_eq!(site.json("bench sched --trace other/t.swf"), expected);
    }
}

fn a_misspelt_policy_is_refused_before_any_replay(site: &Site) {
    site.sql("default", "DROP SCHEMA bench_trace CASCADE");
    let line = "bench sched --trace t.swf --policy fifo,fofi";
    site.refused(line, 2, "there is no policy \"fofi\"");
    assert_eq!(stored_waits(site), Value::Null);
}

fn a_failing_policy_leaves_the_results_of_the_others(site: &Site) {
    let broken = "CREATE FUNCTION sched.policy_broken(in_pool int4, in_now timestamptz)
        RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
                       placement text, shard int4)
        LANGUAGE sql AS $$
            SELECT c.job_id / (c.cpus - c.cpus), c.task_index, c.time_limit_s, NULL::float8, 'pack',
                   NULL::int4
            FROM sched.candidates(in_pool) c
        $$";
    site.sql("default", broken);
    let ended = site.output("bench sched --trace t.swf --policy fifo,broken --json");
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(
        ended
            .stderr
            .contains("the policy broken failed: division by zero"),
        "{ended:?}"
    );
    let only_line: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(only_line["max_wait_s"], 185);
    assert_eq!(stored_waits(site), "t.swf fifo 0,0,95,10,185");
}

fn the_plot_shows_each_policy(site: &Site) {
    let lines = json_lines(
        site,
        &format!("{BOTH},learned --quantile 0.25 --plot p.svg"),
    );
    let quantiles: Value = lines.iter().map(|line| line["quantile"].clone()).collect();
    assert_eq!(quantiles, json!([null, null, 0.25]));
    let svg = fs::read_to_string(site.path("p.svg")).unwrap();
    assert_eq!(svg.matches("<polyline").count(), 3, "{svg}");
    for bar in [
        "<title>fifo: 93.2</title>",
        "<title>shortest-first: 75.9</title>",
    ] {
        assert!(svg.contains(bar), "{svg}");
    }
    assert!(!svg.contains("NaN"), "{svg}");
}

fn a_files_name_stays_text(site: &Site) {
    fs::write(site.path("a\x1b[2J'.swf"), TRACE).unwrap();
    let text = site.run("bench sched --trace a\x1b[2J'.swf");
    assert!(
        text.starts_with("a\\x1B[2J'.swf: 5 jobs on 2 processors"),
        "{text}"
    );
}

#[test]
fn postgresql_replays_a_trace_with_the_same_waits() {
    let site = with_trace(Site(Home::new()));
    let lines = json_lines(&site, &format!("{BOTH} --target local-postgres"));
    let longest: Value = lines
        .iter()
        .map(|line| line["max_wait_s"].clone())
        .collect();
    assert_eq!(longest, json!([185, 190]));
    assert_eq!(lines[0]["table"], Value::Null);
}

#[test]
fn bad_files_and_options_are_refused_without_a_cluster() {
    let site = with_trace(Site(Home::new()));
    let whole = gzipped(&site, TRACE);
    let mut wrong_checksum = whole.clone();
    wrong_checksum[whole.len() - 8] ^= 1;
    for content in [
        &whole[..whole.len() / 2],
        &whole[..whole.len() - 1],
        &wrong_checksum,
    ] {
        fs::write(site.path("t.swf.gz"), content).unwrap();
        let cause = "t.swf.gz: the gzip data is damaged or incomplete";
        site.refused("bench sched --trace t.swf.gz", 2, cause);
    }
    for (options, code, cause) in [
        ("sched --trace t.swf --policy fifo,fifo", 2, "twice"),
        ("sched --trace t.swf --plot t.swf", 2, "must end in .svg"),
        (
            "sched --trace t.swf --plot none/p.svg",
            4,
            "the directory does not exist",
        ),
        (
            "sched --trace t.swf --quantile 0.5",
            2,
            "need --policy learned",
        ),
        (
            "sched --policy fifo,push",
            2,
            "several policies only with --trace",
        ),
        ("jobs --rate 5", 2, "--rate has no effect"),
        ("jobs --policy fifo", 2, "--policy has no effect"),
        (
            "jobs --target slurm",
            2,
            "works only with `dbos bench sched`",
        ),
    ] {
        site.refused(&format!("bench {options}"), code, cause);
    }
}

#[test]
fn real_jobs_are_compared_with_xargs_and_leave_nothing() {
    let site = Site::new(SHAPE);
    let report = site.json("bench jobs --duration 10ms");
    assert_eq!(report["slots"], 16);
    let cases = report["cases"].as_array().unwrap();
    let load = |case: &Value| json!([case["command"], case["tasks"], case["runs"]]);
    let expected = json!([
        ["true", 800, 1],
        ["sleep 0.01", 640, 1],
        ["sleep 0.1", 128, 1]
    ]);
    assert_eq!(cases.iter().map(load).collect::<Value>(), expected);
    let [scheduled, xargs, ratio] =
        ["tasks_per_s", "xargs_tasks_per_s", "ratio"].map(|name| cases[2][name].as_f64().unwrap());
    // 16 slots cannot finish more than 160 sleeps of 0.1 s in a second.
    assert!(
        scheduled > 0.0 && scheduled < 160.0 && xargs < 160.0,
        "{report}"
    );
    assert!((ratio - scheduled / xargs).abs() < 1e-9, "{report}");
    assert_eq!(site.value("default", LEFTOVERS), 0);

    let mut bench = site.command("bench jobs --duration 1h").spawn().unwrap();
    wait_until("an array has started", || {
        site.value("default", "SELECT count(*) > 1 FROM sched.attempt") == true
    });
    kill_process(Pid::from_child(&bench), Signal::TERM).unwrap();
    assert_eq!(bench.wait().unwrap().code(), Some(130));
    assert_eq!(site.value("default", LEFTOVERS), 0);
}
