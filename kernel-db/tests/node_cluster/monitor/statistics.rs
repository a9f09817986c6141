//! Counts of statements and procedures, hot keys, and size estimates.

use kernel_db::node::Durability;

use super::{expect, observer, single_node};
use crate::cluster::{Cluster, query, state};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn calls_are_counted_on_every_path_and_waits_have_no_latency() {
    let cluster = Cluster::prepare_steady(2, 4, 1, Durability::Memory);
    let cluster = cluster.configured(|config| config.cores = 2).started();
    let watcher = observer(&cluster, 2).await;
    cluster.ready(&watcher).await;
    query(&watcher, include_str!("statistics.sql")).await;
    query(&watcher, "SELECT bump(0, 1)").await;
    let (client, other) = (cluster.connect(1).await, cluster.connect(1).await);

    // Node 1 leads the even keys, which take the short path. It forwards the odd ones.
    let bump = client.prepare("SELECT bump($1, $2)").await.unwrap();
    for key in 0..20 {
        client.query(&bump, &[&(key % 4), &1]).await.unwrap();
    }
    client.query(&bump, &[&0, &0]).await.unwrap_err();
    query(&other, "BEGIN; SELECT bump(1, 1); COMMIT").await;
    query(&other, "SELECT * FROM listed(2)").await;
    query(&other, "SELECT listed(2)").await;
    query(&other, "SELECT twice(4)").await;
    assert_eq!(state(&other, "SELECT * FROM missing").await, "42P01");
    let poll = client.prepare("SELECT poll($1, $2)").await.unwrap();
    for (key, seconds) in [(0, 0.05), (1, 0.05), (0, 0.0)] {
        client.query(&poll, &[&key, &seconds]).await.unwrap();
    }

    let procedures = "SELECT string_agg(concat_ws(' ', procedure_name, calls, errors, timed), ', '
            ORDER BY procedure_name)
        FROM dbos.procedures JOIN (SELECT procedure_name, sum(calls) AS timed
            FROM dbos.procedure_latencies GROUP BY 1) l USING (procedure_name)
        WHERE database_name = 'dbos' AND p50_ms <= p99_ms AND p99_ms <= max_ms
            AND max_ms <= total_ms AND total_ms > 0";
    let expected =
        "public.bump 22 1 22, public.listed 2 0 2, public.poll 3 0 1, public.twice 1 0 1";
    expect(&watcher, procedures, expected).await;
    let totals =
        "SELECT concat_ws(' ', sum(statements), sum(errors), max(node_id), max(p99_ms) > 0)
        FROM dbos.samples WHERE statements > 0 OR p50_ms IS NOT NULL";
    expect(&watcher, totals, "29 2 1 t").await;

    let load = tokio::spawn(async move {
        let read = client
            .prepare("SELECT v FROM t WHERE k = $1")
            .await
            .unwrap();
        while client.query(&read, &[&6]).await.is_ok() {}
    });
    let hottest = "SELECT concat_ws(' ', partition_id, key, procedure_name)
        FROM dbos.hot_keys ORDER BY calls_per_s DESC LIMIT 1";
    expect(&watcher, hottest, "2 6 public.t").await;
    load.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn size_estimates_are_close_in_memory_and_on_disk() {
    let (mut cluster, client) = single_node().await;
    for statement in [
        "CREATE TABLE empty (k int4 PRIMARY KEY)",
        "CREATE TABLE tiny AS SELECT repeat('x', 1000) AS v",
        "CREATE TABLE narrow (k int4 PRIMARY KEY, v text)",
        "CREATE INDEX ON narrow (v)",
        "CREATE TABLE wide (k int4 PRIMARY KEY, v text)",
        "INSERT INTO narrow SELECT k, repeat(md5(k::text), 8) FROM generate_series(1, 2000) k",
        "INSERT INTO wide SELECT k, repeat('x', 20000) FROM generate_series(1, 200) k",
    ] {
        query(&client, statement).await;
    }
    let close = "SELECT string_agg(table_name, ' ' ORDER BY table_name)
        FROM (SELECT table_name, sum(bytes) AS bytes FROM dbos.table_sizes
            WHERE database_name = 'dbos' AND table_schema = 'public' GROUP BY 1) s
        JOIN (VALUES ('empty', 0), ('tiny', 1000), ('narrow', 1100000), ('wide', 4000000))
            AS known (name, bytes) ON name = table_name
        WHERE s.bytes BETWEEN known.bytes * 0.6 AND known.bytes * 1.5";
    let partitions = "SELECT count(*) FROM dbos.partition_sizes WHERE bytes > 2000000";
    expect(&client, close, "empty narrow tiny wide").await;
    expect(&client, partitions, "2").await;

    // Dropping a table moves the recent changes to the memtable, and a clean stop to files.
    query(&client, "CREATE TABLE gone (k int4 PRIMARY KEY)").await;
    query(&client, "DROP TABLE gone").await;
    expect(&client, close, "empty narrow tiny wide").await;
    drop(client);
    assert_eq!(cluster.stop(1), Some(0));
    cluster.spawn(1);
    let client = observer(&cluster, 1).await;
    expect(&client, close, "empty narrow tiny wide").await;
    expect(&client, partitions, "2").await;
}
