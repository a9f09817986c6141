//! Short reads of several partitions, and statements of explicit transactions that run in place.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use kernel_db::node::Durability;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::cluster::{Cluster, PATIENCE, SYNC_HANGS, query, stamp, state};
use crate::commit_path::ready;
use crate::numbers::scrape;

const TABLES: &str = "
    CREATE TABLE items (id int PRIMARY KEY, k int, code text UNIQUE, tags int[], body text);
    CREATE INDEX ON items (k);
    CREATE INDEX ON items USING gin (tags);
    CREATE TABLE kinds (k int PRIMARY KEY, name text);
    INSERT INTO kinds SELECT g, 'kind ' || g FROM generate_series(0, 499) g;
    INSERT INTO items
    SELECT g, g % 500, 'c' || g, ARRAY[g % 300], repeat('x', CASE g WHEN 77 THEN 200000 ELSE 9 END)
    FROM generate_series(1, 3000) g;
    INSERT INTO items SELECT 4 * g, 600, 'd' || g FROM generate_series(1000, 1200) g";

const SHORT: [&str; 12] = [
    "SELECT id FROM items WHERE k = 7 ORDER BY id",
    "SELECT id FROM items WHERE k = 555",
    "SELECT id, length(body) FROM items WHERE k = 77 ORDER BY id",
    "SELECT id FROM items WHERE code = 'c1234'",
    "SELECT id FROM items WHERE tags @> ARRAY[5] ORDER BY id",
    "SELECT id, length(body) FROM items WHERE id BETWEEN 50 AND 149 ORDER BY id",
    "SELECT id FROM items WHERE id < 2000 ORDER BY id DESC LIMIT 70",
    "SELECT id FROM items WHERE id > 2990 ORDER BY id LIMIT 90",
    "SELECT k, id FROM items WHERE k > 497 ORDER BY k, id LIMIT 30",
    "SELECT id FROM items WHERE id IN (1, 2, 3, 7, 9999) ORDER BY id",
    "SELECT id, name FROM items JOIN kinds USING (k) WHERE id BETWEEN 1 AND 20 ORDER BY id",
    "SELECT 1 / (k - 9) FROM items WHERE k = 9",
];
const LONG: &str = "SELECT count(*), sum(length(code)) FROM items WHERE k >= 0";
const LEVELS: [&str; 3] = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

/// A cluster with four partitions, a client of node 1, and that node's metrics port.
pub async fn start(nodes: usize, cores: u32, durability: Durability) -> (Cluster, Client, u16) {
    let port = crate::ports::free(nodes as u16);
    let cluster = Cluster::prepare_steady(nodes, 4, nodes as u32, durability)
        .configured(|config| {
            config.metrics_port = port + config.node_id as u16 - 1;
            config.cores = cores;
        })
        .started();
    let client = ready(&cluster).await;
    (cluster, client, port)
}

/// All rows, or the SQLSTATE.
pub async fn answer(client: &Client, sql: &str) -> Vec<String> {
    let line = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => {
            let values = (0..row.len()).map(|at| row.get(at));
            Some(format!("{:?}", Vec::from_iter(values)))
        }
        _ => None,
    };
    match client.simple_query(sql).await {
        Ok(messages) => messages.iter().filter_map(line).collect(),
        Err(error) => vec![error.code().unwrap().code().to_owned()],
    }
}

pub fn runs(port: u16) -> f64 {
    scrape(port)["dbos_statement_runs_total"]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn overlays_give_the_answers_of_a_snapshot() {
    for (nodes, cores) in [(1, 1), (1, 2), (3, 1)] {
        let (cluster, client, port) = start(nodes, cores, Durability::Memory).await;
        client.batch_execute(TABLES).await.unwrap();
        let past = cluster.connect(1).await;
        let now = stamp(&client).await;
        query(&past, &format!("SET dbos.as_of = '{now}'")).await;
        for sql in SHORT.into_iter().chain([LONG]) {
            let expected = answer(&past, sql).await;
            let before = runs(port);
            for _ in 0..8 {
                assert_eq!(answer(&client, sql).await, expected, "{nodes}: {sql}");
            }
            // Only the attempts at a short read count as runs here.
            let attempts = runs(port) - before;
            assert!(sql == LONG || attempts >= 5.0, "{attempts}: {sql}");
            for level in LEVELS {
                query(&client, &format!("BEGIN ISOLATION LEVEL {level}")).await;
                assert_eq!(answer(&client, sql).await, expected, "{level}: {sql}");
                query(&client, "ROLLBACK").await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lookup_by_an_index_takes_one_round_of_other_nodes() {
    const LOOKUPS: i32 = 100;
    let (_cluster, client, port) = start(3, 1, Durability::Memory).await;
    client.batch_execute(TABLES).await.unwrap();
    let lookup = client.prepare("SELECT id FROM items WHERE k = $1").await;
    let lookup = lookup.unwrap();
    let mut before = 0.0;
    for k in -10..LOOKUPS {
        if k == 0 {
            before = runs(port);
        }
        let rows = client.query(&lookup, &[&(k + 100)]).await.unwrap();
        assert_eq!(rows.len(), 6);
    }
    // The first run finds what is missing, and the second has it all.
    let runs_each = (runs(port) - before) / f64::from(LOOKUPS);
    assert!((1.0..=2.1).contains(&runs_each), "{runs_each} runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i4_a_short_read_waits_for_the_writes_that_it_shows_and_for_no_others() {
    let (cluster, client, _) = start(1, 1, Durability::Fsync).await;
    client.batch_execute(TABLES).await.unwrap();
    let kinds = "SELECT string_agg(name, ',' ORDER BY k) FROM kinds WHERE k BETWEEN 1 AND 2";
    let items = "SELECT count(*) FROM items WHERE k = 7";
    for _ in 0..8 {
        query(&client, kinds).await;
        query(&client, items).await;
    }
    let hangs = cluster.dir().join(SYNC_HANGS);
    std::fs::write(&hangs, "").unwrap();
    let writer = cluster.connect(1).await;
    let write = query(&writer, "UPDATE kinds SET name = 'new' WHERE k = 1");
    let reads = async {
        // The leases of the leaders end meanwhile.
        for _ in 0..8 {
            let count = tokio::time::timeout(PATIENCE, query(&client, items)).await;
            assert_eq!(count.expect("it waits for another table"), "6");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let shown = async { while query(&client, kinds).await == "kind 1,kind 2" {} };
        let shown = tokio::time::timeout(Duration::from_millis(500), shown).await;
        assert!(shown.is_err(), "an uncommitted write was shown");
        std::fs::remove_file(&hangs).unwrap();
    };
    tokio::join!(write, reads);
    assert_eq!(query(&client, kinds).await, "new,kind 2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn short_reads_see_whole_transfers_and_their_own_writes() {
    for nodes in [1, 3] {
        let (cluster, client, _) = start(nodes, 1, Durability::Memory).await;
        let create = "CREATE TABLE accounts (id int PRIMARY KEY, bank int, balance int);
                      CREATE INDEX ON accounts (bank);
                      INSERT INTO accounts SELECT g, 1, 0 FROM generate_series(0, 39) g";
        client.batch_execute(create).await.unwrap();
        let total = "SELECT sum(balance) FROM accounts WHERE bank = 1";
        let writers = join_all((1..=nodes as u64).map(|node| cluster.connect(node))).await;
        let transfers = Cell::new(0);
        let write = writers.iter().zip(0..).map(async |(writer, number)| {
            while transfers.replace(transfers.get() + 1) < 300 {
                let from = 10 * number + transfers.get() % 9;
                let add = "UPDATE accounts SET balance = balance";
                query(writer, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
                query(writer, &format!("{add} - 5 WHERE id = {from}")).await;
                assert_eq!(query(writer, total).await, "-5");
                query(writer, &format!("{add} + 5 WHERE id = {from} + 1")).await;
                query(writer, "COMMIT").await;
            }
        });
        let read = async {
            while transfers.get() < 300 {
                assert_eq!(query(&client, total).await, "0");
            }
        };
        tokio::join!(join_all(write), read);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_higher_levels_keep_their_snapshot_and_validate_short_reads() {
    let (cluster, first, _) = start(1, 1, Durability::Memory).await;
    first.batch_execute(TABLES).await.unwrap();
    let second = cluster.connect(1).await;
    let count = "SELECT count(*) FROM items WHERE k = 555";
    for _ in 0..8 {
        assert_eq!(query(&first, count).await, "0");
    }
    for (client, id) in [(&first, 9001), (&second, 9002)] {
        query(client, "BEGIN ISOLATION LEVEL SERIALIZABLE").await;
        assert_eq!(query(client, count).await, "0");
        query(client, &format!("INSERT INTO items VALUES ({id}, 555)")).await;
    }
    query(&first, "COMMIT").await;
    assert_eq!(query(&second, count).await, "1");
    assert_eq!(state(&second, "COMMIT").await, "40001");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn statements_of_an_explicit_transaction_make_no_request_to_a_free_leader() {
    const ROUNDS: usize = 50;
    let (_cluster, client, port) = start(1, 1, Durability::Memory).await;
    client.batch_execute(TABLES).await.unwrap();
    query(&client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    let requests = || scrape(port)["dbos_requests_total"];
    let mut before = 0.0;
    for round in 0..ROUNDS + 10 {
        if round == 10 {
            before = requests();
        }
        let update = format!("UPDATE kinds SET name = 'new' WHERE k = {round}");
        query(&client, &update).await;
        let changed = "SELECT count(*) FROM kinds WHERE k < 99 AND name = 'new'";
        assert_eq!(query(&client, changed).await, (round + 1).to_string());
    }
    // Only leases and locks are renewed.
    let each = (requests() - before) / ROUNDS as f64;
    assert!(each < 0.9, "{each} requests for two statements");
    query(&client, "COMMIT").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_commit_makes_no_request_to_lock_its_index_entries() {
    const ROUNDS: i32 = 50;
    let (_cluster, client, port) = start(1, 1, Durability::Memory).await;
    client.batch_execute(TABLES).await.unwrap();
    let requests = || scrape(port)["dbos_requests_total"];
    let mut before = 0.0;
    for round in -10..ROUNDS {
        if round == 0 {
            before = requests();
        }
        query(&client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
        let update = format!("UPDATE items SET k = {} WHERE id = 1", 1000 + round);
        query(&client, &update).await;
        query(&client, "COMMIT").await;
    }
    let each = (requests() - before) / f64::from(ROUNDS);
    assert!(each < 1.9, "{each} requests for a transaction");
    let moved = "SELECT string_agg(k::text, ' ') FROM items WHERE k >= 900";
    assert_eq!(query(&client, moved).await, "1049");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lookup_at_a_named_snapshot_runs_in_place() {
    let (_cluster, client, port) = start(1, 1, Durability::Memory).await;
    client.batch_execute(TABLES).await.unwrap();
    let name = "SELECT name FROM kinds AS OF SYSTEM TIME 'earlier' WHERE k = $1";
    let create = client.execute("SNAPSHOT CREATE $1, $2", &[&"earlier", &None::<i64>]);
    create.await.unwrap();
    query(&client, "UPDATE kinds SET name = 'new' WHERE k = 1").await;
    query(&client, "DELETE FROM kinds WHERE k = 2").await;
    query(&client, "INSERT INTO kinds VALUES (500, 'new')").await;
    let name = client.prepare(name).await.unwrap();
    let before = runs(port);
    for k in (0..4).cycle().take(40) {
        let row = client.query_one(&name, &[&k]).await.unwrap();
        assert_eq!(row.get::<_, &str>(0), format!("kind {k}"));
    }
    assert!(runs(port) - before >= 35.0);
    for _ in 0..4 {
        assert!(client.query(&name, &[&500]).await.unwrap().is_empty());
    }
}
