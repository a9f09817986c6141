//! `dbos bench analytics` on a node and on PostgreSQL.

use serde_json::Value;
use testkit::{Home, LocalCluster};

/// More than one batch of the loader, and more than three orders for some customers.
const BENCH: &str = "bench analytics --rows 31000 --duration 10ms --json";

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Checks a report of `BENCH`, and returns whether the run loaded the tables.
fn has_loaded(json: &str) -> bool {
    let report: Value = serde_json::from_str(json).unwrap();
    assert_eq!(report["bench"], "analytics");
    assert_eq!(report["rows"], 31000);
    let (mut names, mut product) = (Vec::new(), 1.0);
    for query in report["queries"].as_array().unwrap() {
        let times = ["min_ms", "median_ms", "max_ms"].map(|field| query[field].as_f64().unwrap());
        assert!(times.is_sorted() && query["runs"].as_u64() >= Some(3));
        names.push(query["name"].as_str().unwrap());
        product *= times[1];
    }
    assert_eq!(names, ["count", "group-by", "join", "top-10", "window"]);
    let mean = report["geometric_mean_ms"].as_f64().unwrap();
    assert!((mean.powi(5) / product - 1.0).abs() < 1e-9, "{report}");
    report["load_s"].as_f64().unwrap() > 0.0
}

#[test]
fn a_node_reuses_its_tables_and_a_wrong_result_fails() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    let text = cluster.dbos(&words("bench analytics --rows 1 --duration 10ms"));
    assert!(text.unwrap().contains("geometric mean"));
    assert!(has_loaded(&cluster.dbos(&words(BENCH)).unwrap()));
    assert!(!has_loaded(&cluster.dbos(&words(BENCH)).unwrap()));

    let change = "UPDATE bench_analytics.orders SET amount = amount + 1 WHERE id = 1000";
    cluster.dbos(&["sql", "-c", change]).unwrap();
    let output = cluster.command(&words(BENCH)).output().unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
    assert!(
        message.contains("query group-by: wrong result in row 1:"),
        "{message}"
    );
}

#[test]
fn postgresql_gives_the_expected_results() {
    let postgres = testkit::postgres(&[]);
    let line = format!("{BENCH} --target {}", postgres.url());
    assert!(has_loaded(&Home::new().dbos(&words(&line))));
}

#[test]
fn options_without_effect_are_refused() {
    let home = Home::new();
    for (options, named) in [
        ("analytics --in-flight 4", "--in-flight"),
        ("analytics --rate 10", "--rate"),
        ("analytics --connections 2", "--connections"),
        ("analytics --shape batch", "--shape"),
        ("analytics --target tcp", "--target"),
        ("analytics --rows 0", "--rows"),
        ("analytics --rows 50000001", "--rows"),
        ("read --rows 10", "--rows"),
    ] {
        let line = format!("bench {options}");
        let output = home.command(&words(&line)).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{line}: {message}");
        assert!(message.contains(named), "{line}: {message}");
    }
}
