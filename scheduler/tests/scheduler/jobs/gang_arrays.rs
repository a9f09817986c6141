//! Arrays whose tasks are gangs. Each gang takes the pool's next job id when it starts.

use serde_json::{Value, json};

use super::{Pool, on_both_engines};

/// An array from 1 to `last`, with two members for each task.
fn array(last: i64) -> Value {
    json!({"array": [[1, last, 1]], "gang": 2, "steps": "leader", "slurm": {}})
}

#[tokio::test]
async fn the_tasks_of_an_array_are_gangs() {
    on_both_engines(async |client| {
        whole_gangs_start_and_report_to_their_array(Pool::new(&client, 1).await).await;
        controls_reach_the_gangs(Pool::new(&client, 2).await).await;
        a_gang_that_waits_again_keeps_its_turn(Pool::new(&client, 3).await).await;
        quotas_and_preemption_count_all_members(Pool::new(&client, 4).await).await;
    })
    .await;
}

async fn whole_gangs_start_and_report_to_their_array(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 5})).await;
    let mut spec = array(3);
    spec["stdout"] = "%A-%3a-%%a-%j-%".into();
    spec["stderr"] = "/dev/null".into();
    pool.submit(spec).await;
    assert_eq!(
        worker.sync().await,
        [(2, 0, 1), (2, 1, 1), (3, 0, 1), (3, 1, 1)]
    );
    let launch = "SELECT spec::jsonb AS v FROM sched.launch WHERE pool = $1 AND job_id = 3";
    let launch = &pool.values(launch).await[0];
    assert_eq!(launch["stdout"], "1000000001-002-%%a-%j-%");
    assert_eq!(launch["env"]["SLURM_ARRAY_TASK_ID"], "2");
    assert_eq!(launch["env"]["DBOS_TASK_OPEN_MODE"], Value::Null);
    let follower = pool
        .submit(json!({"after_tasks": [{"job_id": 1, "task_index": 1}]}))
        .await;

    assert_eq!(worker.exit((2, 0, 1), 0).await, [(5, 0, 1), (5, 1, 1)]);
    assert_eq!(worker.obey().await, [(follower, 0, 1)]);
    worker.exit((3, 1, 1), 7).await;
    worker.obey().await;
    assert_eq!(
        pool.task_states(1).await,
        ["succeeded", "failed", "running"]
    );
    pool.assert_consistent().await;
    pool.run("UPDATE sched.pool SET keep = '0' WHERE pool = $1")
        .await;
    let expired: Option<i64> = pool.0.call("SELECT sched.expire($1)", &[]).await.unwrap();
    assert_eq!(expired, None, "the array still needs its gangs");
    worker.finish_all().await;
    assert_eq!(pool.state(1).await, "failed");
    let failure = "SELECT ARRAY[task_index, exit_code] AS v FROM sched.first_failure($1, 1)";
    assert_eq!(pool.values(failure).await, json!([[2, 7]]));

    assert!(
        pool.refusal("SELECT sched.retry($1, 3)")
            .await
            .contains("task 2 of the array 1")
    );
    pool.run("SELECT sched.retry($1, 1)").await;
    assert_eq!(worker.sync().await, [(6, 0, 2), (6, 1, 2)]);
    worker.finish_all().await;
    assert_eq!(pool.state(1).await, "succeeded");
    pool.assert_consistent().await;
}

async fn controls_reach_the_gangs(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 4})).await;
    pool.submit(array(1000)).await;
    worker.sync().await;
    pool.run("SELECT sched.cancel_tasks($1, 1, '[[2, 4, 1]]')")
        .await;
    assert_eq!(worker.obey().await, [(4, 0, 1), (4, 1, 1)]);
    assert_eq!(pool.count("job", "job_id = 4 AND array_index = 5").await, 1);
    pool.run(r#"SELECT sched.modify($1, 1, '{"time_limit_s": 60, "throttle": 9}')"#)
        .await;
    assert_eq!(pool.count("running", "time_limit_s = 60").await, 4);
    pool.run("SELECT sched.hold($1, 1)").await;
    pool.run("SELECT sched.requeue($1, 1, '[[1, 1, 1]]')").await;
    worker.obey().await;
    assert_eq!(pool.state(2).await, "pending");
    pool.0.cancel(1).await.unwrap();
    assert_eq!(worker.obey().await, []);
    assert_eq!(pool.state(1).await, "cancelled");
    assert_eq!(pool.count("queue", "true").await, 0);
    pool.assert_consistent().await;
}

async fn a_gang_that_waits_again_keeps_its_turn(pool: Pool) {
    let mut spec = array(2);
    spec["throttle"] = 1.into();
    spec["spread"] = true.into();
    pool.submit(spec).await;
    let mut first = pool.worker(json!({"cpus": 4})).await;
    assert_eq!(first.sync().await, []);
    let mut second = pool.worker(json!({"cpus": 4})).await;
    assert_eq!(second.sync().await.len(), 1);
    assert_eq!(first.sync().await.len(), 1);
    pool.lose(&second).await;
    first.obey().await;
    assert_eq!(pool.task_states(1).await, ["running", "pending"]);
    let mut third = pool.worker(json!({"cpus": 4})).await;
    assert!(matches!(third.sync().await[..], [(2, _, 2)]));
    first.sync().await;
    first.finish_all().await;
    assert!(matches!(third.finish_all().await[..], [(3, _, 1)]));
    pool.assert_consistent().await;
}

async fn quotas_and_preemption_count_all_members(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 4})).await;
    pool.run("SELECT sched.set_quota($1, 'ann', 'cpus', 3)")
        .await;
    let mut spec = array(9);
    spec["user"] = "ann".into();
    spec["priority"] = 5.into();
    spec["throttle"] = 1.into();
    let mut large = spec.clone();
    large["cpus"] = 2.into();
    large["command"] = json!(["true"]);
    let refusal = pool
        .refusal(&format!("SELECT sched.submit($1, '{large}')"))
        .await;
    assert!(refusal.contains("needs 4 at once"), "{refusal}");

    pool.submit(json!({"array": [[1, 4, 1]], "preemptible": true}))
        .await;
    worker.sync().await;
    let urgent = pool.submit(spec).await;
    pool.tick().await;
    assert_eq!(worker.obey().await, [(3, 0, 1), (3, 1, 1)]);
    pool.run(&format!(
        r#"SELECT sched.modify($1, {urgent}, '{{"throttle": null}}')"#
    ))
    .await;
    assert_eq!(
        worker.exit((1, 1, 1), 0).await.first().map(|task| task.0),
        Some(1)
    );
    assert_eq!(pool.count("job", "array_id IS NOT NULL").await, 1);
    pool.assert_consistent().await;
}
