//! What becomes of a role's jobs when the role is replaced or locked out.

use testkit::sql::{connect, query, state};
use testkit::{Engine, engines};
use tokio_postgres::Client;

const SETUP: &str = "CREATE USER ann; CREATE USER cy; CREATE ROLE team; GRANT team TO cy; \
    INSERT INTO sched.pool (pool, lease_s) VALUES (0, 3600); \
    SELECT sched.set_unix_user(r, 'nobody') FROM unnest(ARRAY['ann', 'cy', 'team']) r; \
    SELECT sched.join(0, '{\"cpus\": 9, \"memory\": 1}')";
const JOB: &str = r#"'{"command": ["a"], "environment": {"A": "1"}}'"#;
const VISIBLE: &str = "SELECT concat_ws(' ', (SELECT count(*) FROM sched.environment), \
    (SELECT count(*) FROM sched.output), (SELECT count(*) FROM sched.cron), \
    (SELECT count(*) FROM sched.service_version))";

#[tokio::test]
async fn a_role_gets_nothing_by_its_name_or_after_its_lockout() {
    for engine in engines() {
        let engine = engine.unwrap();
        println!("on {}", engine.name);
        let client = engine.client().await.unwrap();
        scheduler::install_missing(&client).await.unwrap();
        scheduler::install_access(&client).await.unwrap();
        client.script(SETUP).await.unwrap();
        let admin = connect(&engine.target.to_string()).await;
        nologin_locks_a_user_out(&engine, &admin).await;
        a_new_role_inherits_nothing(&engine, &admin).await;
    }
}

async fn login(engine: &Engine, role: &str) -> Client {
    let target = engine.target.to_string();
    let (_, address) = target.split_once('@').unwrap();
    connect(&format!("postgres://{role}@{address}")).await
}

/// Leaves job 1 of cy and job 2 of the group role.
async fn nologin_locks_a_user_out(engine: &Engine, admin: &Client) {
    let cy = login(engine, "cy").await;
    let submit = format!("SELECT sched.submit(0, {JOB})");
    for sql in [submit.as_str(), "SET ROLE team", submit.as_str()] {
        query(&cy, sql).await;
    }
    let verifier = postgres_protocol::password::scram_sha_256(b"secret");
    let open = |job| format!("SELECT sched.open_login(0, 1, {job}, '{verifier}')");
    let owner = |job| format!("SELECT unix_user FROM sched.task_owner(0, {job})");
    let task_login = query(admin, &open(1)).await;
    let enabled = format!("SELECT rolcanlogin FROM pg_roles WHERE rolname = '{task_login}'");
    let align = "SELECT sched.align_logins()";

    query(admin, "ALTER ROLE cy NOLOGIN").await;
    assert_eq!(state(admin, &owner(1)).await, "42501");
    assert_eq!(state(admin, &open(1)).await, "42501");
    assert_eq!(query(admin, align).await, "t");
    assert_eq!(query(admin, &enabled).await, "f");
    assert_eq!(query(admin, &owner(2)).await, "nobody");
    query(admin, &open(2)).await;
    assert_eq!(query(admin, align).await, "f");

    query(admin, "ALTER ROLE cy LOGIN").await;
    assert_eq!(query(admin, &owner(1)).await, "nobody");
    assert_eq!(query(admin, align).await, "t");
    assert_eq!(query(admin, &enabled).await, "t");
}

async fn a_new_role_inherits_nothing(engine: &Engine, admin: &Client) {
    let ann = login(engine, "ann").await;
    for call in [
        format!("submit(0, {JOB})"),
        format!("create_service(0, 'web', 0, {JOB})"),
        format!("add_schedule(0, 'night', '@yearly', 'UTC', {JOB})"),
    ] {
        query(&ann, &format!("SELECT sched.{call}")).await;
    }
    for call in [
        "share(0, 1, 'ann')",
        "append_output(1, 0, 0, 1, 0, '{stdout}', '{a}', 99)",
        "add_output_reader(3, 0, 'ann')",
        "append_output(3, 0, 0, 1, 0, '{stdout}', '{a}', 99)",
    ] {
        query(admin, &format!("SELECT sched.{call}")).await;
    }
    assert_eq!(query(&ann, VISIBLE).await, "1 2 1 1");
    drop(ann);

    // The service and the schedule create jobs 4 and 5 after the name has passed to a new role.
    for sql in [
        "DROP ROLE ann",
        "CREATE USER ann",
        "SELECT sched.update_service(0, 'web', '{}')",
        "SELECT sched.scale_service(0, 'web', 1)",
        "UPDATE sched.cron SET next_at = now() WHERE pool = 0",
        "UPDATE sched.pool SET next_tick = '-infinity' WHERE pool = 0",
        "SELECT sched.tick(0)",
    ] {
        query(admin, sql).await;
    }
    let ann = login(engine, "ann").await;
    assert_eq!(query(&ann, VISIBLE).await, "0 0 0 0");
    for call in [
        "cancel(0, 3)",
        "remove_service(0, 'web')",
        "service_versions(0, 'web')",
        "remove_schedule(0, 'night')",
    ] {
        let sql = format!("SELECT * FROM sched.{call}");
        assert_eq!(state(&ann, &sql).await, "42501", "{call}");
    }
    let owner =
        |job| format!("SELECT concat(role_exists, unix_user) FROM sched.task_owner(0, {job})");
    for job in 3..=5 {
        assert_eq!(query(admin, &owner(job)).await, "f", "job {job}");
    }
    query(&ann, &format!("SELECT sched.submit(0, {JOB})")).await;
    assert_eq!(query(&ann, VISIBLE).await, "1 0 0 0");
    assert_eq!(query(admin, &owner(6)).await, "t");
}
