//! A service's versions, and what the commands say about replicas and jobs that do not run.

use testkit::wait_until;

use super::Site;

#[test]
fn rollbacks_follow_deployments_and_delays_are_explained() {
    let site = Site::new(1);
    let _worker = site.worker("--cpus 1 --resource gpu=1");
    a_rollback_skips_a_version_that_was_rolled_back(&site);
    replicas_that_do_not_run_are_listed(&site);
    an_aborted_job_names_its_cause_after_a_retry(&site);
}

fn a_rollback_skips_a_version_that_was_rolled_back(site: &Site) {
    site.ok(
        "service create s --env V=good --resource gpu=1 --max-unavailable 1 --wait -- sleep 600",
    );
    for value in ["bad", "3"] {
        site.ok(&format!("service update s --env V={value} --wait"));
        assert!(site.ok("service rollback s --wait").contains("version 1,"));
    }
    let versions = site.rows("service versions s");
    let values: Vec<_> = versions.iter().map(|v| &v["spec"]["env"]["V"]).collect();
    assert_eq!(values, ["3", "bad", "good"]);
    assert!(versions[2]["is_current"] == true && !versions[2].to_string().contains("secret"));
    assert!(site.ok("service versions s").contains("V=\"bad\""));
    site.assert_fails("service versions other", 4, "there is no service other");
}

fn replicas_that_do_not_run_are_listed(site: &Site) {
    let update = "service update s --max-unavailable 0 --wait --timeout 1s";
    site.assert_fails(update, 1, "s-1 waits: services hold");
    site.assert_fails(update, 1, "--max-unavailable 1");
    assert_eq!(site.rows("service list s")[1]["state"], "waiting");
    site.ok("service create crash -- sh -c 'exit 3'");
    wait_until("the replica waits for its restart", || {
        let replica = site.rows("service list crash").remove(0);
        replica["state"] == "restarting" && replica["reason"] == "exit code 3"
    });
}

fn an_aborted_job_names_its_cause_after_a_retry(site: &Site) {
    let first = site.submit("-- test -e ready");
    let second = site.submit(&format!("--after {first} -- true"));
    site.assert_fails(&format!("job wait {first}"), 1, "");
    site.write("ready", "");
    site.ok(&format!("job retry {first}"));
    site.ok(&format!("job wait {first}"));
    let cause = format!("aborted: job {first} did not succeed");
    site.assert_fails(&format!("job wait {second}"), 1, &cause);
}
