//! EXPLAIN ANALYZE and the options of EXPLAIN.

use crate::database::Database;

fn database() -> Database {
    Database::with(
        "CREATE TABLE t (k int PRIMARY KEY, g int);
         INSERT INTO t SELECT n, n % 3 FROM generate_series(1, 10) n",
    )
}

#[test]
fn analyze_shows_the_rows_of_each_operator() {
    let mut db = database();
    let sql = "SELECT a.g, count(*) FROM t a JOIN t b ON b.k = a.k + 1 WHERE a.k > 2 \
               GROUP BY 1 ORDER BY 2 LIMIT 2";
    let expected = "\
Limit (actual rows=2 loops=1)
  Sort (actual rows=2 loops=1)
    HashAggregate (actual rows=3 loops=1)
      Index Scan on t a using t_pkey (actual rows=8 loops=1)
        Index Cond: k > 2
        Pushed Down: 2 of 2 columns
        Nested Loop: Point Get on t b using t_pkey (actual rows=1 loops=8)
          Index Cond: k = (expression)
          Filter
          Hashed when that is cheaper
          Pushed Down: 1 of 2 columns
Partitions: all";
    assert_eq!(
        db.explain(&format!("(ANALYZE, SUMMARY off) {sql}")),
        expected
    );
    let plan = db.explain(&format!("ANALYZE {sql}"));
    assert!(
        plan.contains("\nExecution Time: ") && plan.ends_with(" ms"),
        "{plan}"
    );
    let plan = db.explain("ANALYZE SELECT * FROM t WHERE false");
    assert!(
        plan.starts_with("Full Scan on t (never executed)"),
        "{plan}"
    );
}

#[test]
fn only_analyze_runs_the_statement() {
    let mut db = database();
    let sql = "WITH d AS (DELETE FROM t WHERE g = 0 RETURNING k) INSERT INTO t SELECT -k FROM d";
    let count = "SELECT count(*) FROM t WHERE k < 0";
    assert!(!db.prepare(&format!("EXPLAIN {sql}")).unwrap().writes());
    db.explain(&format!("(ANALYZE false, VERBOSE, COSTS off) {sql}"));
    assert_eq!(db.show(count), ["0"]);
    let outcome = db.run(&format!("EXPLAIN ANALYZE {sql}")).unwrap();
    assert_eq!(outcome.tag, "EXPLAIN");
    assert_eq!(
        outcome.rows[0][0].as_str(),
        Some("Insert on t (actual rows=3 loops=1)")
    );
    assert_eq!(db.show(count), ["3"]);
    assert_eq!(
        db.fails("EXPLAIN ANALYZE SELECT 1 / (k - k) FROM t"),
        "22012"
    );
}

#[test]
fn json_nests_the_operators() {
    let mut db = database();
    let text = db.explain("(ANALYZE, FORMAT JSON) SELECT count(*) FROM t WHERE k < 5");
    let json: serde_json::Value = serde_json::from_str(&text).unwrap();
    let (top, scan) = (&json[0]["Plan"], &json[0]["Plan"]["Plans"][0]);
    assert_eq!(top["Node Type"], "Aggregate");
    assert_eq!(scan["Actual Rows"], 4);
    assert_eq!(scan["Index Cond"], "k < 5");
    assert!(json[0]["Execution Time"].is_number());
}

#[test]
fn wrong_options_are_refused() {
    let mut db = database();
    for (options, state) in [
        ("NOTHING", "42601"),
        ("ANALYZE maybe", "42601"),
        ("FORMAT csv", "22023"),
        ("FORMAT yaml", "0A000"),
        ("TIMING", "22023"),
    ] {
        assert_eq!(
            db.fails(&format!("EXPLAIN ({options}) SELECT 1")),
            state,
            "{options}"
        );
    }
}
