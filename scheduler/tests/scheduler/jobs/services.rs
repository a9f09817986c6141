//! Services: replicas, back-off, rolling updates and rollback.

use serde_json::{Value, json};

use super::{Pool, Worker, event, on_both_engines};

const CREATE: &str = r#"SELECT sched.create_service($1, 'web', 3, '{"command": ["v1"]}')"#;
const UPDATE: &str = r#"SELECT sched.update_service($1, 'web', '{"command": ["next"]}')"#;
const HEALTHY: &str = "SELECT instance || ':' || version AS v FROM sched.endpoint \
                       WHERE pool = $1 AND healthy ORDER BY instance";

#[tokio::test]
async fn the_scheduler_keeps_the_desired_state_true() {
    on_both_engines(async |client| {
        an_update_keeps_all_replicas_healthy(Pool::new(&client, 1).await).await;
        a_replica_restarts_with_back_off(Pool::new(&client, 2).await).await;
        what_a_service_keeps_from_starting_blocks_nothing(Pool::new(&client, 3).await).await;
    })
    .await;
}

/// One round of the worker and of the scheduler. Returns the healthy instances.
async fn round(pool: &Pool, worker: &mut Worker, new_ones_work: bool) -> Value {
    worker.obey().await;
    if new_ones_work {
        let healthy = |attempt: &_| event(*attempt, json!({"healthy": true}));
        let events = worker.running.iter().map(healthy).collect();
        worker.report(events).await.unwrap();
    }
    pool.tick().await;
    pool.values(HEALTHY).await
}

/// Asserts that three replicas are healthy at all times, and returns the final instances.
async fn settle(pool: &Pool, worker: &mut Worker, new_ones_work: bool) -> Value {
    let mut healthy = Value::Null;
    for _ in 0..16 {
        healthy = round(pool, worker, new_ones_work).await;
        assert!(healthy.as_array().unwrap().len() >= 3, "{healthy}");
    }
    healthy
}

async fn an_update_keeps_all_replicas_healthy(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    pool.run(CREATE).await;
    assert!(pool.refusal(CREATE).await.starts_with("42710"));
    let version = |n: i32| Value::from_iter((0..3).map(|i| format!("web-{i}:{n}")));
    assert_eq!(round(&pool, &mut worker, true).await, version(1));
    pool.run(UPDATE).await;
    assert_eq!(settle(&pool, &mut worker, true).await, version(2));

    pool.run(UPDATE).await;
    assert_eq!(settle(&pool, &mut worker, false).await, version(2));
    let state = "SELECT state AS v FROM sched.services($1)";
    assert_eq!(pool.values(state).await, json!(["updating"]));
    pool.run("SELECT sched.roll_back_service($1, 'web', NULL)")
        .await;
    assert_eq!(settle(&pool, &mut worker, false).await, version(2));
    assert_eq!(pool.values(state).await, json!(["healthy"]));
    pool.run("SELECT sched.roll_back_service($1, 'web', NULL)")
        .await;
    assert_eq!(settle(&pool, &mut worker, true).await, version(1));

    pool.run("SELECT sched.scale_service($1, 'web', 1)").await;
    assert_eq!(round(&pool, &mut worker, true).await, json!(["web-0:1"]));
    pool.run("SELECT sched.remove_service($1, 'web')").await;
    round(&pool, &mut worker, true).await;
    assert_eq!(pool.values(state).await, json!([]));
    assert_eq!(worker.running, []);
    pool.assert_consistent().await;
}

async fn a_replica_restarts_with_back_off(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    pool.run(&CREATE.replace('3', "1")).await;
    assert_eq!(worker.sync().await, [(1, 0, 1)]);
    let delay = "SELECT round(date_part('epoch', q.queued_at - max(a.finished_at)))::int4 AS v \
                 FROM sched.queue q, sched.attempt a WHERE q.pool = $1 AND a.pool = $1 \
                 GROUP BY q.queued_at";
    for (attempt, delay_s) in [(1, 1), (2, 2), (3, 4)] {
        assert_eq!(worker.exit((1, 0, attempt), 0).await, []);
        assert_eq!(pool.values(delay).await, json!([delay_s]));
        pool.run("UPDATE sched.queue SET queued_at = now() WHERE pool = $1")
            .await;
        pool.tick().await;
        assert_eq!(worker.sync().await, [(1, 0, attempt + 1)]);
    }
    pool.run("UPDATE sched.service SET health_grace_s = 1e-6 WHERE pool = $1")
        .await;
    pool.tick().await;
    worker.obey().await;
    let cause = "SELECT cause AS v FROM sched.attempt WHERE pool = $1 AND attempt = 4";
    assert_eq!(pool.values(cause).await, json!(["unhealthy"]));
}

async fn what_a_service_keeps_from_starting_blocks_nothing(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 3})).await;
    pool.run(r#"SELECT sched.create_service($1, 'web', 1, '{"command": ["a"], "cpus": 1}')"#)
        .await;
    for _ in 0..20 {
        pool.submit(json!({"cpus": 3})).await;
    }
    assert!(pool.why(2).await.starts_with("services hold"));
    let fitting = pool.submit(json!({"cpus": 2})).await;
    pool.tick().await;
    assert_eq!(worker.sync().await, [(1, 0, 1), (fitting, 0, 1)]);
    worker.exit((fitting, 0, 1), 0).await;
    pool.run("SELECT sched.remove_service($1, 'web')").await;
    assert_eq!(worker.obey().await, [(2, 0, 1)]);
}
