//! `dbos top`.

use serde_json::Value;
use testkit::{Home, wait_until};

fn overview(home: &Home) -> Value {
    serde_json::from_str(&home.dbos(&["top", "--json"])).unwrap()
}

#[test]
fn top_shows_calls_keys_and_events_and_outlives_a_node() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--partitions", "2"]);
    let setup = "CREATE TABLE t (k text PRIMARY KEY);
        CREATE FUNCTION hits(key text) RETURNS int8 LANGUAGE sql
            AS 'SELECT count(*) FROM t WHERE k = key'";
    home.dbos(&["sql", "-c", setup]);
    wait_until("the key is shown, escaped", || {
        home.dbos(&["sql", "-c", "SELECT hits('\x1b[2J')"]);
        let text = home.dbos(&["top"]);
        assert!(!text.contains('\x1b'), "{text}");
        let expected = [
            r"\x1B[2J",
            "public.hits",
            "3/3 nodes up, 2/2 partitions have a leader",
            "the scheduler is not installed",
            "created table public.t, created function public.hits",
        ];
        expected.iter().all(|part| text.contains(part))
    });

    home.dbos(&["task", "install"]);
    home.dbos(&["job", "submit", "--", "true"]);
    home.dbos(&["cluster", "kill", "1"]);
    wait_until("the other nodes report the death", || {
        let shown = overview(&home);
        let mut events = shown["events"].as_array().into_iter().flatten();
        events.any(|event| event["kind"] == "node_unreachable" && event["node_id"] == 1)
            && shown["nodes"][0]["alive"] == false
            && shown["partitions"][0]["replicas"] == 2
            && shown["jobs"][0]["queued"] == 1
            && shown["errors"] == serde_json::json!({})
    });
}

#[test]
fn top_without_a_cluster_says_so() {
    let ended = Home::new().output(&["top", "--once"]);
    assert_eq!((ended.code, ended.stdout.as_str()), (Some(4), ""));
}
