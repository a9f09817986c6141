//! Built-in policies, and policies that users write.

use serde_json::json;

use super::{Pool, on_both_engines};

#[tokio::test]
async fn policies_switch_while_jobs_wait() {
    on_both_engines(async |client| {
        placement_follows_the_policy(Pool::new(&client, 1).await).await;
        the_learned_policy_backfills_by_history(Pool::new(&client, 2).await).await;
        a_broken_policy_of_a_user_stops_nothing(Pool::new(&client, 3).await).await;
    })
    .await;
}

async fn placement_follows_the_policy(pool: Pool) {
    let mut small = pool.worker(json!({"cpus": 2, "shards": [7]})).await;
    let mut large = pool.worker(json!({"cpus": 8})).await;
    for (policy, shard, on_small, on_large) in [
        ("fifo", 7, 2, 1),
        ("least-loaded", 7, 0, 3),
        ("locality", 9, 0, 3),
        ("locality", 7, 2, 0),
    ] {
        pool.0.use_policy(policy).await.unwrap();
        pool.submit(json!({"array": [[1, 3, 1]], "shard": shard}))
            .await;
        let placed = (small.sync().await.len(), large.sync().await.len());
        assert_eq!(placed, (on_small, on_large), "{policy}");
        large.finish_all().await;
        small.finish_all().await;
    }
    assert_eq!(
        small.running.len(),
        1,
        "the last task has waited for its shard"
    );
    let error = pool.0.use_policy("lifo").await.unwrap_err();
    assert!(error.message().contains("fair_share, fifo"), "{error}");
}

async fn the_learned_policy_backfills_by_history(pool: Pool) {
    pool.0.use_policy("learned").await.unwrap();
    let mut worker = pool.worker(json!({"cpus": 2})).await;
    let weights = "SELECT weights AS v FROM sched.model WHERE pool = $1";
    let initial = pool.values(weights).await;
    let quick = json!({"user": "quick", "time_limit_s": 7200});
    for _ in 0..5 {
        pool.submit(quick.clone()).await;
        worker.sync().await;
        worker.finish_all().await;
    }
    assert_ne!(pool.values(weights).await, initial);
    let first = pool
        .submit(json!({"user": "other", "time_limit_s": 3600}))
        .await;
    pool.submit(json!({"user": "other", "cpus": 2})).await;
    pool.submit(json!({"user": "unknown", "time_limit_s": 7200}))
        .await;
    let predicted_short = pool.submit(quick.clone()).await;
    assert_eq!(
        worker.sync().await,
        [(first, 0, 1), (predicted_short, 0, 1)]
    );

    pool.run("UPDATE sched.model SET patience_s = 0 WHERE pool = $1")
        .await;
    pool.submit(quick).await;
    assert_eq!(worker.exit((predicted_short, 0, 1), 0).await, []);
}

async fn a_broken_policy_of_a_user_stops_nothing(pool: Pool) {
    let client = pool.0.client();
    let define = |order: &str| {
        format!(
            "CREATE OR REPLACE FUNCTION sched.policy_mine(in_pool int4, in_now timestamptz)
             RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
                            placement text, shard int4) LANGUAGE sql AS $$
             SELECT c.job_id, c.task_index, c.time_limit_s, NULL::float8, 'pack', NULL::int4
             FROM sched.candidates(in_pool) c ORDER BY {order} $$"
        )
    };
    for _ in 0..4 {
        pool.submit(json!({})).await;
    }
    client.script(&define("c.job_id DESC")).await.unwrap();
    pool.0.use_policy("mine").await.unwrap();
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    assert_eq!(worker.sync().await, [(4, 0, 1)]);

    client.script(&define("1 / (c.cpus - 1)")).await.unwrap();
    assert_eq!(worker.finish_all().await, [(1, 0, 1)]);
    let error = "SELECT policy_error AS v FROM sched.pool WHERE pool = $1";
    assert_eq!(pool.values(error).await, json!(["division by zero"]));

    client
        .script("DROP FUNCTION sched.policy_mine")
        .await
        .unwrap();
    assert_eq!(worker.finish_all().await, [(2, 0, 1)]);
    pool.0.use_policy("fifo").await.unwrap();
    assert_eq!(worker.finish_all().await, [(3, 0, 1)]);
    assert_eq!(pool.values(error).await, json!([null]));
}
