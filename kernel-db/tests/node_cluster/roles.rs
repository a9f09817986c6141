//! Privileges and policies on every execution path of a cluster, and the audit table.
//! `differential/access.rs` compares the rules themselves with PostgreSQL.

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{Cluster, eventually, query, stamp, state};
use crate::users::{connect_as, try_connect_as};

const SCHEMA: &str = "
    CREATE USER ann; CREATE USER bob; CREATE USER watcher IN ROLE pg_monitor; CREATE ROLE team;
    CREATE TABLE note (k int PRIMARY KEY, who text);
    INSERT INTO note SELECT g, CASE WHEN g % 4 = 0 THEN 'ann' ELSE 'bob' END
        FROM generate_series(1, 400) g;
    ALTER TABLE note ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON note USING (who = current_user);
    GRANT SELECT, UPDATE ON note TO ann, bob;
    CREATE FUNCTION touch(key int) RETURNS int8 LANGUAGE sql AS $$
        WITH done AS (UPDATE note SET who = who WHERE k = key RETURNING 1) SELECT count(*) FROM done $$";

async fn started() -> (Cluster, Client) {
    let cluster = Cluster::steady(3, 2, 3, Durability::Memory);
    let admin = cluster.connect(1).await;
    cluster.ready(&admin).await;
    admin.batch_execute(SCHEMA).await.unwrap();
    (cluster, admin)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn policies_and_revoke_hold_on_every_path_of_every_node() {
    let (cluster, admin) = started().await;
    let then = stamp(&admin).await;
    let past = format!("SELECT count(*) FROM note AS OF SYSTEM TIME {then}");
    let reads = [
        ("SELECT count(*) FROM note", "100"),
        ("SELECT max(k) FROM note WHERE k < 400", "396"),
        (
            "SELECT count(*) FROM note a JOIN note b USING (who)",
            "10000",
        ),
        ("SELECT count(*) FROM note WHERE k = 1", "0"),
        ("SELECT touch(1) || '/' || touch(4)", "0/1"),
        (&past, "100"),
    ];
    let mut clients = Vec::new();
    for node in 1..=3 {
        let ann = connect_as(&cluster, node, "ann").await;
        for (sql, wanted) in reads {
            assert_eq!(query(&ann, sql).await, wanted, "{sql}");
        }
        let call = ann.prepare("SELECT touch($1)").await.unwrap();
        for (key, rows) in [(1, 0_i64), (2, 0), (4, 1), (8, 1)] {
            assert_eq!(
                ann.query_one(&call, &[&key])
                    .await
                    .unwrap()
                    .get::<_, i64>(0),
                rows
            );
        }
        clients.push((ann, call));
    }
    let in_past = connect_as(&cluster, 2, "ann").await;
    query(&in_past, &format!("SET dbos.as_of = '{then}'")).await;
    assert_eq!(query(&in_past, reads[0].0).await, "100");
    let in_block = connect_as(&cluster, 3, "ann").await;
    query(&in_block, "BEGIN; SELECT touch(12)").await;

    query(&admin, "REVOKE ALL ON note FROM ann").await;
    for (ann, call) in &clients {
        for (sql, _) in reads {
            assert_eq!(state(ann, sql).await, "42501", "{sql}");
        }
        let error = ann.query_one(call, &[&4]).await.unwrap_err();
        assert_eq!(error.code().unwrap().code(), "42501");
    }
    assert_eq!(state(&in_past, reads[0].0).await, "42501");
    assert_eq!(state(&in_block, "SELECT touch(16)").await, "42501");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_connection_has_no_more_than_its_role() {
    let (cluster, admin) = started().await;
    let refusal = try_connect_as(&cluster, 2, "team").await.unwrap_err();
    assert_eq!(refusal.code().unwrap().code(), "28000");

    for option in ["role", "session_authorization"] {
        let user = format!("ann options='-c {option}=dbos'");
        let forged = try_connect_as(&cluster, 2, &user).await.unwrap_err();
        assert_eq!(forged.code().unwrap().code(), "42501");
    }
    let ann = connect_as(&cluster, 2, "ann").await;
    let bob = connect_as(&cluster, 3, "bob").await;
    assert_eq!(query(&ann, "SHOW is_superuser").await, "off");
    assert_eq!(state(&ann, "SET SESSION AUTHORIZATION bob").await, "42501");
    assert_eq!(state(&ann, "SET ROLE team").await, "42501");
    query(&admin, "GRANT team TO ann; GRANT SELECT ON note TO team").await;
    query(&ann, "SET ROLE team").await;
    assert_eq!(query(&ann, "SELECT count(*) FROM note").await, "0");
    query(&admin, "REVOKE team FROM ann").await;
    assert_eq!(state(&ann, "TABLE note").await, "42501");
    query(&ann, "RESET ROLE").await;

    // Other connections' statements.
    let pid = query(&bob, "SELECT pg_backend_pid()").await;
    query(&bob, "ALTER ROLE bob PASSWORD 'hunter2'").await;
    let shown = format!("SELECT query FROM pg_stat_activity WHERE pid = {pid}");
    eventually(&ann, &shown, |own| own == "<insufficient privilege>").await;
    let watcher = connect_as(&cluster, 1, "watcher").await;
    eventually(&watcher, &shown, |own| {
        own == "ALTER ROLE bob PASSWORD <redacted>"
    })
    .await;
    for relation in ["sessions", "statements", "hot_keys"] {
        let sql = format!("TABLE dbos.{relation}");
        assert_eq!(state(&ann, &sql).await, "42501");
        query(&watcher, &sql).await;
    }
    let terminate = format!("SELECT pg_terminate_backend({pid})");
    assert_eq!(state(&ann, &terminate).await, "42501");
    assert_eq!(
        state(&ann, "SELECT dbos_notifications(0, 0)").await,
        "42501"
    );

    // A dropped role does not turn into a user without a role, who is a superuser.
    query(&admin, "DROP OWNED BY ann; DROP ROLE ann").await;
    assert_eq!(state(&ann, "TABLE note").await, "42501");
    assert_eq!(state(&ann, "CREATE ROLE back SUPERUSER").await, "42501");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_audit_table_records_changes_and_refusals_and_nobody_edits_it() {
    let (cluster, admin) = started().await;
    let before = stamp(&admin).await;
    let ann = connect_as(&cluster, 2, "ann").await;
    assert_eq!(state(&ann, "DELETE FROM note").await, "42501");
    let denials = "SELECT string_agg(user_name || ': ' || detail, ', ') FROM dbos_audit
        WHERE event = 'denied' AND client LIKE '127.0.0.1:%'";
    let denied = "ann: permission denied for table note";
    eventually(&admin, denials, |own| own == denied).await;
    let rollback = crate::rollback::roll_back(&cluster, 1, &before).await;
    assert!(rollback.failure.is_none(), "{rollback:?}");
    assert_eq!(query(&admin, denials).await, denied);

    let since = query(&admin, "SELECT now()").await;
    query(&admin, "BEGIN; GRANT DELETE ON note TO bob; ROLLBACK").await;
    query(&admin, "COMMENT ON TABLE note IS 'no access changes'").await;
    query(&admin, "GRANT DELETE ON note TO ann").await;
    query(&ann, "ALTER USER ann PASSWORD 'hunter2'").await;
    let changes = format!(
        "SELECT string_agg(role_name || ': ' || detail, ', ' ORDER BY at) FROM dbos_audit
         WHERE event = 'access_changed' AND at >= '{since}'"
    );
    let changed = "dbos: GRANT DELETE ON note TO ann, ann: ALTER USER ann PASSWORD <redacted>";
    assert_eq!(query(&admin, &changes).await, changed);
    assert!(!cluster.logs().contains("hunter2"));

    let watcher = connect_as(&cluster, 3, "watcher").await;
    assert_eq!(query(&watcher, &changes).await, changed);
    assert_eq!(state(&ann, &changes).await, "42501");
    query(&admin, "CREATE VIEW around AS SELECT * FROM dbos_audit").await;
    for (sql, code) in [
        ("DELETE FROM pg_catalog.dbos_audit", "42501"),
        ("UPDATE dbos_audit SET detail = NULL", "42501"),
        ("INSERT INTO dbos_audit VALUES (now(), 1)", "42501"),
        ("SELECT * FROM dbos_audit FOR UPDATE", "42501"),
        ("DELETE FROM around", "42501"),
        ("TRUNCATE pg_catalog.dbos_audit", "42P01"),
        ("DROP TABLE dbos_audit", "42P01"),
    ] {
        assert_eq!(state(&admin, sql).await, code, "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_index_build_has_the_tables_owner_as_its_session_user() {
    let (cluster, admin) = started().await;
    let setup = "GRANT CREATE ON SCHEMA public TO ann;
        CREATE FUNCTION caller() RETURNS text LANGUAGE sql SECURITY DEFINER
            AS 'SELECT session_user::text'";
    admin.batch_execute(setup).await.unwrap();
    let ann = connect_as(&cluster, 2, "ann").await;
    let own = "CREATE TABLE own (k int PRIMARY KEY); INSERT INTO own VALUES (1);
        CREATE FUNCTION report(k int) RETURNS int LANGUAGE plpgsql IMMUTABLE
            AS $$ BEGIN RAISE EXCEPTION 'called by %', caller(); END $$";
    ann.batch_execute(own).await.unwrap();
    let built = ann
        .batch_execute("CREATE INDEX CONCURRENTLY ON own (report(k))")
        .await;
    let error = built.unwrap_err();
    assert_eq!(error.as_db_error().unwrap().message(), "called by ann");
}
