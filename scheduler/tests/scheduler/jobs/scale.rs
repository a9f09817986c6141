//! The cost of large jobs.

use std::time::Instant;

use serde_json::json;
use testkit::Engine;

use super::{Pool, on_both_engines};

#[tokio::test]
async fn the_largest_jobs_take_one_call() {
    on_both_engines(async |client| {
        let pool = Pool::new(&client, 1).await;
        let mut worker = pool.worker(json!({"cpus": 2})).await;
        let array = pool.submit(json!({"array": [[1, 10_000_000, 1]]})).await;
        assert_eq!(worker.sync().await, [(1, 1, 1), (1, 2, 1)]);
        let rows = "SELECT count(*) AS v FROM sched.task WHERE pool = $1";
        assert_eq!(pool.values(rows).await, json!([3]));
        assert_eq!(pool.task_states(array).await.len(), 100);
        pool.0.cancel(array).await.unwrap();
        worker.obey().await;

        let large = pool
            .submit(json!({"array": [[1, 2, 1]], "script": "#".repeat(2 << 20)}))
            .await;
        for index in [1, 2] {
            assert_eq!(
                worker.sync().await,
                [(large, index, 1)],
                "one response is bounded"
            );
        }
        worker.finish_all().await;

        let task = |n: usize| {
            let after = Vec::from_iter((n.saturating_sub(5)..n).map(|m| m.to_string()));
            json!({"name": n.to_string(), "after": after})
        };
        let graph = pool
            .submit(json!({"tasks": Vec::from_iter((0..2000).map(task))}))
            .await;
        assert_eq!(worker.sync().await, [(graph, 0, 1)]);
        worker.exit((graph, 0, 1), 1).await;
        let described = pool.0.describe(graph, None, 1).await.unwrap();
        assert_eq!(described["counts"]["aborted"], 1999);
    })
    .await;
}

/// Submits an array to a new node, ends each task at once, and returns microseconds per task.
async fn microseconds_per_task(tasks: i64) -> f64 {
    let engine = Engine::kernel().unwrap();
    let client = engine.client().await.unwrap();
    scheduler::install_missing(&client).await.unwrap();
    let pool = Pool::new(&client, 0).await;
    let mut worker = pool.worker(json!({"cpus": 32})).await;
    let began = Instant::now();
    let job = pool.submit(json!({"array": [[1, tasks, 1]]})).await;
    while !worker.finish_all().await.is_empty() {}
    assert_eq!(pool.state(job).await, "succeeded");
    began.elapsed().as_secs_f64() * 1e6 / tasks as f64
}

#[tokio::test]
#[ignore = "long: make test-long"]
async fn long_an_array_of_a_million_tasks_is_dispatched() {
    for tasks in [100_000, 1_000_000] {
        println!(
            "{tasks} tasks: {:.0} µs per task",
            microseconds_per_task(tasks).await
        );
    }
}
