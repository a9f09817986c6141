//! `dbos status`, statement statistics, log rotation and `dbos debug bundle`.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use testkit::{Home, wait_for};

fn json(home: &Home, args: &[&str]) -> Value {
    let ended = home.output(&[args, &["--json"]].concat());
    assert_eq!(ended.code, Some(0), "{ended:?}");
    ended.stdout.parse().unwrap()
}

fn sql(home: &Home, text: &str) -> String {
    let ended = home.output(&["sql", "--csv", "-c", text]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    ended.stdout
}

/// Waits until the problems have exactly these kinds. The machine's own disk may be nearly full.
fn problems(home: &Home, kinds: &[&str]) -> Vec<Value> {
    let get = || {
        let mut all = json(home, &["status"])["problems"]
            .as_array()
            .unwrap()
            .clone();
        all.retain(|own| !own["kind"].as_str().unwrap().contains("disk"));
        all
    };
    wait_for(get, |all| {
        all.iter()
            .map(|own| own["kind"].as_str().unwrap())
            .eq(kinds.iter().copied())
    })
}

/// Runs the command with this number in the problem's fix.
fn follow(home: &Home, problem: &Value, number: usize) {
    let command = problem["fix"]
        .as_str()
        .unwrap()
        .split('`')
        .nth(2 * number + 1)
        .unwrap();
    home.dbos(&Vec::from_iter(command.split(' ').skip(1)));
}

fn log_of(process: &Value) -> PathBuf {
    process["log"].as_str().unwrap().into()
}

#[test]
fn the_services_report_problems_and_the_workers_log_rotates() {
    let home = Home::new();
    home.dbos(&["up", "--nodes", "1", "--no-dashboard"]);
    problems(&home, &[]);
    home.dbos(&["service", "create", "web", "--", "sh", "-c", "exit 7"]);
    home.dbos(&["queue", "create", "q", "--max-deliveries", "1"]);
    home.dbos(&["queue", "send", "q", "x"]);
    sql(&home, "SELECT mq.reject(receipt) FROM mq.receive('q', 1)");
    let found = problems(&home, &["dead_letters", "service_crashing"]);
    assert_eq!(
        found[1]["cause"],
        "the service web keeps ending; last cause: exit 7"
    );
    assert_eq!(found[1]["subject"], "0/web");
    follow(&home, &found[1], 0);

    let worker_log = log_of(&json(&home, &["cluster", "status"])["worker"]);
    fill(&worker_log);
    wait_for(
        || worker_log.metadata().unwrap().len(),
        |bytes| *bytes < 1 << 20,
    );
    assert!(worker_log.with_added_extension("1").exists());
}

#[test]
fn a_dead_node_and_a_failing_check_are_problems() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "2", "--partitions", "2"]);
    sql(&home, "CREATE SCHEMA dbos_problem; CREATE ROLE ann;
         CREATE VIEW dbos_problem.broken AS SELECT 1 AS one;
         CREATE VIEW dbos_problem.circular AS SELECT * FROM dbos.problems;
         CREATE VIEW dbos_problem.untrusted (kind, subject, cause, fix) AS SELECT 'a', 'b', 'c', 'd';
         ALTER VIEW dbos_problem.untrusted OWNER TO ann");
    assert_eq!(problems(&home, &["check_failed"])[0]["subject"], "broken");
    sql(&home, "DROP VIEW dbos_problem.broken");
    home.dbos(&["cluster", "kill", "2"]);
    let found = problems(&home, &["no_leader", "node_silent"]);
    let mut metrics = std::net::TcpStream::connect(("127.0.0.1", home.port() + 150)).unwrap();
    metrics.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    assert!(
        std::io::read_to_string(metrics)
            .unwrap()
            .contains("dbos_problems{kind=\"node_silent\"} 1")
    );
    follow(&home, &found[1], 0);
    problems(&home, &[]);
}

#[test]
fn statements_count_by_fingerprint_and_retain_no_value() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "1"]);
    sql(
        &home,
        "CREATE ROLE ann PASSWORD 'MARKER'; CREATE TABLE t (k int PRIMARY KEY, v text)",
    );
    for text in [
        "select k from t /* MARKER */ where v=E'MARKER'",
        "SELECT k FROM t WHERE v = $a$MARKER$a$;",
        "CREATE INDEX by_v ON t (v)",
        "SELECT k FROM t WHERE v = 'MARKER'",
    ] {
        sql(&home, text);
    }
    let own = "WHERE query = 'SELECT k FROM t WHERE v = $1'";
    let counted = format!(
        "SELECT user_name, database_name, calls, plan LIKE '%by_v%' AS indexed FROM dbos.statement_statistics {own}"
    );
    assert_eq!(
        sql(&home, &counted),
        "user_name,database_name,calls,indexed\ndbos,dbos,3,t\n"
    );
    assert!(!sql(&home, "TABLE dbos.statement_statistics").contains("MARKER"));
    sql(&home, "CREATE EXTENSION pg_stat_statements");
    let listed = format!("SELECT count(*) FROM pg_stat_statements {own}");
    assert!(sql(&home, &listed).ends_with("count\n1\n"));
    assert!(sql(&home, &format!("SET ROLE ann; {listed}")).ends_with("count\n0\n"));
}

fn fill(log: &Path) {
    File::options()
        .write(true)
        .open(log)
        .unwrap()
        .set_len(16 << 20)
        .unwrap();
}

#[test]
fn a_log_rotates_and_a_bundle_has_no_data_of_users() {
    let (home, folder) = (Home::new(), tempfile::tempdir().unwrap());
    home.dbos(&["cluster", "up", "--nodes", "1"]);
    let log = log_of(&json(&home, &["cluster", "status"])["nodes"][0]);
    for _ in 0..4 {
        fill(&log);
        home.dbos(&["cluster", "restart", "1"]);
        wait_for(|| log.metadata().unwrap().len(), |bytes| *bytes < 1 << 20);
    }
    assert_eq!(
        ["1", "3", "4"].map(|n| log.with_added_extension(n).exists()),
        [true, true, false]
    );
    sql(&home, "CREATE TABLE marker AS SELECT 'marker' AS v");
    home.dbos(&["snapshot", "create", "marker"]);
    for (name, missing) in [("up.tar.gz", 0), ("down.tar.gz", 1)] {
        let file = folder.path().join(name);
        let args = ["debug", "bundle", file.to_str().unwrap()];
        let made = json(&home, &args);
        assert_eq!(made["missing"].as_array().unwrap().len(), missing, "{made}");
        let text = Command::new("tar")
            .arg("-xOf")
            .arg(&file)
            .output()
            .unwrap()
            .stdout;
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains("took a snapshot") && text.contains("history_window_s"));
        assert_eq!(text.contains("schema_change"), missing == 0);
        assert!(!text.contains("marker") && !text.contains("cluster_id"));
        assert!(home.output(&args).stderr.contains("exists"));
        home.dbos(&["cluster", "down"]);
    }
}
