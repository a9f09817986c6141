//! When the tasks of a job run again after conflicts.

use serde_json::json;

use super::{Pool, on_both_engines};

const END_PAUSES: &str = "UPDATE sched.queue SET queued_at = now() WHERE pool = $1";

#[tokio::test]
async fn an_array_finishes_whatever_its_conflicts() {
    on_both_engines(async |client| {
        tasks_that_all_conflict_take_turns(Pool::new(&client, 1).await).await;
        only_a_task_that_runs_alone_reaches_the_limit(Pool::new(&client, 2).await).await;
    })
    .await;
}

/// Of the tasks that run together, only one commits.
async fn tasks_that_all_conflict_take_turns(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 16})).await;
    let job = pool.submit(json!({"array": [[1, 40]]})).await;
    let mut attempts = 0;
    worker.sync().await;
    while let Some((first, others)) = worker.running.clone().split_first() {
        attempts += 1 + others.len();
        worker.end(others, json!({"cause": "conflict"})).await;
        worker.exit(*first, 0).await;
    }
    assert_eq!(pool.state(job).await, "succeeded");
    assert!(attempts <= 60, "{attempts}");
    pool.assert_consistent().await;
}

async fn only_a_task_that_runs_alone_reaches_the_limit(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 2})).await;
    for (spec, attempts) in [(json!({}), 20), (json!({"array": [[1, 2]]}), 22)] {
        let job = pool.submit(spec).await;
        while pool.state(job).await != "failed" {
            pool.run(END_PAUSES).await;
            pool.tick().await;
            worker.sync().await;
            let running = worker.running.clone();
            assert!(!running.is_empty());
            worker.end(&running, json!({"cause": "conflict"})).await;
        }
        let sql = format!(
            "SELECT DISTINCT attempts AS v FROM sched.task WHERE pool = $1 AND job_id = {job}"
        );
        assert_eq!(pool.values(&sql).await, json!([attempts]));
    }
}
