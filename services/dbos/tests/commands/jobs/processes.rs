//! What tasks inherit, and how they start and stop.

use std::time::Duration;

use testkit::wait_until;

use super::Site;

#[test]
fn tasks_inherit_no_stray_state_and_stop_in_good_order() {
    let site = Site::empty();
    site.sh(
        "ulimit -Sn 900; trap '' QUIT; flock lock dbos up --nodes 1 --partitions 2 --no-dashboard",
    );
    site.sh("flock -n lock true");
    assert!(!site.ok("run -- ls -l /proc/self/fd/").contains("lock"));
    assert_eq!(site.ok("run -- sh -c 'ulimit -Sn'"), "900\n");
    site.assert_fails("run -- sh -c 'ulimit -c 0; kill -QUIT $$'", 131, "signal 3");
    a_consumer_loses_no_message_to_a_stop(&site);
    a_replica_that_handles_sigterm_is_still_stopped(&site);
    a_slow_start_keeps_its_lease(&site);
}

fn a_consumer_loses_no_message_to_a_stop(site: &Site) {
    let work = "echo >> started; until [ -e go ]; do sleep 0.05; done; cat >> handled";
    let consume = format!("dbos queue consume q -- '{work}'");
    site.sh("dbos queue create q --max-deliveries 1; dbos queue send q one");
    // A cancel signals every process, so the consumer returns the message.
    let job = site.sh(&format!("dbos job submit -- {consume}"));
    site.lines("started", 1);
    site.ok(&format!("job cancel {job}"));
    site.assert_fails(&format!("job wait {job}"), 1, "cancelled");
    assert_eq!(site.rows("queue peek q --dead").len(), 0);

    site.sh(&format!("dbos service create c -- {consume}"));
    site.lines("started", 2);
    let replica = site.rows("service list c")[0]["job_id"].clone();
    site.ok("service scale c 0");
    wait_until("the consumer has got SIGTERM", || {
        let logs = site.run(&format!("job logs {replica}"));
        logs.stderr.contains("waiting for the running commands")
    });
    site.write("go", "");
    site.ok("service rm c --wait");
    // On a machine that stalls for the whole grace period, the message is returned instead.
    let waiting = site.rows("queue peek q").len();
    assert_eq!(site.read("handled").matches("one").count() + waiting, 1);
    assert_eq!(site.rows("queue peek q --dead").len(), 0);
}

/// The shell runs its trap only after its child has ended, and the child must get SIGTERM for that.
fn a_replica_that_handles_sigterm_is_still_stopped(site: &Site) {
    let replica = "trap \"echo >> trapped\" TERM; echo >> ready; sleep 600";
    site.ok(&format!("service create w -- sh -c '{replica}'"));
    site.lines("ready", 1);
    site.ok("service rm w --wait");
    assert_eq!(site.read("trapped"), "\n");
}

fn a_slow_start_keeps_its_lease(site: &Site) {
    site.sh("mkfifo slow never");
    let has_started = |job: i64| wait_until("it runs", || site.show(job)["state"] == "running");
    let cancelled = site.submit("--input never -- cat");
    has_started(cancelled);
    site.ok(&format!("job cancel {cancelled}"));
    site.assert_fails(&format!("job wait {cancelled}"), 1, "cancelled");

    let job = site.submit("--no-requeue --output slow -- sh -c 'echo ran; sleep 0.5; echo end'");
    has_started(job);
    // The lease that came with the order lasts 8.5 seconds.
    std::thread::sleep(Duration::from_secs(9));
    assert_eq!(site.read("slow"), "ran\nend\n");
    site.ok(&format!("job wait {job}"));
}
