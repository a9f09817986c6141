//! Producers, consumers and leaders are killed while messages flow.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use testkit::wait_until;

use super::{Process, Shell};

const KEYS: [&str; 3] = ["a", "b", "c"];
const SETTINGS: &str = "--shards 2 --lease 2s --backoff 0s --max-deliveries 1000";
const CONSUMER: &str =
    "dbos queue consume work --jobs 2 -- 'echo $DBOS_MESSAGE_ID $(cat) >> done-$DBOS_MESSAGE_KEY'";

/// Sends the numbers up to `last`, from the first each time. The deduplication keys drop the repeats.
fn producer(key: &str, last: usize) -> String {
    format!(
        "dbos queue send work --key {key} --lines --dedup-key {key} --json < <(for n in $(seq {last}); do echo $n; sleep 0.01; done) >> sent-{key}"
    )
}

fn example(url: &str) -> String {
    let python = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients/python/bin/python");
    assert!(
        python.exists(),
        "{python:?} is missing: run make setup-test"
    );
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ipc/examples/payments.py");
    format!("{python:?} -B {source:?} '{url}'")
}

fn pay(sh: &Shell, target: &str, first: usize, last: usize) {
    let line = r#"s/.*/{"account": 1, "amount": &}/"#;
    sh.ok(&format!(
        "seq {first} {last} | sed '{line}' | dbos queue send payments --lines {target}"
    ));
}

/// Waits until the payments 1 to `last` are gone, and checks that each had its effects once.
fn check_payments(sh: &Shell, target: &str, last: usize) {
    let start = Instant::now();
    while sh.json(&format!("dbos queue show payments {target}"))["depth"] != 0 {
        assert!(
            start.elapsed() < Duration::from_secs(180),
            "payments are left"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
    let row = sh.json(&format!(
        "dbos sql {target} -c \"SELECT (SELECT amount FROM balance) AS balance, count(*) AS results, \
         count(DISTINCT convert_from(payload, 'UTF8')::jsonb ->> 'payment') AS payments FROM mq.publications\""
    ));
    let found = ["balance", "results", "payments"].map(|name| row[name].clone());
    assert_eq!(found, [last * (last + 1) / 2, last, last]);
}

fn kill_leader(sh: &Shell, partition: usize) {
    let sql = format!(
        "dbos sql -c 'SELECT leader FROM dbos.partitions WHERE partition_id = {partition}'"
    );
    let mut leader = None;
    wait_until("the partition has a leader", || {
        leader = sh.json(&sql)["leader"].as_i64();
        leader.is_some()
    });
    sh.ok(&format!("dbos cluster kill {}", leader.unwrap()));
    wait_until("another node leads", || {
        sh.run("dbos queue list").code == Some(0)
    });
    sh.ok(&format!("dbos cluster restart {}", leader.unwrap()));
}

fn check_order(sh: &Shell, key: &str, last: usize) {
    let log = sh.read(&format!("done-{key}"));
    let pairs = log.lines().map(|line| line.split_once(' ').unwrap());
    let (ids, mut numbers): (BTreeSet<&str>, Vec<&str>) = pairs.unzip();
    numbers.dedup();
    assert_eq!(
        numbers,
        Vec::from_iter((1..=last).map(|n| n.to_string())),
        "key {key}"
    );
    assert_eq!(ids.len(), last);
    for line in sh.read(&format!("sent-{key}")).lines() {
        let sent: serde_json::Value = line.parse().unwrap();
        assert!(ids.contains(&*sent["id"].to_string()), "{line} is lost");
    }
}

/// They would run beside the next delivery of the message.
fn a_killed_consumer_leaves_no_children(sh: &Shell) {
    sh.ok("dbos queue create slow; dbos queue send slow text");
    let command = "flock held sh -c \"echo > started; sleep 600\"; true";
    let consumer = sh.start(&format!("dbos queue consume slow -- '{command}'"));
    wait_until("the command runs", || !sh.read("started").is_empty());
    drop(consumer);
    wait_until("its children have ended", || {
        sh.run("flock --nonblock held true").code == Some(0)
    });
}

fn survive(rounds: usize) {
    let sh = Shell::new(3);
    sh.ok(&format!(
        "dbos queue create work {SETTINGS}; dbos queue create payments {SETTINGS}"
    ));
    a_killed_consumer_leaves_no_children(&sh);
    let port = sh.0.port();
    let hosts = format!(
        "127.0.0.1:{port},127.0.0.1:{},127.0.0.1:{}",
        port + 1,
        port + 2
    );
    let payer = example(&format!("postgres://dbos@{hosts}/dbos"));
    let last = rounds * 40;
    for round in 0..rounds {
        let producers = KEYS.map(|key| producer(key, (round + 1) * 40));
        let commands = producers
            .iter()
            .map(|line| &**line)
            .chain([CONSUMER, CONSUMER, &payer, &payer]);
        let mut processes: Vec<Process> = commands.map(|line| sh.start(line)).collect();
        let before = sh.read("done-a").len();
        pay(&sh, "", round * 40 + 1, (round + 1) * 40);
        wait_until("messages flow", || sh.read("done-a").len() > before);
        // One producer, one consumer and one payer.
        for index in [5, 3, round % 3] {
            processes.remove(index);
        }
        kill_leader(&sh, round % 2);
    }
    let _payer = sh.start(&payer);
    for key in KEYS {
        sh.ok(&producer(key, last));
    }
    sh.ok(&CONSUMER.replace("--jobs", "--drain --jobs"));
    KEYS.iter().for_each(|key| check_order(&sh, key, last));
    check_payments(&sh, "", last);
}

#[test]
fn messages_survive_killed_producers_consumers_and_leaders() {
    survive(2);
}

#[test]
#[ignore = "long: make test-long"]
fn long_messages_survive_many_kills() {
    survive(20);
}

#[test]
fn the_example_applies_each_payment_once_on_postgresql() {
    let (sh, server) = (Shell(testkit::Home::new()), testkit::postgres(&[]));
    let (url, target) = (server.url(), format!("--target '{}'", server.url()));
    sh.ok(&format!(
        "dbos msg install {target}; dbos queue create payments {SETTINGS} {target}"
    ));
    sh.ok(&format!("dbos queue send payments nonsense {target}"));
    pay(&sh, &target, 1, 200);
    let killed = sh.start(&example(&url));
    wait_until("payments are applied", || {
        sh.json(&format!("dbos queue show payments {target}"))["acked"] != 0
    });
    let _payers = [sh.start(&example(&url)), sh.start(&example(&url))];
    drop(killed);
    check_payments(&sh, &target, 200);
    assert_eq!(
        sh.json(&format!("dbos queue peek payments --dead {target}"))["text"],
        "nonsense"
    );
}
