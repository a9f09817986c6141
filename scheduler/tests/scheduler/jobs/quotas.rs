//! Quotas of jobs, and the grants of a sandbox.

use serde_json::json;

use super::{Pool, on_both_engines};

#[tokio::test]
async fn quotas_and_sandboxes_bound_what_a_user_submits() {
    on_both_engines(async |client| {
        a_user_runs_at_most_its_cpus(Pool::new(&client, 1).await).await;
        a_job_beyond_a_quota_is_refused(Pool::new(&client, 2).await).await;
        an_older_worker_cannot_run_a_sandboxed_task(Pool::new(&client, 3).await).await;
    })
    .await;
}

async fn a_user_runs_at_most_its_cpus(pool: Pool) {
    pool.run("SELECT sched.set_quota($1, 'ann', 'cpus', 3)")
        .await;
    let mut worker = pool.worker(json!({"cpus": 8})).await;
    let array = pool
        .submit(json!({"user": "ann", "cpus": 2, "array": [[1, 2]]}))
        .await;
    let gang = pool.submit(json!({"user": "ann", "gang": 2})).await;
    let other = pool.submit(json!({"user": "bob", "cpus": 4})).await;
    assert_eq!(worker.sync().await, [(array, 1, 1), (other, 0, 1)]);
    assert!(pool.why(gang).await.contains("quota cpus of 3; an administrator changes it with `dbos quota set ann --cpus LIMIT --pool 1`"));
    let used = "SELECT used AS v FROM sched.quotas WHERE pool = $1 ORDER BY quota";
    assert_eq!(pool.values(used).await, json!([2, 0, 1]));
    assert_eq!(worker.exit((array, 1, 1), 0).await, [(array, 2, 1)]);
    pool.run("SELECT sched.set_quota($1, 'ann', 'cpus', NULL)")
        .await;
    assert_eq!(worker.sync().await, [(gang, 0, 1), (gang, 1, 1)]);
    assert_eq!(pool.values(used).await, json!([]));
    pool.assert_consistent().await;
}

async fn a_job_beyond_a_quota_is_refused(pool: Pool) {
    pool.run("SELECT sched.set_quota($1, 'ann', q, 1) FROM unnest('{cpus,waiting_jobs,priority}'::text[]) q").await;
    let job = |more: &str| format!(r#"'{{"user": "ann", "command": ["true"] {more}}}'"#);
    let first = pool.submit(json!({"user": "ann", "priority": 1})).await;
    for (more, quota) in [
        (r#", "priority": 2"#, "priority"),
        (r#", "gang": 2"#, "cpus"),
        ("", "waiting_jobs"),
    ] {
        let refusal = pool
            .refusal(&format!("SELECT sched.submit($1, {})", job(more)))
            .await;
        assert!(
            refusal.starts_with(&format!("53400 role \"ann\" has the quota {quota} of 1")),
            "{refusal}"
        );
    }
    let service = format!("SELECT sched.create_service($1, 's', 1, {})", job(""));
    assert!(pool.refusal(&service).await.contains("give it --cpus"));

    // A schedule skips a run, and goes on when there is room.
    pool.run(&format!(
        "SELECT sched.add_schedule($1, 'c', '0 0 1 1 *', 'UTC', {})",
        job("")
    ))
    .await;
    let state = "SELECT concat(error IS NULL, last_job_id, next_at > now()) AS v FROM sched.cron WHERE pool = $1";
    for expected in ["ft", "t2t"] {
        pool.run("UPDATE sched.cron SET next_at = now() WHERE pool = $1")
            .await;
        pool.tick().await;
        assert_eq!(pool.values(state).await, json!([expected]));
        pool.run(&format!("SELECT sched.cancel($1, {first})")).await;
    }
}

async fn an_older_worker_cannot_run_a_sandboxed_task(pool: Pool) {
    for (grants, cause) in [
        (r#"{"allow_read": ["x"]}"#, "absolute"),
        (r#"{"network": true}"#, "unknown key"),
        ("1", "object"),
    ] {
        let submit =
            format!(r#"SELECT sched.submit($1, '{{"command": ["true"], "sandbox": {grants}}}')"#);
        assert!(pool.refusal(&submit).await.contains(cause), "{grants}");
    }
    pool.worker(json!({"cpus": 8})).await;
    for sandbox in [json!(true), json!({"allow_read": ["/x"]}), json!(false)] {
        pool.submit(json!({"sandbox": sandbox})).await;
    }
    let runs = "SELECT spec::jsonb -> 'command' ->> 0 = 'true' AS v FROM sched.sync($1, 1, 0, '[]', false) WHERE spec IS NOT NULL";
    assert_eq!(pool.values(runs).await, json!([false, false, true]));
    pool.run("SELECT sched.set_pool_sandbox($1, '{}')").await;
    assert_eq!(pool.values(runs).await, json!([false, false, false]));
}
