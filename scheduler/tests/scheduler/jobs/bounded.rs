//! S6: large operations proceed in steps, and entries that cannot start cost and hide nothing.

use serde_json::{Value, json};
use testkit::Engine;

use super::{Pool, on_both_engines};

impl Pool {
    /// Submits `count` jobs. `spec` is an SQL expression of their number `i`, which begins at 1.
    pub(super) async fn submit_many(&self, count: i64, spec: &str) {
        for first in (1..=count).step_by(25) {
            let last = count.min(first + 24);
            self.run(&format!(
                r#"SELECT sched.submit($1, '{{"command": ["true"]}}'::jsonb || {spec})
                   FROM generate_series({first}, {last}) i"#
            ))
            .await;
        }
    }

    /// A held job 1, and `count` jobs that each run after the one before.
    async fn submit_chain(&self, count: i64) {
        self.submit(json!({"hold": true})).await;
        self.submit_many(count, "jsonb_build_object('after', ARRAY[i])")
            .await;
    }

    pub(super) async fn count(&self, table: &str, condition: &str) -> i64 {
        let sql =
            format!("SELECT count(*) AS v FROM sched.{table} WHERE pool = $1 AND {condition}");
        self.values(&sql).await[0].as_i64().unwrap()
    }

    /// The rows and statements that the kernel counts for a call.
    async fn steps(&self, call: &str) -> i64 {
        let sql = format!("EXPLAIN ANALYZE SELECT {call}");
        let rows = self.0.execute(&sql, &[]).await.unwrap();
        let mut lines = rows.iter().map(|row| row.get::<_, &str>(0));
        let steps = lines.find_map(|line| line.strip_prefix("Steps: "));
        steps.unwrap().parse().unwrap()
    }
}

#[tokio::test]
async fn large_operations_proceed_in_steps() {
    on_both_engines(async |client| {
        a_long_chain_is_aborted_beside_other_work(Pool::new(&client, 1).await).await;
        many_followers_are_released_without_a_worker(Pool::new(&client, 2).await).await;
        a_singleton_waits_for_one_job_at_a_time(Pool::new(&client, 3).await).await;
        no_task_of_a_large_cancel_starts(Pool::new(&client, 4).await).await;
        unfit_entries_return_in_steps(Pool::new(&client, 5).await).await;
    })
    .await;
}

#[tokio::test]
async fn blocked_entries_hide_no_others() {
    on_both_engines(async |client| {
        throttled_jobs_share_a_lane(Pool::new(&client, 1).await).await;
        a_quota_hides_no_smaller_job(Pool::new(&client, 2).await).await;
        preemption_passes_over_what_cannot_start(Pool::new(&client, 3).await).await;
    })
    .await;
}

async fn a_long_chain_is_aborted_beside_other_work(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    pool.submit_chain(600).await;
    pool.run("SELECT sched.release($1, 1)").await;
    worker.sync().await;
    worker.exit((1, 0, 1), 1).await;
    assert_eq!(pool.count("job", "state = 'aborted'").await, 256);
    let wakes = format!("SELECT sched.await_orders($1, {}, 9, 0) AS v", worker.id);
    assert_eq!(pool.values(&wakes).await, json!([true]));
    let other = pool.submit(json!({})).await;
    assert_eq!(pool.state(other).await, "running");
    assert_eq!(pool.state(601).await, "pending");
    worker.sync().await;
    assert_eq!(pool.count("job", "aborted_by = job_id - 1").await, 600);
    assert_eq!(pool.values(&wakes).await, json!([false]));
    pool.assert_consistent().await;
}

async fn many_followers_are_released_without_a_worker(pool: Pool) {
    pool.run("UPDATE sched.pool SET keep = '0' WHERE pool = $1")
        .await;
    pool.submit(json!({})).await;
    pool.submit_many(600, r#"'{"after_any": [1]}'"#).await;
    pool.0.cancel(1).await.unwrap();
    assert_eq!(pool.count("queue", "true").await, 256);
    let expired: Option<i64> = pool.0.call("SELECT sched.expire($1)", &[]).await.unwrap();
    assert_eq!(expired, None, "its followers still need its state");
    pool.0.notice_lost_workers().await.unwrap();
    assert_eq!(pool.count("queue", "true").await, 600);
    assert_eq!(pool.count("dependency", "true").await, 0);
}

async fn a_singleton_waits_for_one_job_at_a_time(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 8})).await;
    pool.submit_many(2, "'{}'").await;
    pool.submit_many(20, r#"'{"singleton": true}'"#).await;
    assert_eq!(pool.count("dependency", "true").await, 20);
    assert_eq!(worker.sync().await, [(1, 0, 1), (2, 0, 1)]);
    pool.0.cancel(4).await.unwrap();
    assert_eq!(worker.exit((2, 0, 1), 0).await, []);
    assert_eq!(worker.exit((1, 0, 1), 1).await, [(3, 0, 1)]);
    assert_eq!(worker.finish_all().await, [(5, 0, 1)]);
    assert_eq!(worker.finish_all().await, [(6, 0, 1)]);
}

async fn no_task_of_a_large_cancel_starts(pool: Pool) {
    let job = pool.submit(json!({"array": [[1, 1, 1]]})).await;
    // The entries of an array whose tasks all wait for a retry.
    for sql in [
        "INSERT INTO sched.task (pool, job_id, task_index, first_index, state) \
         SELECT $1, 1, i, i, 'pending' FROM generate_series(2, 4200) i",
        "INSERT INTO sched.queue (pool, job_id, task_index, hold, lane, priority, user_name, \
             request, tasks, members, cpus, memory, queued_at) \
         SELECT $1, 1, i, '', lane, 0, user_name, request, 1, 1, 1, 0, queued_at \
         FROM sched.queue, generate_series(2, 4200) i WHERE pool = $1",
        "UPDATE sched.job SET tasks = 4200, started_at = now() WHERE pool = $1",
    ] {
        pool.run(sql).await;
    }
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    pool.0.cancel(job).await.unwrap();
    assert_eq!(pool.state(job).await, "pending");
    assert_eq!(worker.sync().await, []);
    assert_eq!(pool.state(job).await, "cancelled");
    pool.assert_consistent().await;
}

async fn unfit_entries_return_in_steps(pool: Pool) {
    let ranges = Vec::from_iter((0..600).map(|n| [2 * n, 2 * n, 1]));
    pool.submit(json!({"array": ranges, "cpus": 2})).await;
    pool.run("UPDATE sched.queue SET hold = 'unfit' WHERE pool = $1")
        .await;
    pool.worker(json!({"cpus": 2})).await;
    assert_eq!(pool.count("queue", "hold = 'unfit'").await, 100);
    pool.tick().await;
    assert_eq!(pool.count("queue", "hold = 'unfit'").await, 0);
}

async fn throttled_jobs_share_a_lane(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 64})).await;
    let ranges = Vec::from_iter((0..20).map(|n| [2 * n, 2 * n, 1]));
    let split = pool.submit(json!({"array": ranges, "throttle": 2})).await;
    pool.submit_many(20, r#"'{"array": [[1, 9]], "throttle": 1}'"#)
        .await;
    let last = pool.submit(json!({})).await;
    assert_eq!(worker.sync().await.len(), 23);
    assert_eq!(pool.state(last).await, "running");
    assert_eq!(pool.count("queue", "hold = ''").await, 0);
    assert_eq!(worker.exit((5, 1, 1), 0).await, [(5, 2, 1)]);
    let ended = [(split, 0, 1), (split, 2, 1)];
    let success = json!({"cause": "exit", "exit_code": 0});
    let started = worker.end(&ended, success).await;
    assert_eq!(started, [(split, 4, 1), (split, 6, 1)]);
    pool.run("SELECT sched.cancel_tasks($1, 1, '[[8, 10]]')")
        .await;
    pool.run(r#"SELECT sched.modify($1, 1, '{"throttle": 3}')"#)
        .await;
    assert_eq!(worker.sync().await, [(split, 12, 1)]);
    pool.assert_consistent().await;
}

async fn a_quota_hides_no_smaller_job(pool: Pool) {
    pool.run("SELECT sched.set_quota($1, 'ann', 'cpus', 5)")
        .await;
    let mut worker = pool.worker(json!({"cpus": 8})).await;
    pool.submit_many(20, r#"'{"user": "ann", "cpus": 3}'"#)
        .await;
    let small = pool.submit(json!({"user": "ann", "cpus": 2})).await;
    assert_eq!(worker.sync().await, [(1, 0, 1), (small, 0, 1)]);
    let service = r#"'{"user": "ann", "cpus": 1, "command": ["true"]}'"#;
    pool.run(&format!(
        "SELECT sched.create_service($1, 's', 1, {service})"
    ))
    .await;
    let reason = "SELECT reason AS v FROM sched.service_replicas($1, 's')";
    let reason = pool.values(reason).await.to_string();
    assert!(reason.contains("has the quota cpus of 5"), "{reason}");
}

async fn preemption_passes_over_what_cannot_start(pool: Pool) {
    pool.run("SELECT sched.set_quota($1, 'bob', 'cpus', 1)")
        .await;
    let offer = json!({"cpus": 2, "memory": 1000});
    let mut worker = pool.worker(offer).await;
    pool.submit(json!({"user": "bob", "memory": 900})).await;
    let victim = pool.submit(json!({"preemptible": true})).await;
    pool.submit_many(20, r#"'{"user": "bob", "priority": 9}'"#)
        .await;
    // These need the memory of a task that cannot be stopped.
    let spec = "jsonb_build_object('priority', 8, 'memory', 200 + i)";
    pool.submit_many(10, spec).await;
    pool.submit(json!({"priority": 5})).await;
    pool.tick().await;
    pool.tick().await;
    worker.sync().await;
    assert_eq!(worker.stopping, [(victim, 0, 1)]);
}

#[tokio::test]
async fn the_steps_of_a_call_do_not_grow_with_what_waits() {
    let engine = Engine::kernel().unwrap();
    let client = engine.client().await.unwrap();
    scheduler::install_missing(&client).await.unwrap();
    let submit = |spec: Value| format!("sched.submit($1, '{spec}')");

    let mut costs = Vec::new();
    for (number, length) in [(1, 300), (2, 900)] {
        let pool = Pool::new(&client, number).await;
        pool.submit_chain(length).await;
        let mut steps = vec![pool.steps("sched.cancel($1, 1)").await];
        while pool.count("backlog", "true").await > 0 {
            steps.push(pool.steps("sched.tick($1)").await);
        }
        assert_eq!(pool.count("job", "state = 'aborted'").await, length);
        assert!(steps.iter().all(|step| *step < 25_000), "{steps:?}");
        costs.push(steps.iter().sum::<i64>());
    }
    assert!(costs[1] <= 3 * costs[0] + 500, "{costs:?}");

    let pool = Pool::new(&client, 3).await;
    pool.run("SELECT sched.set_quota($1, 'bob', 'cpus', 1)")
        .await;
    pool.worker(json!({"cpus": 8})).await;
    pool.submit(json!({"user": "bob"})).await;
    let empty = submit(json!({"user": "ann", "command": ["true"]}));
    let alone = pool.steps(&empty).await;
    let array = r#"'{"user": "bob", "array": [[1, 10]], "throttle": 2}'
        || jsonb_build_object('exclude', ARRAY[i::text])"#;
    pool.submit_many(100, array).await;
    let beside = pool.steps(&empty).await;
    assert!(2 * beside <= 3 * alone, "{beside} steps, and {alone} alone");

    let pool = Pool::new(&client, 4).await;
    let singleton = submit(json!({"singleton": true, "command": ["true"]}));
    pool.submit_many(2, r#"'{"singleton": true}'"#).await;
    let third = pool.steps(&singleton).await;
    pool.submit_many(100, r#"'{"singleton": true}'"#).await;
    let later = pool.steps(&singleton).await;
    assert!(later <= third + 10, "{later} steps, and {third} at first");
}
