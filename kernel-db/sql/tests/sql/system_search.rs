//! A query of the catalogue looks its objects up, and finds the rows that a scan finds.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::database::Database;

const OBJECTS: &str = "
    CREATE TYPE mood AS ENUM ('sad', 'glad');
    CREATE TYPE pair AS (a int, b text);
    CREATE DOMAIN amount AS int CHECK (VALUE > 0);
    CREATE TABLE customer (id serial PRIMARY KEY, mail text UNIQUE, boss int REFERENCES customer);
    CREATE TABLE orders (
        id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int REFERENCES customer,
        gone int, total amount DEFAULT 1 CHECK (total < 99), state mood);
    ALTER TABLE orders DROP COLUMN gone;
    CREATE INDEX by_customer ON orders (customer);
    CREATE TABLE line (n int, orders int REFERENCES orders, of oid DEFAULT 'customer'::regclass);
    CREATE VIEW large AS SELECT id FROM orders WHERE total > 50;
    CREATE MATERIALIZED VIEW mails AS SELECT mail FROM customer;
    CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
    CREATE FUNCTION lower(a mood) RETURNS SETOF orders LANGUAGE sql AS 'SELECT * FROM orders';
    CREATE TRIGGER touched BEFORE UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION touch();
    CREATE TRIGGER touched INSTEAD OF UPDATE ON large FOR EACH ROW EXECUTE FUNCTION touch();
    CREATE POLICY own ON line USING (n > 0);
    CREATE SCHEMA other;
    CREATE TABLE other.orders (id int PRIMARY KEY, customer int REFERENCES customer);
    CREATE TABLE other.pg_class (id int);
    COMMENT ON SCHEMA other IS 'schema';
    COMMENT ON TABLE orders IS 'table';
    COMMENT ON COLUMN orders.total IS 'column';
    COMMENT ON INDEX by_customer IS 'index';
    COMMENT ON CONSTRAINT orders_pkey ON orders IS 'constraint';
    COMMENT ON TRIGGER touched ON orders IS 'trigger';
    COMMENT ON TYPE mood IS 'type';
    COMMENT ON FUNCTION touch IS 'function'";

/// Each relation, and the columns that it can be searched by.
const SEARCHED: &str = "
    pg_attrdef adrelid oid
    pg_attribute attrelid
    pg_class oid relname
    pg_constraint oid conrelid confrelid conindid contypid conname
    pg_depend objid refobjid
    pg_description objoid
    pg_enum enumtypid oid
    pg_index indexrelid indrelid
    pg_indexes indexname tablename
    pg_matviews matviewname
    pg_policies tablename
    pg_policy polrelid oid
    pg_proc oid proname
    pg_rewrite ev_class oid
    pg_sequence seqrelid
    pg_tables tablename
    pg_trigger tgrelid oid tgname
    pg_type oid typname typrelid typtype
    pg_views viewname
    information_schema.check_constraints constraint_name
    information_schema.column_privileges table_name
    information_schema.columns table_name
    information_schema.constraint_column_usage constraint_name table_name
    information_schema.key_column_usage table_name constraint_name
    information_schema.parameters specific_name
    information_schema.referential_constraints constraint_name
    information_schema.routines routine_name
    information_schema.sequences sequence_name
    information_schema.table_constraints table_name constraint_name
    information_schema.table_privileges table_name
    information_schema.tables table_name
    information_schema.triggers event_object_table
    information_schema.views table_name";

fn sorted(db: &mut Database, sql: &str) -> Vec<String> {
    let mut rows = db.show(sql);
    rows.sort();
    rows
}

fn steps(db: &mut Database, sql: &str) -> u64 {
    let prepared = Arc::new(db.prepare(sql).unwrap());
    let mut env = db.env();
    prepared.execute(&mut db.rows, &mut env, &[]).unwrap();
    env.budget.used()
}

/// The name and the text of each query in `system_search.sql`.
fn queries_of_tools(db: &mut Database) -> Vec<(&'static str, String)> {
    let oid = db.show("SELECT 'orders'::regclass::oid").remove(0);
    let entries = include_str!("system_search.sql").split("\n-- ").skip(1);
    let entries = entries.filter_map(|entry| entry.split_once('\n'));
    entries
        .map(|(name, sql)| (name, sql.replace(":oid", &oid)))
        .collect()
}

#[test]
fn a_search_for_any_value_finds_the_rows_of_a_scan() {
    let mut db = Database::with(OBJECTS);
    for line in SEARCHED.trim().lines() {
        let (relation, columns) = line.trim().split_once(' ').unwrap();
        for column in columns.split(' ') {
            let select = format!("SELECT {column}::text || '#', * FROM {relation}");
            let mut by_value: BTreeMap<String, Vec<String>> = BTreeMap::new();
            for row in sorted(&mut db, &select) {
                let (value, _) = row.split_once('#').unwrap();
                by_value.entry(value.to_owned()).or_default().push(row);
            }
            assert!(!by_value.is_empty(), "{relation} has no rows");
            by_value.entry("0".to_owned()).or_default();
            for (value, rows) in &by_value {
                let sql = format!("{select} WHERE {column} = '{value}'");
                assert_eq!(sorted(&mut db, &sql), *rows, "{sql}");
            }
            let some = Vec::from_iter(by_value.iter().rev().take(200));
            let list = Vec::from_iter(some.iter().map(|(value, _)| format!("'{value}'")));
            let sql = format!(
                "{select} WHERE {column} IN (NULL, {0}, {0})",
                list.join(", ")
            );
            let mut rows = Vec::from_iter(some.iter().flat_map(|(_, rows)| rows.iter().cloned()));
            rows.sort();
            assert_eq!(sorted(&mut db, &sql), rows, "{relation}.{column}");
        }
    }
}

#[test]
fn a_condition_gives_the_same_rows_with_and_without_a_search() {
    let mut db = Database::with(OBJECTS);
    for (from, condition) in [
        ("pg_class c", "relname LIKE 'orders'"),
        ("pg_class c", "relname LIKE 'orders_%'"),
        ("pg_class c", "relname LIKE 'by\\_customer'"),
        ("pg_class c", "relname LIKE 'pg_cl_ss'"),
        ("pg_class c", "relname LIKE '%pkey'"),
        ("pg_class c", "relname ~ '^(orders)$'"),
        ("pg_class c", "relname ~ '^(orders|line)$'"),
        ("pg_class c", "relname ~ '^lin.$'"),
        ("pg_class c", "relname::varchar(4) = 'orde'"),
        ("pg_class c", "oid::text = '1259'"),
        ("pg_class c", "oid::int8 IN (-1, 1259, 99999999999)"),
        ("pg_class c", "oid IN (SELECT indexrelid FROM pg_index)"),
        (
            "pg_class c, unnest('{line,line,none}'::text[]) n",
            "relname = n",
        ),
        (
            "pg_class c, pg_index i",
            "c.oid = indrelid AND indexrelid = 'by_customer'::regclass",
        ),
        (
            "pg_class c LEFT JOIN pg_index i ON c.oid = indrelid",
            "indrelid = 'orders'::regclass",
        ),
        (
            "pg_class c LEFT JOIN pg_inherits i ON c.oid = inhrelid",
            "relname = 'line'",
        ),
        (
            "pg_index i RIGHT JOIN pg_class c ON c.oid = indrelid",
            "relname = 'line'",
        ),
        (
            "pg_type t LEFT JOIN pg_class c ON c.oid = typrelid AND relname = 'line'",
            "typname IN ('line', 'mood', '_mood')",
        ),
    ] {
        let select = format!("SELECT c.oid, relname FROM {from} WHERE");
        let scanned = sorted(&mut db, &format!("{select} ({condition}) IS TRUE"));
        assert!(!scanned.is_empty(), "{condition}");
        let searched = sorted(&mut db, &format!("{select} {condition}"));
        assert_eq!(searched, scanned, "{from}: {condition}");
    }
}

#[test]
fn a_key_that_fails_is_an_error_only_if_a_row_reaches_it() {
    let mut db = Database::with(OBJECTS);
    let sql = "SELECT count(*) FROM pg_class c JOIN pg_attribute \
               ON attnum < 0 AND attrelid = (c.relname || 'x')::regclass WHERE relname = 'line'";
    assert_eq!(db.show(sql), ["0"]);
    assert_eq!(db.fails(&sql.replace('<', ">")), "42P01");
}

#[test]
fn the_searches_of_a_statement_do_not_see_its_schema_changes() {
    let mut db = Database::with(
        "CREATE TABLE t (a int);
         CREATE FUNCTION widen(n int) RETURNS int LANGUAGE plpgsql AS $$
         BEGIN EXECUTE format('ALTER TABLE t ADD COLUMN c%s int', n); RETURN n; END $$",
    );
    let sql = "SELECT sum(widen(n)), count(*) FROM generate_series(1, 100) n, \
               LATERAL (SELECT 't'::regclass::oid AS id WHERE n > 0) o \
               JOIN pg_attribute ON attrelid = o.id";
    assert_eq!(db.show(sql), db.show("SELECT 5050, 100"));
}

#[test]
fn describing_one_table_among_a_thousand_takes_under_500_steps_right_after_ddl() {
    let mut db = Database::with(OBJECTS);
    let queries = queries_of_tools(&mut db);
    let expected = Vec::from_iter(queries.iter().map(|(_, sql)| sorted(&mut db, sql)));
    for n in 0..1000 {
        let sql = format!("CREATE TABLE t{n} (a int PRIMARY KEY, b text DEFAULT '', c int)");
        db.run(&sql).unwrap();
    }
    let mut too_long = Vec::new();
    for ((name, sql), expected) in queries.iter().zip(expected) {
        db.run("COMMENT ON TABLE t0 IS 'changed'").unwrap();
        let steps = steps(&mut db, sql);
        println!("{steps:>7} {name}");
        too_long.extend((steps >= 500).then_some((name, steps)));
        assert!(!expected.is_empty(), "{name}");
        assert_eq!(sorted(&mut db, sql), expected, "{name}");
    }
    assert_eq!(too_long, []);
}

#[test]
fn a_constraints_name_is_looked_up_in_the_cached_relation() {
    let mut db = Database::with(OBJECTS);
    for n in 0..300 {
        db.run(&format!("CREATE TABLE t{n} (a int PRIMARY KEY)"))
            .unwrap();
    }
    let sql = "SELECT conrelid::regclass FROM pg_constraint WHERE conname = 't7_pkey'";
    assert_eq!(db.show(sql), ["t7"]);
    // Other tests of this process share the cache, and may displace the relation.
    let least = (0..10).map(|_| steps(&mut db, sql)).min();
    assert!(least < Some(20), "{least:?}");
}
