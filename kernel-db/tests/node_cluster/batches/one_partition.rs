//! An aggregate over many rows of one partition moves from the event loop to a batch plan.

use futures::future::join_all;
use kernel_db::node::Durability;

use crate::cluster::{Cluster, query};
use crate::numbers::scrape;
use crate::pushdown::long_timeout;

const SUM: &str = "SELECT sum(size) FROM file WHERE home = $1";

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_large_aggregate_reads_the_column_cache_and_keeps_its_place_in_a_pipeline() {
    let port = crate::ports::free(1);
    let cluster = Cluster::prepare_steady(1, 4, 1, Durability::Memory).configured(long_timeout);
    let cluster = (cluster.configured(|config| config.metrics_port = port)).started();
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    for sql in [
        "CREATE TABLE file (home int4, id int4, size int4, PRIMARY KEY (home, id))",
        "INSERT INTO file SELECT 1, n, 1 FROM generate_series(1, 4000) n",
        "INSERT INTO file SELECT 2, n, 1 FROM generate_series(1, 200) n",
    ] {
        query(&client, sql).await;
    }
    let total = client.prepare(SUM).await.unwrap();
    let sum = async |home: i32| -> i64 { client.query_one(&total, &[&home]).await.unwrap().get(0) };
    let is_cached = || scrape(port)["dbos_column_cache_bytes"] > 0.0;
    assert_eq!((sum(2).await, sum(2).await, sum(1).await), (200, 200, 4000));
    assert!(!is_cached());
    assert_eq!(sum(1).await, 4000);
    assert!(!is_cached(), "one scan fills no cache");
    assert_eq!(sum(1).await, 4000);
    assert!(is_cached());

    // Each sum sees the updates before it and no later one, also while the statement changes plans.
    let grow = "UPDATE file SET size = size + 1 WHERE home = 1 AND id = 7 RETURNING size::int8";
    let grow = client.prepare(grow).await.unwrap();
    let round = async |round: i64| {
        let home = if round % 5 == 4 { 2 } else { 1 };
        let (_, seen) = futures::join!(client.query_one(&grow, &[]), sum(home));
        assert_eq!(seen, if home == 1 { 4001 + round } else { 200 });
    };
    join_all((0..25).map(round)).await;

    assert_eq!(sum(1).await, 4025);
    query(&client, "BEGIN").await;
    client.query_one(&grow, &[]).await.unwrap();
    assert_eq!(sum(1).await, 4026);
    query(&client, "ROLLBACK").await;
    assert_eq!(sum(1).await, 4025);
}
