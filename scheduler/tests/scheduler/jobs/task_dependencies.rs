//! Jobs and tasks that wait for single tasks of arrays.

use serde_json::{Value, json};

use super::{Pool, on_both_engines};

fn after(job_id: i64, task_index: i64, kind: &str) -> Value {
    json!({"after_tasks": [{"job_id": job_id, "task_index": task_index, "kind": kind}]})
}

#[tokio::test]
async fn dependencies_name_tasks() {
    on_both_engines(async |client| {
        a_job_waits_for_its_tasks_only(Pool::new(&client, 1).await).await;
        tasks_wait_for_corresponding_tasks(Pool::new(&client, 2).await).await;
        a_cancel_reaches_the_followers_of_unstarted_tasks(Pool::new(&client, 3).await).await;
        many_followers_are_resolved_in_steps(Pool::new(&client, 4).await).await;
        missing_tasks_are_refused(Pool::new(&client, 5).await).await;
        met_dependencies_outlast_their_array(Pool::new(&client, 6).await).await;
        a_requeued_task_still_needs_its_counterpart(Pool::new(&client, 7).await).await;
    })
    .await;
}

async fn a_job_waits_for_its_tasks_only(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 16})).await;
    let array = pool.submit(json!({"array": [[1, 4, 1]]})).await;
    let two = [1, 2].map(|index| json!({"job_id": array, "task_index": index}));
    let both = pool.submit(json!({"after_tasks": two})).await;
    let doomed = pool.submit(after(array, 3, "success")).await;
    let rescue = pool.submit(after(array, 3, "failure")).await;
    let chained = pool.submit(json!({"after": [doomed]})).await;
    assert_eq!(worker.sync().await.len(), 4);
    assert_eq!(worker.exit((array, 1, 1), 0).await, []);
    let reason = "runs after the success of task 2 of job 1";
    assert_eq!(pool.why(both).await, reason);
    assert_eq!(worker.exit((array, 2, 1), 0).await, [(both, 0, 1)]);
    assert_eq!(worker.exit((array, 3, 1), 1).await, [(rescue, 0, 1)]);
    assert_eq!(pool.state(chained).await, "aborted");
    let late = pool.submit(after(array, 1, "end")).await;
    assert_eq!(worker.sync().await, [(late, 0, 1)]);

    worker.finish_all().await;
    let retry = format!("SELECT sched.retry($1, {doomed})");
    assert!(pool.refusal(&retry).await.contains("runs after job 1"));
    pool.run("SELECT sched.retry($1, 1)").await;
    pool.run(&retry).await;
    assert_eq!(worker.sync().await, [(array, 3, 2)]);
    assert_eq!(worker.finish_all().await, [(doomed, 0, 1)]);
    pool.assert_consistent().await;
}

async fn tasks_wait_for_corresponding_tasks(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 16})).await;
    let first = pool.submit(json!({"array": [[0, 6, 2]]})).await;
    let gate = pool.submit(json!({})).await;
    worker.sync().await;
    worker.exit((first, 0, 1), 0).await;
    let follower = |id: i64| json!({"array": [[0, 6, 2]], "after_corresponding": [id]});
    let mut spec = follower(first);
    spec["after"] = json!([gate]);
    let second = pool.submit(spec).await;
    let third = pool.submit(follower(second)).await;
    assert_eq!(worker.exit((gate, 0, 1), 0).await, [(second, 0, 1)]);
    assert_eq!(worker.exit((first, 4, 1), 0).await, [(second, 4, 1)]);
    assert_eq!(worker.exit((second, 4, 1), 0).await, [(third, 4, 1)]);
    assert_eq!(worker.exit((first, 2, 1), 1).await, []);
    let states = ["pending", "aborted", "running", "pending"];
    assert_eq!(pool.task_states(third).await, states);
    pool.0.cancel(second).await.unwrap();
    worker.obey().await;
    assert_eq!(worker.finish_all().await, []);
    assert_eq!(pool.state(second).await, "cancelled");
    let states = ["aborted", "aborted", "succeeded", "aborted"];
    assert_eq!(pool.task_states(third).await, states);
    assert_eq!(pool.state(third).await, "aborted");
    pool.assert_consistent().await;
}

async fn a_cancel_reaches_the_followers_of_unstarted_tasks(pool: Pool) {
    let array = pool.submit(json!({"array": [[1, 1000000, 1]]})).await;
    let early = pool.submit(after(array, 500, "end")).await;
    let late = pool.submit(after(array, 900, "success")).await;
    pool.run("SELECT sched.cancel_tasks($1, 1, '[[400, 600, 1]]')")
        .await;
    assert_eq!(pool.count("queue", &format!("job_id = {early}")).await, 1);
    assert_eq!(pool.state(late).await, "pending");
    pool.0.cancel(array).await.unwrap();
    assert_eq!(pool.state(late).await, "aborted");
}

async fn many_followers_are_resolved_in_steps(pool: Pool) {
    pool.run("UPDATE sched.pool SET keep = '0' WHERE pool = $1")
        .await;
    let array = pool.submit(json!({"array": [[1, 200, 1]]})).await;
    pool.submit_many(300, &format!("'{}'", after(array, 1, "end")))
        .await;
    let spec = json!({"array": [[1, 200, 1]], "after_corresponding": [array]});
    let corresponding = pool.submit(spec).await;
    pool.0.cancel(array).await.unwrap();
    assert_eq!(pool.count("queue", "true").await, 256);
    let expired: Option<i64> = pool.0.call("SELECT sched.expire($1)", &[]).await.unwrap();
    assert_eq!(expired, None, "its followers still need its tasks");
    pool.0.notice_lost_workers().await.unwrap();
    assert_eq!(pool.count("queue", "true").await, 300);
    assert_eq!(pool.state(corresponding).await, "aborted");
    assert_eq!(pool.count("task_backlog", "true").await, 0);
    pool.assert_consistent().await;
}

async fn met_dependencies_outlast_their_array(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 16})).await;
    let array = pool.submit(json!({"array": [[1, 1, 1]]})).await;
    worker.sync().await;
    worker.finish_all().await;
    let gate = pool.submit(json!({})).await;
    let mut whole = after(array, 1, "success");
    whole["after"] = json!([gate]);
    let whole = pool.submit(whole).await;
    let each = json!({"array": [[1, 1, 1]], "after_corresponding": [array], "after": [gate]});
    let each = pool.submit(each).await;
    worker.sync().await;
    pool.run("UPDATE sched.pool SET keep = '0' WHERE pool = $1")
        .await;
    let expired: Option<i64> = pool.0.call("SELECT sched.expire($1)", &[]).await.unwrap();
    assert_eq!(expired, Some(array));
    for _ in 0..2 {
        pool.run(&format!("SELECT sched.purge($1, {array})")).await;
    }
    assert_eq!(pool.count("job", &format!("job_id = {array}")).await, 0);
    let started = worker.exit((gate, 0, 1), 0).await;
    assert_eq!(started, [(whole, 0, 1), (each, 1, 1)]);
}

async fn a_requeued_task_still_needs_its_counterpart(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 16})).await;
    let first = pool.submit(json!({"array": [[1, 2, 1]]})).await;
    let spec = json!({"array": [[1, 2, 1]], "after_corresponding": [first]});
    let second = pool.submit(spec).await;
    worker.sync().await;
    worker.exit((first, 2, 1), 1).await;
    assert_eq!(worker.exit((first, 1, 1), 0).await, [(second, 1, 1)]);
    let requeue = |job: i64| format!("SELECT sched.requeue($1, {job}, '[[2, 2, 1]]')");
    pool.run(&requeue(second)).await;
    assert_eq!(worker.sync().await, []);
    assert_eq!(pool.task_states(second).await, ["running", "aborted"]);
    pool.run(&requeue(first)).await;
    pool.run(&requeue(second)).await;
    assert_eq!(worker.sync().await, [(first, 2, 2)]);
    assert_eq!(worker.exit((first, 2, 2), 0).await, [(second, 2, 1)]);
    pool.assert_consistent().await;
}

async fn missing_tasks_are_refused(pool: Pool) {
    pool.submit(json!({"array": [[0, 4, 2]]})).await;
    pool.submit(json!({})).await;
    let corresponding = |last: i64| json!({"array": [[0, last, 2]], "after_corresponding": [1]});
    for (mut spec, problem) in [
        (
            after(1, 3, "end"),
            "P0002 there is no array 1 with a task 3",
        ),
        (
            after(2, 0, "end"),
            "P0002 there is no array 2 with a task 0",
        ),
        (after(9, 0, "end"), "P0002 there is no array 9"),
        (after(1, 0, "start"), "success, failure or end"),
        (json!({"after_tasks": [1]}), "a list of objects"),
        (
            json!({"after_corresponding": [1]}),
            "only the tasks of an array",
        ),
        (corresponding(6), "P0002 there is no array 1 with a task 6"),
        (corresponding(4000), "at most 2000 tasks"),
    ] {
        spec["command"] = json!(["true"]);
        let refusal = pool
            .refusal(&format!("SELECT sched.submit($1, '{spec}')"))
            .await;
        assert!(refusal.contains(problem), "{spec}: {refusal}");
    }
}
