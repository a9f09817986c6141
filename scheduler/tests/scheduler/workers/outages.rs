//! Workers while the database cannot be reached, or does not answer.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use testkit::Engine;
use tokio_postgres::{Client, Row};

use super::{
    KEY, LONG, Options, patient, registration, scheduler, until_begun, until_told, worker,
};

const LOCK: &str = "BEGIN; SELECT * FROM worker FOR UPDATE";

/// The first row that `sql` finds, as soon as there is one.
async fn until_there(admin: &Client, sql: &str) -> Row {
    let begun = Instant::now();
    loop {
        if let Some(row) = admin.query(sql, &[]).await.unwrap().into_iter().next() {
            return row;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "nothing: {sql}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Ends the connection on which a procedure runs, as soon as there is one. `admin` is in no transaction: it would see for ever
/// what ran when it looked first.
async fn cut_off(admin: &Client, procedure: &str) {
    let sql = format!(
        "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity \
         WHERE pid <> pg_backend_pid() AND state = 'active' AND query LIKE '%{procedure}%'"
    );
    until_there(admin, &sql).await;
}

#[tokio::test]
async fn a_lost_connection_costs_a_worker_no_task() {
    let engine = Engine::postgres().unwrap();
    let scheduler = scheduler(&engine).await;
    let admin = engine.connect().await.unwrap();
    let holder = engine.connect().await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let command = until_told(folder.path());
    scheduler.submit(KEY, 1, &command).await.unwrap();
    let watched = async {
        until_begun(folder.path()).await;
        // Whether the next pull got a task is not known then.
        cut_off(&admin, "sched_pull").await;
        scheduler.submit(KEY, 2, "").await.unwrap();
        let ended = scheduler.wait(KEY, 2, LONG).await.unwrap();
        assert_eq!(ended, Some(0), "it pulls again");
        holder.batch_execute(LOCK).await.unwrap();
        std::fs::write(folder.path().join("end"), "").unwrap();
        cut_off(&admin, "sched_finish").await;
        holder.batch_execute("ROLLBACK").await.unwrap();
        assert_eq!(scheduler.wait(KEY, 1, LONG).await.unwrap(), Some(4));
    };
    let options = patient(1, 2);
    let report = worker::run(&scheduler, &options, watched).await.unwrap();
    assert_eq!((report.lost, report.registered_again), (0, 0));
    let sql = "SELECT max(attempts) FROM task WHERE p_key = $1";
    let rows = scheduler.client().read(KEY, sql, &[&KEY]).await.unwrap();
    assert_eq!(rows[0].get::<_, i32>(0), 1);
}

#[tokio::test]
async fn a_worker_tells_once_that_the_database_is_silent() {
    static TOLD: AtomicU32 = AtomicU32::new(0);
    let engine = Engine::postgres().unwrap();
    let scheduler = scheduler(&engine).await;
    let admin = engine.connect().await.unwrap();
    let holder = engine.connect().await.unwrap();
    let (stop, stopped) = tokio::sync::oneshot::channel();
    let options = Options {
        on_silence: |_| {
            TOLD.fetch_add(1, Ordering::Relaxed);
        },
        heartbeat: Duration::from_millis(100),
        ..Options::new(registration(1, 1))
    };
    let running = worker::run(&scheduler, &options, async { drop(stopped.await) });
    let watched = async {
        until_there(&admin, "SELECT worker_id FROM worker").await;
        holder.batch_execute(LOCK).await.unwrap();
        for _ in 0..3 {
            cut_off(&admin, "sched_heartbeat").await;
        }
        holder.batch_execute("ROLLBACK").await.unwrap();
        stop.send(()).unwrap();
    };
    let (report, ()) = tokio::join!(running, watched);
    report.unwrap();
    assert_eq!(TOLD.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn who_was_away_with_the_database_reaps_nobody_when_it_is_back() {
    const DEAD_AFTER: Duration = Duration::from_secs(1);
    let engine = Engine::postgres().unwrap();
    let scheduler = scheduler(&engine).await;
    let admin = engine.connect().await.unwrap();
    let holder = engine.connect().await.unwrap();
    // Notes of each heartbeat whether it reaps.
    let notes = "CREATE TABLE beat (n serial, reaps bool); \
        CREATE OR REPLACE FUNCTION sched_heartbeat(in_key int4, in_worker_id int4, in_timeout_s float8) \
        RETURNS int4 LANGUAGE sql AS \
        'INSERT INTO beat (reaps) VALUES (in_timeout_s IS NOT NULL) RETURNING 0'";
    admin.batch_execute(notes).await.unwrap();
    let watched = async {
        // The heartbeat that is under way is never answered, or late.
        for answered in [0, 1] {
            until_there(&admin, "SELECT n FROM beat WHERE reaps").await;
            holder.batch_execute("BEGIN; TRUNCATE beat").await.unwrap();
            tokio::time::sleep(DEAD_AFTER).await;
            if answered == 0 {
                cut_off(&admin, "sched_heartbeat").await;
            }
            holder.batch_execute("COMMIT").await.unwrap();
            let next = format!("SELECT reaps FROM beat ORDER BY n OFFSET {answered} LIMIT 1");
            let reaps: bool = until_there(&admin, &next).await.get(0);
            assert!(!reaps, "behind {answered} late ones");
        }
    };
    let options = Options {
        heartbeat: Duration::from_millis(20),
        dead_after: DEAD_AFTER,
        ..Options::new(registration(1, 1))
    };
    worker::run(&scheduler, &options, watched).await.unwrap();
}
