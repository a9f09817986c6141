//! After a rollback, the scheduler uses no number again that a worker or a branch holds.

use testkit::Home;

use crate::site::Site;

fn up() -> Site {
    let site = Site(Home::new());
    site.run("up --nodes 1 --partitions 2 --no-dashboard");
    site
}

#[test]
fn new_jobs_get_new_ids_and_run() {
    let site = up();
    site.sql("default", "CREATE DATABASE other");
    let other = site.url("default", 1, "dbos", "other");
    site.run(&format!("install --target {other}"));
    let submit_in_other = || site.run(&format!("job submit --target {other} -- true"));
    assert_eq!(submit_in_other().trim(), "1");
    site.run("snapshot create s");
    // An upgrade renews the comments.
    let comments =
        "COMMENT ON TABLE sched.issued IS 'a'; COMMENT ON COLUMN sched.issued.pool IS 'b'";
    site.sql("default", comments);
    site.run("run -- true");
    site.run("run -- true");
    assert_eq!(submit_in_other().trim(), "2");
    site.run("cluster rollback --to s --yes");
    assert_eq!(submit_in_other().trim(), "3");
    for expected in ["3", "4", "5"] {
        assert_eq!(site.run("job submit -- true").trim(), expected);
        site.run(&format!("job wait {expected} --timeout 60s"));
    }
}

#[test]
fn a_job_that_was_running_at_that_time_runs_again() {
    let site = up();
    let script = "echo started >> runs; until [ -e gate ]; do sleep 0.1; done";
    std::fs::write(site.path("job.sh"), script).unwrap();
    site.run("job submit -- sh job.sh");
    testkit::wait_until("the task", || site.path("runs").exists());
    site.run("snapshot create s");
    std::fs::write(site.path("gate"), "").unwrap();
    site.run("job wait 1 --timeout 60s");
    site.run("cluster rollback --to s --yes");
    site.run("job wait 1 --timeout 60s");
    assert_eq!(
        std::fs::read_to_string(site.path("runs"))
            .unwrap()
            .lines()
            .count(),
        2
    );
}

#[test]
fn a_branch_outlasts_a_failed_attempt_with_its_number() {
    let site = up();
    site.run("branch create job-0-1-0-1-abcdef");
    // Longer than the clocks of two nodes may differ.
    site.sql("default", "SELECT pg_sleep(0.6)");
    assert_eq!(site.output("run -- false").code, Some(1));
    assert_eq!(
        site.value("default", "SELECT dbos_branch.drop_abandoned()"),
        false
    );
    assert_eq!(
        site.value("default", "SELECT count(*) FROM dbos.branches"),
        1
    );
}
