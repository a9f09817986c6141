//! Indexes and rows for which release e5c75c87 has matched regular expressions by Perl's rules.

use std::sync::Arc;

use kernel_sql::catalog::Catalog;
use kernel_sql_engine::functions::regex::released::Scope;
use kernel_sql_types::admin::ProblemKind::{OutdatedIndex, OutdatedValue};

use crate::constants::problems;
use crate::database::Database;

/// 'Mr' by the released rules for both 'Mr X' and 'Mrs X'.
const TITLE: &str = "substring(name FROM '^(Mr|Mrs) ?.*$')";

fn released(setup: &str) -> Database {
    let _rules = Scope::enter();
    let mut db = Database::with(setup);
    let stored = String::from_utf8(db.catalog.to_bytes().unwrap()).unwrap();
    let released = stored.replace(r#""has_posix_groups":true"#, r#""has_posix_groups":false"#);
    db.catalog = Arc::new(Catalog::from_bytes(released.as_bytes()).unwrap());
    db
}

#[test]
fn a_released_index_stays_whole_and_is_not_read_until_reindex() {
    let mut db = released(&format!(
        r"CREATE TABLE t (k int PRIMARY KEY, name text);
          CREATE FUNCTION title(name text) RETURNS text IMMUTABLE LANGUAGE plpgsql
              AS $$ BEGIN RETURN {TITLE}; END $$;
          CREATE INDEX direct ON t (({TITLE}));
          CREATE INDEX called ON t (title(name));
          CREATE INDEX partial ON t (k) WHERE name SIMILAR TO '%[[:digit:]_]';
          CREATE INDEX digits ON t (regexp_replace(name, '\D', '', 'g'));
          CREATE INDEX host ON t (substring(name FROM '@([^.]+)\.'));
          INSERT INTO t VALUES (1, 'Mrs A_'), (2, 'Mrs B.'), (3, 'Mr C')"
    ));
    db.run("DELETE FROM t WHERE k = 1").unwrap();
    db.run("INSERT INTO t VALUES (4, 'Mrs D_')").unwrap();
    let outdated = ["direct", "called", "partial"];
    let outdated = outdated.map(|name| (OutdatedIndex, format!("index {name}")));
    assert_eq!(problems(&mut db), outdated);
    let unaffected = r"SELECT k FROM t WHERE substring(name FROM '@([^.]+)\.') = 'x'";
    assert!(db.explain(unaffected).contains("host"));

    for is_read in [false, true] {
        for (index, key) in [("direct", TITLE), ("called", "title(name)")] {
            let sql = format!("SELECT k FROM t WHERE {key} = 'Mrs'");
            assert_eq!(db.explain(&sql).contains(index), is_read, "{index}");
            assert_eq!(db.show(&format!("{sql} ORDER BY k")), ["2", "4"]);
        }
        db.run("REINDEX TABLE t").unwrap();
    }
    assert_eq!(problems(&mut db), []);
}

#[test]
fn the_check_finds_released_rows_that_todays_rules_would_not_store() {
    let mut db = released(&format!(
        "CREATE DOMAIN code AS text CHECK (VALUE SIMILAR TO '[[:digit:]_]');
         CREATE TABLE t (k int PRIMARY KEY, name text, code code,
                         title text GENERATED ALWAYS AS ({TITLE}) STORED,
                         CONSTRAINT is_mr CHECK (k < 3 OR {TITLE} = 'Mr'));
         INSERT INTO t VALUES (1, 'Mr A', '.'), (2, 'Mrs B', '1'), (3, 'Mrs C', '1')"
    ));
    let names = [
        "check of a domain",
        "column title",
        "column title",
        "check is_mr",
    ];
    assert_eq!(
        problems(&mut db),
        names.map(|name| (OutdatedValue, name.to_owned()))
    );
    db.run("DELETE FROM t WHERE k <> 2").unwrap();
    db.run("UPDATE public.t SET title = DEFAULT").unwrap();
    assert_eq!(db.show("SELECT title FROM t"), ["Mrs"]);
    assert_eq!(problems(&mut db), []);
}
