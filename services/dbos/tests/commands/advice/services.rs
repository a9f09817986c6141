//! The problems of jobs, services, queues and provenance.

use std::process::Stdio;

use testkit::wait_until;

use super::Scene;
use crate::backup::faults::Running;

const UP: &str = "dbos up --nodes 1 --partitions 1 --no-dashboard";
const WITHOUT_WORKERS: &str = "dbos cluster up --nodes 1 --partitions 1 && dbos install";

pub fn drop_the_queues(scene: &mut Scene) {
    scene.shell(WITHOUT_WORKERS);
    scene.sql("DROP SCHEMA mq CASCADE");
}

pub fn break_an_alert(scene: &mut Scene) {
    scene.shell(WITHOUT_WORKERS);
    scene.sql("CREATE TABLE t (v int) WITH (dbos.provenance = 'write_data')");
    scene.shell(
        "dbos provenance alert add broken --query \
         'SELECT at, kind AS subject, 1 / (position - position) AS amount FROM events'",
    );
    scene.sql("INSERT INTO t VALUES (0)");
    scene.shell("dbos provenance alert run");
}

pub fn break_a_hook(scene: &mut Scene) {
    scene.shell(UP);
    scene.sql("CREATE FUNCTION divide(int4, int8, int8, int4) RETURNS int4 LANGUAGE sql AS 'SELECT 1 / $1'");
    scene.sql("SELECT sched.add_hook(0, 'divide')");
    scene.shell("dbos run -- true");
}

pub fn cross_two_locks(scene: &mut Scene) {
    scene.shell(UP);
    for [first, second] in [["a", "b"], ["b", "a"]] {
        let script = format!(
            "touch has-{first}; until [ -e has-{second} ]; do sleep 0.1; done; flock {second} true"
        );
        scene.shell(&format!(
            "dbos job submit -- flock {first} sh -c '{script}'"
        ));
    }
}

pub fn forget_a_consumer(scene: &mut Scene) {
    scene.shell("dbos cluster up --nodes 1 --partitions 1");
    scene
        .site
        .configure(1, &[("provenance_bytes_max", 1_000_000.into())]);
    scene.shell("dbos cluster restart 1 && dbos install");
    scene.sql("CREATE TABLE pad (v text) WITH (dbos.provenance = 'write_data')");
    scene.sql("SELECT dbos_provenance_ack('peek', 0, 0)");
    let pad = "INSERT INTO pad SELECT repeat('x', 1000) FROM generate_series(1, 300)";
    scene.sql(pad);
    assert_eq!(scene.fixes("consumer_behind"), Some(Vec::new()));
    scene.sql(pad);
}

pub fn forget_a_branch(scene: &mut Scene) {
    scene.shell(WITHOUT_WORKERS);
    scene.shell("dbos branch create old && dbos sql --branch old -c 'CREATE TABLE t ()'");
    assert_eq!(scene.fixes("branch_forgotten"), Some(Vec::new()));
    scene.sql(
        "CREATE OR REPLACE VIEW dbos_problem.branches AS \
         SELECT * FROM dbos_problem.forgotten_branches('0 days')",
    );
}

pub fn reject_a_message(scene: &mut Scene) {
    scene.shell(WITHOUT_WORKERS);
    scene.shell("dbos queue create q --max-deliveries 1 && dbos queue send q x");
    scene.sql("SELECT mq.reject(receipt) FROM mq.receive('q', 1)");
}

pub fn forget_a_group(scene: &mut Scene) {
    scene.shell(WITHOUT_WORKERS);
    scene.shell(
        "dbos topic create t --max-messages 2 && dbos topic subscribe t --group g --limit 0",
    );
    scene.shell("dbos topic publish t x");
}

pub fn submit_without_a_worker(scene: &mut Scene) {
    scene.shell(WITHOUT_WORKERS);
    scene.shell("dbos job submit -- true");
}

pub fn kill_a_busy_worker(scene: &mut Scene) {
    scene.shell(WITHOUT_WORKERS);
    scene.shell("dbos job submit -- sh -c '[ -e ran ] || { touch ran; sleep 20; }'");
    let mut worker = scene.site.command("worker");
    let worker = Running(
        worker
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    wait_until("the task", || scene.site.path("ran").exists());
    drop(worker);
}

pub fn refuse_a_report(scene: &mut Scene) {
    scene.shell(UP);
    // An error outside the parts of a sync fails all of it.
    scene.sql("ALTER TABLE sched.worker ADD CONSTRAINT mine CHECK (false) NOT VALID");
    let has_problem = |expected: bool| {
        let fixes = scene.fixes("sync_refused");
        fixes.is_some_and(|fixes| fixes.is_empty() != expected)
    };
    scene.sql(
        "SELECT sched.add_schedule(0, 'wake', '* * * * * *', 'UTC', '{\"command\": [\"true\"]}')",
    );
    super::await_status("the refusal of a whole sync", || has_problem(true));
    scene.sql(
        "SELECT sched.remove_schedule(0, 'wake'); ALTER TABLE sched.worker DROP CONSTRAINT mine",
    );
    super::await_status("the end of that refusal", || has_problem(false));

    scene.sql("ALTER TABLE sched.attempt ADD CHECK (exit_code <> 78)");
    scene.shell("dbos job submit -- sh -c 'exit 78' && dbos run -- true");
}

pub fn notify_a_full_topic(scene: &mut Scene) {
    scene.shell(UP);
    scene.shell(
        "dbos topic create t --max-messages 2 && dbos topic subscribe t --group g --limit 0",
    );
    scene.shell("dbos topic publish t x && dbos topic publish t x && dbos run --notify t -- true");
}

/// The message is not lost after many refusals.
pub fn read_the_topic(scene: &mut Scene) {
    scene.sql("UPDATE sched.notice SET failures = 1000, retry_at = NULL");
    wait_until("a further refusal", || {
        let sql = "SELECT 1 FROM sched.notice WHERE failures = 1000";
        scene.site.sql("default", sql).is_empty()
    });
    scene.shell("dbos topic subscribe t --group g --limit 2");
    scene.sql("UPDATE sched.notice SET retry_at = NULL");
    scene.shell("timeout 120 dbos topic subscribe t --group g --limit 1 | grep succeeded");
}

pub fn schedule_a_failure(scene: &mut Scene) {
    scene.shell(UP);
    scene.shell("dbos cron add often '* * * * * *' -- false");
}

pub fn start_a_crashing_service(scene: &mut Scene) {
    scene.shell(UP);
    scene.shell("dbos service create web -- sh -c 'exit 7'");
}
