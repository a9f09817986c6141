//! The formats, refusals and limits of `dbos history sql`.

use serde_json::{Value, json};

use super::{assert_contains, csv, with_tables};
use crate::fixture::Fixture;

#[test]
fn dbos_forwards_to_the_selected_cluster() {
    let fixture = Fixture::start();
    let run = |more: &[&str]| {
        let query = ["history", "sql", "--csv", "-c", "SELECT 7 AS n"];
        fixture.home.output(&[&query, more].concat())
    };
    assert_eq!(run(&[]).stdout, "n\n7\n");
    assert_eq!(run(&["--target", &fixture.url]).stdout, "n\n7\n");
    assert_eq!(run(&["--name=nowhere"]).code, Some(4));
    assert_eq!(run(&["--name"]).code, Some(2));
    let empty = testkit::Home::new();
    assert_contains(&empty.dbos(&["history", "--help"]), "serve");
    assert_eq!(
        empty.output(&["history", "sql", "-c", "SELECT 1"]).code,
        Some(4)
    );
}

#[test]
fn the_removed_variable_stops_a_command_but_not_the_help() {
    let home = testkit::Home::new();
    let run = |args: &[&str]| {
        let mut command = home.command(args);
        command.env("DBOS_SLURM_TARGET", "lab").output().unwrap()
    };
    assert!(run(&["history", "--help"]).status.success());
    let refused = run(&["history", "sql", "-c", "SELECT 1"]);
    assert_eq!(refused.status.code(), Some(2));
    let stderr = String::from_utf8(refused.stderr).unwrap();
    assert_contains(&stderr, "unset DBOS_SLURM_TARGET");
}

#[test]
fn the_formats_are_those_of_dbos_sql() {
    let fixture = with_tables();
    let all = "SELECT * FROM sample ORDER BY id";
    for sql in [all, "SELECT id FROM sample WHERE id < 0"] {
        for args in [&["sql", "-c", sql][..], &["sql", "--csv", "-c", sql]] {
            assert_eq!(fixture.history(args), fixture.home.dbos(args));
        }
    }
    let expected = fixture.home.dbos(&["sql", "--json", "-c", all]);
    let expected: Vec<Value> = expected.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(fixture.query(all), expected);
    let twice =
        fixture.query("SELECT a.id, b.id FROM sample a, sample b WHERE a.id = 1 AND b.id = 2");
    assert_eq!(twice, [json!({"id_1": 1, "id": 2})]);
}

#[test]
fn writes_files_and_oversized_statements_are_refused() {
    let fixture = Fixture::start();
    let [script, own, copy] = ["script.sql", "own.csv", "copy.csv"]
        .map(|name| fixture.home.path().join(name).display().to_string());
    std::fs::write(&own, "a\n1\n").unwrap();
    let chain = |link: &str, count| format!("SELECT 1{}", link.repeat(count));
    for (sql, cause) in [
        (format!("COPY (SELECT 1) TO '{copy}'"), "0A000"),
        (
            format!("EXPLAIN ANALYZE COPY (SELECT 1) TO '{copy}'"),
            "0A000",
        ),
        (
            format!("CREATE EXTERNAL TABLE t STORED AS PARQUET LOCATION '{own}'"),
            "0A000",
        ),
        (format!("SELECT * FROM '{own}'"), "42P01"),
        ("SELECT 1 INTO t".into(), "0A000"),
        (
            "WITH d AS (DELETE FROM t RETURNING *) SELECT 1".into(),
            "0A000",
        ),
        ("SET datafusion.runtime.memory_limit = '9G'".into(), "42704"),
        ("SET LOCAL dbos.purpose = 'ads'".into(), "0A000"),
        ("SET TIME ZONE 'Asia/Tokyo'".into(), "0A000"),
        ("SELECT * FROM t FOR UPDATE".into(), "0A000"),
        ("SELECT * FROM t TABLESAMPLE SYSTEM (1)".into(), "0A000"),
        ("SELECT $1".into(), "42P02"),
        ("SELECT 1 / 0".into(), "22012"),
        ("SELECT nothing".into(), "42703"),
        ("SELECT\n'open".into(), "Line: 2"),
        ("S\0E\0".into(), "UTF-16 needs a byte-order mark"),
        ("-- nothing".into(), "no statement"),
        (chain(" ", 1 << 20), "54000"),
        (chain("+1", 24_000), "54001"),
        (chain("+1", 100_000), "54001"),
        (chain("+(1", 5000), "54001"),
        (chain(" UNION SELECT 1", 201), "54001"),
    ] {
        std::fs::write(&script, format!("\u{feff}{sql}")).unwrap();
        assert_contains(&fixture.refused(&["sql", "-f", &script]), cause);
    }
    assert!(!std::fs::exists(copy).unwrap());
    assert_eq!(csv(&fixture, &(chain("+1", 199) + " AS n")), "n\n200\n");
}

#[test]
fn a_query_over_its_memory_spills_or_is_refused() {
    let fixture = Fixture::start();
    let wide = "WITH t AS (SELECT value AS n, value || repeat('x', 200) AS s FROM range(300000))";
    let sort = format!(
        "{wide} SELECT sum(length(s) * (r % 2)) > 0 AS ok, max(r) AS n FROM (SELECT s, row_number() OVER (ORDER BY -n) AS r FROM t)"
    );
    let small = ["sql", "--csv", "--memory-mib", "32", "-c"];
    assert_eq!(
        fixture.history(&[&small[..], &[&sort]].concat()),
        "ok,n\nt,300000\n"
    );
    let no_disk = [&small[..], &[&sort, "--spill-mib", "1"]].concat();
    assert_contains(&fixture.refused(&no_disk), "53200");
    let gather = format!("{wide} SELECT length(string_agg(s, ',')) FROM t");
    assert_contains(
        &fixture.refused(&[&small[..], &[&gather]].concat()),
        "53200",
    );
}
