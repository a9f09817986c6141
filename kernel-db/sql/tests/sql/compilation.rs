//! Functions and triggers are compiled once, however many paths reach them.
//!
//! With one compilation for each path, these tests would run for longer than a lifetime.

use crate::database::Database;

const TABLES: usize = 24;

/// Each table has a trigger that may update every table. `options` gives a function's clauses.
fn wired(options: impl Fn(usize) -> String) -> Database {
    let mut script = String::new();
    for i in 0..TABLES {
        script += &format!(
            "CREATE TABLE t{i} (k int PRIMARY KEY, v int); INSERT INTO t{i} VALUES (1, 0);"
        );
    }
    // The value 100 + j passes a smaller value on to table j.
    let branch = |j| {
        let (when, next) = (100 + j, 99 + j);
        format!("IF NEW.v = {when} THEN UPDATE t{j} SET v = {next} WHERE k = NEW.k; END IF;")
    };
    let branches: String = (0..TABLES).map(branch).collect();
    for i in 0..TABLES {
        script += &format!(
            "CREATE FUNCTION f{i}() RETURNS trigger LANGUAGE plpgsql {}
                 AS $$ BEGIN {branches} RETURN NULL; END $$;
             CREATE TRIGGER wire AFTER UPDATE ON t{i} FOR EACH ROW EXECUTE FUNCTION f{i}();",
            options(i)
        );
    }
    Database::with(&script)
}

fn assert_the_wires_work(mut db: Database) {
    db.run("UPDATE t3 SET v = 103 WHERE k = 1").unwrap();
    let values = "SELECT t3.v, t2.v, t1.v, t0.v, t4.v FROM t0, t1, t2, t3, t4";
    assert_eq!(db.show(values), ["102|101|100|99|0"]);
}

#[test]
fn triggers_that_all_reach_each_other_are_planned_at_once() {
    assert_the_wires_work(wired(|_| String::new()));
}

#[test]
fn triggers_with_different_search_paths_are_planned_at_once() {
    assert_the_wires_work(wired(|i| format!("SET search_path = public, s{i}")));
}

#[test]
fn a_recursive_trigger_runs_the_function_that_has_replaced_its_own() {
    let function = |step| {
        format!(
            "CREATE OR REPLACE FUNCTION climb() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                 UPDATE t SET v = v + {step} WHERE k = NEW.k AND v < 10; RETURN NULL; END $$;"
        )
    };
    let mut db = Database::with(&format!(
        "CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0); {}
         CREATE TRIGGER climb AFTER UPDATE ON t FOR EACH ROW EXECUTE FUNCTION climb()",
        function(3)
    ));
    db.run("UPDATE t SET v = 0").unwrap();
    assert_eq!(db.show("SELECT v FROM t"), ["12"]);
    db.run(&function(7)).unwrap();
    db.run("UPDATE t SET v = 0").unwrap();
    assert_eq!(db.show("SELECT v FROM t"), ["14"]);
}
