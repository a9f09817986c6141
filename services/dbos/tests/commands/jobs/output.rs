//! `dbos run` and `dbos job logs` succeed only if their standard output is what one run of the command has written.

use super::Site;

#[test]
fn a_pipe_gets_exact_output_or_a_failure() {
    let site = Site::new(1);
    let _worker = site.worker("--cpus 2");
    grep_prints_whole_lines_of_one_job_or_of_all(&site);
    repeated_output_is_a_failure(&site);
    large_output_goes_to_a_file(&site);
    standard_input_is_not_ignored_silently(&site);
    graph_tasks_go_by_their_names(&site);
}

fn repeated_output_is_a_failure(site: &Site) {
    let flaky = "--retries 1 -- sh -c 'echo row1; [ $DBOS_ATTEMPT = 2 ] && echo row2'";
    let ended = site.run(&format!("run {flaky}"));
    assert_eq!(
        (ended.code, &*ended.stdout),
        (Some(1), "row1\nrow1\nrow2\n")
    );
    for message in [
        "attempt 1 ended: exit code 1",
        "output of an earlier attempt",
    ] {
        assert!(ended.stderr.contains(message), "{ended:?}");
    }
    let job = site.rows("job list")[0]["job_id"].clone();
    site.assert_fails(&format!("job logs {job}"), 1, "--attempt N");
    assert_eq!(
        site.ok(&format!("job logs {job} --attempt 2")),
        "row1\nrow2\n"
    );
    site.ok(&format!("run --allow-inexact-output {flaky}"));
    site.sh(&format!("dbos run {flaky} >/dev/null"));
    site.ok(&format!("run --output rows {flaky}"));
    assert_eq!(site.read("rows"), "row1\nrow2\n");
    let only_first = "run --retries 1 -- sh -c '[ $DBOS_ATTEMPT = 2 ] || ! echo row1'";
    site.assert_fails(only_first, 1, "output of an earlier attempt");
    let only_last = "run --retries 1 -- sh -c '[ $DBOS_ATTEMPT = 2 ] && echo row1'";
    site.assert_fails(only_last, 0, "attempt 1 ended");
}

fn large_output_goes_to_a_file(site: &Site) {
    site.ok("run --output zeros -- head -c 20000000 /dev/zero");
    assert_eq!(site.path("zeros").metadata().unwrap().len(), 20_000_000);
    site.assert_fails("run --array 1-2 --output shared -- true", 2, "%a");
    site.sh("dbos run -- head -c 18000000 /dev/zero >/dev/null");
    let job = site.rows("job list")[0]["job_id"].clone();
    site.assert_fails(&format!("job logs {job} --grep a"), 1, "was truncated");
    site.sh(&format!("dbos job logs {job} > cut && exit 1; [ $? = 1 ]"));
    let noisy = site.run("run -- sh -c 'head -c 18000000 /dev/zero >&2; echo result'");
    assert_eq!((noisy.code, &*noisy.stdout), (Some(0), "result\n"));
    assert!(noisy.stderr.contains("standard error truncated"));
}

fn standard_input_is_not_ignored_silently(site: &Site) {
    let told = site.sh("echo x | { dbos run -- cat; cat; }");
    assert!(
        told.contains("--input FILE") && told.ends_with("\nx\n"),
        "{told}"
    );
    assert!(!site.sh("true | dbos run -- true").contains("--input"));
    site.write("in-3", "three\n");
    assert_eq!(site.ok("run --array 3 --input in-%a -- cat"), "three\n");
    site.assert_fails("run --input missing -- cat", 127, "cannot read missing");
}

fn graph_tasks_go_by_their_names(site: &Site) {
    let graph = r#"
        tasks.fetch.command = "sh -c 'echo a; echo $DBOS_TASK_NAME'"
        tasks.plot = { command = 'echo "b > c"', after = "fetch" }
    "#;
    site.write("graph.toml", graph);
    let job = site.submit("--file graph.toml");
    let labelled = site.ok(&format!("job logs {job} -f --label"));
    assert_eq!(labelled, "fetch: a\nfetch: fetch\nplot: b > c\n");
    assert_eq!(site.ok(&format!("job logs {job} --task plot")), "b > c\n");
    site.assert_fails(&format!("job show {job} --task draw"), 4, "no task draw");
    site.write("graph.toml", "tasks.a.command = 'echo \"$HOME\"'");
    site.assert_fails("job submit --file graph.toml", 2, "no shell reads");
}

/// Needs a cluster without jobs.
fn grep_prints_whole_lines_of_one_job_or_of_all(site: &Site) {
    site.ok("run -- sh -c 'echo fine; echo Timeout 1'");
    site.ok("run -- echo fine");
    site.ok("job submit -- sh -c 'printf time; sleep 1; echo out 2; seq 9999; printf timeout'");
    assert_eq!(
        site.ok("job logs 3 -f --grep TIMEOUT"),
        "timeout 2\ntimeout\n"
    );
    assert_eq!(
        site.ok("job logs --grep timeout"),
        "3/0: timeout 2\n3/0: timeout\n1/0: Timeout 1\n"
    );
    assert_eq!(site.ok("job logs --grep absent"), "");
    site.assert_fails("job logs --grep ''", 2, "1 to 500 bytes");
    site.assert_fails("job logs --grep a --follow", 2, "<ID>");
}
