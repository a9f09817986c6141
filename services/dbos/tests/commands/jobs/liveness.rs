//! Running work goes on while transactions stay open and while the journal is full.

use std::time::Duration;

use testkit::sql::{connect, eventually, query, state};
use testkit::wait_until;
use tokio_postgres::Client;

use super::Site;

const UNTIL_GO: &str = "--no-requeue -- sh -c 'until [ -e go ]; do sleep 0.1; done'";
const SUBMIT: &str = r#"SELECT sched.submit(0, '{"command": ["true"]}')"#;

async fn session(site: &Site, role: &str) -> Client {
    connect(&format!(
        "postgres://{role}@127.0.0.1:{}/dbos",
        site.home.port()
    ))
    .await
}

#[tokio::test]
async fn open_transactions_kill_no_task() {
    let site = Site::new(1);
    let _worker = site.worker("--cpus 2");
    let job = site.submit(UNTIL_GO);
    let (open, watcher) = (session(&site, "dbos").await, session(&site, "dbos").await);
    query(&open, "BEGIN").await;
    let submitted = query(&open, SUBMIT).await;
    assert_eq!(site.ok("run -- echo beside"), "beside\n");
    query(&open, "COMMIT").await;
    site.ok(&format!("job wait {submitted}"));

    // A change of the settings holds the pool's lock, here for longer than the lease.
    query(&open, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    query(&open, "UPDATE sched.pool SET keep = '1 day' WHERE pool = 0").await;
    let since = query(&watcher, "SELECT now()").await;
    let outlasted = format!(
        "SELECT last_seen > '{since}'::timestamptz + interval '11 s' FROM sched.worker WHERE pool = 0"
    );
    // The condition cannot hold earlier.
    tokio::time::sleep(Duration::from_secs(11)).await;
    eventually(&watcher, &outlasted, |is_past| is_past == "t").await;
    assert_eq!(site.rows("job workers")[0]["state"], "ready");
    query(&open, "COMMIT").await;
    site.write("go", "");
    site.ok(&format!("job wait {job}"));
}

fn with_small_journal(install: &str) -> Site {
    let site = Site::installed(1, install);
    let path = site.home.path().join("dbos/default/node-1/config.toml");
    let config = std::fs::read_to_string(&path).unwrap();
    let others: Vec<_> = config
        .lines()
        .filter(|line| !line.starts_with("provenance_bytes_max"))
        .collect();
    std::fs::write(
        &path,
        format!("provenance_bytes_max = 65536\n{}", others.join("\n")),
    )
    .unwrap();
    site.ok("cluster restart 1");
    site
}

#[tokio::test]
async fn a_full_journal_lets_atomic_jobs_end_but_refuses_their_merges() {
    if !super::sandbox::has_fuse() {
        return;
    }
    let site = with_small_journal("install");
    let sql = session(&site, "dbos").await;
    query(
        &sql,
        "CREATE TABLE pad (k int PRIMARY KEY, v text) WITH (dbos.provenance = 'write_data')",
    )
    .await;
    let _worker = site.worker("--cpus 2");
    let task = r#"-- sh -c 'psql -c "INSERT INTO pad VALUES (2)"
        until psql -Atc "SELECT is_full FROM dbos.provenance_partitions" | grep -q t
        do sleep 0.2; done; echo late'"#;
    let [merged, reviewed] =
        ["", "--review"].map(|flag| site.submit(&format!("--atomic {flag} {task}")));
    let logs = |job: i64| site.ok(&format!("job logs {job}"));
    for job in [merged, reviewed] {
        wait_until("the job's write", || logs(job).contains("INSERT 0 1"));
    }
    query(&sql, "SELECT dbos_provenance_ack('forgotten', 0, 0)").await;
    query(&sql, "INSERT INTO pad VALUES (0, repeat('x', 100000))").await;
    let is_full = "SELECT is_full FROM dbos.provenance_partitions WHERE partition_id = 0";
    eventually(&sql, is_full, |is_full| is_full == "t").await;

    let _late_worker = site.worker("--cpus 1");
    site.ok(&format!("job wait {reviewed}"));
    assert!(logs(reviewed).contains("late"));
    site.assert_fails(&format!("job wait {merged}"), 1, "53400");
    assert_eq!(query(&sql, "SELECT max(k) FROM pad").await, "0");
}

#[tokio::test]
async fn a_full_journal_refuses_only_new_work() {
    let site = with_small_journal("task install");
    let sql = session(&site, "dbos").await;
    let capture = "(dbos.provenance = 'write_data')";
    for table in ["job", "running", "attempt"] {
        query(&sql, &format!("ALTER TABLE sched.{table} SET {capture}")).await;
    }
    let _worker = site.worker("--cpus 2");
    site.ok("service create web --wait -- sleep 600");
    let (ending, cancelled) = (site.submit(UNTIL_GO), site.submit("-- sleep 600"));
    for statement in [
        format!("CREATE TABLE pad (k int PRIMARY KEY, v text) WITH {capture}").as_str(),
        "SELECT dbos_provenance_ack('forgotten', 0, 0)",
        "INSERT INTO pad VALUES (0, repeat('x', 100000))",
        "CREATE USER ann; GRANT ALL ON pad TO ann; \
         CREATE FUNCTION fill(k int) RETURNS void LANGUAGE sql \
         SET dbos_provenance.essential = on AS 'INSERT INTO pad VALUES (k), (k + 1)'",
    ] {
        query(&sql, statement).await;
    }
    let is_full = "SELECT is_full FROM dbos.provenance_partitions WHERE partition_id = 0";
    eventually(&sql, is_full, |is_full| is_full == "t").await;

    assert_eq!(state(&sql, SUBMIT).await, "53400");
    site.write("go", "");
    site.ok(&format!("job wait {ending}"));
    site.ok(&format!("job cancel {cancelled}"));
    wait_until("the cancel", || {
        site.show(cancelled)["state"] == "cancelled"
    });
    let replica = site.rows("service list web").remove(0);
    assert!(
        replica["healthy"] == true && replica["restarts"] == 0,
        "{replica}"
    );
    site.ok("service rm web --wait");
    let ends = "SELECT count(*) FROM dbos.provenance_events WHERE table_name = 'sched.attempt'";
    assert_eq!(query(&sql, ends).await, "3");

    // The mark also holds across partitions, but only on a function of a superuser.
    query(&sql, "SELECT fill(2)").await;
    query(&sql, "ALTER FUNCTION fill OWNER TO ann").await;
    assert_eq!(state(&sql, "SELECT fill(4)").await, "53400");
}

#[tokio::test]
async fn a_locked_out_role_loses_the_sessions_of_its_tasks() {
    let site = Site::installed(1, "install --access-rules");
    let admin = session(&site, "dbos").await;
    query(&admin, "CREATE USER ann").await;
    let _worker = site.worker("--cpus 2");
    let own = site.ok("run --cwd / -- id -un");
    site.assert_fails(
        &format!("job run-as ann {own}"),
        0,
        "warning: a task that runs as",
    );
    let ann = format!(
        "--target postgres://ann@127.0.0.1:{}/dbos",
        site.home.port()
    );
    site.ok("service create web -- sleep 600");
    site.assert_fails(&format!("service logs web {ann}"), 1, "42501");
    let task_login = site.ok(&format!("run {ann} -- sh -c 'echo $DBOS_TASK_USER'"));
    let task = session(&site, task_login.trim()).await;
    let own_session = session(&site, "ann").await;

    query(&admin, "ALTER ROLE ann NOLOGIN").await;
    let job = query(&own_session, SUBMIT).await;
    site.assert_fails(&format!("job wait {job}"), 1, "ann is locked out");
    let sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename LIKE 'dbos_task_%'";
    eventually(&admin, sessions, |count| count == "0").await;
    assert!(task.simple_query("SELECT 1").await.is_err());
}
