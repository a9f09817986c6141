//! Cancelled, deleted and abandoned tasks of the table `task`, and large keys.

use std::time::Duration;

use scheduler::{Policy, Registration, Scheduler};
use testkit::engines;

fn worker(key: i32, worker_id: i32, slots: i32) -> Registration {
    Registration {
        key,
        worker_id,
        slots,
        shard: 0,
        url: None,
    }
}

async fn take(scheduler: &Scheduler, key: i32) -> Vec<i64> {
    let tasks = scheduler.pull(key, 1, 10, Duration::ZERO).await.unwrap();
    tasks.iter().map(|task| task.task_id).collect()
}

async fn execute(scheduler: &Scheduler, sql: &str) {
    scheduler.client().script(sql).await.unwrap();
}

#[tokio::test]
async fn no_task_holds_a_slot_or_the_queue_for_ever() {
    for engine in engines() {
        let engine = engine.unwrap();
        let scheduler = Scheduler::new(engine.client().await.unwrap());
        scheduler::install_missing(scheduler.client())
            .await
            .unwrap();
        cancelled_and_deleted_tasks_free_their_slots(&scheduler, 1).await;
        a_task_that_kills_its_workers_ends(&scheduler, 2).await;
        a_silent_worker_gets_no_task(&scheduler, 3).await;
        least_loaded_looks_at_low_and_high_ids(&scheduler, 4).await;
    }
}

async fn cancelled_and_deleted_tasks_free_their_slots(scheduler: &Scheduler, key: i32) {
    scheduler.register(&worker(key, 1, 2)).await.unwrap();
    for task in 1..=6 {
        scheduler.submit(key, task, "").await.unwrap();
    }
    assert_eq!(take(scheduler, key).await, [1, 2]);
    for task in [1, 3] {
        assert!(scheduler.cancel(key, task).await.unwrap());
        assert_eq!(
            scheduler.wait(key, task, Duration::ZERO).await.unwrap(),
            Some(143)
        );
    }
    assert!(!scheduler.cancel(key, 1).await.unwrap());
    execute(
        scheduler,
        "DELETE FROM task WHERE p_key = 1 AND task_id = 2",
    )
    .await;
    assert_eq!(scheduler.check_in(key, 1, &[1, 2]).await.unwrap(), [1, 2]);
    assert_eq!(take(scheduler, key).await, [4, 5]);
    execute(
        scheduler,
        "DELETE FROM task WHERE p_key = 1 AND task_id = 4",
    )
    .await;
    assert!(!scheduler.finish(key, 1, 4, 0).await.unwrap());
    assert_eq!(take(scheduler, key).await, [6]);
}

async fn a_task_that_kills_its_workers_ends(scheduler: &Scheduler, key: i32) {
    for task in [1, 2] {
        scheduler.submit(key, task, "").await.unwrap();
    }
    for expected in [1, 1, 1, 1, 1, 2] {
        scheduler.register(&worker(key, 1, 1)).await.unwrap();
        assert_eq!(take(scheduler, key).await, [expected]);
    }
    assert_eq!(
        scheduler.wait(key, 1, Duration::ZERO).await.unwrap(),
        Some(125)
    );
}

async fn a_silent_worker_gets_no_task(scheduler: &Scheduler, key: i32) {
    for id in [1, 2] {
        scheduler.register(&worker(key, id, 4)).await.unwrap();
    }
    // Worker 2 is a row that no process keeps alive, as in the benchmarks.
    scheduler.check_in(key, 1, &[]).await.unwrap();
    execute(
        scheduler,
        "UPDATE worker SET last_seen = now() - interval '1 minute' WHERE p_key = 3",
    )
    .await;
    assert_eq!(
        scheduler.place(Policy::Fifo, key, 1, "").await.unwrap(),
        Some(2)
    );
    scheduler.heartbeat(key, 1, None).await.unwrap();
    scheduler.check_in(key, 1, &[]).await.unwrap();
    assert_eq!(
        scheduler.place(Policy::Fifo, key, 2, "").await.unwrap(),
        Some(1)
    );
}

async fn least_loaded_looks_at_low_and_high_ids(scheduler: &Scheduler, key: i32) {
    for (id, slots) in [(5, 2), (70, 1), (900, 3)] {
        scheduler.register(&worker(key, id, slots)).await.unwrap();
    }
    let mut chosen = Vec::new();
    for task in 0..7 {
        chosen.push(
            scheduler
                .schedule(Policy::LeastLoaded, key, task)
                .await
                .unwrap(),
        );
    }
    chosen[4..6].sort();
    let expected = [900, 5, 900, 5, 70, 900].map(Some);
    assert_eq!((&chosen[..6], chosen[6]), (&expected[..], None));
}
