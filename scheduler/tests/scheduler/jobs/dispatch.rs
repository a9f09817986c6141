//! Placement: resources, priorities, fair share and backfilling.

use futures::future::join_all;
use serde_json::json;

use super::{Pool, on_both_engines};

#[tokio::test]
async fn tasks_start_where_and_when_they_may() {
    on_both_engines(async |client| {
        needs_choose_the_worker(Pool::new(&client, 1).await).await;
        priority_goes_before_fair_share(Pool::new(&client, 2).await).await;
        only_what_ends_in_time_overtakes_a_large_job(Pool::new(&client, 3).await).await;
        small_jobs_without_limits_cannot_starve_a_large_one(Pool::new(&client, 4).await).await;
        competing_workers_run_each_task_once(Pool::new(&client, 5).await).await;
    })
    .await;
}

async fn needs_choose_the_worker(pool: Pool) {
    let mut plain = pool.worker(json!({"cpus": 8, "memory": 1000})).await;
    let offer = json!({"cpus": 8, "memory": 100, "resources": {"gpu": 1}, "labels": ["ssd"]});
    let mut special = pool.worker(offer).await;
    for (spec, problem) in [
        (
            json!({"cpus": 9}),
            "no worker has 9 cpus; the largest has 8",
        ),
        (
            json!({"resources": {"gpu": 2}}),
            "no worker has the resource gpu=2",
        ),
        (
            json!({"constraints": ["arm"]}),
            "no worker has the labels arm",
        ),
        (
            json!({"memory": 500, "constraints": ["ssd"]}),
            "no single worker has all",
        ),
    ] {
        let job = pool.submit(spec).await;
        assert!(
            pool.0
                .warning(job)
                .await
                .unwrap()
                .unwrap()
                .starts_with(problem)
        );
        assert!(pool.why(job).await.starts_with(problem));
    }
    let large = pool
        .submit(json!({"memory": 600, "array": [[0, 1, 1]]}))
        .await;
    let gpu = pool
        .submit(json!({"resources": {"gpu": 1}, "array": [[0, 1, 1]]}))
        .await;
    assert_eq!(pool.0.warning(gpu).await.unwrap(), None);
    assert_eq!(plain.sync().await, [(large, 0, 1)]);
    assert_eq!(special.sync().await, [(gpu, 0, 1)]);
    assert_eq!(special.finish_all().await, [(gpu, 1, 1)]);
    pool.tick().await;
    let mut late = pool.worker(json!({"cpus": 9, "memory": 0})).await;
    assert_eq!(late.sync().await, [(1, 0, 1)]);
    pool.assert_consistent().await;
}

async fn priority_goes_before_fair_share(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 2})).await;
    let heavy = pool
        .submit(json!({"user": "heavy", "array": [[1, 100, 1]]}))
        .await;
    let light = pool.submit(json!({"user": "light"})).await;
    let urgent = pool
        .submit(json!({"user": "heavy", "priority": 1, "array": [[1, 3, 1]]}))
        .await;
    assert!(pool.why(light).await.contains("tasks ahead of it: 3;"));
    worker.sync().await;
    assert_eq!(worker.finish_all().await, [(urgent, 1, 1), (urgent, 2, 1)]);
    assert_eq!(worker.finish_all().await, [(urgent, 3, 1), (light, 0, 1)]);
    assert_eq!(worker.finish_all().await, [(heavy, 3, 1), (heavy, 4, 1)]);
}

async fn only_what_ends_in_time_overtakes_a_large_job(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 5})).await;
    let first = pool.submit(json!({"cpus": 2, "time_limit_s": 3600})).await;
    let large = pool.submit(json!({"cpus": 4})).await;
    pool.submit(json!({"cpus": 2, "time_limit_s": 7200})).await;
    let short = pool.submit(json!({"cpus": 2, "time_limit_s": 600})).await;
    // This one takes the processor that the large job leaves over.
    let narrow = pool.submit(json!({"cpus": 1})).await;
    assert_eq!(
        worker.sync().await,
        [(first, 0, 1), (short, 0, 1), (narrow, 0, 1)]
    );
    assert_eq!(worker.exit((short, 0, 1), 0).await, []);
    assert_eq!(worker.exit((first, 0, 1), 0).await, [(large, 0, 1)]);
}

async fn small_jobs_without_limits_cannot_starve_a_large_one(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 4})).await;
    pool.submit(json!({"user": "a", "array": [[1, 3, 1]]}))
        .await;
    let large = pool.submit(json!({"user": "a", "cpus": 4})).await;
    worker.sync().await;
    pool.submit(json!({"user": "a"})).await;
    // Fair share prefers each of these new users.
    for index in 1..=2 {
        pool.submit(json!({"user": index.to_string()})).await;
        assert_eq!(worker.exit((1, index, 1), 0).await, []);
    }
    assert_eq!(worker.exit((1, 3, 1), 0).await, [(large, 0, 1)]);
}

async fn competing_workers_run_each_task_once(pool: Pool) {
    let job = pool.submit(json!({"array": [[1, 300, 1]]})).await;
    let work = async |cpus: i32| {
        let mut worker = pool.worker(json!({"cpus": cpus})).await;
        let mut indexes = Vec::new();
        while pool.state(job).await != "succeeded" {
            indexes.extend(worker.finish_all().await.iter().map(|attempt| attempt.1));
            assert!(worker.running.len() <= cpus as usize);
        }
        indexes
    };
    let mut indexes = join_all((1..=4).map(work)).await.concat();
    indexes.sort();
    assert_eq!(indexes, Vec::from_iter(1..=300));
    pool.assert_consistent().await;
}
