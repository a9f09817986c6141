//! `dbos bench analytics` on a node, on PostgreSQL and on DuckDB.

use std::path::Path;
use std::process::Output;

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
        ("analytics --scale 1", "--scale"),
        ("analytics --shape tpch --scale 0", "--scale"),
        ("analytics --shape tpch --scale nan", "--scale"),
        ("analytics --shape tpch --rows 10", "--rows"),
        ("analytics --against redis", "--against"),
        ("read --rows 10", "--rows"),
        ("read --reload", "--reload"),
        ("read --against duckdb", "--against"),
        ("read --target duckdb", "bench analytics"),
    ] {
        let line = format!("bench {options}");
        let output = home.command(&words(&line)).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{line}: {message}");
        assert!(message.contains(named), "{line}: {message}");
    }
}

/// Runs a generated shape on a node and both peers, and returns the three reports.
fn on_all_systems(cluster: &LocalCluster, options: &str) -> Vec<Value> {
    let postgres = testkit::postgres(&[]);
    let line = format!(
        "bench analytics {options} --against {},duckdb --json",
        postgres.url()
    );
    let output = with_duckdb(cluster, &line);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let all = [
        std::slice::from_ref(&report),
        report["peers"].as_array().unwrap(),
    ]
    .concat();
    for (report, version) in all.iter().zip(["DBOS", "PostgreSQL", "DuckDB"]) {
        assert!(report["target_version"].as_str().unwrap().contains(version));
        assert!(report["copy_s"].as_f64().unwrap() > 0.0);
        assert_eq!(report["index_s"].is_null(), version == "DuckDB");
        for query in report["queries"].as_array().unwrap() {
            assert!(query["first_ms"].as_f64() > Some(0.0) && query["runs"].as_u64() >= Some(5));
        }
    }
    assert_eq!(all.len(), 3);
    all
}

fn with_duckdb(cluster: &LocalCluster, line: &str) -> Output {
    let python = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients/duckdb/bin/python");
    let mut command = cluster.command(&words(line));
    command.args(["--duration", "10ms"]);
    command.env("DBOS_DUCKDB", python).output().unwrap()
}

#[test]
fn tpch_has_the_same_answers_on_all_systems_and_a_cent_too_much_fails() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    for report in on_all_systems(&cluster, "--shape tpch --scale 0.01") {
        assert_eq!(report["rows"], 60175);
        assert_eq!(report["queries"].as_array().unwrap().len(), 22);
    }
    let change = "UPDATE bench_tpch.lineitem SET l_extendedprice = l_extendedprice + 0.01 \
                  WHERE l_orderkey = 1 AND l_linenumber = 1";
    cluster.dbos(&["sql", "-c", change]).unwrap();
    let output = with_duckdb(&cluster, "bench analytics --shape tpch --scale 0.01");
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(message.contains("query Q1: wrong result"), "{message}");
}

#[test]
fn the_cookbook_has_the_same_answers_on_all_systems_and_uses_the_services_columns() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    for report in on_all_systems(&cluster, "--shape cookbook --rows 5000") {
        assert_eq!(report["queries"].as_array().unwrap().len(), 8);
    }
    cluster.dbos(&["install"]).unwrap();
    let columns = "SELECT table_name, column_name, data_type FROM information_schema.columns";
    let foreign = format!(
        "{columns} WHERE table_schema = 'bench_cookbook' AND table_name <> 'loaded' \
         EXCEPT {columns} WHERE table_schema IN ('sched', 'fs', 'public')"
    );
    assert_eq!(
        cluster
            .dbos(&["sql", "--json", "-c", &foreign])
            .unwrap()
            .trim(),
        ""
    );

    let again = "bench analytics --shape cookbook --rows 5000";
    for (flag, said) in [("", "reused from"), (" --reload", "CREATE INDEX")] {
        let output = with_duckdb(&cluster, &format!("{again}{flag}"));
        assert!(
            String::from_utf8_lossy(&output.stdout).contains(said),
            "{output:?}"
        );
    }
}

#[test]
fn the_five_queries_run_on_duckdb() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    let output = with_duckdb(&cluster, "bench analytics --rows 31000 --against duckdb");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        text.contains("(DuckDB v") && text.contains(" ×"),
        "{output:?}"
    );
}

#[test]
fn a_missing_duckdb_is_named_with_its_remedy() {
    let home = Home::new();
    let mut command = home.command(&words("bench analytics --shape tpch --target duckdb"));
    let output = command
        .env("DBOS_DUCKDB", "no-such-python")
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        message.contains("no-such-python") && message.contains("pip install duckdb=="),
        "{message}"
    );
}
