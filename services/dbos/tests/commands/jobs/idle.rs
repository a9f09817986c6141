//! An idle cluster writes nothing, and still notices a dead worker.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use rustix::process::Signal;
use testkit::{wait_until, wait_within};

use super::{Site, wait_slowly};

/// A round of usage samples, and two leases of a worker of `dbos task`.
const WINDOW: Duration = Duration::from_secs(10);
/// In a window, of three workers. They send 40 heartbeats and ask for 60 change marks.
const STATEMENTS_MAX: u64 = 150;
const QUIET: &str = "SELECT (SELECT count(*) FROM sched.worker WHERE quiet_lease_s IS NOT NULL) \
                     || ' ' || (SELECT count(*) FROM worker WHERE last_seen > now())";

fn value(site: &Site, sql: &str) -> String {
    let csv = site.home.dbos(&["sql", "--csv", "-c", sql]);
    csv.lines().nth(1).unwrap_or_default().into()
}

/// The writes to the logs of all three nodes.
fn log_writes(site: &Site) -> u64 {
    let of_node = |offset: u16| {
        let mut node = TcpStream::connect(("127.0.0.1", site.home.port() + 150 + offset)).unwrap();
        node.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        let metrics = std::io::read_to_string(node).unwrap();
        let mut lines = metrics.lines();
        let line = lines.find(|line| line.starts_with("dbos_log_writes_total"));
        let count = line.unwrap().rsplit(' ').next().unwrap();
        count.parse::<u64>().unwrap()
    };
    (0..3).map(of_node).sum()
}

fn statements(site: &Site) -> u64 {
    let sql = "SELECT sum(calls) FROM dbos.pg_stat_statements";
    value(site, sql).parse().unwrap()
}

#[test]
fn an_idle_cluster_writes_nothing_and_its_workers_survive_their_leader() {
    let site = Site::empty();
    site.ok("up");
    // The samples of a minute are written when it ends, so not every window is empty.
    wait_within(WINDOW * 18, "a window without a write", || {
        let statements_before = statements(&site);
        let writes_before = log_writes(&site);
        std::thread::sleep(WINDOW);
        let writes = log_writes(&site) - writes_before;
        let statements = statements(&site) - statements_before;
        println!("{writes} log writes, {statements} statements");
        writes == 0 && statements <= STATEMENTS_MAX
    });
    let ready = "SELECT count(*) FROM sched.worker_list \
                 WHERE state = 'ready' AND last_seen > now() - interval '5 seconds'";
    assert_eq!(value(&site, ready), "3");

    let leader = "SELECT leader FROM dbos.partitions WHERE partition_id = 0";
    site.ok(&format!("cluster kill {}", value(&site, leader)));
    assert_eq!(site.ok("run -- echo awake"), "awake\n");
    let lost = "SELECT count(*) FROM sched.worker_list WHERE state = 'lost'";
    assert_eq!(value(&site, lost), "0");
}

#[test]
fn quiet_workers_count_as_alive_until_they_fall_silent() {
    let site = Site::new(1);
    let first = site.worker("--cpus 1 --id 1");
    let second = site.worker("--cpus 1 --id 2");
    wait_slowly("all to be quiet", || value(&site, QUIET) == "2 2");
    // A worker of the previous release reaps, and claims an id, with these calls.
    std::thread::sleep(WINDOW + Duration::from_secs(1));
    value(&site, "SELECT sched.tick(0), sched_reap(0, 5)");
    let expire = "SELECT sched_expire(0, 1, (SELECT last_seen FROM worker WHERE p_key = 0 AND worker_id = 1))";
    assert_eq!(value(&site, expire), "f");
    let states = "SELECT string_agg(state, ' ' ORDER BY worker_id) FROM sched.worker_list";
    assert_eq!(value(&site, states), "ready ready");

    value(&site, "SELECT sched_submit(0, 1, 'true')");
    site.ok("task wait 1");
    site.ok("run -- true");
    wait_slowly("all to be quiet again", || value(&site, QUIET) == "2 2");

    // A suspended worker's connections stay open.
    first.signal(Signal::STOP);
    let removed = "SELECT (SELECT count(*) FROM sched.worker WHERE state = 'lost') \
                   || ' ' || (SELECT count(*) FROM worker)";
    wait_slowly("its removal", || value(&site, removed) == "1 1");

    // No worker is left to notice the last one.
    wait_slowly("the other to be quiet", || value(&site, QUIET) == "1 1");
    second.signal(Signal::STOP);
    wait_slowly("the view", || value(&site, states) == "lost lost");
    assert_eq!(site.rows("task workers")[0]["state"], "lost");
    let job = site.submit("-- true");
    assert_eq!(site.show(job)["state"], "pending");
    second.signal(Signal::CONT);
    site.ok(&format!("job wait {job}"));
}

#[test]
fn a_new_leader_does_not_hide_the_silence_of_a_woken_worker() {
    let site = Site::new(1);
    let worker = site.worker("--cpus 1 --id 1");
    wait_until("it to be quiet", || value(&site, QUIET) == "1 1");
    worker.signal(Signal::KILL);
    // A heartbeat that was on its way may still move the time.
    let silent = "SELECT sched_last_seen(0, 1) < now() - interval '2 seconds'";
    wait_until("its silence", || value(&site, silent) == "t");
    let last_seen = value(&site, "SELECT sched_wake(0, 1)");
    site.ok("cluster kill 1");
    site.ok("cluster restart 1");
    let expire = format!("SELECT sched_expire(0, 1, '{last_seen}')");
    assert_eq!(value(&site, &expire), "t");
}
