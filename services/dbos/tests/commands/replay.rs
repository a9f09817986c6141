//! `dbos replay` on the example of docs/guides/replay.md.

use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::LocalCluster;

const EXAMPLE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../docs/examples/subscriptions"
);

/// The exit code, the output and the error output.
fn dbos(url: &str, args: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dbos"));
    command
        .args(args)
        .args(["--target", url])
        .current_dir(EXAMPLE);
    let output = command.output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    (output.status.code().unwrap(), out, err)
}

fn json(url: &str, args: &[&str]) -> Vec<Value> {
    let (code, out, err) = dbos(url, &[args, &["--json"]].concat());
    assert_eq!(code, 0, "{args:?}: {err}");
    out.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn text<'v>(row: &'v Value, name: &str) -> &'v str {
    row[name]
        .as_str()
        .unwrap_or_else(|| panic!("no {name} in {row}"))
}

#[test]
fn a_double_subscription_is_found_and_its_fix_is_proved() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    let url = &cluster.url(1);
    assert_eq!(dbos(url, &["sql", "-f", "forum.sql"]).0, 0);
    let sql = |sql: &str| json(url, &["sql", "-c", sql]);
    let start = sql("SELECT clock_timestamp() AS at");
    for function in ["is_subscribed", "is_subscribed", "subscribe", "subscribe"] {
        sql(&format!("SELECT {function}(2, 'ann')"));
    }
    let deadline = Instant::now() + Duration::from_secs(30);
    let mut calls = Vec::new();
    while calls.len() < 4 {
        assert!(Instant::now() < deadline, "{calls:?}");
        calls = json(url, &["replay", "calls", "--from", "1h"]);
    }
    let results: Vec<_> = calls.iter().map(|call| text(call, "result")).collect();
    assert_eq!(results, ["f", "f", "t", "t"]);

    // The second check saw no row, although there are two now.
    let (_, shown, err) = dbos(url, &["replay", text(&calls[1], "transaction_id")]);
    for part in [
        "public.is_subscribed(2, ann) by dbos",
        "is_subscribed:5  SELECT count(*) INTO matches FROM subscription",
        "rows: 1 (0)",
        "matches = 0",
        "result: f (as recorded)",
    ] {
        assert!(shown.contains(part), "no {part:?} in {shown}{err}");
    }

    let period = [
        "replay",
        "--from",
        text(&start[0], "at"),
        "--with",
        "fix.sql",
    ];
    let [call, row] = &json(url, &period)[..] else {
        panic!("{:?}", dbos(url, &period));
    };
    assert_eq!(call["transaction_id"], calls[3]["transaction_id"]);
    let columns = ["kind", "unchanged", "changed"];
    assert_eq!(columns.map(|name| text(call, name)), ["changed", "t", "f"]);
    assert_eq!(
        row["unchanged"],
        r#"{"id": 2, "forum": 2, "member": "ann"}"#
    );
    assert_eq!(row["changed"], Value::Null);
    assert_eq!(sql("SELECT subscribe(2, 'ann') AS added")[0]["added"], true);
    assert_eq!(sql("SELECT max(id) AS id FROM subscription")[0]["id"], 3);

    json(url, &["replay", "stop", "subscribe"]);
    assert_eq!(json(url, &["replay", "functions"]).len(), 1);
    json(url, &["replay", "record", "subscribe(int, text)"]);
    assert_eq!(json(url, &["replay", "functions"]).len(), 2);
    sql("CREATE PROCEDURE tidy() LANGUAGE sql AS 'SELECT 1'");
    json(url, &["replay", "record", "tidy"]);
    assert_eq!(json(url, &["replay", "functions"]).len(), 3);
    bad_requests_are_refused(url);
}

fn bad_requests_are_refused(url: &str) {
    for (args, code, message) in [
        (&["replay"][..], 2, "give one of"),
        (&["replay", "7"], 1, "has no recorded call"),
        (
            &["replay", "record", "f; DROP TABLE subscription"],
            1,
            "invalid name syntax",
        ),
        (&["replay", "--from", "-30 days"], 1, "snapshot too old"),
    ] {
        let (found, _, err) = dbos(url, args);
        assert!(
            found == code && err.contains(message),
            "{args:?}: {found} {err}"
        );
    }
}
