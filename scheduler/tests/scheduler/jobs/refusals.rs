//! A user's constraint that refuses a part of a worker's sync.

use serde_json::json;

use super::{Pool, on_both_engines};

const REFUSALS: &str = "SELECT job_id AS v FROM sched.refusal WHERE pool = $1 ORDER BY job_id";

#[tokio::test]
async fn a_refused_part_of_a_sync_holds_up_nothing_else() {
    on_both_engines(async |client| {
        a_refused_end_waits_for_the_repair_or_a_cancel(&Pool::new(&client, 0).await).await;
        a_refused_loss_waits_too(&Pool::new(&client, 1).await).await;
        a_refused_start_lets_others_pass(&Pool::new(&client, 2).await).await;
    })
    .await;
}

async fn forbid(pool: &Pool, table: &str, condition: &str) {
    let number = pool.0.pool();
    let sql = format!(
        "ALTER TABLE sched.{table} ADD CONSTRAINT mine CHECK (NOT (pool = {number} AND {condition}))"
    );
    pool.0.client().script(&sql).await.unwrap();
}

async fn allow(pool: &Pool, table: &str) {
    let sql = format!("ALTER TABLE sched.{table} DROP CONSTRAINT mine");
    pool.0.client().script(&sql).await.unwrap();
}

async fn retry(pool: &Pool) {
    pool.run("UPDATE sched.refusal SET failed_at = now() - interval '1 minute' WHERE pool = $1")
        .await;
    pool.tick().await;
}

async fn a_refused_end_waits_for_the_repair_or_a_cancel(pool: &Pool) {
    forbid(pool, "attempt", "exit_code = 78").await;
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    for _ in 0..3 {
        pool.submit(json!({})).await;
    }
    worker.sync().await;
    // Each refused end frees the worker's only processor.
    assert_eq!(worker.exit((1, 0, 1), 78).await, [(2, 0, 1)]);
    assert_eq!(worker.exit((1, 0, 1), 78).await, []);
    assert_eq!(worker.exit((2, 0, 1), 78).await, [(3, 0, 1)]);
    worker.exit((3, 0, 1), 0).await;
    assert_eq!(pool.state(3).await, "succeeded");
    assert_eq!(pool.values(REFUSALS).await, json!([1, 2]));
    let job = pool.0.describe(1, None, 1).await.unwrap();
    let detail = job["attempts"][0]["detail"].as_str().unwrap();
    assert!(detail.contains("\"mine\""), "{detail}");
    pool.assert_consistent().await;

    // Neither a further order nor the worker's loss makes the task run again.
    pool.run("SELECT sched.signal($1, 1, 10)").await;
    assert_eq!(worker.sync().await, []);
    pool.lose(&worker).await;
    pool.0.cancel(2).await.unwrap();
    retry(pool).await;
    assert_eq!(pool.state(1).await, "running");
    assert_eq!(pool.state(2).await, "cancelled");

    allow(pool, "attempt").await;
    retry(pool).await;
    let attempts = "SELECT ARRAY[attempt, exit_code, cpus] AS v FROM sched.attempt \
                    WHERE pool = $1 AND job_id = 1";
    assert_eq!(pool.values(attempts).await, json!([[1, 78, 1]]));
    assert_eq!(pool.state(1).await, "failed");
    assert_eq!(pool.values(REFUSALS).await, json!([]));
    let used = "SELECT cpus AS v FROM sched.account WHERE pool = $1";
    assert_eq!(pool.values(used).await, json!([0]));
    pool.assert_consistent().await;
}

async fn a_refused_loss_waits_too(pool: &Pool) {
    forbid(pool, "attempt", "cause = 'worker_lost'").await;
    let lost = pool.worker(json!({"cpus": 1})).await;
    pool.submit(json!({})).await;
    let mut other = pool.worker(json!({"cpus": 2})).await;
    pool.lose(&lost).await;
    pool.submit(json!({})).await;
    assert_eq!(other.sync().await, [(2, 0, 1)]);
    assert_eq!(pool.values(REFUSALS).await, json!([1]));
    allow(pool, "attempt").await;
    retry(pool).await;
    assert_eq!(other.sync().await, [(1, 0, 2)]);
    pool.assert_consistent().await;
}

async fn a_refused_start_lets_others_pass(pool: &Pool) {
    forbid(pool, "running", "job_id = 2").await;
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    for _ in 0..3 {
        pool.submit(json!({})).await;
    }
    worker.sync().await;
    assert_eq!(worker.exit((1, 0, 1), 0).await, [(3, 0, 1)]);
    assert_eq!(pool.state(1).await, "succeeded");
    assert_eq!(pool.values(REFUSALS).await, json!([0]));
    allow(pool, "running").await;
    pool.run("UPDATE sched.queue SET queued_at = now() WHERE pool = $1")
        .await;
    retry(pool).await;
    assert_eq!(worker.exit((3, 0, 1), 0).await, [(2, 0, 1)]);
    assert_eq!(pool.values(REFUSALS).await, json!([]));
}
