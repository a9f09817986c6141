//! Definitions as earlier releases stored them: with their literals as they were written.

use std::sync::Arc;

use kernel_sql::catalog::{Catalog, Object};
use kernel_sql::verify;
use kernel_sql_engine::bind::constants::definitions;
use kernel_sql_types::admin::ProblemKind;

use crate::database::Database;

fn edit(db: &mut Database, name: &str, change: impl FnOnce(&mut Object)) {
    let mut catalog = Catalog::clone(&db.catalog);
    let named = catalog.objects().find(|object| object.name() == name);
    let mut object = named.unwrap().clone();
    change(&mut object);
    catalog.put(object);
    catalog.take_changed();
    db.catalog = Arc::new(catalog);
}

/// Replaces a part of the object's stored texts.
fn store(db: &mut Database, name: &str, from: &str, to: &str) {
    edit(db, name, |object| {
        definitions(object, &mut |_, text, _| {
            *text = text.replace(from, to);
            Ok(())
        })
        .unwrap();
    });
}

pub fn problems(db: &mut Database) -> Vec<(ProblemKind, String)> {
    let mut found = Vec::new();
    for table in verify::tables(&db.catalog) {
        let mut env = db.env();
        let step = verify::step(
            &db.catalog,
            (table.id, &[]),
            &mut db.rows,
            &mut env,
            &|| false,
        );
        let problems = step.unwrap().0.problems.into_iter();
        found.extend(problems.map(|problem| (problem.kind, problem.constraint)));
    }
    found
}

#[test]
fn a_released_literal_keeps_the_meaning_under_its_databases_settings() {
    let mut db = Database::with(
        "ALTER DATABASE dbos SET DateStyle = 'ISO, DMY';
         CREATE VIEW v AS SELECT '2000-01-01'::date AS day;
         CREATE TABLE t (k int, day date DEFAULT '2000-01-01', note text);
         CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN NEW.note := 'equal'; RETURN NEW; END $$;
         CREATE TRIGGER mark BEFORE INSERT ON t FOR EACH ROW WHEN (NEW.day = '2000-01-01')
             EXECUTE FUNCTION mark()",
    );
    for name in ["v", "t"] {
        store(&mut db, name, "2000-01-01", "01/02/2024");
    }
    for change in ["SELECT 1", "ALTER DATABASE dbos RESET ALL"] {
        db.run(change).unwrap();
        assert_eq!(db.show("SELECT day::text FROM v"), ["2024-02-01"]);
        let insert = "INSERT INTO t VALUES (1) RETURNING day || ' ' || note";
        assert_eq!(db.show(insert), ["2024-02-01 equal"]);
        assert_eq!(problems(&mut db), []);
    }
}

#[test]
fn the_check_lists_what_still_depends_on_the_session() {
    let mut db = Database::with(
        "CREATE VIEW v AS SELECT '2000-01-01'::date AS day;
         CREATE TABLE t (k int PRIMARY KEY, at timestamptz, span interval,
             shown text GENERATED ALWAYS AS (ROW(k + 1)::text) STORED,
             day date DEFAULT '2000-01-01');
         CREATE UNIQUE INDEX printed ON t (md5(ROW(k + 2)::text))",
    );
    assert_eq!(problems(&mut db), []);
    store(&mut db, "v", "2000-01-01", "today");
    store(&mut db, "t", "2000-01-01", "31/01/2024");
    store(&mut db, "t", "k + 1", "span");
    store(&mut db, "t", "k + 2", "at");
    assert_eq!(
        db.show("SELECT (day = current_date)::text FROM v"),
        ["true"]
    );
    let insert =
        "INSERT INTO t (k, at, span, day) VALUES (1, now(), '1 day', NULL) RETURNING shown";
    assert_eq!(db.show(insert), ["(\"1 day\")"]);
    let search = "SELECT k FROM t WHERE md5(ROW(at)::text) = 'x'";
    assert!(!db.explain(search).contains("printed"));
    let expected = [
        (ProblemKind::UnfixedConstant, "column day"),
        (ProblemKind::NotImmutable, "index printed"),
        (ProblemKind::NotImmutable, "column shown"),
        (ProblemKind::UnfixedConstant, "view v"),
    ];
    let expected = expected.map(|(kind, name)| (kind, name.to_owned()));
    assert_eq!(problems(&mut db), expected);
}

#[test]
fn only_a_released_enum_hides_a_built_in_type() {
    let mut db = Database::with("CREATE TYPE inet AS ENUM ('a')");
    assert_eq!(db.fails("SELECT 'a'::inet"), "22P02");
    edit(&mut db, "inet", |object| {
        let mut def = kernel_sql::catalog::EnumDef::clone(object.as_enum().unwrap());
        def.follows_built_in = false;
        *object = def.into();
    });
    assert_eq!(db.show("SELECT 'a'::inet::text"), ["a"]);
}

#[test]
fn new_indexes_and_functions_are_stored_with_their_marks() {
    let db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY);
         CREATE INDEX ON t ((k + 1));
         CREATE FUNCTION one() RETURNS int RETURN 1",
    );
    let stored = String::from_utf8(db.catalog.to_bytes().unwrap()).unwrap();
    for mark in ["has_current_types", "has_default_style", "has_fixed_body"] {
        assert!(stored.contains(&format!("\"{mark}\":true")), "{mark}");
    }
}
