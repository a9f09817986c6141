//! Statistics, and the time that planning takes.

use std::time::{Duration, Instant};

use tokio_postgres::Client;

use super::shop;
use crate::cluster::{query, state};
use crate::pushdown::rows;

/// The estimated rows of `buyer` that meet the condition. The sample has all of its rows.
async fn estimate(client: &Client, condition: &str) -> String {
    let sql = format!("EXPLAIN SELECT count(*) FROM buyer, land WHERE {condition}");
    let plan = rows(client, &sql).await.unwrap();
    let at = plan
        .iter()
        .position(|line| line.ends_with("Column Scan on buyer"));
    let line = &plan[at.unwrap_or_else(|| panic!("{plan:?}")) + 1];
    line.trim().replace("Estimated Rows: ", "")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn analyze_and_the_background_refresh_the_statistics() {
    let (_cluster, client) = shop((1, 1), |_| {}).await;
    query(&client, "SET dbos.batches = on").await;
    let enrich = async |count: u32| {
        let sql = format!("UPDATE buyer SET credit = 9000 WHERE id <= {count} AND credit < 9000");
        query(&client, &sql).await;
    };
    let rich = async || estimate(&client, "credit = 9000").await;
    enrich(10).await;
    assert_eq!(rich().await, "10");
    let commands = [
        "ANALYZE buyer",
        "ANALYZE",
        "VACUUM ANALYZE buyer (id)",
        "VACUUM (ANALYZE)",
    ];
    for (command, count) in commands.into_iter().zip([20, 30, 40, 50]) {
        enrich(count).await;
        query(&client, "VACUUM buyer").await;
        assert_eq!(rich().await, (count - 10).to_string());
        query(&client, command).await;
        assert_eq!(rich().await, count.to_string(), "{command}");
    }
    // The query that finds the statistics stale does not wait for new ones.
    enrich(200).await;
    assert_eq!(rich().await, "50");
    let started = Instant::now();
    while rich().await != "200" {
        assert!(started.elapsed() < Duration::from_secs(30));
    }
    // It waits if more rows have changed than the table had.
    query(&client, "UPDATE buyer SET credit = 1").await;
    enrich(70).await;
    assert_eq!(rich().await, "70");

    let script = "CREATE TABLE new (id int PRIMARY KEY); INSERT INTO new VALUES (1); ANALYZE new; \
        ANALYZE; ANALYZE pg_class; BEGIN; INSERT INTO new VALUES (2); ANALYZE new; ANALYZE; COMMIT";
    client.batch_execute(script).await.unwrap();
    assert_eq!(query(&client, "SELECT count(*) FROM new").await, "2");
    assert_eq!(state(&client, "ANALYZE nowhere").await, "42P01");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_join_of_fifty_tables_is_planned_in_bounded_time_and_obeys_a_timeout() {
    let (_cluster, client) = shop((1, 1), |_| {}).await;
    // Each pair has a condition, so no order can be ruled out.
    let tables = Vec::from_iter((0..50).map(|n| format!("sale s{n}")));
    let pairs = (0..50).flat_map(|a| (0..a).map(move |b| format!("s{a}.state = s{b}.state")));
    let (tables, pairs) = (tables.join(", "), Vec::from_iter(pairs).join(" AND "));
    let sql = format!("SELECT count(*) FROM {tables} WHERE {pairs}");
    query(&client, "SET dbos.batches = on").await;
    let started = Instant::now();
    let plan = rows(&client, &format!("EXPLAIN {sql}")).await.unwrap();
    let scans = plan.iter().filter(|line| line.contains("Column Scan"));
    assert_eq!(scans.count(), 50);
    query(&client, "SET statement_timeout = '100ms'").await;
    assert_eq!(state(&client, &sql).await, "57014");
    assert!(started.elapsed() < Duration::from_secs(30));
}
