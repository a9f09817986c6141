//! Workers that share a machine.

use serde_json::{Value, json};

use super::{Pool, Worker, on_both_engines};

#[tokio::test]
async fn the_workers_of_a_machine_share_one_budget() {
    on_both_engines(async |client| {
        cpus_and_memory_count_once(Pool::new(&client, 1).await).await;
        a_wide_task_does_not_starve(Pool::new(&client, 2).await, json!({"cpus": 2})).await;
        a_wide_task_does_not_starve(Pool::new(&client, 3).await, json!({"gang": 5})).await;
        a_task_starts_beside_a_service(Pool::new(&client, 4).await).await;
    })
    .await;
}

/// Three workers on a machine with two cpus.
async fn machine(pool: &Pool) -> [Worker; 3] {
    let join = async || {
        pool.worker(json!({"cpus": 2, "memory": 100, "machine": "m"}))
            .await
    };
    [join().await, join().await, join().await]
}

async fn running(pool: &Pool) -> Value {
    pool.values("SELECT job_id AS v FROM sched.running WHERE pool = $1 ORDER BY 1")
        .await
}

/// Ends one attempt of the job.
async fn finish(workers: &mut [Worker], job: i64) {
    for worker in workers {
        worker.sync().await;
        if let Some(attempt) = worker.running.iter().copied().find(|a| a.0 == job) {
            worker.exit(attempt, 0).await;
            return;
        }
    }
    panic!("job {job} does not run");
}

async fn cpus_and_memory_count_once(pool: Pool) {
    let mut workers = machine(&pool).await;
    for spec in [
        json!({"cpus": 2}),
        json!({"memory": 60}),
        json!({"memory": 60}),
    ] {
        pool.submit(spec).await;
    }
    for job in 1..=2 {
        assert_eq!(running(&pool).await, json!([job]));
        finish(&mut workers, job).await;
    }
    pool.submit(json!({"array": [[1, 9, 1]]})).await;
    assert_eq!(running(&pool).await, json!([3, 4]));
    pool.worker(json!({"cpus": 1})).await.sync().await;
    assert_eq!(running(&pool).await, json!([3, 4, 4]));
    pool.assert_consistent().await;
}

/// Small tasks that arrive later must not take the room that the wide job waits for.
async fn a_wide_task_does_not_starve(pool: Pool, wide: Value) {
    let mut workers = machine(&pool).await;
    let members = wide["gang"].as_u64().unwrap_or(1) as usize;
    for spec in [json!({}), json!({}), wide, json!({}), json!({})] {
        pool.submit(spec).await;
    }
    finish(&mut workers, 1).await;
    assert_eq!(running(&pool).await, json!([2]));
    finish(&mut workers, 2).await;
    assert_eq!(running(&pool).await, json!(vec![3; members]));
    for _ in 0..members {
        finish(&mut workers, 3).await;
    }
    assert_eq!(running(&pool).await, json!([4, 5]));
    pool.assert_consistent().await;
}

async fn a_task_starts_beside_a_service(pool: Pool) {
    let mut workers = machine(&pool).await;
    pool.run(r#"SELECT sched.create_service($1, 'web', 1, '{"command": ["a"], "cpus": 1}')"#)
        .await;
    for _ in 0..2 {
        pool.submit(json!({"cpus": 2})).await;
    }
    assert_eq!(running(&pool).await, json!([1, 2]));
    finish(&mut workers, 2).await;
    assert_eq!(running(&pool).await, json!([1, 3]));
}
