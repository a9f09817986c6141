//! Bounds: each a clear error, and nothing left behind.

use kernel_base::Class;
use kernel_sql::Value;

use crate::database::{Database, STEPS};

#[test]
fn a_statement_over_the_run_limit_is_undone_and_may_run_elsewhere() {
    let mut db = Database::with("CREATE TABLE t (a int PRIMARY KEY)");
    let before = db.rows.rows.clone();
    assert_eq!(
        db.fails("INSERT INTO t SELECT n FROM generate_series(1, 2000000) n"),
        "DB003"
    );
    assert_eq!(db.rows.rows, before);
    assert_eq!(
        db.fails("SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 100000) b"),
        "DB003"
    );
}

#[test]
fn work_on_large_values_counts_towards_the_run_limit() {
    let mut db = Database::with(
        "CREATE TABLE t (a int PRIMARY KEY, b text); INSERT INTO t VALUES (1, repeat('x', 1000000))",
    );
    db.steps_max = 50_000;
    let mut repeated = |work: &str| {
        db.run(&format!(
            "CREATE OR REPLACE FUNCTION f() RETURNS void LANGUAGE plpgsql AS $$
             DECLARE s text := repeat('a', 400000); y bytea := decode(s, 'hex');
                     l int[] := ARRAY(SELECT n FROM generate_series(1, 5000) n);
             BEGIN FOR i IN 1 .. 1000 LOOP {work}; END LOOP; END $$"
        ))
        .unwrap();
        db.run("SELECT f()").err().map(|e| e.sqlstate().to_owned())
    };
    for long in [
        "PERFORM md5(y)",
        "PERFORM repeat('x', 100000 + i)",
        "s := s || 'x'",
        "l := l || i",
        "PERFORM s = s",
        "PERFORM s LIKE '%b'",
        "PERFORM l::text",
        "PERFORM 0 > ANY (l)",
        "PERFORM b FROM t WHERE a = 1",
        "PERFORM b FROM t",
        "PERFORM s FROM generate_series(1, 2) n ORDER BY 1",
    ] {
        assert_eq!(repeated(long).as_deref(), Some("DB003"), "{long}");
    }
    let short = "PERFORM octet_length(s), substring(y, i, 8), cardinality(l), l[i], s = 'b'";
    assert_eq!(repeated(short), None);
}

#[test]
fn a_subquery_that_is_the_same_for_all_rows_is_read_once() {
    let mut db = Database::with(
        "CREATE TABLE t (a int PRIMARY KEY, b int);
         INSERT INTO t SELECT n, n FROM generate_series(1, 2000) n",
    );
    // Read for each row they would take more steps than there are.
    for condition in ["a IN (SELECT b FROM t)", "a NOT IN (SELECT -b FROM t)"] {
        let count = format!("SELECT count(*) FROM t WHERE {condition}");
        assert_eq!(db.show(&count), ["2000"], "{condition}");
    }
}

#[test]
fn a_row_over_the_bound_is_refused_by_name() {
    let mut db = Database::with("CREATE TABLE t (a int PRIMARY KEY, b bytea)");
    let big = |n: usize| Value::bytea(vec![7_u8; n]);
    let error = db
        .run_one("INSERT INTO t VALUES (1, $1)", &[big(9 << 20)])
        .unwrap_err();
    assert_eq!((error.sqlstate(), error.class()), ("54000", Class::Request));
    assert!(error.message().contains("8388608"), "{error}");
    db.run_one("INSERT INTO t VALUES (1, $1)", &[big(8_000_000)])
        .unwrap();
    assert_eq!(db.show("SELECT length(b) FROM t"), ["8000000"]);
}

#[test]
fn texts_of_a_growing_frame_are_bounded_together() {
    let mut db = Database::off_the_core();
    let length = |frame: &str, rows: u32| {
        format!(
            "SELECT sum(length(s)) FROM (SELECT string_agg(repeat('x', 100000), ',') OVER (ORDER BY n {frame}) AS s \
             FROM generate_series(1, {rows}) n) q"
        )
    };
    // 51 * 50 / 2 texts of 100,000 bytes, one comma less than texts in each row.
    assert_eq!(db.show(&length("", 50)), ["127501225"]);
    // Two gigabytes in all, of which no row has more than 20 MB.
    assert_eq!(db.fails(&length("", 200)), "54000");
    assert_eq!(db.show(&length("ROWS 1 PRECEDING", 200)), ["39900199"]);
    // The same text for every row is one text.
    let whole = "ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING";
    assert_eq!(db.show(&length(whole, 200)), ["4000039800"]);
}

#[test]
fn a_long_chain_of_windows_is_no_crash() {
    let mut db = Database::new();
    let links = (1..20_000).map(|n| format!(", w{n} AS (w{})", n - 1));
    let chain: String = links.collect();
    let sql = format!(
        "SELECT rank() OVER w19999 FROM generate_series(1, 2) n WINDOW w0 AS (ORDER BY n){chain} ORDER BY 1"
    );
    assert_eq!(db.show(&sql), ["1", "2"]);
}

#[test]
fn deep_nesting_is_an_error_and_no_crash() {
    let mut db = Database::new();
    let deep = format!("SELECT {}1{}", "(".repeat(5_000), ")".repeat(5_000));
    assert_eq!(db.fails(&deep), "54001");
    let sum = format!("SELECT {}", vec!["1"; 5_000].join(" + "));
    assert_eq!(db.fails(&sum), "54001");
    for (open, close) in [
        ("CASE WHEN true THEN ", " ELSE 0 END"),
        ("CASE ", " WHEN 1 THEN 1 END"),
        ("CAST(", " AS int)"),
        ("NOT ", ""),
        ("(SELECT ", ")"),
        ("COALESCE(", ", 1)"),
    ] {
        for depth in [60, 150, 1_000] {
            let deep = format!("SELECT {}1{}", open.repeat(depth), close.repeat(depth));
            let Err(error) = db.run_one(&deep, &[]) else {
                continue;
            };
            assert!(
                ["54001", "42804"].contains(&error.sqlstate()),
                "{depth} times {open}: {error}"
            );
        }
        let deep = format!("SELECT {}1{}", open.repeat(1_000), close.repeat(1_000));
        assert_eq!(db.fails(&deep), "54001", "{open}");
    }
}

/// A WITH query is cloned, which needs the most stack.
#[test]
fn the_deepest_nesting_that_is_accepted_runs() {
    let mut db = Database::new();
    for (open, close, depth) in [
        ("(SELECT ", ")", 24),
        ("(SELECT * FROM (SELECT ", ") s)", 12),
        ("(1 * ", ")", 60),
        ("abs(", ")", 120),
        ("CASE WHEN true THEN ", " END", 120),
    ] {
        let nested = |n| {
            let (open, close) = (open.repeat(n), close.repeat(n));
            format!("WITH w AS (SELECT {open}1{close}) SELECT * FROM w")
        };
        assert_eq!(db.show(&nested(depth)), ["1"], "{open}");
        assert_eq!(db.fails(&nested(depth + 10)), "54001", "{open}");
    }
}

/// Otherwise this takes hours.
#[test]
fn calls_within_calls_are_read_once() {
    let mut db = Database::new();
    let deep = format!("SELECT {}1{}", "abs(".repeat(30), ")".repeat(30));
    assert_eq!(db.show(&deep), ["1"]);
}

/// As text, each level doubles the quotes of those within it.
#[test]
fn rows_within_rows_are_bounded_by_their_text() {
    let mut db = Database::new();
    let deep = |n| format!("SELECT {}1{}", "(1,".repeat(n), ")".repeat(n));
    assert_eq!(db.show(&deep(3)), [r#"(1,"(1,""(1,1)"")")"#]);
    assert_eq!(db.fails(&deep(40)), "54000");
}

#[test]
fn operators_that_copy_their_operand_survive_a_deep_one() {
    let mut db = Database::new();
    for (operator, expected) in [
        (" ISNULL", "f"),
        (" IS DISTINCT FROM true", "f"),
        (" BETWEEN SYMMETRIC true AND false", "t"),
        (" IN ((true), false)", "t"),
    ] {
        let sum = format!("SELECT (1{} > 0){operator}", " + 1".repeat(9_000));
        assert_eq!(db.fails(&sum), "54001", "{operator}");
        let union = format!(
            "SELECT (SELECT true{}){operator}",
            " UNION SELECT true".repeat(6_000)
        );
        assert_eq!(db.fails(&union), "54001", "{operator}");
        let alternatives = format!("SELECT (true{}){operator}", " OR true".repeat(9_000));
        assert_eq!(db.show(&alternatives), [expected], "{operator}");
    }
    assert_eq!(
        db.fails(&format!("SELECT 1{}", " ISNULL".repeat(19_000))),
        "54001"
    );
}

#[test]
fn a_long_chain_of_operators_is_an_error_and_no_crash() {
    let mut db = Database::new();
    for link in [
        " + 1",
        " OR true",
        "::int",
        " IS NULL",
        " UNION ALL SELECT 1",
        " UNION SELECT 1, 2",
        " || 'a'",
        " AT TIME ZONE 'UTC'",
        " COLLATE \"C\"",
        "[1]",
        ".a",
        " BETWEEN 1 AND 2",
        " LIKE 'a'",
    ] {
        // The first has ended a node, if few of the stack's bytes are needed for a link; the last fit.
        for length in [200_000, 9_000, 2_000] {
            let chain = format!("1{}", link.repeat(length));
            for sql in [
                format!("SELECT {chain}"),
                format!("CREATE TABLE t (a int PRIMARY KEY, b int DEFAULT {chain})"),
                format!(
                    "CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN {chain}; END $$"
                ),
            ]
            .iter()
            .take(if length > 20_000 && link != " + 1" { 1 } else { 3 })
            {
                let outcome = db.run_one(sql, &[]);
                if length > 20_000 {
                    let state = outcome.err().map(|e| e.sqlstate().to_owned());
                    assert!(
                        matches!(state.as_deref(), Some("54001" | "42601")),
                        "{}: {state:?}",
                        &sql[..80]
                    );
                }
                db.run_one("DROP TABLE IF EXISTS t", &[]).unwrap();
                db.run_one("DROP FUNCTION IF EXISTS f()", &[]).unwrap();
            }
        }
    }
}

#[test]
fn long_filters_are_no_nesting() {
    let mut db = Database::with("CREATE TABLE t (a int PRIMARY KEY)");
    db.run_one("INSERT INTO t SELECT generate_series(1, 10)", &[])
        .unwrap();
    for (operator, rows) in [(" OR ", 10), (" AND ", 0)] {
        let terms: Vec<_> = (1..=4_000).map(|n| format!("a = {n}")).collect();
        let sql = format!("SELECT a FROM t WHERE {}", terms.join(operator));
        assert_eq!(db.show(&sql).len(), rows, "{operator}");
    }
}

#[test]
fn errors_carry_their_position() {
    let mut db = Database::with("CREATE TABLE t (a int PRIMARY KEY)");
    for (sql, state, position) in [
        ("SELECT b FROM t", "42703", Some(8)),
        ("SELECT *\n  FROM nowhere", "42P01", Some(17)),
        ("SELECT a FROM t WHERE", "42601", Some(22)),
        ("SELEC 1", "42601", Some(1)),
        ("SELECT f(a) FROM t", "42883", Some(8)),
        ("SELECT x.a FROM t", "42P01", Some(8)),
        ("SELECT 1, 'a'::int", "22P02", Some(11)),
        ("SELECT CAST('a' AS int)", "22P02", Some(13)),
        ("SELECT int 'a'", "22P02", Some(12)),
    ] {
        let error = db.run_one(sql, &[]).unwrap_err();
        assert_eq!(
            (error.sqlstate(), error.position()),
            (state, position),
            "{sql}: {error}"
        );
    }
}

#[test]
fn raise_says_what_an_error_is_about() {
    let mut db = Database::new();
    let raised = "DO $$ BEGIN RAISE 'x' USING CONSTRAINT = 'my_rule', TABLE = 'my_table'; END $$";
    let error = db.run_one(raised, &[]).unwrap_err();
    let subject = error.subject().unwrap();
    assert_eq!(
        (subject.table.as_str(), subject.constraint.as_deref()),
        ("my_table", Some("my_rule"))
    );
}

#[test]
fn an_error_in_a_body_has_its_position_in_the_statement_with_the_body() {
    let mut db = Database::new();
    for sql in [
        "CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$\nBEGIN\n  wrong;\nEND $$",
        "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS ' wrong 1 '",
        "DO $$ BEGIN wrong; END $$",
    ] {
        let error = db.run_one(sql, &[]).unwrap_err();
        let position = sql.find("wrong").map(|at| at as u32 + 1);
        assert_eq!(
            (error.sqlstate(), error.position()),
            ("42601", position),
            "{sql}: {error}"
        );
    }
    let body = "BEGIN SELECT 1; RETURN 2; END";
    db.run(&format!(
        "CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ {body} $$"
    ))
    .unwrap();
    let error = db.run_one("SELECT f()", &[]).unwrap_err();
    assert_eq!((error.sqlstate(), error.position()), ("42601", None));
}

#[test]
fn results_are_bounded_in_bytes_and_what_is_not_shown_is_not_counted() {
    let mut db = Database::off_the_core();
    let text =
        |rows: u32| format!("SELECT repeat('x', 1000000) AS t FROM generate_series(1, {rows})");
    assert_eq!(db.fails(&text(300)), "54000");
    let most = format!("SELECT max(length(t)), count(*) FROM ({}) AS q", text(300));
    assert_eq!(db.show(&most), ["1000000|300"]);
    // What a function returns is held, even if it is not shown.
    db.run(
        "CREATE FUNCTION wide(n int) RETURNS SETOF text LANGUAGE plpgsql AS $$
         BEGIN
             FOR i IN 1..n LOOP
                 RETURN NEXT repeat('x', 1000000);
             END LOOP;
         END $$",
    )
    .unwrap();
    assert_eq!(db.show("SELECT count(*) FROM wide(100)"), ["100"]);
    assert_eq!(db.fails("SELECT count(*) FROM wide(300)"), "54000");
}

#[test]
fn an_endless_loop_of_notices_ends() {
    let mut db = Database::off_the_core();
    db.run(
        "CREATE FUNCTION talk(bytes int) RETURNS int LANGUAGE plpgsql AS $$
         BEGIN
             LOOP
                 RAISE NOTICE '%', repeat('x', bytes);
             END LOOP;
         END $$",
    )
    .unwrap();
    assert_eq!(db.fails("SELECT talk(1000000)"), "54000");
    db.steps_max = STEPS;
    assert_eq!(db.fails("SELECT talk(1)"), "DB003");
}

#[test]
fn what_a_query_keeps_is_bounded_in_bytes() {
    let mut db = Database::off_the_core();
    let rows = "SELECT n, repeat('x', 1000000) || n AS t FROM generate_series(1, 300) n";
    for keeps in [
        format!("SELECT n FROM ({rows}) q ORDER BY t"),
        format!("SELECT count(*) FROM (SELECT DISTINCT t FROM ({rows}) q) r"),
        format!("SELECT count(*) FROM (SELECT DISTINCT ON (t) n FROM ({rows}) q) r"),
        format!("SELECT count(DISTINCT t) FROM ({rows}) q"),
        format!("SELECT string_agg('', '' ORDER BY t) FROM ({rows}) q"),
        format!("SELECT count(*) FROM (SELECT t FROM ({rows}) q GROUP BY t) r"),
        format!("SELECT count(*) FROM (SELECT rank() OVER (ORDER BY t) FROM ({rows}) q) r"),
        format!("SELECT count(*) FROM (SELECT t FROM ({rows}) q UNION SELECT '') r"),
        format!("SELECT count(*) FROM (SELECT '' EXCEPT SELECT t FROM ({rows}) q) r"),
        format!("SELECT count(*) FROM (SELECT t FROM ({rows}) q EXCEPT SELECT '') r"),
        format!("SELECT count(t) FROM generate_series(1, 300) m JOIN ({rows}) q ON q.n = m"),
        "WITH RECURSIVE r(n, t) AS (SELECT 1, '' UNION SELECT n + 1, repeat('x', 1000000) || n FROM r WHERE n < 300) \
             SELECT count(*) FROM r"
            .to_string(),
    ] {
        assert_eq!(db.fails(&keeps), "54000", "{keeps}");
    }
    assert_eq!(
        db.show(&format!("SELECT count(*), max(length(t)) FROM ({rows}) q")),
        ["300|1000003"]
    );
}

/// What a part of a statement is evaluated twice for doubles with each level that it is nested.
#[test]
fn a_short_statement_with_a_huge_plan_is_refused() {
    let mut db = Database::new();
    let nested = |levels: usize, around: &dyn Fn(String) -> String| {
        let sql = (0..levels).fold("true".to_string(), |inner, _| around(inner));
        format!("SELECT {sql}")
    };
    let between = nested(20, &|x| format!("{x} BETWEEN false AND true"));
    assert_eq!(db.fails(&between), "54001");
    let symmetric = nested(10, &|x| format!("{x} BETWEEN SYMMETRIC false AND true"));
    assert_eq!(db.fails(&symmetric), "54001");
    let rows = nested(20, &|x| format!("({x}, 1) < (true, 1)"));
    assert_eq!(db.fails(&rows), "54001");
    let uses: String = (1..=17)
        .map(|n| format!(", a{n} AS (SELECT p.x FROM a{0} p, a{0} q)", n - 1))
        .collect();
    let with = format!("WITH a0 AS (SELECT 1 AS x){uses} SELECT * FROM a17");
    assert_eq!(db.fails(&with), "54001");
    // An operand is evaluated once, whatever it is compared with.
    let case = nested(20, &|x| {
        format!("CASE {x} WHEN false THEN false WHEN true THEN true END")
    });
    assert_eq!(db.show(&case), ["t"]);
    // As many nodes as the text says are fine.
    let values = vec!["(1, 2, 3)"; 100_000].join(", ");
    let rows = format!("SELECT count(*) FROM (VALUES {values}) v");
    assert_eq!(db.show(&rows), ["100000"]);
}

#[test]
fn values_that_grow_by_themselves_are_bounded() {
    let mut db = Database::off_the_core();
    db.run(
        "CREATE FUNCTION quotes(n int) RETURNS int LANGUAGE plpgsql AS $$
         DECLARE
             t text := '''';
         BEGIN
             FOR i IN 1..n LOOP
                 t := quote_literal(t);
             END LOOP;
             RETURN length(t);
         END $$",
    )
    .unwrap();
    assert_eq!(db.show("SELECT quotes(3)"), ["22"]);
    assert_eq!(db.fails("SELECT quotes(26)"), "54000");
    let ones = "ARRAY(SELECT 1 FROM generate_series(1, 100))";
    let joined = format!("SELECT length(array_to_string({ones}, repeat('x', 1000000)))");
    assert_eq!(db.fails(&joined), "54000");
    let long = "SELECT repeat('x', 1000000) AS r";
    let array = format!("SELECT cardinality(ARRAY({long} FROM generate_series(1, 300)))");
    assert_eq!(db.fails(&array), "54000");
    // Each row holds the one before it twice.
    let rows = (0..9).fold(long.to_string(), |inner, _| {
        format!("SELECT ROW(r, r) AS r FROM ({inner}) q")
    });
    assert_eq!(
        db.fails(&format!("SELECT count(r) FROM ({rows}) q")),
        "54000"
    );
}

#[test]
fn a_function_that_takes_one_row_of_a_queue_reads_no_more_of_a_long_one() {
    let mut db = Database::off_the_core();
    for (table, rows) in [("short", 100), ("long", 100_000)] {
        db.run(&format!(
            "CREATE TABLE {table} (id int PRIMARY KEY, due int); CREATE INDEX ON {table} (due);
             INSERT INTO {table} SELECT g, -g FROM generate_series(1, {rows}) g"
        ))
        .unwrap();
    }
    for order in ["", "ORDER BY id", "ORDER BY due"] {
        for body in [
            "LANGUAGE sql AS '{query}'",
            "LANGUAGE sql AS 'SELECT * FROM ({query}) free LIMIT 1'",
            "LANGUAGE plpgsql AS 'DECLARE n int; BEGIN {query} INTO n; RETURN n; END'",
            "LANGUAGE plpgsql AS 'DECLARE n int; BEGIN FOR n IN {query} LOOP RETURN n; END LOOP; END'",
            "LANGUAGE plpgsql AS 'DECLARE c CURSOR FOR {query}; BEGIN FOR r IN c LOOP RETURN r.id; END LOOP; END'",
        ] {
            let [short, long] = ["short", "long"].map(|table| {
                let query = format!("SELECT id FROM {table} {order} FOR UPDATE SKIP LOCKED");
                let body = body.replace("{query}", &query);
                db.run(&format!(
                    "CREATE OR REPLACE FUNCTION take() RETURNS int {body}"
                ))
                .unwrap();
                db.rows.scanned = 0;
                db.run("SELECT take()").unwrap();
                db.rows.scanned
            });
            assert!(
                short == long && long <= 64,
                "{order}, {body}: {short}, {long}"
            );
        }
    }
}
