//! Conditions on a view select the key and the partition of its table.

use std::sync::Arc;

use kernel_sql::Value;
use kernel_sql::catalog::Catalog;
use kernel_sql::prepare::Route;

use crate::database::Database;

#[test]
fn a_condition_reaches_the_partition_through_nested_views() {
    let db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY, n int);
         CREATE VIEW positive AS SELECT n, k FROM t WHERE n > 0;
         CREATE VIEW renamed AS SELECT k AS id, n FROM positive;
         CREATE VIEW first AS SELECT * FROM t LIMIT 1",
    );
    let route = |sql| db.prepare(sql).unwrap().route(&[Value::Int4(7)]).unwrap();
    for sql in [
        "SELECT n FROM renamed WHERE id = $1",
        "SELECT 1 FROM t JOIN renamed r ON r.id = t.k WHERE t.k = $1",
        "UPDATE renamed SET n = 1 WHERE id = $1",
    ] {
        assert_eq!(route(sql), Route::Slot(7), "{sql}");
    }
    assert_eq!(route("SELECT n FROM first WHERE k = $1"), Route::AllRead);
}

/// Release ee1f47e2 stored the parser's marks in the place of syntax that the parser lacks.
#[test]
fn a_view_with_the_marks_of_a_release_is_read_and_loses_them_at_a_rename() {
    let mut db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY);
         INSERT INTO t VALUES (2), (5);
         CREATE VIEW v AS SELECT k FROM t, ROWS FROM (generate_series(1, 3)) r (n) WHERE n = k",
    );
    let stored = |db: &Database| String::from_utf8(db.catalog.to_bytes().unwrap()).unwrap();
    let released = stored(&db).replace("ROWS FROM ", r#"\"\u0000rows from\""#);
    db.catalog = Arc::new(Catalog::from_bytes(released.as_bytes()).unwrap());
    assert!(stored(&db).contains(r"\u0000rows from"));
    assert_eq!(db.show("SELECT k FROM v"), ["2"]);
    db.run("ALTER TABLE t RENAME TO u").unwrap();
    assert!(!stored(&db).contains(r"\u0000"));
    assert_eq!(db.show("SELECT k FROM v"), ["2"]);
}

#[test]
fn a_policy_is_stored_without_marks_and_one_with_the_marks_of_a_release_is_read() {
    let mut db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY);
         INSERT INTO t VALUES (2), (5);
         CREATE ROLE reader;
         GRANT SELECT ON t TO reader;
         ALTER TABLE t ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON t USING (k IN (SELECT n FROM ROWS FROM (generate_series(1, 3)) r (n)));
         CREATE FUNCTION visible() RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER AS $$
             DECLARE n bigint; BEGIN EXECUTE 'SELECT count(*) FROM t' INTO n; RETURN n; END $$;
         ALTER FUNCTION visible OWNER TO reader",
    );
    let stored = |db: &Database| String::from_utf8(db.catalog.to_bytes().unwrap()).unwrap();
    for rename in [
        "ALTER TABLE t RENAME k TO id",
        "ALTER TABLE t RENAME TO u; ALTER TABLE u RENAME TO t",
    ] {
        assert!(!stored(&db).contains(r"\u0000"));
        let released = stored(&db).replace("ROWS FROM ", r#"\"\u0000rows from\""#);
        db.catalog = Arc::new(Catalog::from_bytes(released.as_bytes()).unwrap());
        assert!(stored(&db).contains(r"\u0000rows from"));
        assert_eq!(db.show("SELECT visible()"), ["1"]);
        let shown = db.show("SELECT qual FROM pg_policies").remove(0);
        assert!(shown.contains("ROWS FROM (generate_series"), "{shown:?}");
        db.run(rename).unwrap();
        assert!(!stored(&db).contains(r"\u0000"), "{rename}");
        assert_eq!(db.show("SELECT visible()"), ["1"]);
    }
}

/// Only a subquery can hold a mark, and these are parsed without the rewrites that make marks.
#[test]
fn no_other_stored_expression_takes_a_subquery() {
    let mut db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY);
         CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'",
    );
    for sql in [
        "ALTER TABLE t ADD CHECK (k = @)",
        "ALTER TABLE t ALTER k SET DEFAULT @",
        "ALTER TABLE t ADD g int GENERATED ALWAYS AS (@) STORED",
        "CREATE INDEX ON t ((k + @))",
        "CREATE INDEX ON t (k) WHERE k = @",
        "CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW WHEN (NEW.k = @) EXECUTE FUNCTION f()",
        "CREATE FUNCTION g(a int DEFAULT @) RETURNS int LANGUAGE sql AS 'SELECT a'",
    ] {
        let sql = sql.replace(
            '@',
            "(SELECT n FROM ROWS FROM (generate_series(1, 1)) r (n))",
        );
        assert_eq!(db.fails(&sql), "0A000", "{sql}");
    }
}

const WRITTEN_BY_TRIGGERS: &str = "
    CREATE TABLE batch (k int, first int, items text[], PRIMARY KEY (k, first));
    CREATE VIEW item AS SELECT first, body, k FROM batch, unnest(items) body;
    CREATE FUNCTION add() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO batch VALUES (NEW.k, NEW.first, ARRAY[NEW.body]); RETURN NEW; END $$;
    CREATE FUNCTION remove() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        DELETE FROM batch WHERE k = OLD.k AND first = OLD.first; RETURN OLD; END $$";
const ADD: &str =
    "CREATE TRIGGER a INSTEAD OF INSERT OR UPDATE ON item FOR EACH ROW EXECUTE FUNCTION add()";

#[test]
fn a_write_through_a_trigger_is_routed_by_the_field_that_the_trigger_uses() {
    let mut db = Database::with(WRITTEN_BY_TRIGGERS);
    db.run(ADD).unwrap();
    db.run("CREATE TRIGGER r INSTEAD OF DELETE ON item FOR EACH ROW EXECUTE FUNCTION remove()")
        .unwrap();
    let route = |db: &Database, sql| db.prepare(sql).unwrap().route(&[Value::Int4(7)]).unwrap();
    let insert = "INSERT INTO item VALUES (1, 'a', $1)";
    for (sql, expected) in [
        (insert, Route::Slot(7)),
        (
            "INSERT INTO item SELECT 2, body, k FROM item WHERE k = $1",
            Route::Slot(7),
        ),
        ("UPDATE item SET first = 3 WHERE k = $1", Route::Slot(7)),
        (
            "UPDATE item SET k = 8 WHERE k = $1",
            Route::Slots(vec![7, 8]),
        ),
        (
            "DELETE FROM item WHERE k = $1 AND body = 'a'",
            Route::Slot(7),
        ),
        ("DELETE FROM item WHERE first = $1", Route::AllWrite),
        ("UPDATE item SET k = first WHERE k = $1", Route::AllWrite),
    ] {
        assert_eq!(route(&db, sql), expected, "{sql}");
    }
    // The first trigger may change the key that the second one gets.
    db.run(&ADD.replace("TRIGGER a", "TRIGGER b")).unwrap();
    assert_eq!(route(&db, insert), Route::AllWrite);
}

#[test]
fn the_triggers_of_a_view_are_stored_only_if_it_has_any() {
    let mut db = Database::with(WRITTEN_BY_TRIGGERS);
    let stored = String::from_utf8(db.catalog.to_bytes().unwrap()).unwrap();
    assert_eq!(
        stored.matches("\"triggers\"").count(),
        1,
        "only the table has the field"
    );
    db.run(ADD).unwrap();
    db.catalog = Arc::new(Catalog::from_bytes(&db.catalog.to_bytes().unwrap()).unwrap());
    db.run("INSERT INTO item VALUES (1, 'a', 7)").unwrap();
    assert_eq!(db.show("TABLE batch"), ["7|1|{a}"]);
}

#[test]
fn a_materialized_view_copies_no_personal_values() {
    const MARK: &str = "ALTER TABLE t SET (dbos.subject = 'k', dbos.personal = 'mail')";
    let mut db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY, mail text);
         CREATE VIEW v AS SELECT * FROM t; CREATE VIEW other AS SELECT 1 AS k",
    );
    let create = "CREATE MATERIALIZED VIEW m AS SELECT k FROM v";
    db.run(create).unwrap();
    db.catalog = Arc::new(Catalog::from_bytes(&db.catalog.to_bytes().unwrap()).unwrap());
    assert_eq!(db.fails(MARK), "0A000");
    db.run("DROP MATERIALIZED VIEW m").unwrap();
    db.run(MARK).unwrap();
    assert_eq!(db.fails(create), "0A000");
    db.run("CREATE MATERIALIZED VIEW m AS SELECT k FROM other")
        .unwrap();
    assert_eq!(
        db.fails("CREATE OR REPLACE VIEW other AS SELECT k FROM t"),
        "0A000"
    );
}
