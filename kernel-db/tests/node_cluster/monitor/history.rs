//! Events and samples outlive the nodes that recorded them.

use kernel_db::node::Durability;

use super::{expect, observer, single_node};
use crate::cluster::{Cluster, eventually, query};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_failover_is_one_event_and_the_dead_nodes_samples_stay() {
    let mut cluster = Cluster::steady(3, 1, 3, Durability::Memory);
    let (second, third) = (observer(&cluster, 2).await, observer(&cluster, 3).await);
    let client = cluster.connect(1).await;
    for _ in 0..7 {
        query(&client, "SELECT 1").await;
    }
    let statements = "SELECT sum(statements) FROM dbos.samples WHERE node_id = 1";
    let has_led = "SELECT count(*) > 0 FROM dbos.replica_samples
        WHERE node_id = 1 AND partition_id = 0 AND role = 'leader' AND commit_index > 0";
    for survivor in [&second, &third] {
        expect(survivor, statements, "7").await;
        expect(survivor, has_led, "t").await;
    }
    expect(&second, "SELECT leader FROM dbos.partitions", "1").await;
    let killed_at = query(&second, "SELECT now()").await;
    cluster.kill(1);

    let since =
        |kind: &str| format!("FROM dbos.events WHERE kind = '{kind}' AND at > '{killed_at}'");
    let failovers = format!(
        "SELECT count(*) {} AND partition_id = 0 AND node_id > 1 AND detail LIKE '%silent node 1 %'",
        since("failover")
    );
    let outages = format!(
        "SELECT count(*) {} AND node_id = 1",
        since("node_unreachable")
    );
    for survivor in [&second, &third] {
        expect(survivor, &failovers, "1").await;
        expect(survivor, &outages, "1").await;
        assert_eq!(query(survivor, statements).await, "7");
    }

    cluster.spawn(1);
    let first = observer(&cluster, 1).await;
    expect(&first, statements, "7").await;
    let returned = format!(
        "SELECT count(*) > 0 {} AND node_id = 1",
        since("node_reachable")
    );
    expect(&first, &returned, "t").await;
    let handed_back = format!(
        "SELECT count(*) > 0 {} AND detail LIKE '%took over from%' AND node_id = 1",
        since("election")
    );
    // On a slow machine, node 1 may win an election before it is handed the leadership.
    let won = format!("SELECT count(*) > 0 {} AND node_id = 1", since("failover"));
    expect(&first, &format!("SELECT ({handed_back}) OR ({won})"), "t").await;
    let repeated = "SELECT count(*) - count(DISTINCT substring(detail FROM 'term [0-9]+'))
        FROM dbos.events WHERE kind IN ('election', 'failover')";
    assert_eq!(query(&first, repeated).await, "0");
    let whole_seconds = "SELECT count(*) = count(DISTINCT at)
        AND bool_and(at = date_trunc('second', at) AND memory_bytes > 0)
        FROM dbos.samples WHERE node_id = 1";
    assert_eq!(query(&first, whole_seconds).await, "t");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn events_survive_a_restart_and_leave_out_temporary_objects() {
    let (mut cluster, client) = single_node().await;
    for change in [
        "CREATE TABLE t (k int4 PRIMARY KEY, v int4)",
        "CREATE TEMP TABLE scratch (k int4)",
        "BEGIN; CREATE TABLE undone (k int4); ROLLBACK",
        "ALTER TABLE t RENAME TO u",
        "DROP TABLE u",
    ] {
        query(&client, change).await;
    }
    drop(client);
    assert_eq!(cluster.stop(1), Some(0));
    cluster.spawn(1);
    let client = observer(&cluster, 1).await;
    let changes =
        "SELECT string_agg(detail, '; ' ORDER BY at) FROM dbos.events WHERE kind = 'schema_change'";
    assert_eq!(
        eventually(&client, changes, |_| true).await,
        "created table public.t; renamed t to table public.u; dropped table public.u"
    );
    let starts = "SELECT count(*) FROM dbos.events WHERE kind = 'node_started'";
    assert_eq!(query(&client, starts).await, "2");
}
