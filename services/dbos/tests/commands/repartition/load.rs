//! Three nodes under load: transfers, counters with request ids, and a global unique index.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dbos_client::{Class, Client, Options, Target};
use testkit::sql::{eventually, query};
use testkit::wait_until;
use tokio::task::JoinHandle;

use super::Site;

const CLIENTS: i32 = 4;
const ACCOUNTS: i32 = 50;
const BALLAST: u32 = 10_000;

const SCHEMA: &str = "
    CREATE TABLE accounts (k int PRIMARY KEY, balance int8);
    CREATE TABLE counters (k int PRIMARY KEY, n int8);
    CREATE TABLE names (k int PRIMARY KEY, name text UNIQUE);
    CREATE TABLE ballast (k int PRIMARY KEY, v text);
    INSERT INTO accounts SELECT generate_series(0, 49), 100;
    INSERT INTO counters SELECT generate_series(0, 49), 0";

const TRANSFER: &str = "UPDATE accounts SET balance = balance
    + CASE WHEN k = $1 THEN -1 ELSE 0 END + CASE WHEN k = $2 THEN 1 ELSE 0 END WHERE k IN ($1, $2)";
const COUNT: &str = "UPDATE counters SET n = n + 1 WHERE k = $1";
const NAME: &str = "INSERT INTO names VALUES ($1, 'first ' || $1::int)";
const RENAME: &str = "UPDATE names SET name = 'second ' || k WHERE k = $1";

struct Load {
    stop: Arc<AtomicBool>,
    /// Each round makes one of each of the calls above.
    rounds: Arc<AtomicU64>,
    tasks: Vec<JoinHandle<()>>,
}

impl Load {
    /// Each client pauses for `pause` after each round.
    async fn start(site: &Site, pause: Duration) -> Self {
        let setup = site.connect(1).await;
        query(&setup, SCHEMA).await;
        let rows = format!("SELECT k, md5(k::text) FROM generate_series(1, {BALLAST}) k");
        query(&setup, &format!("INSERT INTO ballast {rows}")).await;
        let options = Options {
            deadline: testkit::PATIENCE,
            ..Options::default()
        };
        let target = Target::parse(&site.url(1)).unwrap();
        let client = Client::connect_with(&target, options).await.unwrap();
        let (stop, rounds) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let work = |first| work(client.clone(), first, pause, stop.clone(), rounds.clone());
        let tasks = (0..CLIENTS).map(work).map(tokio::spawn).collect();
        let load = Self {
            stop,
            rounds,
            tasks,
        };
        load.go_on();
        load
    }

    fn go_on(&self) {
        let rounds = || self.rounds.load(Ordering::Relaxed);
        let before = rounds();
        wait_until("more rounds", || rounds() > before + 20);
    }

    /// Returns the number of rounds.
    async fn finish(self) -> u64 {
        self.go_on();
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.unwrap();
        }
        self.rounds.load(Ordering::Relaxed)
    }
}

async fn work(
    client: Client,
    first: i32,
    pause: Duration,
    stop: Arc<AtomicBool>,
    rounds: Arc<AtomicU64>,
) {
    let mut n = first;
    while !stop.load(Ordering::Relaxed) {
        let (from, to) = (n % ACCOUNTS, n * 7 % ACCOUNTS);
        client.call(from, TRANSFER, &[&from, &to]).await.unwrap();
        client.call(from, COUNT, &[&from]).await.unwrap();
        client.call(n, NAME, &[&n]).await.unwrap();
        client.call(n, RENAME, &[&n]).await.unwrap();
        let total = "SELECT sum(balance)::int8 FROM accounts";
        match client.read_all(total, &[]).await {
            Ok(rows) => assert_eq!(rows[0].get::<_, i64>(0), i64::from(ACCOUNTS) * 100),
            Err(error) => assert_eq!(error.class(), Class::Retry, "{error}"),
        }
        rounds.fetch_add(1, Ordering::Relaxed);
        n += CLIENTS;
        tokio::time::sleep(pause).await;
    }
}

/// The subqueries look each row up by its key or its unique index, in the partition of its slot.
async fn check(site: &Site, node: u16, rounds: u64, partitions: u32) {
    let client = site.connect(node).await;
    let led = "SELECT count(leader) FROM dbos.partitions";
    eventually(&client, led, |n| n == partitions.to_string()).await;
    let checks = [
        ("SELECT sum(balance) FROM accounts", 5000),
        ("SELECT sum(n) FROM counters", rounds),
        ("SELECT count(*) FROM names", rounds),
        (
            "SELECT count(*) FROM ballast WHERE v = md5(k::text)",
            BALLAST.into(),
        ),
        (
            "SELECT sum((SELECT n FROM counters WHERE k = i)) FROM generate_series(0, 49) i",
            rounds,
        ),
        (
            "SELECT count((SELECT k FROM names WHERE name = 'second ' || o.k)) FROM names o",
            rounds,
        ),
    ];
    for (sql, expected) in checks {
        assert_eq!(query(&client, sql).await, expected.to_string(), "{sql}");
    }
    // An entry that outlived its name would refuse this.
    let reuse = "INSERT INTO names SELECT -1 - k, 'first ' || k FROM names";
    query(&client, &format!("BEGIN; {reuse}; ROLLBACK")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn clients_lose_nothing_and_a_restart_keeps_the_partitions() {
    let site = Site::new("cluster up --partitions 2 --durability memory");
    let load = Load::start(&site, Duration::from_millis(40)).await;
    site.run(&format!("cluster repartition 5 --target {}", site.url(2)));
    let rounds = load.finish().await;
    check(&site, 1, rounds, 5).await;
    let client = site.connect(3).await;
    eventually(&client, "SELECT count(*) FROM dbos.replicas", |n| n == "15").await;
    let leaders = "SELECT count(DISTINCT leader) FROM dbos.partitions";
    eventually(&client, leaders, |n| n == "3").await;
    assert_eq!(site.json("cluster status")["partitions"], 5);
    site.run("cluster down");
    site.run("cluster up --partitions 2");
    check(&site, 3, rounds, 5).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long: make test-long"]
async fn long_nodes_die_during_a_move_and_are_added_afterwards() {
    let site = Site::new("cluster up --partitions 2");
    let load = Load::start(&site, Duration::from_millis(5)).await;
    let command = site.start("cluster repartition 4 --pace 1");
    // One of the nodes leads the system group, and so runs the copy.
    for node in [1, 2, 3] {
        let client = site.connect(node).await;
        let mut first = None;
        loop {
            let status = client.query_one("REPARTITION STATUS", &[]).await;
            let Ok(status) = status else { continue };
            let copied: Option<i64> = status.get("copied");
            if status.get::<_, i64>("partitions") == 4
                || copied > *first.get_or_insert(copied.max(Some(0)))
            {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        site.run(&format!("cluster kill {node}"));
        load.go_on();
        site.run(&format!("cluster restart {node}"));
    }
    drop(command);
    site.run("cluster repartition 4 --pace 100");
    site.run("cluster add");
    site.run("cluster repartition 7 --pace 100");
    site.run("cluster remove 1");
    check(&site, 4, load.finish().await, 7).await;
}
