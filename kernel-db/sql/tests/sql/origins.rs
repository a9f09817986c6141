//! The table columns that RowDescription reports for result columns.

use kernel_sql::plan::Origin;

use crate::database::Database;

/// Each result column as `table.column`, or `-` if it has no origin.
fn origins(db: &mut Database, sql: &str) -> String {
    let prepared = db.prepare(sql).unwrap();
    let mut show = |origin: Origin| {
        let name = db.show(&format!(
            "SELECT relname || '.' || attname FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
             WHERE c.oid = {} AND attnum = {} AND atttypmod = {}",
            origin.table, origin.column, origin.type_modifier
        ));
        name.concat()
    };
    let shown = prepared
        .origins()
        .map(|o| o.map_or("-".to_string(), &mut show));
    shown.collect::<Vec<_>>().join(" ")
}

#[test]
fn plain_columns_have_an_origin_and_computed_ones_have_none() {
    let mut db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY, name text NOT NULL, note varchar(9));
         CREATE TABLE u (n int, k int)",
    );
    for (sql, expected) in [
        ("SELECT * FROM t", "t.k t.name t.note"),
        (
            "SELECT name AS other, k + 1, note::text, 1 FROM t",
            "t.name - - -",
        ),
        (
            "SELECT * FROM u LEFT JOIN t USING (k)",
            "u.k u.n t.name t.note",
        ),
        (
            "SELECT s.b FROM u, (SELECT k, note FROM t) s (a, b)",
            "t.note",
        ),
        ("WITH w AS (SELECT name FROM t) SELECT * FROM w", "t.name"),
        ("SELECT count(*), name FROM t GROUP BY name", "- t.name"),
        ("SELECT note, rank() OVER (ORDER BY k) FROM t", "t.note -"),
        ("SELECT k FROM t UNION SELECT k FROM u", "-"),
        (
            "SELECT (SELECT k FROM t), g FROM generate_series(1, 2) g",
            "- -",
        ),
        ("SELECT relname FROM pg_class", "pg_class.relname"),
        ("INSERT INTO u VALUES (1, 2) RETURNING k, n + 1", "u.k -"),
        (
            "UPDATE t SET name = '' FROM u RETURNING name, n",
            "t.name u.n",
        ),
        ("DELETE FROM u RETURNING *", "u.n u.k"),
    ] {
        assert_eq!(origins(&mut db, sql), expected, "{sql}");
    }
}
