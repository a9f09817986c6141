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
