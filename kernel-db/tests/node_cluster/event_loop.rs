//! Heavy statements must not keep a node's event loop from ticking, or its leaders are deposed.
//!
//! A stalled machine deposes leaders too. So these clusters have a long election timeout, and the
//! tests bound the processor time between two ticks instead, which a stall does not increase.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kernel_db::node::{Durability, NodeConfig};
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, state};
use crate::numbers::scrape;
use crate::schema::until;

const NODES: u16 = 3;
/// Rows of the table that is truncated or dropped.
const MANY: usize = 500_000;
/// Rows of one statement that fills it.
const CHUNK: usize = 2_500;

/// A cluster whose leaders are settled, with the terms of its partitions at that moment.
struct Watched {
    cluster: Cluster,
    client: Client,
    first_metrics_port: u16,
    terms: String,
}

impl Watched {
    async fn start(partitions: u32, durability: Durability) -> Self {
        let first_metrics_port = crate::ports::free(NODES);
        let cluster = Cluster::prepare_steady(NODES.into(), partitions, 3, durability)
            .configured(|config| {
                config.metrics_port = first_metrics_port + config.node_id as u16 - 1;
                // A slow machine must not time out a large transaction. SET cannot raise this bound.
                config.statement_timeout_ms = 600_000;
            })
            .started();
        let client = cluster.connect(1).await;
        cluster.ready(&client).await;
        // A leader hands over to its partition's preferred node, which starts another term.
        let preferred = "SELECT count(*) FROM dbos.partitions WHERE leader = partition_id + 1";
        eventually(&client, preferred, |count| count == partitions.to_string()).await;
        let terms = terms(&client).await;
        Self {
            cluster,
            client,
            first_metrics_port,
            terms,
        }
    }

    /// No leader has changed, and none would have with the default election timeout.
    async fn assert_leaders_stayed(&self) {
        let terms = terms(&self.client).await;
        assert_eq!(terms, self.terms, "{}", self.cluster.logs());
        let default = NodeConfig::default();
        let election_timeout_us = (default.election_ticks * default.tick_ms * 1000) as f64;
        for port in self.first_metrics_port..self.first_metrics_port + NODES {
            let longest_us = scrape(port)["dbos_tick_cpu_microseconds_max"];
            println!("longest time between two ticks: {longest_us} µs");
            assert!(
                longest_us > 0.0 && longest_us < election_timeout_us,
                "{longest_us} µs"
            );
        }
    }
}

async fn terms(client: &Client) -> String {
    let sql = "SELECT string_agg(term::text, ' ' ORDER BY partition_id) FROM dbos.partitions
        HAVING count(leader) = count(*) AND count(term) = count(*)";
    eventually(client, sql, |terms| !terms.is_empty()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn what_never_ends_is_ended_and_the_leader_stays() {
    let watched = Watched::start(1, Durability::Fsync).await;
    let client = &watched.client;
    query(client, "CREATE TABLE t (k int4 PRIMARY KEY)").await;
    for (name, body) in [
        (
            "forever(in_k int4)",
            "INSERT INTO t VALUES (in_k); LOOP END LOOP;",
        ),
        ("nowhere()", "LOOP END LOOP;"),
        (
            "heavy(in_k int4)",
            "INSERT INTO t VALUES (in_k); LOOP PERFORM md5(repeat('x', 100000)); END LOOP;",
        ),
    ] {
        let body = format!("BEGIN {body} END");
        let create =
            format!("CREATE FUNCTION {name} RETURNS void LANGUAGE plpgsql AS $$ {body} $$");
        query(client, &create).await;
    }
    // Each call leaves the event loop when its steps are used up, and ends with the timeout.
    query(client, "SET statement_timeout = '2s'").await;
    for call in ["forever(1)", "nowhere()", "heavy(2)"] {
        assert_eq!(
            state(client, &format!("SELECT {call}")).await,
            "57014",
            "{call}"
        );
    }
    // The rows that the insert has staged by the timeout are discarded.
    let endless = "INSERT INTO t SELECT g FROM generate_series(1, 10000000) g";
    assert_eq!(state(client, endless).await, "57014");
    query(client, "RESET statement_timeout").await;
    assert_eq!(query(client, "SELECT count(*) FROM t").await, "0");
    watched.assert_leaders_stayed().await;
}

/// Fills partition `p` with its half of the table.
async fn fill_half(client: Client, p: usize) {
    for chunk in 0..MANY / 2 / CHUNK {
        let (from, to) = (chunk * CHUNK, (chunk + 1) * CHUNK - 1);
        let rows = format!("SELECT {p}, g FROM generate_series({from}, {to}) g");
        query(&client, &format!("INSERT INTO many {rows}")).await;
    }
}

/// Inserts rows until `stop` is set, and returns their keys. Every insert must succeed.
async fn write(
    client: Client,
    first: i64,
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
) -> Vec<i64> {
    let insert = client.prepare("INSERT INTO other VALUES ($1, $2)");
    let insert = insert.await.unwrap();
    let mut acknowledged = Vec::new();
    for k in (first..).take_while(|_| !stop.load(Ordering::SeqCst)) {
        client
            .execute(&insert, &[&(k as i32 % 2), &k])
            .await
            .unwrap();
        acknowledged.push(k);
        done.fetch_add(1, Ordering::SeqCst);
    }
    acknowledged
}

async fn fill(watched: &Watched) {
    let one = watched.cluster.connect(1).await;
    let two = watched.cluster.connect(2).await;
    tokio::join!(fill_half(one, 0), fill_half(two, 1));
    assert_eq!(
        query(&watched.client, "SELECT count(*) FROM many").await,
        MANY.to_string()
    );
}

/// Runs `statement` while four clients write to another table.
async fn run_beside_writers(watched: &Watched, statement: &str) {
    let (cluster, client) = (&watched.cluster, &watched.client);
    query(client, "DELETE FROM other").await;
    let (stop, done) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
    let mut writers = Vec::new();
    for writer in 0..4_i64 {
        let connection = cluster.connect(1 + writer as u64 % 3).await;
        writers.push(tokio::spawn(write(
            connection,
            writer << 40,
            stop.clone(),
            done.clone(),
        )));
    }
    until(&done, 200).await;
    query(client, statement).await;
    until(&done, done.load(Ordering::SeqCst) + 200).await;
    stop.store(true, Ordering::SeqCst);
    let mut acknowledged = HashSet::new();
    for writer in writers {
        acknowledged.extend(writer.await.unwrap());
    }
    let rows = client.query("SELECT k FROM other", &[]).await.unwrap();
    let stored: HashSet<i64> = rows.iter().map(|row| row.get(0)).collect();
    assert!(stored == acknowledged, "acknowledged inserts are lost");
    watched.assert_leaders_stayed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn truncate_and_drop_of_half_a_million_rows_depose_nobody_and_lose_nothing() {
    let watched = Watched::start(2, Durability::Memory).await;
    let client = &watched.client;
    query(
        client,
        "CREATE TABLE other (p int4, k int8, PRIMARY KEY (p, k))",
    )
    .await;
    query(
        client,
        "CREATE TABLE many (p int4, k int4, PRIMARY KEY (p, k))",
    )
    .await;
    fill(&watched).await;
    query(client, "UPDATE many SET k = -1 - k WHERE p = 0").await;
    assert_eq!(
        query(client, "SELECT count(*) FROM many WHERE k < 0").await,
        (MANY / 2).to_string()
    );
    run_beside_writers(&watched, "TRUNCATE many").await;
    assert_eq!(query(client, "SELECT count(*) FROM many").await, "0");

    fill(&watched).await;
    run_beside_writers(&watched, "DROP TABLE many").await;
    assert_eq!(state(client, "TABLE many").await, "42P01");
}
