//! A view or a subquery that only filters and projects costs what its table costs.

use crate::database::Database;

const TABLES: &str = "
    CREATE TABLE t (p int, id int, n int, word text, PRIMARY KEY (p, id));
    CREATE INDEX by_n ON t (n);
    CREATE TABLE u (id int PRIMARY KEY, t int);
    INSERT INTO t SELECT 1, g, 2000 - g, g::text FROM generate_series(1, 1000) g;
    INSERT INTO u SELECT g, g * 2 FROM generate_series(1, 300) g;
    CREATE VIEW v AS SELECT upper(word) AS loud, n, id, p FROM t WHERE word <> '1';
    CREATE VIEW nested AS SELECT p, id AS number, loud FROM v;
    CREATE VIEW pairs AS SELECT u.id, n FROM u JOIN t ON p = 1 AND t.id = u.t";

/// The result, and the number of rows that scans have read.
fn measured(db: &mut Database, sql: &str) -> (Vec<String>, usize) {
    db.rows.scanned = 0;
    let rows = db.show(sql);
    (rows, db.rows.scanned)
}

#[test]
fn a_plain_view_has_the_plan_of_its_table_and_reads_as_little() {
    let mut db = Database::with(TABLES);
    for (through, direct) in [
        (
            "SELECT loud FROM v WHERE p = 1 ORDER BY id LIMIT 2",
            "SELECT upper(word) FROM t WHERE word <> '1' AND p = 1 ORDER BY id LIMIT 2",
        ),
        (
            "SELECT number FROM nested WHERE p = 1 AND loud LIKE '%8' ORDER BY 1 DESC LIMIT 1",
            "SELECT id FROM t WHERE word <> '1' AND p = 1 AND upper(word) LIKE '%8'
             ORDER BY 1 DESC LIMIT 1",
        ),
        (
            "SELECT min(n), max(n) FROM v",
            "SELECT min(n), max(n) FROM t WHERE word <> '1'",
        ),
        (
            "SELECT count(*) FROM (SELECT * FROM t) s WHERE n < 1003",
            "SELECT count(*) FROM t WHERE n < 1003",
        ),
        (
            "WITH w AS (SELECT n FROM t) SELECT n FROM w ORDER BY n LIMIT 1",
            "SELECT n FROM t ORDER BY n LIMIT 1",
        ),
        (
            "SELECT loud FROM u JOIN v ON p = 1 AND v.id = u.t WHERE u.id = 7",
            "SELECT upper(word) FROM u JOIN t ON word <> '1' AND p = 1 AND t.id = u.t WHERE u.id = 7",
        ),
        (
            "SELECT n FROM u LEFT JOIN v ON p = 1 AND v.id = u.t WHERE u.id = 7",
            "SELECT n FROM u LEFT JOIN t ON word <> '1' AND p = 1 AND t.id = u.t WHERE u.id = 7",
        ),
        (
            "SELECT n FROM pairs WHERE id > 5 ORDER BY id LIMIT 1",
            "SELECT n FROM u JOIN t ON p = 1 AND t.id = u.t WHERE u.id > 5 ORDER BY u.id LIMIT 1",
        ),
    ] {
        assert_eq!(db.explain(through), db.explain(direct), "{through}");
        let (rows, scanned) = measured(&mut db, through);
        assert!(!rows.is_empty() && scanned <= 6, "{through}: {scanned}");
        assert_eq!((rows, scanned), measured(&mut db, direct), "{through}");
    }
}

#[test]
fn a_subquery_that_does_more_or_is_fenced_stays_a_subquery() {
    let mut db = Database::with(TABLES);
    for sql in [
        "SELECT * FROM (SELECT id FROM t OFFSET 0) s",
        "WITH w AS MATERIALIZED (SELECT id FROM t) SELECT * FROM w",
        "SELECT * FROM (SELECT DISTINCT n FROM t) s",
        "SELECT r, r FROM (SELECT random() AS r FROM t) s",
        "SELECT c, c FROM (SELECT (SELECT max(id) FROM u WHERE u.t < n) AS c FROM t) s",
        "SELECT loud FROM u LEFT JOIN v ON v.id = u.t",
        "SELECT * FROM v FOR UPDATE",
        "SELECT loud FROM v ORDER BY id DESC LIMIT 1",
    ] {
        assert!(db.explain(sql).contains("Subquery Scan"), "{sql}");
    }
}

#[test]
fn merging_shows_no_function_or_cast_a_row_that_the_view_leaves_out() {
    const HIDDEN: &str = "
        CREATE TABLE doc (id int PRIMARY KEY, is_open bool, body text);
        CREATE TABLE shown (id int PRIMARY KEY);
        INSERT INTO doc VALUES (1, true, '1'), (2, false, 'secret'), (3, true, '3');
        INSERT INTO shown VALUES (1), (3);
        CREATE FUNCTION tell(body text) RETURNS bool LANGUAGE plpgsql IMMUTABLE AS $$
            BEGIN RETURN body::int > 0; END $$";
    for mut db in [Database::new(), Database::new().with_batches()] {
        db.run(HIDDEN).unwrap();
        for rows in [
            "doc WHERE is_open",
            "doc WHERE length(body) = 1",
            "doc WHERE id IN (SELECT id + 0 FROM shown)",
            "doc WHERE EXISTS (SELECT FROM shown WHERE shown.id + 0 = doc.id)",
            "doc JOIN shown ON shown.id = doc.id",
        ] {
            let view = format!("(SELECT doc.id, body, body::int AS number FROM {rows}) d");
            for reader in [
                "@ WHERE tell(body)",
                "@ WHERE body::int > 0",
                "@ WHERE number > 0",
                "@ JOIN shown s ON s.id = body::int",
                "shown s JOIN @ ON s.id + 0 = body::int",
                "shown s LEFT JOIN @ ON s.id + 0 = body::int",
            ] {
                let sql = format!("SELECT count(*) FROM {}", reader.replace('@', &view));
                assert_eq!(db.show(&sql), ["2"], "{sql}");
            }
        }
    }
}

/// Each level would double the column's expression.
#[test]
fn nested_views_do_not_multiply_their_expressions() {
    let mut db = Database::with(
        "CREATE TABLE t (n int8 PRIMARY KEY); INSERT INTO t VALUES (1);
         CREATE VIEW v0 AS SELECT n FROM t",
    );
    for level in 1..=40 {
        let below = level - 1;
        let view = format!("CREATE VIEW v{level} AS SELECT n + n AS n FROM v{below}");
        db.run(&view).unwrap();
    }
    assert_eq!(db.show("SELECT n FROM v40"), [(1_u64 << 40).to_string()]);
}
