//! `dbos service` and `dbos cron`.

use std::net::TcpListener;

use testkit::wait_until;

use super::Site;

#[test]
fn services_are_deployed_and_checked() {
    let site = Site::new(1);
    let _worker = site.worker("--cpus 1");
    a_service_is_created_restarted_updated_and_removed(&site);
    tcp_and_http_checks_ask_the_port_of_the_replica(&site);
}

fn a_service_is_created_restarted_updated_and_removed(site: &Site) {
    let replica = "echo $V $PORT; echo $$ > $DBOS_INSTANCE; exec sleep 600";
    let health = "--health-cmd 'test $V != bad -a -s $DBOS_INSTANCE'";
    let create =
        format!("service create web --replicas 2 {health} --env V=one --wait -- sh -c '{replica}'");
    site.ok(&create);
    site.assert_fails(&create, 1, "exists");
    let ports = || -> Vec<String> {
        let replicas = site.rows("service list web");
        replicas.iter().map(|row| row["port"].to_string()).collect()
    };
    let assert_runs = |version: &str| {
        let lines = (0..)
            .zip(ports())
            .map(|(n, port)| format!("web-{n}: {version} {port}\n"));
        let lines: Vec<String> = lines.collect();
        assert_eq!(lines.len(), 2);
        wait_until("the replicas have logged", || {
            let logs = site.ok("service logs web");
            lines.iter().all(|line| logs.contains(line))
        });
    };
    assert_runs("one");

    let pid = site.read("web-1");
    site.ok(&format!("run -- sh -c 'kill -9 {pid}'"));
    wait_until("the replica has restarted", || {
        ![pid.as_str(), ""].contains(&&*site.read("web-1"))
    });
    site.ok("service update web --env V=two --wait");
    assert_runs("two");
    let healthy = ports();
    site.assert_fails(
        "service update web --env V=bad --wait --timeout 2s",
        1,
        "is updating",
    );
    site.ok("service rollback web --wait");
    assert_eq!(ports(), healthy, "the bad version has replaced no replica");
    site.ok("service scale web 3 --wait");
    assert_eq!(site.rows("service list")[0]["healthy"], 3);
    site.ok("service rm web --wait");
    assert_eq!(site.task_processes(), 0);
    site.assert_fails("service logs web", 4, "there is no service web");
}

/// The test itself listens on the port that the pool gives out first.
fn tcp_and_http_checks_ask_the_port_of_the_replica(site: &Site) {
    let free = site.home.port() + 30;
    let taken = free + 1;
    let _listener = TcpListener::bind(("127.0.0.1", taken)).unwrap();
    site.write("up", "");
    for (check, code) in [
        ("--health-tcp", 0),
        ("--health-http /up", 0),
        ("--health-http /down --timeout 2s", 1),
    ] {
        site.ok(&format!(
            "sql -c 'UPDATE sched.pool SET first_port = {free}, last_port = {taken}, port_cursor = 0'"
        ));
        let server = "exec /usr/bin/python3 -m http.server -b 127.0.0.1 $PORT";
        let create = format!("service create s --wait {check} -- sh -c '{server}'");
        site.assert_fails(&create, code, "");
        if code == 0 {
            assert_eq!(site.rows("service list s")[0]["port"], free);
        }
        site.ok("service rm s --wait");
    }
}

#[test]
fn each_due_time_of_a_schedule_fires_once_with_two_workers() {
    let site = Site::new(1);
    let _workers = [site.worker(""), site.worker("")];
    site.assert_fails("cron add tick '61 * * * *' -- true", 2, "an example");
    site.ok("cron add tick '* * * * * *' --time-zone Asia/Tokyo -- sh -c 'echo $DBOS_CRON_TIME >> fired'");
    site.lines("fired", 3);
    site.ok("cron pause tick");
    let schedule = site.rows("cron list").remove(0);
    assert!(schedule["paused"] == true && !schedule.to_string().contains("secret"));
    let jobs = site.rows("job list").len();
    let mut times = site.lines("fired", jobs);
    times.sort();
    times.dedup();
    assert_eq!(times.len(), jobs);
    site.ok("cron rm tick");
    site.assert_fails("cron resume tick", 4, "there is no schedule tick");
}
