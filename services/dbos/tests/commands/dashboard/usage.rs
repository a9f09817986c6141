//! The week of samples: what workers measure, and how rows merge and expire.

use std::time::Duration;

use serde_json::{Value, json};
use testkit::{Home, wait_until};

use super::{Dashboard, up};

pub const PANELS: [&str; 4] = [
    "usage/nodes",
    "usage/queues",
    "usage/resources",
    "usage/throughput",
];

/// Holds 64 MiB, and sends itself 1 MB ten times a second. It also writes and syncs a file.
const LOAD: &str = "
import os, socket, sys, tempfile, time
held, server = b'x' * (64 << 20), socket.create_server(('127.0.0.1', 0))
near, far = socket.create_connection(server.getsockname()), server.accept()[0]
file = tempfile.TemporaryFile(dir=sys.argv[1])
while True:
    for _ in range(100):
        near.sendall(held[:10000]); far.recv(10000, socket.MSG_WAITALL)
    os.pwrite(file.fileno(), held[:4096], 0); os.fsync(file); time.sleep(0.1)";

/// Waits for a row whose figures exceed those of `bounds`.
pub fn row_above(dashboard: &Dashboard, panel: &str, params: &[&str], bounds: Value) -> Value {
    let exceeds = |row: &Value| {
        bounds
            .as_object()
            .unwrap()
            .iter()
            .all(|(name, bound)| row[name].as_f64() > bound.as_f64())
    };
    let mut found = None;
    wait_until(&format!("{panel} {params:?} to exceed {bounds}"), || {
        found = dashboard
            .panel(panel, json!({"params": params}))
            .into_iter()
            .find(exceeds);
        if found.is_none() {
            // Workers report only every ten seconds.
            std::thread::sleep(Duration::from_millis(200));
        }
        found.is_some()
    });
    found.unwrap()
}

/// Job 1 is busy, job 2 sleeps, job 3 has seven tasks that wait, and job 4 keeps failing.
fn start_work(home: &Home) {
    let python = super::clients().join("python/bin/python");
    home.dbos(&[
        "service",
        "create",
        "busy",
        "--",
        python.to_str().unwrap(),
        "-c",
        LOAD,
        env!("CARGO_TARGET_TMPDIR"),
    ]);
    home.dbos(&["service", "create", "idle", "--", "sleep", "1000"]);
    home.dbos(&[
        "job",
        "submit",
        "--array",
        "1-7",
        "--constraint",
        "absent",
        "--",
        "true",
    ]);
    home.dbos(&["service", "create", "crash", "--", "false"]);
    home.dbos(&["queue", "create", "q"]);
    home.dbos(&["queue", "send", "q", "one"]);
}

#[test]
fn workers_sample_nodes_tasks_and_queues_and_the_samples_survive_a_restart() {
    let home = Home::new();
    let dashboard = up(&home, "1");
    start_work(&home);
    let busy = json!({"cpus": 0, "memory": 64 << 20, "written": 0, "sent": 1e4, "received": 1e4});
    for [kind, id, name] in [
        ["task", "1", "0"],
        ["job", "1", ""],
        ["worker", "0", "node-1"],
        ["pool", "0", ""],
    ] {
        row_above(
            &dashboard,
            "usage/resources",
            &["10", "0", kind, id, name],
            busy.clone(),
        );
    }
    let idle = row_above(
        &dashboard,
        "usage/resources",
        &["3600", "0", "job", "2", ""],
        json!({"memory": 0}),
    );
    assert!(
        idle["sent"].is_null() && idle["memory"].as_f64() < Some(16e6),
        "{idle}"
    );
    row_above(
        &dashboard,
        "usage/throughput",
        &["10", "0"],
        json!({"waiting": 6}),
    );
    row_above(
        &dashboard,
        "usage/throughput",
        &["300", "0"],
        json!({"failed": 0}),
    );
    let queue = row_above(
        &dashboard,
        "usage/queues",
        &["10", "q"],
        json!({"waiting": 0}),
    );
    assert_eq!(queue["waiting"].as_f64(), Some(1.0));
    let first_of_node = |dashboard: &Dashboard| {
        let bounds = json!({"cpus": 0, "memory": 1e6, "stored": 0});
        row_above(dashboard, "usage/nodes", &["10", "1", "1"], bounds)
    };
    let before = first_of_node(&dashboard);
    home.dbos(&["down"]);
    assert_eq!(first_of_node(&up(&home, "1")), before);
}

#[test]
fn samples_add_up_and_become_coarser_with_age() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "1", "--durability", "memory"]);
    home.dbos(&["install"]);
    let sql = |text: &str| home.dbos(&["sql", "--csv", "-c", text]);
    let hour = chrono::Utc::now().timestamp() / 3600 * 3600;
    // Two workers report each of two rounds: in the next hour, and 3 hours, 3 days and 8 days ago.
    for (id, age_h) in [(1, -1), (2, 3), (3, 72), (4, 192)] {
        let calls = [(10, 4), (10, 10), (20, 10), (20, 10)].map(|(end, seconds)| {
            let samples =
                json!([{"kind": "job", "id": id, "name": "", "seconds": seconds, "cpu_s": 1}]);
            format!(
                "SELECT dbos_usage.record(0, {}, '{samples}');",
                hour - age_h * 3600 + end
            )
        });
        sql(&calls.concat());
    }
    let rows =
        sql("SELECT id, step_s, seconds, cpu_s, sent_bytes FROM dbos_usage.sample ORDER BY 1, 2");
    assert_eq!(
        Vec::from_iter(rows.lines().skip(1)),
        [
            "1,10,10,2,",
            "1,10,10,2,",
            "1,300,20,4,",
            "1,3600,20,4,",
            "2,300,20,4,",
            "2,3600,20,4,",
            "3,3600,20,4,"
        ]
    );

    // The access rules come later, and two workers report the same queue.
    home.dbos(&["install", "--access-rules"]);
    let queue = json!({"kind": "queue", "id": 1, "name": "q", "seconds": 10, "waiting_s": 50});
    sql(&format!(
        "SET ROLE dbos_worker; SELECT dbos_usage.record(0, {}, '[{queue}, {queue}]')",
        hour + 3600
    ));
    assert_eq!(
        sql("SELECT max(waiting_s) FROM dbos_usage.sample").trim(),
        "max\n50"
    );
    assert_eq!(
        sql("SELECT count(*) FROM dbos.provenance_events WHERE table_name LIKE 'dbos_usage%'")
            .trim(),
        "count\n0"
    );
}
