//! States of jobs and tasks: arrays, graphs, gangs, retries, cancellation, loss and expiry.

use std::time::Duration;

use serde_json::json;

use super::{Pool, on_both_engines};

#[tokio::test]
async fn arrays_graphs_and_dependencies() {
    on_both_engines(async |client| {
        an_array_is_throttled_and_retried(Pool::new(&client, 1).await).await;
        a_failure_aborts_what_follows_it(Pool::new(&client, 2).await).await;
        a_cancelled_task_holds_its_resources_until_it_ends(Pool::new(&client, 3).await).await;
        a_job_waits_for_its_start_time(Pool::new(&client, 4).await).await;
        invalid_jobs_are_refused(Pool::new(&client, 5).await).await;
    })
    .await;
}

#[tokio::test]
async fn lost_workers_output_and_expiry() {
    on_both_engines(async |client| {
        a_gang_starts_and_restarts_as_a_whole(Pool::new(&client, 1).await).await;
        only_the_task_that_kills_its_workers_fails(Pool::new(&client, 2).await).await;
        output_is_bounded_and_expires_with_its_job(Pool::new(&client, 3).await).await;
        a_stored_id_is_used_again_after_its_job(Pool::new(&client, 5).await).await;
    })
    .await;
}

async fn a_stored_id_is_used_again_after_its_job(pool: Pool) {
    let waiting = pool.submit(json!({})).await;
    let ended = pool.submit(json!({})).await;
    pool.0.cancel(ended).await.unwrap();
    pool.run("UPDATE sched.pool SET slurm_cursor = 0 WHERE pool = $1")
        .await;
    let new = pool.submit(json!({})).await;
    assert_eq!(pool.0.slurm_id(waiting).await, 1_526_000_001);
    assert_eq!(pool.0.slurm_id(new).await, 1_526_000_002);
    assert_eq!(pool.0.slurm_id(ended).await, 5_000_000_002);
}

async fn an_array_is_throttled_and_retried(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 8})).await;
    let spec = json!({"array": [[1, 2, 1], [10, 35, 10]], "throttle": 2, "retries": 1});
    let job = pool.submit(spec).await;
    assert_eq!(worker.sync().await, [(1, 1, 1), (1, 2, 1)]);
    assert!(pool.why(job).await.contains("limit of 2 tasks"));
    assert_eq!(worker.exit((1, 2, 1), 7).await, [(1, 2, 2)]);
    // A repeated report changes nothing.
    assert_eq!(worker.exit((1, 2, 1), 0).await, []);
    assert_eq!(worker.exit((1, 2, 2), 9).await, [(1, 10, 1)]);
    let one = pool.0.describe(job, Some(30), 10).await.unwrap();
    assert_eq!(one["tasks"][0]["state"], "pending");
    assert_eq!(
        pool.0.describe(job, Some(25), 10).await.unwrap()["tasks"],
        json!([])
    );
    assert_eq!(worker.finish_all().await, [(1, 20, 1), (1, 30, 1)]);
    worker.finish_all().await;
    assert_eq!(pool.state(job).await, "failed");
    let failure = "SELECT ARRAY[task_index, exit_code] AS v FROM sched.first_failure($1, 1)";
    assert_eq!(pool.values(failure).await, json!([[2, 9]]));
    assert_eq!(pool.0.retry(job).await.unwrap(), 1);
    assert_eq!(worker.sync().await, [(1, 2, 3)]);
    worker.finish_all().await;
    assert_eq!(pool.state(job).await, "succeeded");
    pool.assert_consistent().await;
}

async fn a_failure_aborts_what_follows_it(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 8})).await;
    let tasks = json!([{"name": "a"}, {"name": "b"}, {"name": "c", "after": ["a", "b"]},
                       {"name": "d", "after": ["c"]}, {"name": "e", "after": ["b"]}]);
    let graph = pool.submit(json!({"tasks": tasks})).await;
    let second = pool.submit(json!({"after": [graph]})).await;
    let third = pool.submit(json!({"after": [second]})).await;
    assert_eq!(pool.why(second).await, "runs after job 1, which is running");
    assert_eq!(
        pool.why(graph).await,
        r#""c" runs after "a" (running), "b" (running)"#
    );
    assert_eq!(worker.sync().await, [(1, 0, 1), (1, 1, 1)]);
    assert_eq!(worker.exit((1, 0, 1), 1).await, []);
    assert_eq!(worker.finish_all().await, [(1, 4, 1)]);
    worker.finish_all().await;
    let states = ["failed", "succeeded", "aborted", "aborted", "succeeded"];
    assert_eq!(pool.task_states(graph).await, states);
    assert_eq!(pool.state(third).await, "aborted");
    let late = pool.submit(json!({"after": [graph]})).await;
    assert_eq!(pool.state(late).await, "aborted");
    assert!(
        pool.refusal("SELECT sched.retry($1, 2)")
            .await
            .starts_with("55000")
    );

    assert_eq!(pool.0.retry(graph).await.unwrap(), 3);
    pool.0.retry(second).await.unwrap();
    assert_eq!(worker.sync().await, [(1, 0, 2)]);
    for next in [(1, 2, 1), (1, 3, 1), (2, 0, 1)] {
        assert_eq!(worker.finish_all().await, [next]);
    }
    pool.assert_consistent().await;
}

async fn a_cancelled_task_holds_its_resources_until_it_ends(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    let array = pool.submit(json!({"array": [[1, 50, 1]]})).await;
    let follower = pool.submit(json!({"after": [array]})).await;
    let other = pool.submit(json!({})).await;
    assert_eq!(worker.sync().await, [(array, 1, 1)]);
    assert!(pool.0.cancel(array).await.unwrap());
    assert_eq!(worker.sync().await, []);
    assert_eq!(pool.state(array).await, "running");
    assert_eq!(worker.obey().await, [(other, 0, 1)]);
    assert_eq!(pool.state(array).await, "cancelled");
    assert_eq!(pool.state(follower).await, "aborted");
    assert!(!pool.0.cancel(array).await.unwrap());
    assert_eq!(
        pool.refusal("SELECT sched.cancel($1, 99)").await,
        "P0002 there is no job 99"
    );
    pool.assert_consistent().await;
}

async fn a_job_waits_for_its_start_time(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    let job = pool.submit(json!({"at": "2999-01-01T00:00:00Z"})).await;
    assert_eq!(worker.sync().await, []);
    assert!(pool.why(job).await.starts_with("starts at 299"));
    pool.run("UPDATE sched.queue SET queued_at = now() WHERE pool = $1")
        .await;
    pool.tick().await;
    assert_eq!(worker.sync().await, [(job, 0, 1)]);
}

async fn invalid_jobs_are_refused(pool: Pool) {
    for (spec, expected) in [
        (json!({"command": []}), "the command is empty"),
        (json!({"command": "echo"}), "a list of words"),
        (json!({"command": ["a"], "cpu": 1}), "unknown key \"cpu\""),
        (json!({"command": ["a"], "cpus": 0}), "cpus must be"),
        (json!({"command": ["a"], "gang": 257}), "256 members"),
        (json!({"command": ["a"], "resources": {"gpu": -1}}), "gpu=1"),
        (
            json!({"command": ["a"], "array": [[0, 10_000_000, 1]]}),
            "at most 10000000",
        ),
        (
            json!({"command": ["a".repeat(5000)], "tasks": vec![json!({}); 2000]}),
            "at most 8 MiB",
        ),
        (json!({"command": ["a"], "after": [1]}), "there is no job 1"),
        (
            json!({"command": ["a"], "tasks": [{"name": "x", "after": ["x"]}]}),
            "not an earlier task",
        ),
    ] {
        let error = pool.0.submit(&spec).await.unwrap_err();
        assert!(error.message().contains(expected), "{spec}: {error}");
    }
    assert_eq!(pool.submit(json!({})).await, 1, "a refusal uses no id");
}

async fn a_gang_starts_and_restarts_as_a_whole(pool: Pool) {
    let mut first = pool.worker(json!({"cpus": 2})).await;
    let gang = pool.submit(json!({"gang": 3})).await;
    let warning = pool.0.warning(gang).await.unwrap().unwrap();
    assert_eq!(
        warning,
        "the gang has 3 members, but the workers hold only 2"
    );
    assert_eq!(first.sync().await, []);
    let mut second = pool.worker(json!({"cpus": 1})).await;
    assert_eq!(second.sync().await.len() + first.sync().await.len(), 3);
    let peers = "SELECT count(DISTINCT peers) || '/' || count(DISTINCT port) AS v \
                 FROM sched.running WHERE pool = $1";
    assert_eq!(pool.values(peers).await, json!(["1/3"]));

    // A member notices the death of its peer long before the pool does.
    first.exit(first.running[0], 1).await;
    pool.lose(&second).await;
    let error = second.report(json!([])).await.unwrap_err();
    assert_eq!(error.sqlstate(), Some("P0002"));
    let mut third = pool.worker(json!({"cpus": 3})).await;
    assert_eq!(third.sync().await, [], "a member is still running");
    let mut again = first.obey().await;
    again.extend(third.sync().await);
    again.sort();
    assert_eq!(again, [(1, 0, 2), (1, 1, 2), (1, 2, 2)]);

    let member = third.running[0];
    third.exit(member, 1).await;
    third.obey().await;
    first.obey().await;
    assert_eq!(pool.state(gang).await, "failed");
    pool.assert_consistent().await;
}

async fn only_the_task_that_kills_its_workers_fails(pool: Pool) {
    let (culprit, bystander) = (pool.submit(json!({})).await, pool.submit(json!({})).await);
    let once = pool.submit(json!({"requeue": false})).await;
    for _ in 0..4 {
        let mut worker = pool.worker(json!({"cpus": 4})).await;
        assert!(
            worker
                .sync()
                .await
                .iter()
                .any(|attempt| attempt.0 == culprit)
        );
        pool.lose(&worker).await;
    }
    assert_eq!(pool.state(culprit).await, "failed");
    assert_eq!(pool.state(once).await, "failed");
    let mut worker = pool.worker(json!({"cpus": 4})).await;
    assert_eq!(worker.sync().await, [(bystander, 0, 3)]);
    let lost = "SELECT count(*) AS v FROM sched.worker_list WHERE pool = $1 AND state = 'lost'";
    assert_eq!(pool.values(lost).await, json!([4]));
    pool.assert_consistent().await;
}

async fn output_is_bounded_and_expires_with_its_job(pool: Pool) {
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    let job = pool
        .submit(json!({"environment": {"TOKEN": "secret"}}))
        .await;
    worker.sync().await;
    for chunk in [0, 0, 2] {
        let data = format!("ARRAY['{chunk}abc'::bytea, '{chunk}def']");
        let arguments = format!("1, $1, 0, 1, {chunk}, '{{stdout,stderr}}', {data}, 12");
        pool.run(&format!("SELECT sched.append_output({arguments})"))
            .await;
    }
    let chunks = pool
        .0
        .read_output(job, None, 0, Duration::ZERO)
        .await
        .unwrap();
    let data: Vec<&[u8]> = chunks.iter().map(|chunk| &chunk.data[..]).collect();
    assert_eq!(data, [b"0def", b"2abc", b"2def"]);
    let described = pool.0.describe(job, None, 10).await.unwrap();
    assert!(!described.to_string().contains("secret"));
    worker.finish_all().await;

    let expire = async || {
        pool.0
            .call::<Option<i64>>("SELECT sched.expire($1)", &[])
            .await
    };
    assert_eq!(expire().await.unwrap(), None);
    pool.run("UPDATE sched.pool SET keep = '0 seconds' WHERE pool = $1")
        .await;
    assert_eq!(expire().await.unwrap(), Some(job));
    for purge in [
        "SELECT sched.purge_output(1, $1)",
        "SELECT sched.purge($1, 1)",
    ] {
        while pool.0.call(purge, &[]).await.unwrap() {}
    }
    for table in [
        "job",
        "task",
        "attempt",
        "launch",
        "environment",
        "output",
        "output_size",
    ] {
        let count = format!("SELECT count(*) AS v FROM sched.{table} WHERE pool = $1");
        assert_eq!(pool.values(&count).await, json!([0]), "{table}");
    }
}
