//! What an ordinary explicit transaction costs, and its statements at their leaders.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, state};
use crate::numbers::scrape;

const ROUNDS: u32 = 40;
const RUNS: &str = "dbos_statement_runs_total";

/// One node with four partitions, the tables of pgbench, and the port of its metrics.
async fn bank(cores: u32) -> (Cluster, Client, u16) {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Fsync).configured(|config| {
        (config.cores, config.metrics_port) = (cores, port);
        // A resolution then waits 20 ms for the next commit, which is enough on a busy machine.
        config.tick_ms = 1000;
    });
    let cluster = cluster.started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    for table in ["accounts", "tellers", "branches"] {
        let create = format!("CREATE TABLE {table} (id int PRIMARY KEY, balance int)");
        query(&client, &create).await;
        let fill = format!("INSERT INTO {table} SELECT g, 0 FROM generate_series(0, 19) g");
        query(&client, &fill).await;
    }
    query(&client, "CREATE TABLE history (account int, delta int)").await;
    (cluster, client, port)
}

/// Runs pgbench's built-in transaction, and returns the runs, requests and syncs of each.
async fn costs(client: &Client, port: u16, level: &str) -> [f64; 3] {
    let before = scrape(port);
    for round in 0..ROUNDS {
        let (account, teller) = (round * 7 % 20, round / 4 % 10);
        let transaction = format!(
            "BEGIN ISOLATION LEVEL {level};
             UPDATE accounts SET balance = balance + 5 WHERE id = {account};
             SELECT balance FROM accounts WHERE id = {account};
             UPDATE tellers SET balance = balance + 5 WHERE id = {teller};
             UPDATE branches SET balance = balance + 5 WHERE id = 1;
             INSERT INTO history VALUES ({account}, 5);
             END"
        );
        query(client, &transaction).await;
    }
    let after = scrape(port);
    let syncs = "raft_engine_sync_log_duration_seconds_count";
    let costs = [RUNS, "dbos_requests_total", syncs];
    let costs = costs.map(|name| (after[name] - before[name]) / f64::from(ROUNDS));
    println!("{level}: runs, requests and syncs: {costs:?}");
    costs
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pgbench_transaction_takes_five_runs_ten_requests_and_one_sync() {
    for cores in [1, 2] {
        let (_cluster, client, port) = bank(cores).await;
        let [runs, requests, syncs] = costs(&client, port, "READ COMMITTED").await;
        assert!(runs <= 5.1, "{runs} runs");
        assert!(requests <= 10.0, "{requests} requests");
        assert!((1.0..=1.4).contains(&syncs), "{syncs} syncs");
        // The next transaction's snapshot needs the resolutions in the log.
        let [runs, requests, _] = costs(&client, port, "SERIALIZABLE").await;
        assert!(runs <= 5.1, "{runs} runs");
        assert!(requests <= 10.0, "{requests} requests");
        for table in ["accounts", "tellers", "branches"] {
            let sum = query(&client, &format!("SELECT sum(balance) FROM {table}")).await;
            assert_eq!(sum, (2 * ROUNDS * 5).to_string());
        }
    }
}

async fn until_one_waits(client: &Client) {
    let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted";
    eventually(client, waiting, |count| count == "1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_that_waits_at_its_leader_takes_effect_once_or_not_at_all() {
    let (cluster, holder, _) = bank(2).await;
    let (waiter, watcher) = (cluster.connect(1).await, cluster.connect(1).await);
    // All of these keys are in one partition. The first row is written before the wait.
    let insert = "INSERT INTO accounts VALUES (1025, 1), (1, 1)
                  ON CONFLICT (id) DO UPDATE SET balance = accounts.balance + 1";
    let begin = "BEGIN ISOLATION LEVEL READ COMMITTED";
    query(&holder, begin).await;
    query(&holder, "UPDATE accounts SET balance = 10 WHERE id = 1").await;
    query(&waiter, begin).await;
    query(&waiter, "UPDATE tellers SET balance = 7 WHERE id = 1").await;
    query(&waiter, "SAVEPOINT s; SET statement_timeout = 100").await;
    assert_eq!(state(&waiter, insert).await, "57014");
    query(&waiter, "ROLLBACK TO s").await;
    let release = async {
        until_one_waits(&watcher).await;
        query(&holder, "COMMIT").await;
    };
    tokio::join!(query(&waiter, insert), release);
    query(&waiter, "COMMIT").await;
    let balances = "SELECT string_agg(balance::text, ' ' ORDER BY id) FROM accounts
                    WHERE balance <> 0";
    assert_eq!(query(&watcher, balances).await, "11 1");
    let teller = "SELECT balance FROM tellers WHERE id = 1";
    assert_eq!(query(&watcher, teller).await, "7");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_gateway_runs_what_a_leader_declines() {
    let (_cluster, client, _) = bank(2).await;
    let create = "CREATE TABLE lines (k int, n int, v serial, PRIMARY KEY (k, n))";
    query(&client, create).await;
    query(&client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    // `setval`, more locks than a leader grants to one run, and more rows than it reads.
    query(
        &client,
        "INSERT INTO lines VALUES (0, 0, setval('lines_v_seq', 1))",
    )
    .await;
    let fill = "INSERT INTO lines SELECT 0, g, 1 FROM generate_series(1, 3000) g";
    query(&client, fill).await;
    query(&client, "COMMIT; BEGIN ISOLATION LEVEL READ COMMITTED").await;
    query(
        &client,
        "UPDATE lines SET v = v + 1 WHERE k = 0 AND n < 500",
    )
    .await;
    let sum = "SELECT sum(v) FROM lines WHERE k = 0";
    assert_eq!(query(&client, sum).await, "3501");
    query(&client, "COMMIT").await;
    assert_eq!(query(&client, sum).await, "3501");
}

/// Two nodes with one replica each, so that one of the two partitions is on the other node.
async fn spread() -> (Cluster, Client, u16) {
    let port = crate::ports::free(2);
    let cluster = Cluster::prepare_steady(2, 2, 1, Durability::Memory)
        .configured(|config| config.metrics_port = port + config.node_id as u16 - 1)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    let leaders = [0, 1].map(|partition| cluster.leader(&client, partition));
    let leaders = futures::future::join_all(leaders).await;
    assert_ne!(leaders[0], leaders[1]);
    let schema = "CREATE TABLE t (k int, n int, v int, at timestamptz, PRIMARY KEY (k, n));
                  CREATE TABLE accounts (id int PRIMARY KEY, balance int);
                  INSERT INTO accounts VALUES (0, 0), (1, 0)";
    query(&client, schema).await;
    (cluster, client, port)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_runs_once_at_a_leader_on_another_node() {
    let (_cluster, client, port) = spread().await;
    for level in ["READ COMMITTED", "SERIALIZABLE"] {
        let before = scrape(port)[RUNS];
        for _ in 0..ROUNDS {
            let transaction = format!(
                "BEGIN ISOLATION LEVEL {level};
                 UPDATE accounts SET balance = balance + 1 WHERE id = 0;
                 UPDATE accounts SET balance = balance + 1 WHERE id = 1;
                 UPDATE accounts SET balance = balance + 1 WHERE id = 0;
                 UPDATE accounts SET balance = balance + 1 WHERE id = 1;
                 END"
            );
            query(&client, &transaction).await;
        }
        let runs = (scrape(port)[RUNS] - before) / f64::from(ROUNDS);
        assert!(runs <= 4.3, "{level}: {runs} runs");
    }
    let sum = query(&client, "SELECT sum(balance) FROM accounts").await;
    assert_eq!(sum, (2 * 4 * ROUNDS).to_string());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_statement_has_the_state_of_its_transaction() {
    let (cluster, client, _) = spread().await;
    let (other, watcher) = (cluster.connect(1).await, cluster.connect(2).await);
    for k in [0, 1] {
        let insert = |n: u32| format!("INSERT INTO t VALUES ({k}, {n}, 0, now())");
        let update = format!("UPDATE accounts SET balance = balance + 1 WHERE id = {k}");
        query(&client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
        query(
            &client,
            &format!("{}; SAVEPOINT s; {}", insert(1), insert(2)),
        )
        .await;
        assert_eq!(state(&client, &insert(1)).await, "23505");
        query(&client, &format!("ROLLBACK TO s; {}; {update}", insert(3))).await;
        let seen = format!(
            "UPDATE t SET v = current_setting('app.v')::int WHERE k = {k} AND at = now()
             RETURNING set_config('app.last', n::text, true)"
        );
        query(&client, &format!("SET LOCAL app.v = 7; {seen}")).await;
        assert_eq!(query(&client, "SHOW app.last").await, "3");

        // Another transaction waits at that leader, first in vain.
        query(&other, "BEGIN ISOLATION LEVEL READ COMMITTED; SAVEPOINT s").await;
        query(&other, "SET statement_timeout = 100").await;
        assert_eq!(state(&other, &update).await, "57014");
        query(&other, "ROLLBACK TO s").await;
        let release = async {
            until_one_waits(&watcher).await;
            query(&client, "COMMIT").await;
        };
        tokio::join!(query(&other, &update), release);
        query(&other, "COMMIT").await;
        let rows = format!("SELECT string_agg(n || ':' || v, ' ' ORDER BY n) FROM t WHERE k = {k}");
        assert_eq!(query(&watcher, &rows).await, "1:7 3:7");
        let balance = format!("SELECT balance FROM accounts WHERE id = {k}");
        assert_eq!(query(&watcher, &balance).await, "2");
    }
}
