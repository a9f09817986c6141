//! `dbos bench`: what its line of JSON has, its exit codes, and options that it refuses.

use std::process::Command;

use serde_json::Value;
use testkit::LocalCluster;

#[test]
fn a_report_has_every_field_and_failed_operations_have_an_exit_code() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    let bench = || {
        let args = "bench ipc --shape send-receive --in-flight 4 --duration 200ms --json";
        let args: Vec<&str> = args.split(' ').collect();
        let output = cluster.command(&args).output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        (output.status.code(), report)
    };
    let (code, report) = bench();
    assert_eq!(code, Some(0), "{report}");
    for field in [
        "bench",
        "target",
        "target_version",
        "transport",
        "shape",
        "size",
        "outstanding",
        "receivers",
        "connections",
        "in_flight",
        "rate",
        "duration_s",
        "throughput_per_s",
        "latency_us",
        "errors",
        "retries",
        "nodes",
        "replicas",
        "partitions",
        "durability",
        "fdatasync_p50_us",
    ] {
        // Null where it does not apply.
        let null = ["outstanding", "receivers", "rate"].contains(&field);
        let value = report.get(field);
        assert_eq!(value.map(Value::is_null), Some(null), "{field} of {report}");
    }
    for (field, parts) in [
        ("latency_us", &["p50", "p95", "p99", "p999", "max"][..]),
        ("fdatasync_p50_us", &["before", "after"]),
    ] {
        for part in parts {
            assert!(report[field][part].is_u64(), "{field}, {part}: {report}");
        }
    }

    let args = "bench txn --multi-partition 0.5 --accounts 1000 --duration 200ms --json";
    let args: Vec<&str> = args.split(' ').collect();
    let txn: Value = serde_json::from_str(&cluster.dbos(&args).unwrap()).unwrap();
    assert_eq!(txn["multi_partition"], 0.5, "{txn}");
    let fields = |of: &Value| of.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    for field in fields(&report) {
        let other = field == "shape";
        assert!(other || txn.get(&field).is_some(), "{field} of {txn}");
    }

    // From now on the mailboxes of this run take nothing.
    let full = "UPDATE mailbox SET message_limit = 0";
    cluster.dbos(&["sql", "-c", full]).unwrap();
    let (code, report) = bench();
    assert_eq!(code, Some(3), "{report}");
    assert!(report["errors"].as_u64() > Some(0), "{report}");
}

#[test]
fn the_procedure_that_is_loaded_is_measured_and_stays() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    let bench = || {
        let args = "bench sched --rate 200 --duration 500ms --json";
        let args: Vec<&str> = args.split(' ').collect();
        cluster.command(&args).output().unwrap()
    };
    let stock = bench();
    assert!(stock.status.success(), "{stock:?}");
    let report: Value = serde_json::from_slice(&stock.stdout).unwrap();
    assert_eq!(report["rate"], 200.0, "{report}");
    let own = "CREATE OR REPLACE FUNCTION sched_fifo(in_key int4, in_task_id int8) RETURNS int4 \
               LANGUAGE sql AS $$ SELECT -1 $$";
    cluster.dbos(&["sql", "-c", own]).unwrap();
    assert_eq!(bench().status.code(), Some(3));
    cluster.dbos(&["task", "install"]).unwrap();
    assert!(bench().status.success());
}

#[test]
fn options_without_effect_are_refused() {
    for args in [
        "sched --target etcd --policy fifo",
        "sched --target slurm --policy fifo",
        "sched --shape create",
        "sched --size 64",
        "sched --target local-postgres --name default",
        "fs --shape create --size 64",
        "fs --shape delete --size 64",
        "fs --shape aggregate --size 64",
        "fs --target ext4:/tmp --cache",
        "fs --target ext4:/tmp --connections 2",
        "fs --pairs 2",
        "ipc --shape send-receive --pairs 2",
        "ipc --shape fan-out --outstanding 2",
        "ipc --shape batch --receivers 2",
        "ipc --hot",
        "read --multi-partition 0.5",
        "fs --accounts 1000",
        "txn --stored 10",
        "workflow --connections 2",
    ] {
        let mut command = Command::new(testkit::binary().unwrap());
        let output = command.arg("bench").args(args.split(' ')).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{args}: {said}");
        assert!(output.stdout.is_empty(), "{args}");
        let why = ["has no effect", "cannot be used with"];
        assert!(why.iter().any(|why| said.contains(why)), "{args}: {said}");
    }
}
