//! Events name the job or the workflow for which a client acts.

use std::path::Path;

use testkit::wait_until;

use super::system::System;

const TASK: &str = r#"
dbos sql -c "INSERT INTO note VALUES ('command')"
psql "$URL" -qc "INSERT INTO note VALUES ('psql ' || current_setting('lock_timeout'))"
"$PYTHON" -c 'import os, psycopg
psycopg.connect(os.environ["URL"], autocommit=True).execute("INSERT INTO note VALUES (%s)", ["psycopg"])'
echo text | dbos fs put - /out
dbos fs cat /out
dbos queue send q hello
dbos job submit -- bash inner.sh
"#;

const INNER_TASK: &str = r#"
psql "$URL" -qc "INSERT INTO note VALUES ('inner $PGOPTIONS')"
"#;

fn python() -> String {
    let python = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients/python/bin/python");
    assert!(
        python.exists(),
        "{python:?} is missing: run make setup-test"
    );
    python.display().to_string()
}

#[test]
fn every_client_of_a_task_names_its_job() {
    let system = System::up("--nodes 1 --partitions 2 --durability memory");
    system.sql("CREATE TABLE note (by text PRIMARY KEY) WITH (dbos.provenance = 'writes')");
    system.write("task.sh", TASK);
    system.write("inner.sh", INNER_TASK);
    system.sh(&format!(
        "dbos queue create q
         PYTHON='{}' PGOPTIONS='-c lock_timeout=7s' dbos run -- bash -e task.sh
         dbos job wait 2
         dbos run --no-env -- \"$(which psql)\" \"$URL\" -c \"INSERT INTO note VALUES ('no env')\"
         dbos sql -c \"INSERT INTO note VALUES ('no task')\"",
        python()
    ));
    let notes = "SELECT key->>'by', coalesce(nullif(job, ''), 'none') FROM dbos.provenance_events \
                 WHERE table_name = 'public.note' ORDER BY 1";
    let expected = [
        "command,0/1",
        "inner -c lock_timeout=7s -c dbos.job=0/2 -c dbos_task.index=0,0/2",
        "no env,0/3",
        "no task,none",
        "psql 7s,0/1",
        "psycopg,0/1",
    ];
    assert_eq!(system.sql(notes), expected);
    // A submission also places its task if a worker has room at that moment.
    let services = "SELECT DISTINCT table_name, kind FROM dbos.provenance_events WHERE job = '0/1' \
                    AND table_name <> 'sched.running' \
                    AND (kind = 'insert' OR kind = 'read' AND table_name LIKE '%file') ORDER BY 1, 2";
    let expected = [
        "mq.message,insert",
        "public.directory,insert",
        "public.localized_file,insert",
        "public.localized_file,read",
        "public.note,insert",
        "sched.job,insert",
    ];
    system.await_rows(services, &expected);
}

#[test]
fn events_name_the_workflow_and_not_the_job_that_started_the_cluster() {
    let system = System {
        home: testkit::Home::new(),
    };
    system.sh(
        "PGOPTIONS='-c dbos.job=9/9' dbos up --no-dashboard --nodes 1 --partitions 1 \
         --durability memory",
    );
    the_order_example_names_its_workflows(&system);
    a_cluster_that_a_task_starts_does_not_act_for_its_job(&system);
}

fn a_cluster_that_a_task_starts_does_not_act_for_its_job(system: &System) {
    system.sh("dbos run -- true");
    let jobs = "SELECT DISTINCT job = '9/9' IS TRUE FROM dbos.provenance_events \
                WHERE table_name = 'sched.attempt' AND kind = 'insert'";
    assert_eq!(system.sql(jobs), ["f"]);
}

/// Needs a cluster without jobs.
fn the_order_example_names_its_workflows(system: &System) {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../workflows/examples/orders.py");
    system.sh(&format!(
        "dbos sql -c 'CREATE DATABASE orders_dbos_sys'
         psql \"${{URL%/*}}/orders_dbos_sys\" -c \"CREATE TABLE order_effect (
             effect_id uuid PRIMARY KEY DEFAULT gen_random_uuid(), order_id int, effect text)
             WITH (dbos.provenance = 'write_data')\"
         dbos service create orders -- '{}' -B '{}'",
        python(),
        example.display()
    ));
    let reserved = "SELECT new_row->>'order_id', workflow, job FROM dbos.provenance_events \
                    WHERE new_row->>'effect' = 'reserved' ORDER BY 1";
    // The library's migrations take a while, so they get a deadline of their own.
    wait_until("the first order", || !system.sql(reserved).is_empty());
    let expected = [1, 2, 3, 4, 5].map(|order| format!("{order},order-{order},0/1"));
    system.await_rows(reserved, &expected.each_ref().map(String::as_str));
}
