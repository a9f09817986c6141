use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use kernel_db::node::Durability;
use testkit::sql::try_connect;

use crate::cluster::{Cluster, eventually, query};

/// Counts the rows without exactly one event, and the events without a row.
const MISMATCHES: &str = "
    SELECT count(*) FROM t FULL JOIN (
        SELECT (key->>'k')::int AS k, count(*) AS events FROM dbos.provenance_events GROUP BY 1
    ) e ON e.k = t.k WHERE t.k IS NULL OR events IS DISTINCT FROM 1";
const IS_DENSE: &str = "
    SELECT bool_and(dense) FROM (
        SELECT count(DISTINCT position) = count(*) AND max(position) = count(*) AS dense
        FROM dbos.provenance_events GROUP BY partition_id) partitions";

#[derive(Default)]
struct Progress {
    next_key: AtomicU32,
    committed: AtomicU32,
    is_over: AtomicBool,
}

/// Inserts in one partition, by two-phase commit, and in explicit transactions.
async fn insert_until_over(url: String, progress: Arc<Progress>) {
    while !progress.is_over.load(Relaxed) {
        let Ok(client) = try_connect(&url).await else {
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        };
        while !progress.is_over.load(Relaxed) {
            let k = progress.next_key.fetch_add(2, Relaxed);
            let both = format!("INSERT INTO t VALUES ({k}), ({k} + 1)");
            let sql = match k % 3 {
                0 => format!("INSERT INTO t VALUES ({k})"),
                1 => both,
                _ => format!("BEGIN; {both}; COMMIT"),
            };
            match client.batch_execute(&sql).await {
                Ok(()) => progress.committed.fetch_add(1, Relaxed),
                Err(_) => break,
            };
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_event_is_lost_or_invented_while_nodes_are_killed() {
    let mut cluster = Cluster::start(3, 3, 3, Durability::Memory);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(
        &client,
        "CREATE TABLE t (k int PRIMARY KEY) WITH (dbos.provenance = writes)",
    )
    .await;
    let progress = Arc::new(Progress::default());
    let writer = |id| insert_until_over(cluster.configs().url(id), Arc::clone(&progress));
    let writers = [1, 2, 3].map(|id| tokio::spawn(writer(id)));
    let wait_for_commits = || {
        let wanted = progress.committed.load(Relaxed) + 50;
        testkit::wait_until("commits", || progress.committed.load(Relaxed) >= wanted);
    };
    for id in [1, 2, 3] {
        wait_for_commits();
        cluster.kill(id);
        wait_for_commits();
        cluster.spawn(id);
    }
    progress.is_over.store(true, Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }
    let client = cluster.connect(1).await;
    eventually(&client, MISMATCHES, |count| count == "0").await;
    eventually(&client, IS_DENSE, |dense| dense == "t").await;
}
