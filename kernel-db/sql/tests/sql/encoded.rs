//! Which tables a load can encode rows for outside of its transaction.

use std::sync::Arc;

use kernel_sql::exec::encoded::RowEncoder;

use crate::database::Database;

fn has_encoder(columns: &str, more: &str) -> bool {
    let db = Database::with(&format!(
        "CREATE TABLE parent (k int PRIMARY KEY);
         CREATE FUNCTION twice(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 2 * n; END';
         CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
         CREATE TABLE t ({columns}); {more}"
    ));
    let insert = Arc::new(db.prepare("INSERT INTO t (k, v) VALUES ($1, $2)").unwrap());
    RowEncoder::new(&insert, Arc::default()).is_some()
}

#[test]
fn rows_that_need_no_transaction_have_an_encoder() {
    for (columns, more) in [
        ("k int PRIMARY KEY, v timestamptz(0), w int DEFAULT 7", ""),
        ("k int, v char(3)", ""),
        ("k serial PRIMARY KEY, v int UNIQUE CHECK (v > 0)", ""),
        ("k int PRIMARY KEY, v int REFERENCES parent", ""),
        ("k int PRIMARY KEY, v text", "CREATE INDEX ON t (lower(v))"),
    ] {
        assert!(has_encoder(columns, more), "{columns} {more}");
    }
}

#[test]
fn rows_that_need_their_transaction_have_none() {
    let trigger = "CREATE TRIGGER g AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION keep()";
    for (columns, more) in [
        ("id serial PRIMARY KEY, k int, v int", ""),
        ("k int, v int, at timestamptz DEFAULT now()", ""),
        ("k int, v text CHECK (v::date > '2000-01-01')", ""),
        ("k int, v int CHECK (twice(v) > 0)", ""),
        ("k int, v int", "CREATE INDEX ON t (v)"),
        ("k int PRIMARY KEY, v int", trigger),
    ] {
        assert!(!has_encoder(columns, more), "{columns} {more}");
    }
}
