//! The access rules: what each role may do with each object.

use testkit::sql::{connect, query};
use testkit::{Engine, engines};
use tokio_postgres::{Client, SimpleQueryMessage};

const ROLES: &str = "CREATE USER adm SUPERUSER; CREATE USER ann; CREATE USER cy; CREATE USER bob; \
    CREATE USER wrk IN ROLE dbos_worker; \
    CREATE USER rw IN ROLE pg_read_all_data, pg_write_all_data; \
    INSERT INTO sched.pool (pool, lease_s) VALUES (0, 3600); SELECT sched_submit(0, 1, 'true')";

/// Job 1 runs and has output, job 2 waits, and job 3 is cancelled.
const OBJECTS: [(&str, &str); 11] = [
    ("wrk", r#"sched.join(0, '{"cpus": 1, "memory": 1}')"#),
    (
        "ann",
        r#"sched.submit(0, '{"command": ["a"], "environment": {"A": "1"}, "user": "adm"}')"#,
    ),
    ("ann", r#"sched.submit(0, '{"command": ["b"]}')"#),
    ("ann", r#"sched.submit(0, '{"command": ["c"]}')"#),
    ("ann", "sched.cancel(0, 3)"),
    ("ann", "sched.share(0, 1, 'cy')"),
    (
        "ann",
        r#"sched.create_service(0, 'web', 1, '{"command": ["d"], "user": "adm"}')"#,
    ),
    (
        "ann",
        r#"sched.update_service(0, 'web', '{"user": "adm"}')"#,
    ),
    (
        "ann",
        r#"sched.add_schedule(0, 'night', '@yearly', 'UTC', '{"command": ["e"], "user": "adm"}')"#,
    ),
    ("wrk", "sched.add_output_reader(1, 0, 'ann')"),
    (
        "wrk",
        "sched.append_output(1, 0, 0, 1, 0, '{stdout}', '{a}', 99)",
    ),
];

async fn login(engine: &Engine, role: &str) -> Client {
    let target = engine.target.to_string();
    let (_, address) = target.split_once('@').unwrap();
    connect(&format!("postgres://{role}@{address}")).await
}

/// The statement's letter in access.txt. Its changes are undone.
async fn outcome(client: &Client, sql: &str) -> String {
    query(client, "BEGIN").await;
    let result = client.simple_query(sql).await;
    query(client, "ROLLBACK").await;
    match result.as_deref() {
        Ok([.., SimpleQueryMessage::CommandComplete(0)]) => "0".into(),
        Ok(_) => "y".into(),
        Err(error) if error.code().is_some_and(|code| code.code() == "42501") => "x".into(),
        Err(error) => format!("({error:?})"),
    }
}

#[tokio::test]
async fn each_role_may_do_only_what_the_permission_table_says() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        scheduler::install_missing(&client).await.unwrap();
        assert!(scheduler::install_access(&client).await.unwrap());
        client.script(ROLES).await.unwrap();
        for (role, call) in OBJECTS {
            query(&login(&engine, role).await, &format!("SELECT {call}")).await;
        }
        // The rules outlast both kinds of reinstallation.
        scheduler::SERVICE.install(&client).await.unwrap();
        assert!(scheduler::install_access(&client).await.unwrap());
        scheduler::install(&client).await.unwrap();
        assert!(!scheduler::install_access(&client).await.unwrap());
        a_hook_without_its_rule_refuses(&engine).await;
        let mut clients = Vec::new();
        for role in ["adm", "ann", "cy", "bob", "wrk", "rw"] {
            clients.push(login(&engine, role).await);
        }
        let strangers = "SELECT count(*) FROM sched.job WHERE owner IS DISTINCT FROM 'ann'";
        assert_eq!(query(&clients[0], strangers).await, "0");
        let mut wrong = Vec::new();
        for line in include_str!("access.txt")
            .lines()
            .filter(|l| !l.starts_with('#'))
        {
            let (expected, sql) = line.split_once(' ').unwrap();
            let mut found = String::new();
            for client in &clients {
                found += &outcome(client, sql).await;
            }
            wrong.extend((found != expected).then(|| format!("{found}, not {line}")));
        }
        assert!(
            wrong.is_empty(),
            "on {}:\n{}",
            engine.name,
            wrong.join("\n")
        );
        a_quota_follows_its_role(&engine, &clients[0]).await;
    }
}

/// The service's installer creates a missing hook without its rule, below a SECURITY DEFINER gate.
async fn a_hook_without_its_rule_refuses(engine: &Engine) {
    let admin = engine.client().await.unwrap();
    let ann = login(engine, "ann").await;
    let bob = login(engine, "bob").await;
    for (hook, call) in [
        ("authorize", "cancel(0, 1)"),
        ("authorize_new", r#"submit(0, '{"command": ["a"]}')"#),
        ("authorize_service", "scale_service(0, 'web', 2)"),
        ("authorize_schedule", "remove_schedule(0, 'night')"),
    ] {
        let removal = format!("DROP FUNCTION sched.{hook}");
        admin.script(&removal).await.unwrap();
        assert!(scheduler::SERVICE.migrate(&admin).await.unwrap());
        let sql = format!("SELECT sched.{call}");
        assert_eq!(outcome(&bob, &sql).await, "x", "{hook}");
        assert!(scheduler::install_access(&admin).await.unwrap(), "{hook}");
        assert_eq!(outcome(&ann, &sql).await, "y", "{hook}");
    }
}

async fn a_quota_follows_its_role(engine: &Engine, admin: &Client) {
    for sql in [
        "CREATE USER dee",
        "SELECT sched.set_quota(0, 'dee', 'priority', 1)",
        "ALTER ROLE dee RENAME TO eve",
        "CREATE USER dee",
    ] {
        query(admin, sql).await;
    }
    let urgent = r#"SELECT sched.submit(0, '{"command": ["a"], "priority": 2}')"#;
    let eve = login(engine, "eve").await;
    assert!(outcome(&eve, urgent).await.contains("quota priority of 1"));
    assert_eq!(outcome(&login(engine, "dee").await, urgent).await, "y");
    let listed = "SELECT string_agg(role_name || limit_value, ' ' ORDER BY role_name) \
                  FROM sched.quotas WHERE quota = 'priority'";
    assert_eq!(query(&eve, listed).await, "eve1");
    query(admin, "SELECT sched.set_quota(0, 'dee', 'priority', 5)").await;
    assert_eq!(query(admin, listed).await, "dee5 eve1");
    query(admin, "DROP ROLE dee").await;
    assert_eq!(query(admin, listed).await, "eve1");
}
