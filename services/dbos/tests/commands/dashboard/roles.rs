//! Two roles on one dashboard: their sessions' limits, and each other's things.

use serde_json::json;
use testkit::{Home, wait_until};

use super::usage::row_above;
use super::{Dashboard, Foreground};

const USERS: &str = "CREATE USER ann PASSWORD 'secret'; CREATE USER bob PASSWORD 'secret'";

fn log_in(server: &Dashboard, role: &str) -> Dashboard {
    let body = json!({"role": role, "password": "secret"}).to_string();
    Dashboard {
        token: server.send("POST /api/login", &[], &body).ok()["token"]
            .as_str()
            .unwrap()
            .into(),
        url: server.url.clone(),
        address: server.address.clone(),
    }
}

#[test]
fn a_role_has_sixteen_sessions_and_queries_and_a_session_lasts_twelve_hours() {
    let home = Home::new();
    home.dbos(&[
        "cluster",
        "up",
        "--secure",
        "--nodes",
        "1",
        "--durability",
        "memory",
    ]);
    home.dbos(&["sql", "-c", USERS]);
    let clock = home.path().join("clock");
    let set_clock = |offset: &str| testkit::tls::write_private(&clock, offset);
    set_clock("+0");
    let mut command = home.command(&["dashboard", "--json"]);
    command
        .env("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1")
        .env("FAKETIME_TIMESTAMP_FILE", &clock)
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .env("FAKETIME_NO_CACHE", "1");
    let server = Foreground::spawn(command);
    let own = &server.dashboard;
    let status = |user: &Dashboard| {
        user.send("GET /api/state", &[&user.authorization()], "")
            .status
    };

    let bob = log_in(own, "bob");
    let ann = Vec::from_iter((0..17).map(|_| log_in(own, "ann")));
    assert_eq!(
        [&ann[0], &ann[1], &ann[16], &bob].map(status),
        [401, 200, 200, 200]
    );

    let sleep = json!({"sql": "SELECT pg_sleep(100)"}).to_string();
    let sleepers = Vec::from_iter(
        ann[1..]
            .iter()
            .map(|user| user.begin("POST /api/console", &[&user.authorization()], &sleep)),
    );
    let select = |user: &Dashboard| user.post("console", json!({"sql": "SELECT 1"}));
    wait_until("a seventeenth query to be refused", || {
        select(&ann[1]).status == 429
    });
    select(&bob).ok();
    drop(sleepers);

    set_clock("+11h");
    assert_eq!(status(&bob), 200);
    let later = log_in(own, "bob");
    set_clock("+12h");
    assert_eq!(
        [&bob, &ann[16], &later, own].map(status),
        [401, 401, 200, 200]
    );
}

/// Gives ann the service `web` with some output, a queue with a dead letter, and a private file.
fn create_anns_things(home: &Home) {
    let roots = home.path().join("dbos/default/tls/ca.crt");
    let url = format!(
        "postgres://ann:secret@127.0.0.1:{}/dbos?sslrootcert={}",
        home.port(),
        roots.display()
    );
    let as_ann = |args: &[&str]| home.dbos(&[&args[..2], &["--target", &url], &args[2..]].concat());
    let unix_user = std::process::Command::new("id")
        .arg("-un")
        .output()
        .unwrap()
        .stdout;
    let unix_user = String::from_utf8(unix_user).unwrap();
    home.dbos(&[
        "sql",
        "-c",
        &format!(
            "{USERS}; SELECT sched.set_unix_user('ann', '{}')",
            unix_user.trim()
        ),
    ]);
    as_ann(&[
        "service",
        "create",
        "web",
        "--",
        "sh",
        "-c",
        "echo private; exec sleep 1000",
    ]);
    as_ann(&["queue", "create", "q", "--max-deliveries", "1"]);
    as_ann(&["queue", "send", "q", "x"]);
    as_ann(&[
        "sql",
        "--csv",
        "-c",
        "SELECT mq.reject(receipt) FROM mq.receive('q', 1)",
    ]);
    let file = home.path().join("file");
    testkit::tls::write_private(&file, "private\n");
    as_ann(&["fs", "put", file.to_str().unwrap(), "/file"]);
}

#[test]
fn a_role_neither_changes_nor_reads_the_things_of_another() {
    let home = Home::new();
    let started = home.dbos(&[
        "up",
        "--secure",
        "--nodes",
        "1",
        "--durability",
        "memory",
        "--json",
    ]);
    let own = Dashboard::of(&started, "dashboard");
    create_anns_things(&home);
    let (ann, bob) = (log_in(&own, "ann"), log_in(&own, "bob"));
    let write =
        |user: &Dashboard, sql: &str| user.post("console", json!({"sql": sql, "write": true}));

    check_downloads(&ann, &bob);
    check_that_pages_tell_refusals_from_emptiness(&ann, &bob);
    row_above(
        &ann,
        "usage/resources",
        &["10", "0", "task", "1", "0"],
        json!({"memory": 0}),
    );
    row_above(&ann, "usage/queues", &["10", "q"], json!({"dead": 0}));
    row_above(&bob, "usage/nodes", &["10", "1", "1"], json!({"memory": 0}));
    let anns = "SELECT kind FROM dbos_usage.sample WHERE kind IN ('job', 'task') OR dead_s > 0";
    assert_eq!(write(&bob, anns).ok()["rows"], json!([]));
    write(&bob, "SELECT dbos_usage.record(0, 0, '[]')").fails(422, "42501");
    write(&bob, "DELETE FROM dbos_usage.sample").fails(422, "42501");

    for (action, owner, message) in [
        (
            json!({"action": "redrive", "queue": "q", "dead": 1}),
            &ann,
            "dead letters sent again: 1",
        ),
        (
            json!({"action": "scale_service", "pool": 0, "service": "web", "version": 1, "from": 1, "to": 0}),
            &ann,
            "service web scaled to 0",
        ),
        (
            json!({"action": "drain_worker", "pool": 0, "worker": 1}),
            &own,
            "worker 1 is draining",
        ),
        (
            json!({"action": "resume_worker", "pool": 0, "worker": 1, "reason": "drained in the dashboard"}),
            &own,
            "worker 1 is ready",
        ),
    ] {
        // A queue that a role may not see does not exist for it.
        let refusal = if action["action"] == "redrive" {
            "P0002"
        } else {
            "42501"
        };
        bob.post("actions", action.clone()).fails(422, refusal);
        assert_eq!(owner.post("actions", action).ok()["message"], message);
    }

    // A new queue does not inherit the samples of its name.
    home.dbos(&["queue", "rm", "--force", "q"]);
    write(&bob, "SELECT mq.create_queue('q')").ok();
    assert_eq!(write(&bob, anns).ok()["rows"], json!([]));
}

fn check_that_pages_tell_refusals_from_emptiness(ann: &Dashboard, bob: &Dashboard) {
    for (user, is_allowed) in [(ann, true), (bob, false)] {
        let first = |panel, params| user.panel(panel, json!({"params": params})).remove(0);
        let job = first("jobs/show", json!(["0", "1"]));
        assert_eq!(job["is_readable"], is_allowed);
        let tree = first("files/home", json!(["ann"]));
        assert_eq!(tree["is_restricted"], true);
        let home = tree["home"].to_string().replace('"', "");
        let rights = first("files/rights", json!(["ann", home]));
        assert_eq!(rights["may_read"], is_allowed);
    }
}

#[test]
fn open_pages_leave_half_of_a_roles_connections_to_its_other_clients() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--secure", "--nodes", "1"]);
    let limited = "CREATE USER ann PASSWORD 'secret' CONNECTION LIMIT 5";
    home.dbos(&["sql", "-c", limited]);
    let server = Foreground::start(&home, &[]);
    let ann = log_in(&server.dashboard, "ann");
    std::thread::scope(|scope| {
        for _ in 0..12 {
            scope.spawn(|| {
                for _ in 0..5 {
                    assert_eq!(ann.panel("cluster/role", json!({}))[0]["role"], "ann");
                }
            });
        }
    });
    let count = "SELECT count(*) <= 2 AS few FROM pg_stat_activity WHERE usename = 'ann'";
    assert_eq!(home.dbos(&["sql", "--csv", "-c", count]), "few\nt\n");
}

fn check_downloads(ann: &Dashboard, bob: &Dashboard) {
    for (download, refusal) in [
        (json!({"kind": "output", "pool": 0, "job": 1}), "no output"),
        (
            json!({"kind": "file", "user": "ann", "path": "/file"}),
            "no file",
        ),
    ] {
        wait_until(&format!("{download}"), || {
            ann.post("download", download.clone())
                .body
                .contains("private\n")
        });
        bob.post("download", download).fails(422, refusal);
    }
}
