//! Every panel's SQL, in the present and in the past, and the buttons.

use std::collections::BTreeSet;

use chrono::Utc;
use serde_json::{Value, json};
use testkit::{Home, wait_until};

use super::{Dashboard, HOSTILE, populate, up};

const NEWEST: &str = "9223372036854775807";
/// `HOSTILE` and a line end in base64.
const HOSTILE_LINE: &str = "PGltZyBzcmM9eCBvbmVycm9yPWFsZXJ0KDEpPiciOyAtLSAkKGlkKQo=";

/// A panel, its parameters, and fields that one of its rows must have.
type Case = (&'static str, Value, Value);

#[rustfmt::skip]
fn present_cases(table_oid: &str) -> Vec<Case> {
    let hostile_file = format!("file:dbos:/{HOSTILE}/{HOSTILE}");
    vec![
        ("cluster/nodes", json!([]), json!({"node_id": 1, "alive": true, "leaders": 4})),
        ("cluster/replicas", json!([]), json!({"partition_id": 3, "leader": 1, "role": "leader"})),
        ("cluster/sessions", json!(["1", "0"]), json!({"state": "active"})),
        ("cluster/problems", json!(["0"]), json!({"kind": "dead_letters"})),
        ("cluster/role", json!([]), json!({"role": "dbos"})),
        ("cluster/problem_count", json!([]), json!({})),
        ("backups/stores", json!(["0"]), json!({"is_continuous": false, "problems": null})),
        ("backups/periods", json!(["0"]), json!({"kind": "covered"})),
        ("backups/list", json!(["0"]), json!({"number": 1, "damage": null})),
        ("quotas/roles", json!(["0"]), json!({"role_name": "capped", "limit_value": 5, "used": 0})),
        ("quotas/jobs", json!(["0"]), json!({"role_name": "capped", "quota": "cpus", "limit_value": 2})),
        ("console/names", json!([r#"["job"]"#]), json!({"name": "job_id"})),
        ("cluster/snapshots", json!([]), json!({"name": "populated"})),
        ("activity/procedures", json!(["0"]), json!({"procedure_name": "sched.submit", "calls": 3})),
        ("activity/latencies", json!(["dbos", "sched.submit"]), json!({})),
        ("activity/hot_keys", json!([null]), json!({"key": "0"})),
        ("activity/tables", json!([null, "0"]), json!({"table_schema": "sched", "table_name": "job"})),
        ("activity/partitions", json!([]), json!({"partition_id": 3})),
        ("console/databases", json!([]), json!({"name": "shop", "is_default": false})),
        ("console/names", json!([r#"["job"]"#]), json!({"name": "user_name", "comment": "The user who submitted it."})),
        ("console/tables", json!(["sched.job"]), json!({"table_name": "job", "comment": "One row per job."})),
        ("console/columns", json!(["dbos", "nodes"]), json!({"column_name": "node_id", "comment": "The node's id."})),
        ("console/tables", json!([HOSTILE]), json!({"table_name": HOSTILE})),
        ("console/columns", json!(["public", HOSTILE]), json!({"column_name": HOSTILE, "type": "text"})),
        ("provenance/tables", json!(["0"]), json!({"table_name": "mq.message", "omitted": "payload, headers"})),
        ("provenance/upstream", json!([hostile_file, null]), json!({"depth": 1, "target": hostile_file})),
        ("provenance/upstream", json!([format!("/{HOSTILE}/{HOSTILE}"), null]), json!({"target": hostile_file})),
        ("provenance/consumers", json!([]), json!({"consumer": "peek", "held_percent": 0, "is_full": false})),
        ("provenance/downstream", json!(["user:dbos", "1 minute"]), json!({"target": hostile_file})),
        ("branches/list", json!(["0"]), json!({"name": "trial", "owner": "dbos"})),
        ("branches/version", json!(["trial"]), json!({})),
        ("branches/conflict_count", json!(["rehearsal"]), json!({"conflicts": 1})),
        ("branches/schema", json!(["rehearsal", "0"]), json!({"object": "table fresh"})),
        ("branches/conflicts", json!(["rehearsal", "0"]), json!({"reason": "the trunk has created it", "path": null})),
        ("branches/inputs", json!(["rehearsal", "0"]), json!({"table_name": "public.observed"})),
        ("branches/tables", json!(["trial", "0"]), json!({"inserted": 1, "deleted": 0})),
        ("branches/rows", json!(["trial", table_oid, "0"]), json!({"action": "insert"})),
        ("branches/files", json!(["trial", "0"]), json!({"path": "/docs/a.txt", "action": "modified"})),
        ("branches/file_diff", json!(["trial", "dbos", "/docs/a.txt", "/docs/a.txt"]), json!({"line": "-abc"})),
        ("branches/effects", json!(["trial", "0"]), json!({"action": "send", "target": "queue orders"})),
        ("jobs/processes", json!(["0", "4", null, "0"]), json!({"command": "sleep 1000"})),
        ("jobs/open_files", json!(["0", "4", "0", "0"]), json!({"local_path": "/dev/null"})),
        ("workflows/schemas", json!([]), json!({"name": "dbos"})),
    ]
}

#[rustfmt::skip]
fn cases_with_history(home: &str) -> Vec<Case> {
    let hostile_directory = format!("/{HOSTILE}");
    vec![
        ("cluster/nodes_past", json!([]), json!({"node_id": 1, "alive": true, "leaders": 4})),
        ("cluster/replicas_past", json!([]), json!({"partition_id": 3, "leader": 1})),
        ("cluster/load", json!([]), json!({"node_id": 1})),
        ("cluster/events", json!(["1", "2", "election", "0"]), json!({"kind": "election"})),
        ("cluster/timeline", json!(["1", "2"]), json!({"kind": "election", "events": 1})),
        ("jobs/pools", json!([]), json!({"pool": 0})),
        ("jobs/summary", json!(["0"]), json!({"queued": 60, "running": 0, "workers": 1})),
        ("jobs/list", json!(["0", NEWEST]), json!({"job_id": 1, "name": HOSTILE, "state": "succeeded"})),
        ("jobs/search", json!(["0", NEWEST, "succeeded", HOSTILE, HOSTILE]), json!({"job_id": 1})),
        ("jobs/by_state", json!(["0", NEWEST, "failed", null, "port"]), json!({"job_id": 2})),
        ("jobs/queue", json!(["0", "0"]), json!({"job_id": 3, "tasks": 60, "hold": "unfit"})),
        ("jobs/show", json!(["0", "2"]), json!({"kind": "graph", "failed": 1, "aborted": 1})),
        ("jobs/show", json!(["0", "2", "0"]), json!({"state": "failed", "task_state": "succeeded"})),
        ("jobs/show", json!(["0", "3", "7"]), json!({"task_state": "pending"})),
        ("jobs/why", json!(["0", "3"]), json!({"tasks": 60, "reason": "no_worker"})),
        ("jobs/graph", json!(["0", "2"]), json!({"name": "fetch", "next": "[1, 2]"})),
        ("jobs/attempts", json!(["0", "2", "0", NEWEST, "0"]), json!({"task_name": "check", "exit_code": 3})),
        ("jobs/log", json!(["0", "1", NEWEST]), json!({"stream": "stderr", "data": HOSTILE_LINE})),
        ("jobs/log_search", json!(["0", NEWEST, HOSTILE]), json!({"job_id": 2})),
        ("jobs/log_matches", json!(["0", "1", "ONERROR", null]), json!({"stream": "stderr"})),
        ("jobs/task_log", json!(["0", "2", NEWEST, "1"]), json!({"data": HOSTILE_LINE, "is_first": true})),
        ("workers/list", json!(["0", "1", "0"]), json!({"name": "node-1", "state": "ready"})),
        ("workers/timeline", json!(["0", "3600", null]), json!({"job_id": 2, "exit_code": 3})),
        ("services/list", json!(["0", null, "0"]), json!({"name": "web", "healthy": 1})),
        ("services/replicas", json!(["0", "web", "0"]), json!({"instance": "web-0", "healthy": true})),
        ("services/cron", json!(["0", "nightly", "0"]), json!({"schedule": "30 2 1 1 *"})),
        ("files/users", json!([""]), json!({"user_name": HOSTILE})),
        ("files/home", json!([HOSTILE]), json!({})),
        ("files/space_by_user", json!([]), json!({"user_name": "dbos", "files": 4, "bytes": 16 + HOSTILE.len()})),
        ("files/space_by_directory", json!(["dbos", "/", home]), json!({"name": "docs", "files": 2, "bytes": 8})),
        ("files/space_by_directory", json!(["dbos", "/docs", home]), json!({"name": "", "bytes": 3})),
        ("files/list", json!(["dbos", "/", home, ""]), json!({"path": hostile_directory, "type": "directory"})),
        ("files/show", json!(["dbos", "/docs", home, "a.txt"]), json!({"type": "file", "size": 3})),
        ("files/preview", json!(["dbos", hostile_directory, home, HOSTILE]), json!({"data": HOSTILE_LINE})),
        ("files/preview", json!(["dbos", "/docs/deep", home, "b.bin"]), json!({"data": "AAECAwQ="})),
        ("queues/list", json!([""]), json!({"queue": "orders", "depth": 1, "dead": 1, "sent": 2})),
        ("queues/show", json!(["orders"]), json!({"ready": 1, "dead": 1})),
        ("queues/messages", json!(["orders", "0"]), json!({"state": "ready", "size": HOSTILE.len()})),
        ("queues/dead_letters", json!(["orders", "0"]), json!({"reason": HOSTILE, "key": HOSTILE})),
        ("queues/dead_letter", json!(["orders", "1"]), json!({"reason": HOSTILE, "size": HOSTILE.len()})),
        ("queues/show", json!(["sub:reader"]), json!({"depth": 0, "lag": 1})),
        ("queues/unread", json!(["sub:reader", "0"]), json!({"topic": "news", "key": HOSTILE})),
        ("queues/topics", json!([null, "0"]), json!({"topic": "news", "subscriptions": 1})),
        ("queues/publications", json!(["news", NEWEST]), json!({"key": HOSTILE})),
        ("queues/subscriptions", json!(["news", "0"]), json!({"subscription": "reader", "lag": 1})),
        ("workflows/list", json!(["ERROR", HOSTILE, "0"]), json!({"id": HOSTILE})),
        ("workflows/show", json!(["paid"]), json!({"status": "SUCCESS", "output": "\"charged\""})),
        ("workflows/steps", json!(["paid", "-1"]), json!({"name": HOSTILE, "error": null})),
    ]
}

fn request((name, params, _): &Case, at: Option<&str>) -> Value {
    let mut request = json!({"params": params, "at": at});
    if name.starts_with("workflows/") {
        (request["database"], request["schema"]) = ("shop".into(), "dbos".into());
    }
    request
}

/// A list's last parameter is a text that its rows must contain.
fn check_search(dashboard: &Dashboard, case: &Case) {
    let name = case.0;
    let response = dashboard
        .post(&format!("panels/{name}"), request(case, None))
        .ok();
    if !response["sql"]
        .as_str()
        .unwrap()
        .contains("Only those that contain")
    {
        return;
    }
    for (text, is_found) in [("", true), ("%no such text", false)] {
        let mut request = request(case, None);
        request["params"].as_array_mut().unwrap().push(text.into());
        assert_eq!(
            !dashboard.panel(name, request).is_empty(),
            is_found,
            "{name}"
        );
    }
}

/// The nodes' statistics may lag, so this waits for the row.
fn check(dashboard: &Dashboard, case: &Case, at: Option<&str>) {
    let (name, _, expected) = case;
    let request = request(case, at);
    let fields = expected.as_object().unwrap();
    let matches = |row: &Value| fields.iter().all(|(name, value)| row[name] == *value);
    let first = dashboard.panel(name, request.clone());
    if first.iter().any(matches) {
        return;
    }
    wait_until(
        &format!("{name} at {at:?} to have {expected}, unlike {first:?}"),
        || dashboard.panel(name, request.clone()).iter().any(matches),
    );
}

#[test]
fn every_panel_shows_its_data_and_every_button_works() {
    let home = Home::new();
    let dashboard = up(&home, "1");
    populate(&home);
    home.dbos(&["sql", "-c", "SELECT dbos_provenance_ack('peek', 0, 0)"]);
    home.dbos(&["snapshot", "create", "populated"]);
    let files_home = &dashboard.panel("files/home", json!({"params": ["dbos"]}))[0]["home"];
    let with_history = cases_with_history(files_home.to_string().trim_matches('"'));
    let table_oid =
        &dashboard.panel("branches/tables", json!({"params": ["trial", "0"]}))[0]["table_oid"];
    let all = [present_cases(&table_oid.to_string()), with_history.clone()].concat();
    let mut covered: BTreeSet<&str> = all.iter().map(|case| case.0).collect();
    covered.extend(super::operations::PANELS);
    covered.extend(super::usage::PANELS);
    // The tests of reviews and of roles have these.
    covered.extend(["branches/file_sides", "files/rights"]);
    assert_eq!(covered, dashboard::panel_names().collect());
    for case in &all {
        check(&dashboard, case, None);
        check_search(&dashboard, case);
    }
    let failed = json!({"params": ["0", "2", "0", NEWEST, "0", "failed"]});
    let failed = dashboard.panel("jobs/attempts", failed);
    assert_eq!(
        (failed.len(), &failed[0]["task_name"]),
        (1, &json!("check"))
    );
    let examples = dashboard.send("GET /api/examples", &[], "").ok();
    assert!(examples.as_array().unwrap().len() > 5);

    let at = Utc::now().to_rfc3339();
    use_the_buttons(&dashboard);
    home.dbos(&["fs", "rm", "-r", "/docs"]);
    home.dbos(&["queue", "rm", "--force", "orders"]);
    for case in &with_history {
        check(&dashboard, case, Some(&at));
    }
    let deleted = with_history.iter().find(|case| case.0 == "files/show");
    check(&dashboard, deleted.unwrap(), Some("populated"));
    let too_old = json!({"params": ["0"], "at": "2001-01-01T00:00:00Z"});
    dashboard
        .post("panels/jobs/summary", too_old)
        .fails(422, "72000");
    for sql in examples.as_array().unwrap() {
        // One example reads a table as of ten seconds ago.
        wait_until(&format!("{sql} to run"), || {
            dashboard.post("console", json!({"sql": sql})).status == 200
        });
    }
}

fn use_the_buttons(dashboard: &Dashboard) {
    let shown = |job: &str| {
        dashboard
            .panel("jobs/show", json!({"params": ["0", job]}))
            .remove(0)
    };
    let cancel = |job: i64, state: &str| {
        dashboard.post(
            "actions",
            json!({"action": "cancel_job", "pool": 0, "job": job, "state": state}),
        )
    };
    let retry = |job: i64, seen: &Value| {
        let action =
            json!({"action": "retry_job", "pool": 0, "job": job, "finished": seen["finished_at"]});
        dashboard.post("actions", action)
    };
    cancel(3, "running").fails(409, "has changed");
    assert_eq!(shown("3")["state"], "pending");
    cancel(3, "pending").ok();
    let cancelled = shown("3");
    assert_eq!(cancelled["state"], "cancelled");
    retry(3, &cancelled).ok();
    assert_eq!(shown("3")["state"], "pending");
    cancel(3, "pending").ok();
    retry(3, &cancelled).fails(409, "has changed");
    retry(1, &shown("1")).fails(422, "job 1 is succeeded");
    cancel(99, "pending").fails(422, "P0002");

    let workflow = |change: &str, schema: &str, id: &str, status: &Value| {
        let body = json!({"action": "workflow", "change": change, "database": "shop", "schema": schema,
            "id": id, "step": 2, "status": status});
        dashboard.post("actions", body)
    };
    let show = |id: &Value| {
        let request = json!({"params": [id], "database": "shop", "schema": "dbos"});
        dashboard.panel("workflows/show", request).remove(0)
    };
    let status = show(&"waiting".into())["status"].take();
    let stopped = json!("CANCELLED");
    workflow("resume", "dbos", "waiting", &stopped).fails(409, "has changed");
    workflow("cancel", "dbos", "waiting", &json!("PENDING")).fails(409, "has changed");
    workflow("cancel", "dbos", "waiting", &status).ok();
    assert_eq!(show(&"waiting".into())["status"], "CANCELLED");
    workflow("resume", "dbos", "waiting", &stopped).ok();
    assert_eq!(show(&"waiting".into())["status"], "ENQUEUED");
    let fork = workflow("fork", "dbos", HOSTILE, &Value::Null).ok();
    assert_eq!(fork["message"], "workflow forked; steps copied: 1");
    assert_eq!(show(&fork["id"])["forked_from"], HOSTILE);
    workflow("cancel", HOSTILE, "paid", &status).fails(422, "has no workflows");
}
