//! The services on a replicated PostgreSQL, through a URL with several hosts.

use std::sync::Mutex;

use dbos_client::local_postgres::Settings;
use testkit::{LocalPostgres, wait_until};

use super::Site;

/// Rounds of load before the primary crashes, and again after the promotion.
const ROUNDS: usize = 5;

fn value(site: &Site, url: &str, sql: &str) -> String {
    let rows = site.rows(&format!(
        "sql --target {url} -c \"SELECT ({sql})::text AS v\""
    ));
    rows[0]["v"].as_str().unwrap_or_default().to_owned()
}

/// Submits a job, sends a message and writes a file. Returns the job if all were acknowledged.
fn round(site: &Site, url: &str, number: usize) -> Option<String> {
    let run = |line: String| Some(site.run(&line)).filter(|ended| ended.code == Some(0));
    let job = run(format!("job submit --target {url} -- true"))?;
    run(format!("queue send --target {url} q m{number}"))?;
    run(format!("fs put --target {url} input /f{number}"))?;
    Some(job.stdout.trim().to_owned())
}

fn assert_nothing_is_lost(site: &Site, url: &str, acknowledged: &[(usize, String)]) {
    let messages = site.rows(&format!("queue peek --target {url} q --limit 1000"));
    for (number, job) in acknowledged {
        let sent = |message: &&serde_json::Value| message["text"] == format!("m{number}");
        assert_eq!(messages.iter().filter(sent).count(), 1, "message {number}");
        let content = site.ok(&format!("fs cat --target {url} /f{number}"));
        assert_eq!(content, "content");
        wait_until("the job has succeeded", || {
            site.rows(&format!("job show --target {url} {job}"))[0]["state"] == "succeeded"
        });
    }
}

#[test]
fn a_promoted_standby_has_all_acknowledged_work_and_the_worker_follows() {
    let site = Site::empty();
    site.write("input", "content");
    let primary = testkit::postgres(&[]);
    let standby = LocalPostgres::start_standby(&primary, &Settings::test()).unwrap();
    // The standby comes first, so a client that took any server would fail to write.
    let hosts = format!("127.0.0.1:{},127.0.0.1:{}", standby.port(), primary.port());
    let url = format!("postgres://postgres@{hosts}/postgres?target_session_attrs=read-write");
    let synchronous = "ALTER SYSTEM SET synchronous_standby_names = '*'";
    site.ok(&format!("sql --target {url} -c \"{synchronous}\""));
    value(&site, &url, "pg_reload_conf()");
    wait_until("the standby is synchronous", || {
        value(&site, &url, "SELECT sync_state FROM pg_stat_replication") == "sync"
    });
    for command in [
        "task install",
        "msg install",
        "fs install",
        "queue create q",
    ] {
        site.ok(&format!("{command} --target {url}"));
    }
    let mut worker = site.command(&format!("worker --target {url}"));
    let _worker = super::Process(worker.stderr(std::process::Stdio::null()).spawn().unwrap());

    let acknowledged = Mutex::new(Vec::new());
    let count = || acknowledged.lock().unwrap().len();
    std::thread::scope(|scope| {
        let failover = scope.spawn(|| {
            wait_until("the primary has load", || count() >= ROUNDS);
            drop(primary);
            assert_eq!(value(&site, &standby.url(), "pg_promote()"), "true");
            let before = count();
            wait_until("the standby has load", || count() >= before + ROUNDS);
        });
        for number in (0..).take_while(|_| !failover.is_finished()) {
            if let Some(job) = round(&site, &url, number) {
                acknowledged.lock().unwrap().push((number, job));
            }
        }
    });
    assert_nothing_is_lost(&site, &url, &acknowledged.lock().unwrap());
}
