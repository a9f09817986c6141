//! S4: an open transaction that has called a user's procedure holds nobody up.

use std::time::Duration;

use dbos_client::ServerKind;
use serde_json::json;
use testkit::sql::{connect, query, state};
use testkit::{Engine, engines};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls};

use super::{Pool, event};

const JOB: &str = r#"'{"command": ["true"]}'"#;

#[tokio::test]
async fn an_open_transaction_holds_up_no_other_call() {
    for engine in engines() {
        let engine = engine.unwrap();
        println!("on {}", engine.name);
        let client = engine.client().await.unwrap();
        scheduler::install_missing(&client).await.unwrap();
        let session = async || session(&engine, client.kind()).await;
        let (one, two) = (session().await, session().await);
        submissions_go_side_by_side(Pool::new(&client, 1).await, &one, &two).await;
        other_procedures_take_effect_at_the_commit(Pool::new(&client, 2).await, &one).await;
        a_lease_outlasts_a_locked_pool(Pool::new(&client, 3).await, &one).await;
        the_two_sources_of_ids_follow_each_other(Pool::new(&client, 4).await, &one).await;
        if client.kind() == ServerKind::KernelDb {
            a_long_implicit_submission_holds_nobody_up(Pool::new(&client, 5).await, &one).await;
            assert_single_partition(&one).await;
            scheduler::install_access(&client).await.unwrap();
            assert_single_partition(&one).await;
        }
    }
}

async fn session(engine: &Engine, kind: ServerKind) -> Client {
    let session = connect(&engine.target.to_string()).await;
    if kind != ServerKind::KernelDb {
        query(&session, "SET dbos.in_explicit_transaction = on").await;
    }
    session
}

async fn assert_single_partition(session: &Client) {
    let sql = "SELECT count(partition_parameter) FROM dbos.functions \
               WHERE function_name ~ '^(sched[.])?(submit|cancel|retry|sync|renew|await_orders)$'";
    assert_eq!(query(session, sql).await, "6");
}

async fn submit(session: &Client, pool: i32, spec: &str) -> i64 {
    let sql = format!("SELECT sched.submit({pool}, {spec})");
    query(session, &sql).await.parse().unwrap()
}

async fn submissions_go_side_by_side(pool: Pool, one: &Client, two: &Client) {
    let mut worker = pool.worker(json!({"cpus": 4})).await;
    let running = pool.submit(json!({})).await;
    // The snapshots are older than all that follows.
    for session in [one, two] {
        query(session, "BEGIN ISOLATION LEVEL SERIALIZABLE").await;
        query(session, "SELECT count(*) FROM task").await;
    }
    assert_eq!(worker.sync().await, [(running, 0, 1)]);
    let after = format!(r#"'{{"command": ["true"], "after": [{running}]}}'"#);
    let first = submit(one, 1, &after).await;
    let second = submit(two, 1, JOB).await;
    let outside = pool.submit(json!({})).await;
    assert_eq!(worker.exit((running, 0, 1), 0).await, [(outside, 0, 1)]);
    query(two, "COMMIT").await;
    let is_woken = format!("SELECT sched.await_orders($1, {}, 99, 0) AS v", worker.id);
    assert_eq!(pool.values(&is_woken).await, json!([true]));
    assert_eq!(worker.sync().await, [(second, 0, 1)]);
    query(one, "COMMIT").await;
    assert_eq!(worker.sync().await, [(first, 0, 1)]);
    assert_eq!(pool.submit(json!({})).await, second + 1);

    query(one, "BEGIN").await;
    let undone = submit(one, 1, JOB).await;
    let invalid = r#"SELECT sched.submit(1, '{"command": []}')"#;
    assert_eq!(state(one, invalid).await, "22023");
    query(one, "ROLLBACK").await;
    let wait = format!("SELECT sched.wait($1, {undone}, 0)");
    assert!(pool.refusal(&wait).await.starts_with("P0002"));
    pool.assert_consistent().await;
}

async fn a_long_implicit_submission_holds_nobody_up(pool: Pool, session: &Client) {
    let mut worker = pool.worker(json!({"cpus": 9})).await;
    let asleep = "SELECT count(*) AS v FROM pg_locks WHERE $1::int4 = 5 AND locktype = 'advisory'";
    let then_sleep = "pg_advisory_xact_lock(5), pg_sleep(600)";
    for sql in [
        format!("DO $$ BEGIN PERFORM sched.submit(5, {JOB}), {then_sleep}; END $$"),
        format!("SELECT sched.submit(5, {JOB}); SELECT {then_sleep}"),
        format!("SELECT sched.submit(5, {JOB}), {then_sleep}"),
    ] {
        let meanwhile = async {
            while pool.values(asleep).await != json!([1]) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            let other = pool.submit(json!({})).await;
            assert_eq!(worker.sync().await, [(other, 0, 1)]);
            worker.exit((other, 0, 1), 0).await;
            session.cancel_token().cancel_query(NoTls).await.unwrap();
        };
        let (ended, ()) = tokio::join!(session.batch_execute(&sql), meanwhile);
        assert_eq!(ended.unwrap_err().code(), Some(&SqlState::QUERY_CANCELED));
        while pool.values(asleep).await != json!([0]) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    let sql = format!("SELECT sched.submit(5, {JOB}) FROM pg_sleep(0.01)");
    let job = query(session, &sql).await.parse().unwrap();
    assert_eq!(worker.sync().await, [(job, 0, 1)]);
    pool.assert_consistent().await;
}

async fn other_procedures_take_effect_at_the_commit(pool: Pool, session: &Client) {
    let mut worker = pool.worker(json!({"cpus": 9})).await;
    let [failed, doomed, ending] = [1, 2, 3];
    for _ in 0..3 {
        pool.submit(json!({})).await;
    }
    for name in ["kept", "gone"] {
        pool.run(&format!(
            "SELECT sched.create_service($1, '{name}', 1, {JOB})"
        ))
        .await;
        pool.run(&format!(
            "SELECT sched.add_schedule($1, '{name}', '@yearly', 'UTC', {JOB})"
        ))
        .await;
    }
    worker.exit((failed, 0, 1), 1).await;
    pool.run("UPDATE sched.cron SET next_at = now() WHERE pool = $1 AND name = 'gone'")
        .await;
    query(session, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    for call in [
        "remove_schedule(2, 'gone')".to_owned(),
        "pause_schedule(2, 'kept', true)".to_owned(),
        format!("add_schedule(2, 'new', '@yearly', 'UTC', {JOB})"),
        format!("retry(2, {failed})"),
        format!("cancel(2, {doomed})"),
        format!("cancel(2, sched.submit(2, {JOB}))"),
        format!("create_service(2, 'new', 1, {JOB})"),
        format!("update_service(2, 'kept', {JOB})"),
        "roll_back_service(2, 'kept', NULL)".to_owned(),
        "scale_service(2, 'kept', 2)".to_owned(),
        "remove_service(2, 'gone')".to_owned(),
        "tick(2)".to_owned(),
    ] {
        query(session, &format!("SELECT sched.{call}")).await;
    }
    let healthy = [4, 5].map(|job| event((job, 0, 1), json!({"healthy": true})));
    worker.report(json!(healthy)).await.unwrap();
    pool.tick().await;
    worker.exit((ending, 0, 1), 0).await;
    assert_eq!(pool.state(ending).await, "succeeded");
    let other = pool.submit(json!({})).await;
    assert!(pool.0.cancel(other).await.unwrap());
    worker.obey().await;
    assert_eq!(pool.state(other).await, "cancelled");
    assert_eq!(pool.state(doomed).await, "running");

    query(session, "COMMIT").await;
    pool.tick().await;
    worker.obey().await;
    pool.tick().await;
    let running =
        "SELECT name AS v FROM sched.job WHERE pool = $1 AND state = 'running' ORDER BY 1";
    let expected = json!(["kept-0", "kept-1", "new-0", "true"]);
    assert_eq!(pool.values(running).await, expected);
    assert_eq!(pool.state(failed).await, "running");
    let due = "SELECT name AS v FROM sched.cron WHERE pool = $1 AND next_at IS NOT NULL";
    assert_eq!(pool.values(due).await, json!(["new"]));
    pool.assert_consistent().await;
}

async fn a_lease_outlasts_a_locked_pool(pool: Pool, session: &Client) {
    let mut worker = pool.worker(json!({"cpus": 1})).await;
    let job = pool.submit(json!({})).await;
    query(session, "BEGIN").await;
    query(
        session,
        "UPDATE sched.pool SET keep = '1 day' WHERE pool = 3",
    )
    .await;
    let expire = "UPDATE sched.worker SET lease_until = now() - interval '1 s' WHERE pool = 3";
    query(session, expire).await;
    let renew = format!("SELECT sched.renew($1, {})", worker.id);
    assert_eq!(pool.0.call::<f64>(&renew, &[]).await.unwrap(), 3600.0);
    query(session, "COMMIT").await;
    pool.tick().await;
    assert_eq!(worker.sync().await, [(job, 0, 1)]);

    pool.run("UPDATE sched.lease SET lease_until = '-infinity' WHERE pool = $1")
        .await;
    pool.lose(&worker).await;
    assert!(pool.refusal(&renew).await.starts_with("P0002"));
}

async fn the_two_sources_of_ids_follow_each_other(pool: Pool, session: &Client) {
    pool.run("UPDATE sched.pool SET last_job_id = 49999 WHERE pool = $1")
        .await;
    assert_eq!(pool.submit(json!({})).await, 50_001);
    pool.run("SELECT sched.advance_reserved_ids($1)").await;
    query(session, "BEGIN").await;
    assert_eq!(submit(session, 4, JOB).await, 51_000);
    query(session, "SELECT sched.cancel(4, 50001); COMMIT").await;
    // No worker runs, so a client applies the requests.
    pool.0.notice_lost_workers().await.unwrap();
    assert_eq!(pool.state(50_001).await, "cancelled");
    assert_eq!(pool.submit(json!({})).await, 51_001);
}
