//! Conditions on a view select the key and the partition of its table.

use kernel_sql::Value;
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
