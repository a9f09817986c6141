//! Schema changes: notices, index backfill, and the removal of dropped rows.

mod rows;

use kernel_base::Error;
use kernel_sql::catalog::Catalog;
use kernel_sql::prepare::Route;

use crate::database::Database;

/// Commits an index without filling it.
fn begin_index(db: &mut Database, sql: &str) {
    db.run_dynamic(&db.prepare(sql).unwrap(), &[]).unwrap();
}

#[test]
fn the_catalogue_survives_its_bytes() {
    let db = Database::with(
        "CREATE TABLE t (a int, b varchar(5) DEFAULT 'q' CHECK (b <> ''), PRIMARY KEY (a)); CREATE INDEX i ON t (b DESC);
         CREATE SEQUENCE s; CREATE FUNCTION f(x int DEFAULT 3) RETURNS int LANGUAGE sql AS $$ SELECT x $$; DROP INDEX i",
    );
    let copy = Catalog::from_bytes(&db.catalog.to_bytes().unwrap()).unwrap();
    assert_eq!(copy.to_bytes().unwrap(), db.catalog.to_bytes().unwrap());
    assert_eq!(copy.version, db.catalog.version);
    assert_eq!(copy.table(None, "t"), db.catalog.table(None, "t"));
}

#[test]
fn an_index_is_written_before_it_is_read() {
    let mut db = Database::with(
        "CREATE TABLE t (p int, id int, v int, PRIMARY KEY (p, id));
         INSERT INTO t SELECT 1, n, n % 5 FROM generate_series(1, 20) n",
    );
    begin_index(&mut db, "CREATE INDEX CONCURRENTLY i ON t (v)");
    assert!(
        !db.explain("SELECT 1 FROM t WHERE v = 3")
            .contains("using i"),
        "read before it is filled"
    );
    let stored = db.rows.rows.len();
    db.run("INSERT INTO t VALUES (1, 100, 3)").unwrap();
    assert_eq!(db.rows.rows.len(), stored + 2);
    db.fill_indexes().unwrap();
    assert!(
        db.explain("SELECT 1 FROM t WHERE v = 3")
            .contains("using i")
    );
    for v in 0..7 {
        let by_index = db.show(&format!("SELECT id FROM t WHERE v = {v} ORDER BY id"));
        assert_eq!(
            by_index,
            db.show(&format!("SELECT id FROM t WHERE v + 0 = {v} ORDER BY id")),
            "v = {v}"
        );
    }
}

#[test]
fn a_lone_index_is_built_in_its_transaction_below_a_thousand_rows() {
    let mut db = Database::with(
        "CREATE TABLE t (id int PRIMARY KEY, v int);
         INSERT INTO t SELECT n, n FROM generate_series(1, 999) n",
    );
    let stored = db.rows.rows.len();
    begin_index(&mut db, "CREATE INDEX small ON t (v)");
    assert!(db.catalog.unfinished_indexes().is_empty());
    assert_eq!(db.rows.rows.len(), stored + 999);
    db.run("INSERT INTO t VALUES (1000, 0)").unwrap();
    begin_index(&mut db, "CREATE INDEX large ON t (v)");
    assert_eq!(db.catalog.unfinished_indexes().len(), 1);
}

#[test]
fn a_unique_index_over_doubles_fails_and_goes_away() {
    let mut db = Database::with(
        "CREATE TABLE t (p int, id int, v int, PRIMARY KEY (p, id)); INSERT INTO t VALUES (1, 1, 7), (1, 2, 7), (2, 1, 7)",
    );
    let error: Error = db
        .run("CREATE UNIQUE INDEX CONCURRENTLY u ON t (p, v)")
        .unwrap_err();
    assert_eq!(error.sqlstate(), "23505");
    assert!(db.catalog.index("u").is_none());
    db.run("DELETE FROM t WHERE p = 1 AND id = 2; CREATE UNIQUE INDEX u ON t (p, v)")
        .unwrap();
    assert_eq!(db.fails("INSERT INTO t VALUES (1, 3, 7)"), "23505");
}

#[test]
fn dropped_tables_and_indexes_leave_no_keys() {
    let mut db = Database::with(
        "CREATE TABLE keep (a int PRIMARY KEY); INSERT INTO keep VALUES (1);
         CREATE TABLE t (a int PRIMARY KEY, b int); CREATE INDEX i ON t (b); INSERT INTO t VALUES (1, 2), (3, 4)",
    );
    let all = db.rows.rows.len();
    db.run("DROP INDEX i").unwrap();
    assert_eq!(db.rows.rows.len(), all - 2);
    db.run("TRUNCATE t").unwrap();
    assert_eq!(db.show("SELECT count(*) FROM t"), ["0"]);
    assert_eq!(db.rows.rows.len(), all - 4);
    db.run("INSERT INTO t VALUES (1, 2); DROP TABLE t").unwrap();
    assert_eq!(db.rows.rows.len(), all - 4);
    assert_eq!(db.show("SELECT * FROM keep"), ["1"]);
}

/// With a history of 300 s.
fn truncate(db: &mut Database) {
    db.history_s = 300;
    db.run("TRUNCATE t").unwrap();
}

#[test]
fn what_truncate_and_drop_took_stays_until_it_is_out_of_the_history() {
    let mut db =
        Database::with("CREATE TABLE t (a int PRIMARY KEY, b int); CREATE INDEX i ON t (b)");
    let none = db.rows.rows.len();
    let insert = "INSERT INTO t VALUES (1, 2), (3, 4)";
    db.run(insert).unwrap();
    truncate(&mut db);
    assert_eq!(db.show("SELECT count(*) FROM t"), ["0"]);
    db.wall_us += 300_000_000;
    db.collect_garbage().unwrap();
    assert_eq!(db.rows.rows.len(), none + 4);
    db.wall_us += 100_000_000;
    db.collect_garbage().unwrap();
    assert_eq!(db.rows.rows.len(), none);

    db.run(insert).unwrap();
    truncate(&mut db);
    db.run(insert).unwrap();
    assert_eq!(db.rows.rows.len(), none + 8);
    db.run("DROP TABLE t").unwrap();
    assert_eq!(db.rows.rows.len(), none + 8);
    db.wall_us += 400_000_000;
    db.collect_garbage().unwrap();
    assert_eq!(db.rows.rows.len(), none);
}

#[test]
fn a_table_that_is_emptied_all_the_time_lists_only_the_newest_rows() {
    let mut db = Database::with("CREATE TABLE t (a int PRIMARY KEY)");
    let none = db.rows.rows.len();
    for _ in 0..20 {
        db.run("INSERT INTO t VALUES (1)").unwrap();
        truncate(&mut db);
    }
    assert_eq!(db.catalog.emptied().count(), 16);
    // A rollback may want any of them.
    assert_eq!(db.rows.rows.len(), none + 20);
    db.wall_us += 400_000_000;
    db.collect_garbage().unwrap();
    assert_eq!(db.rows.rows.len(), none);
}

#[test]
fn the_catalogue_of_the_past_leads_to_the_rows_and_indexes_of_then() {
    let mut db = Database::with("CREATE TABLE t (a int PRIMARY KEY, b int)");
    let (made, first) = (db.catalog.version, db.catalog.table(None, "t").unwrap().id);
    truncate(&mut db);
    let (emptied, second) = (db.catalog.version, db.catalog.table(None, "t").unwrap().id);
    db.run("CREATE INDEX CONCURRENTLY i ON t (b)").unwrap();
    let indexed = db.catalog.version;
    let past = |version| {
        let past = db.catalog.as_of(version);
        let table = past.catalog.table(None, "t").unwrap();
        let is_there = past.without.is_empty();
        is_there.then_some((table.id, table.indexes.len()))
    };
    assert_eq!(past(made - 1), None);
    assert_eq!(past(made), Some((first, 0)));
    assert_eq!(past(emptied), Some((second, 0)));
    // The index is being filled.
    assert_eq!(past(indexed - 1), Some((second, 0)));
    assert_eq!(past(indexed), Some((second, 1)));
}

#[test]
fn what_is_skipped_is_told_under_postgresqls_code() {
    let mut db = Database::with(
        "CREATE TABLE t (a int PRIMARY KEY, b int); CREATE INDEX i ON t (b); CREATE SEQUENCE s",
    );
    for (sql, code, tag) in [
        (
            "CREATE TABLE IF NOT EXISTS t (a int)",
            "42P07",
            "CREATE TABLE",
        ),
        (
            "CREATE INDEX IF NOT EXISTS i ON t (b)",
            "42P07",
            "CREATE INDEX",
        ),
        (
            "CREATE SEQUENCE IF NOT EXISTS s",
            "42P07",
            "CREATE SEQUENCE",
        ),
        ("DROP TABLE IF EXISTS x", "00000", "DROP TABLE"),
        ("DROP INDEX IF EXISTS x", "00000", "DROP INDEX"),
        ("DROP SEQUENCE IF EXISTS x", "00000", "DROP SEQUENCE"),
        ("DROP FUNCTION IF EXISTS x", "00000", "DROP FUNCTION"),
    ] {
        let outcome = db.run(sql).unwrap();
        let told: Vec<(&str, &str)> = outcome
            .notices
            .iter()
            .map(|n| (n.severity.as_str(), n.sqlstate.as_str()))
            .collect();
        assert_eq!(
            (told, outcome.tag.as_str()),
            (vec![("NOTICE", code)], tag),
            "{sql}"
        );
    }
}

#[test]
fn an_error_comes_with_the_notices_before_it() {
    let mut db = Database::with(
        "CREATE TABLE t (a int PRIMARY KEY);
         CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS $$
         BEGIN
             RAISE NOTICE 'n is %', n USING DETAIL = 'more';
             BEGIN
                 RAISE WARNING 'inside';
                 INSERT INTO t VALUES (1 / n);
             EXCEPTION WHEN division_by_zero THEN RAISE NOTICE 'caught';
             END;
             RETURN 1 / n;
         END $$",
    );
    let error = db.run("SELECT f(0)").unwrap_err();
    let said: Vec<&str> = error.notices().iter().map(|n| n.message.as_str()).collect();
    assert_eq!(
        (error.sqlstate(), said),
        ("22012", vec!["n is 0", "inside", "caught"])
    );
    assert_eq!(error.notices()[0].detail.as_deref(), Some("more"));
    let outcome = db.run("SELECT f(1)").unwrap();
    assert_eq!(outcome.notices.len(), 2);
}

fn route(db: &Database, sql: &str) -> Route {
    let prepared = db.prepare(sql).unwrap_or_else(|e| panic!("{sql}: {e}"));
    prepared.route(&[]).unwrap()
}

#[test]
fn changes_of_the_definition_alone_touch_no_row() {
    let mut db = Database::with(
        "CREATE TABLE t (a int, s varchar(5), n numeric(4, 1));
         INSERT INTO t SELECT n, 'x', 1 FROM generate_series(1, 50) n",
    );
    let table = |db: &Database| db.catalog.table(None, "t").cloned().unwrap();
    let before = table(&db);
    db.rows.scanned = 0;
    for action in [
        "ADD b int NOT NULL DEFAULT 7",
        "ADD c timestamptz DEFAULT now()",
        "ALTER s TYPE varchar(9), ALTER n TYPE numeric(6, 1)",
        "ALTER s TYPE text USING s::text",
        "DROP a",
    ] {
        db.run(&format!("ALTER TABLE t {action}")).unwrap();
        assert_eq!((table(&db).id, db.rows.scanned), (before.id, 0), "{action}");
    }
    assert_eq!(db.show("SELECT sum(b) + count(c) FROM t"), ["400"]);
    db.run("ALTER TABLE t ADD id serial PRIMARY KEY").unwrap();
    assert_ne!(table(&db).id, before.id);
    assert_eq!(table(&db).meta.oid, before.meta.oid);
    assert_eq!(table(&db).number_of(4), 6);
}

#[test]
fn a_foreign_key_on_the_partition_key_stays_in_one_partition() {
    let db = Database::with(
        "CREATE TABLE job (id int PRIMARY KEY, name text);
         CREATE TABLE step (job int REFERENCES job ON DELETE CASCADE, n int, PRIMARY KEY (job, n));
         CREATE TABLE host (id int PRIMARY KEY, name text);
         CREATE TABLE disk (id int PRIMARY KEY, host int REFERENCES host, size int)",
    );
    for sql in [
        "INSERT INTO step VALUES (5, 1)",
        "DELETE FROM job WHERE id = 5",
        "UPDATE host SET name = 'x' WHERE id = 5",
        "UPDATE disk SET size = 1 WHERE id = 5",
        "DELETE FROM disk WHERE id = 5",
        "INSERT INTO disk VALUES (5, NULL)",
    ] {
        assert_eq!(route(&db, sql), Route::Slot(5), "{sql}");
    }
    for sql in [
        "INSERT INTO disk VALUES (5, 6)",
        "UPDATE disk SET host = 6 WHERE id = 5",
    ] {
        assert_eq!(route(&db, sql), Route::Slots(vec![5, 6]), "{sql}");
    }
    assert_eq!(route(&db, "DELETE FROM host WHERE id = 5"), Route::AllWrite);
}

#[test]
fn a_long_cascade_reads_each_row_once() {
    let mut db = Database::with(
        "CREATE TABLE chain (id int PRIMARY KEY, up int REFERENCES chain ON DELETE CASCADE);
         INSERT INTO chain SELECT n, nullif(n - 1, 0) FROM generate_series(1, 10000) n",
    );
    db.rows.scanned = 0;
    db.run("DELETE FROM chain WHERE id = 1").unwrap();
    assert_eq!(db.rows.scanned, 9999);
    assert_eq!(db.show("SELECT count(*) FROM chain"), ["0"]);
}

#[test]
fn a_declared_index_replaces_the_hidden_one() {
    let mut db = Database::with("CREATE TABLE t (id int PRIMARY KEY, up int REFERENCES t)");
    let hidden = |db: &Database| db.catalog.table(None, "t").unwrap().key_indexes.len();
    assert_eq!(hidden(&db), 1);
    db.run("CREATE INDEX by_parent ON t (up)").unwrap();
    assert_eq!(hidden(&db), 0);
    db.run("DROP INDEX by_parent").unwrap();
    assert_eq!(hidden(&db), 1);
    db.run("ALTER TABLE t DROP CONSTRAINT t_up_fkey").unwrap();
    assert_eq!(hidden(&db), 0);
}

#[test]
fn the_planner_uses_an_index_whose_predicate_and_expression_match() {
    let mut db = Database::with(
        "CREATE TABLE t (id int PRIMARY KEY, name text, state text, n int);
         CREATE INDEX by_name ON t (lower(name));
         CREATE INDEX waiting ON t (n) WHERE state IN ('new', 'retry') AND n > 0",
    );
    for (condition, index) in [
        ("lower(name) = 'a'", Some("by_name")),
        ("lower(name) IN ('a', 'b')", Some("by_name")),
        ("upper(name) = 'A'", None),
        ("state = 'new' AND n = 3", Some("waiting")),
        (
            "n >= 1 AND (state = 'new' OR state = 'retry')",
            Some("waiting"),
        ),
        ("state = 'new' AND n >= 0", None),
        ("state IN ('new', 'done') AND n = 3", None),
    ] {
        let plan = db.explain(&format!("SELECT id FROM t WHERE {condition}"));
        let used = plan.lines().find_map(|line| line.split(" using ").nth(1));
        assert_eq!(used, index, "{condition}");
    }
}

#[test]
fn a_violation_names_its_constraint_and_its_key() {
    let mut db = Database::with(
        "CREATE TABLE p (id int PRIMARY KEY);
         CREATE TABLE c (p int REFERENCES p);
         INSERT INTO p VALUES (1);
         INSERT INTO c VALUES (1)",
    );
    for (sql, detail) in [
        (
            "INSERT INTO c VALUES (2)",
            "Key (p)=(2) is not present in table \"p\".",
        ),
        (
            "DELETE FROM p",
            "Key (id)=(1) is still referenced from table \"c\".",
        ),
    ] {
        let error = db.run(sql).unwrap_err();
        assert_eq!(
            (error.sqlstate(), error.get_detail()),
            ("23503", Some(detail))
        );
        let subject = error.subject().unwrap();
        assert_eq!(
            (&*subject.table, subject.constraint.as_deref()),
            ("c", Some("c_p_fkey"))
        );
    }
}
