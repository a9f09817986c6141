//! Sequences log ahead, and a failure never moves one back. The differential scripts cover single statements.

use std::time::Instant;

use bytes::Bytes;
use futures::SinkExt;
use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, state};
use crate::numbers::scrape;
use crate::retries;

/// The value that the error of a failed statement shows.
async fn shown_by_error(client: &Client) -> String {
    let failed = client.simple_query("SELECT ('T-' || nextval('ticket'))::int");
    let error = failed.await.unwrap_err();
    let message = error.as_db_error().unwrap().message();
    message.split('"').nth(1).unwrap_or(message).to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn i4_a_value_in_an_error_outlives_its_leader() {
    let mut cluster = Cluster::start(3, 1, 3, Durability::Fsync);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE SEQUENCE ticket").await;
    assert_eq!(shown_by_error(&client).await, "T-1");
    let leader = cluster.leader(&client, 0).await;
    assert_eq!(shown_by_error(&client).await, "T-2");
    cluster.kill(leader);
    let survivor = cluster.connect(leader % 3 + 1).await;
    let last = eventually(&survivor, "SELECT last_value FROM ticket", |_| true).await;
    // The new leader continues after the ceiling, which the first value has logged.
    assert_eq!(last, "33");
    assert_eq!(query(&survivor, "SELECT nextval('ticket')").await, "34");
}

async fn number(client: &Client, sql: &str) -> i64 {
    query(client, sql).await.parse().unwrap()
}

/// Three nodes, once each partition has its preferred leader, and a table with a serial key.
async fn notes(partitions: u32, metrics_port: u16) -> (Cluster, Client) {
    let cluster = Cluster::prepare_steady(3, partitions, 3, Durability::Fsync)
        .configured(|config| config.metrics_port = metrics_port + config.node_id as u16 - 1)
        .started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    await_preferred_leaders(&client).await;
    let create = "CREATE TABLE note (id serial PRIMARY KEY, n int CHECK (n >= 0))";
    query(&client, create).await;
    (cluster, client)
}

async fn await_preferred_leaders(client: &Client) {
    let preferred = "SELECT bool_and(leader IS NOT DISTINCT FROM partition_id % 3 + 1)::text
                     FROM dbos.partitions WHERE partition_id >= 0";
    eventually(client, preferred, |all| all == "true").await;
}

const INSERT: &str = "INSERT INTO note (n) VALUES (1) RETURNING id";
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";

/// The log entries and the requests at partitions of each of many transactions.
async fn costs(client: &Client, port: u16, partitions: u32, statements: &[&str]) -> (f64, f64) {
    const ROUNDS: u32 = 200;
    let totals = || {
        let nodes = [port, port + 1, port + 2].map(scrape);
        let entries = (1..=partitions).map(|group| {
            let name = format!("dbos_group_commit_index{{group=\"{group}\"}}");
            nodes.iter().map(|node| node[&name]).fold(0.0, f64::max)
        });
        let requests = nodes.iter().map(|node| node["dbos_requests_total"]);
        (entries.sum::<f64>(), requests.sum::<f64>())
    };
    let (started, before) = (Instant::now(), totals());
    for _ in 0..ROUNDS {
        for statement in statements {
            query(client, statement).await;
        }
    }
    let after = totals();
    // I13: time passes too, so a partition may raise its clock's ceiling four times a second.
    let by_time = 4.0 * started.elapsed().as_secs_f64() * f64::from(partitions);
    let (entries, requests) = (after.0 - before.0, after.1 - before.1);
    println!("{statements:?}, {partitions}: {entries} entries, {requests} requests, {by_time}");
    let each = |total: f64| (total - by_time) / f64::from(ROUNDS);
    (each(entries), each(requests))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_insert_with_a_serial_key_costs_one_entry() {
    for partitions in [1, 4] {
        let port = crate::ports::free(3);
        let (cluster, _) = notes(partitions, port).await;
        // Node 1 leads the sequence's partition.
        for node in [1, 2] {
            let client = cluster.connect(node).await;
            let alone = costs(&client, port, partitions, &[INSERT]).await;
            let explicit = costs(&client, port, partitions, &[BEGIN, INSERT, "COMMIT"]).await;
            assert!(alone.0 <= 1.05, "{alone:?}");
            assert!(explicit.0 <= 1.05, "{explicit:?}");
            if partitions == 1 {
                assert!(alone.1 <= 1.05, "{alone:?}");
                assert!(
                    explicit.1 <= 2.05,
                    "the INSERT and the COMMIT: {explicit:?}"
                );
            }
            let nextval = costs(
                &client,
                port,
                partitions,
                &["SELECT nextval('note_id_seq')"],
            )
            .await;
            assert!(nextval.0 <= 0.05, "{nextval:?}");
        }
        let client = cluster.connect(3).await;
        assert_eq!(number(&client, "SELECT count(*) FROM note").await, 800);
        assert_eq!(number(&client, INSERT).await, 1201);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_path_continues_from_the_exact_position() {
    for partitions in [1, 2] {
        let (cluster, client) = notes(partitions, crate::ports::free(3)).await;
        let schema = "CREATE TABLE reply (id serial PRIMARY KEY,
                      note int REFERENCES note DEFERRABLE INITIALLY DEFERRED)";
        query(&client, schema).await;
        let mut last = 0;
        for (round, node) in (1..).zip([1, 2, 1, 2]) {
            let client = cluster.connect(node).await;
            let failing = "INSERT INTO note (n) VALUES (-1)";
            assert_eq!(number(&client, INSERT).await, last + 1);
            assert_eq!(state(&client, failing).await, "23514");
            query(&client, BEGIN).await;
            assert_eq!(number(&client, INSERT).await, last + 3);
            assert_eq!(number(&client, "SELECT lastval()").await, last + 3);
            query(&client, "INSERT INTO note (n) VALUES (1), (2), (3)").await;
            // A leader on another node cannot return a deferred check, so the gateway runs it again.
            let reply = "INSERT INTO reply (note) VALUES (1) RETURNING id";
            assert_eq!(number(&client, reply).await, round);
            query(&client, "COMMIT").await;
            query(&client, BEGIN).await;
            assert_eq!(state(&client, failing).await, "23514");
            query(&client, "ROLLBACK").await;
            // More rows than a leader locks for one run.
            query(&client, BEGIN).await;
            query(
                &client,
                "INSERT INTO note (n) SELECT generate_series(1, 300)",
            )
            .await;
            query(&client, "COMMIT").await;
            assert_eq!(number(&client, INSERT).await, last + 308);
            last += 308;
            for position in [
                "SELECT currval('note_id_seq')",
                "SELECT last_value FROM note_id_seq",
                "SELECT last_value FROM pg_sequences WHERE sequencename = 'note_id_seq'",
            ] {
                assert_eq!(number(&client, position).await, last, "{position}");
            }
        }
        let alter = format!(
            "ALTER SEQUENCE note_id_seq INCREMENT 2 MAXVALUE {} CYCLE",
            last + 5
        );
        query(&client, &alter).await;
        for expected in [last + 2, last + 4, 1, 3] {
            assert_eq!(
                number(&client, "SELECT nextval('note_id_seq')").await,
                expected
            );
        }
        query(&client, "SELECT setval('note_id_seq', 2, false)").await;
        assert_eq!(number(&client, INSERT).await, 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_statement_that_waits_at_its_leader_takes_its_value_once() {
    let (cluster, holder) = notes(1, crate::ports::free(3)).await;
    let create = "CREATE TABLE tag (name text PRIMARY KEY, id serial)";
    query(&holder, create).await;
    let watcher = cluster.connect(3).await;
    for (node, expected) in [(1, 2), (2, 4)] {
        let insert = format!("INSERT INTO tag VALUES ('{node}') RETURNING id");
        let waiter = cluster.connect(node).await;
        query(&holder, &format!("{BEGIN}; {insert}")).await;
        query(&waiter, BEGIN).await;
        let release = async {
            let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted";
            eventually(&watcher, waiting, |count| count == "1").await;
            query(&holder, "ROLLBACK").await;
        };
        assert_eq!(tokio::join!(number(&waiter, &insert), release).0, expected);
        query(&waiter, "COMMIT").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn neither_a_handover_nor_a_clean_stop_leaves_a_gap() {
    let (mut cluster, _) = notes(2, crate::ports::free(3)).await;
    let client = cluster.connect(3).await;
    assert_eq!(number(&client, INSERT).await, 1);
    cluster.stop(1);
    assert_eq!(number(&client, INSERT).await, 2);
    // Node 1 gets its leadership back while no node stops.
    cluster.spawn(1);
    await_preferred_leaders(&client).await;
    assert_eq!(number(&client, INSERT).await, 3);
    drop(client);
    // The followers go first, so the leader has no majority at its own stop.
    for node in [3, 2, 1] {
        cluster.stop(node);
    }
    cluster.spawn(2);
    cluster.spawn(3);
    let client = cluster.connect(3).await;
    let last = eventually(&client, "SELECT last_value FROM note_id_seq", |_| true).await;
    assert_eq!(last, "3");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_without_replicas_leaves_a_gap_only_when_it_is_killed() {
    let mut cluster = Cluster::steady(1, 1, 1, Durability::Fsync);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE SEQUENCE ticket").await;
    let next = "SELECT nextval('ticket')";
    assert_eq!(number(&client, next).await, 1);
    drop(client);
    cluster.stop(1);
    for expected in [2, 35] {
        cluster.spawn(1);
        let client = cluster.connect(1).await;
        cluster.ready(&client).await;
        assert_eq!(number(&client, next).await, expected);
        cluster.kill(1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_retry_a_branch_and_a_copy_keep_the_values_of_a_failure() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "CREATE SEQUENCE ticket").await;

    // I11: the retry gets the stored error, and takes no value.
    for _ in 0..2 {
        let session = retries::connect(&cluster, 1).await;
        assert_eq!(shown_by_error(&session).await, "T-1");
    }
    assert_eq!(query(&client, "SELECT nextval('ticket')").await, "2");

    query(&client, "SELECT dbos_create_branch('trial')").await;
    let url = format!(
        "{}?options=-c%20dbos.branch%3Dtrial",
        cluster.configs().url(1)
    );
    let branch = testkit::sql::try_connect(&url).await.unwrap();
    assert_eq!(query(&branch, "SHOW dbos.branch").await, "trial");
    assert_eq!(shown_by_error(&branch).await, "T-3");
    assert_eq!(query(&branch, "SELECT currval('ticket')").await, "3");
    assert_eq!(query(&client, "SELECT nextval('ticket')").await, "4");

    // The second row gets a key that is taken. The same rows then pass.
    let schema =
        "CREATE TABLE note (id serial PRIMARY KEY, body text); INSERT INTO note VALUES (2)";
    query(&client, schema).await;
    for expected in [Err("23505".to_owned()), Ok(4)] {
        let sink = client.copy_in("COPY note (body) FROM STDIN").await;
        let mut sink = std::pin::pin!(sink.unwrap());
        sink.send(Bytes::from("a\nb\nc\nd\n")).await.unwrap();
        let copied = sink.finish().await;
        let copied = copied.map_err(|error| error.code().unwrap().code().to_owned());
        assert_eq!(copied, expected);
    }
}
