//! How a database gets the services' access rules, and keeps them.

use std::fs;
use std::process::Stdio;

use serde_json::Value;
use testkit::{Home, wait_until};

use super::{SMALL, command, fails, file, issue, json, run, sql};

/// Undoes a part of each service's rules, as its own migrations would.
const DAMAGE: &str = "DROP TABLE sched.cron, fs.xattr, mq.dedup, task";

fn flags(report: &Value, name: &str) -> [bool; 3] {
    [0, 1, 2].map(|service| report["services"][service][name].as_bool().unwrap())
}

#[test]
fn a_cluster_with_data_becomes_secure_and_keeps_its_rules() {
    let home = Home::new();
    let plain = json(&home, &format!("up --nodes 1 {SMALL} --no-dashboard"));
    assert_eq!(flags(&plain, "access_rules"), [false; 3]);
    run(&home, "run -- echo old");
    run(&home, "fs mkdir /old");
    run(&home, "queue create old");
    run(&home, "queue send old letter");
    run(&home, "job submit --constraint never -- true");
    run(&home, "down");

    let secure = json(&home, "up --secure --no-dashboard");
    assert_eq!(flags(&secure, "access_rules"), [true; 3]);
    assert_eq!(run(&home, "job logs 1"), "old\n");
    assert_eq!(run(&home, "run -- echo new"), "new\n");
    run(&home, "job cancel 2");
    run(&home, "task submit --wait 60s true");
    assert!(run(&home, "fs ls /").contains("old"));
    let others = "SELECT string_agg(DISTINCT usename::text, ' ') FROM pg_stat_activity \
        WHERE application_name ~ '^dbos($| worker)'";
    wait_until("only the worker is connected", || {
        sql(&home, others) == "dbos_cluster_worker"
    });

    sql(&home, "CREATE USER ann");
    let ann = issue(&home, "ann", "ann", "1h");
    let as_ann = |line: &str| command(&home, &format!("{line} --target {ann}"));
    fails(&mut as_ann("job logs 1"), "belongs to the administrators");
    fails(&mut as_ann("fs ls --user dbos"), "may not read");
    fails(&mut as_ann("queue receive old"), "old");
    assert!(run(&home, "queue receive --ack old").contains("letter"));

    for service in ["task", "fs", "msg"] {
        run(&home, &format!("{service} install"));
    }
    let key = || fs::read(file(&home, "tls/worker.pem")).unwrap();
    let first_key = key();
    fs::remove_file(file(&home, "tls/worker.pem")).unwrap();
    let again = json(&home, "up --no-dashboard");
    assert_eq!(flags(&again, "installed"), [false; 3]);
    assert_ne!(key(), first_key);

    sql(&home, DAMAGE);
    assert_eq!(flags(&json(&home, "install"), "installed"), [true; 3]);
    assert_eq!(flags(&json(&home, "install"), "installed"), [false; 3]);
    for line in [
        "fs mkdir /own",
        "queue create own",
        "queue send own x",
        "cron list",
    ] {
        run(&home, &format!("{line} --target {ann}"));
    }
    fails(&mut as_ann("job logs 1"), "belongs to the administrators");
}

#[test]
fn several_installers_give_a_target_the_rules_at_once() {
    let (home, postgres) = (Home::new(), testkit::postgres(&[]));
    run(&home, &format!("cluster up --nodes 1 {SMALL}"));
    let node = format!("postgres://dbos@127.0.0.1:{}/dbos", home.port());
    for url in [node, postgres.url()] {
        let line = format!("install --target {url}");
        let start = |_| {
            let mut install = command(&home, &format!("{line} --access-rules"));
            install.stdout(Stdio::null()).stderr(Stdio::piped());
            install.spawn().unwrap()
        };
        for installer in [1, 2, 3].map(start) {
            let output = installer.wait_with_output().unwrap();
            assert!(output.status.success(), "{url}: {output:?}");
        }
        let report = json(&home, &line);
        assert_eq!(flags(&report, "access_rules"), [true; 3]);
        assert_eq!(flags(&report, "installed"), [false; 3]);
    }
}
