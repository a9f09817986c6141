//! The capture that `dbos up` turns on, and the benchmarks' `--provenance`.

use serde_json::json;

use super::system::System;

const ONE_NODE: &str = "--nodes 1 --partitions 2 --durability memory";
const TABLES: &str = "SELECT concat_ws(' ', table_name, level, \
    nullif(array_to_string(omitted, ' '), '')) FROM dbos.provenance_tables ORDER BY 1";
const DEFAULTS: [&str; 9] = [
    "mq.dead_letter write_data payload headers",
    "mq.message reads payload headers",
    "mq.publication reads payload headers",
    "public.directory write_data",
    "public.localized_file reads data",
    "public.parallel_file reads data",
    "sched.attempt write_data",
    "sched.job write_data",
    "sched.running write_data",
];

#[test]
fn capture_is_turned_on_once_and_a_backup_keeps_the_users_choice() {
    let system = System::up(ONE_NODE);
    assert_eq!(system.sql(TABLES), DEFAULTS);
    system.sql("ALTER TABLE mq.dead_letter RESET (dbos.provenance)");
    let unchanged = json!({"installed": false, "capture_started": false});
    let report = system.json("dbos up --no-dashboard");
    assert_eq!(report[0]["provenance"], unchanged);
    assert_eq!(system.sql(TABLES), DEFAULTS[1..]);

    system.sh(&format!(
        "dbos backup create copy --pace 100; dbos cluster destroy --yes
         dbos cluster up {ONE_NODE}; dbos backup restore copy"
    ));
    assert_eq!(system.json("dbos install")[0]["provenance"], unchanged);
    assert_eq!(system.sql(TABLES), DEFAULTS[1..]);

    system.sql("ALTER TABLE sched.running SET (dbos.provenance = 'writes')");
    system.sql("DROP TABLE provenance.default_capture");
    assert!(system.sh("dbos install").contains("capture is now on"));
    let expected = [&DEFAULTS[..8], &["sched.running writes"]].concat();
    assert_eq!(system.sql(TABLES), expected);
}

#[test]
fn a_secure_cluster_captures_the_same_tables() {
    let system = System::up(&format!("{ONE_NODE} --secure"));
    assert_eq!(system.sql(TABLES), DEFAULTS);
}

/// The first scenario needs a journal without events of files.
#[test]
fn the_default_capture_hinders_neither_benchmarks_nor_a_move() {
    let system = System::up(ONE_NODE);
    a_benchmark_runs_at_the_given_level_and_restores_the_earlier_one(&system);
    a_cluster_with_capture_moves_to_postgresql(&system);
}

fn a_cluster_with_capture_moves_to_postgresql(system: &System) {
    let postgres = testkit::postgres(&[]);
    let moved = system.sh(&format!(
        "TO='{}'
         echo kept | dbos fs put - /file
         pg_dump --no-owner --exclude-schema provenance \"$URL\" |
           psql -v ON_ERROR_STOP=1 \"$TO\" >/dev/null
         dbos install --json --target \"$TO\"
         PGOPTIONS='-c dbos.job=0/1' dbos fs cat --target \"$TO\" /file",
        postgres.url()
    ));
    assert!(moved.contains(r#""provenance":null"#), "{moved}");
    assert!(moved.ends_with("\nkept"), "{moved}");
    let flags = ["--provenance", "writes", "--target", &postgres.url()];
    let refused = system
        .home
        .output(&[&["bench", "sched"], &flags[..]].concat());
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(
        refused.stderr.contains("needs a DBOS cluster"),
        "{refused:?}"
    );
}

fn a_benchmark_runs_at_the_given_level_and_restores_the_earlier_one(system: &System) {
    for (kind, level, table, expected) in [
        ("fs --shape write", "off", "localized_file", &[][..]),
        ("sched --record-calls", "write_data", "task", &["t"]),
        ("ipc", "writes", "message", &["f"]),
    ] {
        let flags = format!("--provenance {level} --in-flight 1 --duration 200ms");
        let report = system.json(&format!("dbos bench {kind} {flags}"));
        assert_eq!(report[0]["provenance"], level);
        let has_data = format!(
            "SELECT DISTINCT new_row IS NOT NULL FROM dbos.provenance_events \
             WHERE table_name = 'public.{table}' AND kind = 'insert'"
        );
        assert_eq!(system.sql(&has_data), expected, "{kind}");
        assert_eq!(system.sql(TABLES), DEFAULTS, "{kind}");
    }
    // The cluster's worker may have polled during the run.
    let called = "SELECT DISTINCT procedure_name FROM dbos_recorded_calls('-infinity', 'infinity') \
                  WHERE procedure_name <> 'public.sched_pull'";
    assert_eq!(system.sql(called), ["public.sched_fifo"]);
    assert!(
        system
            .sql("SELECT * FROM dbos_recorded_functions()")
            .is_empty()
    );

    let mut long = system.shell("exec dbos bench sched --provenance reads --duration 1h");
    let mut long = long.spawn().unwrap();
    let level = "SELECT level FROM dbos.provenance_tables WHERE table_name = 'public.task'";
    system.await_rows(level, &["reads"]);
    system.sh(&format!("kill -TERM {}", long.id()));
    assert!(!long.wait().unwrap().success());
    assert_eq!(system.sql(TABLES), DEFAULTS);

    let refused = system.home.output(&["bench", "txn", "--provenance", "off"]);
    assert_eq!(refused.code, Some(2), "{refused:?}");
    assert!(refused.stderr.contains("has no effect"), "{refused:?}");
}
