//! `current_user` and its synonyms, and functions that an earlier version has stored.

use std::sync::Arc;

use kernel_base::context::Context;
use kernel_sql::catalog::Catalog;
use kernel_sql::prepare::Prepared;
use kernel_sql::text::to_text;
use kernel_sql::transaction::{Outcomes, SqlTransaction};

use crate::database::Database;

/// Runs a plan on behalf of `user`. Returns all values, separated by spaces.
fn run_as(db: &mut Database, user: &str, plan: &Arc<Prepared>) -> String {
    let txn = SqlTransaction::new(vec![(Arc::clone(plan), Vec::new())], "");
    let reply = db
        .transact(&txn.with_context(Arc::new(Context::of_user(user))))
        .unwrap();
    let rows = Outcomes::decode(&reply).unwrap().remove(0).rows;
    let values = rows.iter().flatten().map(|value| to_text(value).unwrap());
    values.collect::<Vec<_>>().join(" ")
}

fn create_as(db: &mut Database, user: &str, sql: &str) {
    db.context = Some(Arc::new(Context::of_user(user)));
    db.run(sql).unwrap();
}

#[test]
fn one_plan_reports_the_user_of_each_transaction() {
    let mut db = Database::with(
        "CREATE TABLE t (k serial PRIMARY KEY, who text DEFAULT current_role CHECK (who = user));
         CREATE FUNCTION inlined() RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT current_user';
         CREATE FUNCTION called(who text DEFAULT user) RETURNS text LANGUAGE plpgsql
             AS $$ BEGIN RETURN who || ' ' || session_user; END $$",
    );
    for (sql, times) in [
        ("SELECT current_user, session_user, user, current_role", 4),
        ("SELECT inlined(), called()", 3),
        ("INSERT INTO t DEFAULT VALUES RETURNING who", 1),
        ("SELECT who FROM t WHERE who = current_user", 1),
        (
            "SELECT rolname FROM pg_roles WHERE rolname = current_user",
            1,
        ),
    ] {
        let plan = Arc::new(db.prepare(sql).unwrap());
        for user in ["ann", "Bob", "dbos"] {
            assert_eq!(
                run_as(&mut db, user, &plan),
                vec![user; times].join(" "),
                "{sql}"
            );
        }
    }
}

#[test]
fn a_security_definer_function_runs_as_its_creator() {
    let mut db = Database::new();
    let definer = "CREATE OR REPLACE FUNCTION definer(n int) RETURNS text LANGUAGE sql
        SECURITY DEFINER AS $$ SELECT concat_ws(' ', current_user, session_user, 1 / n) $$";
    create_as(&mut db, "ann", definer);
    // Replacing a function does not change its owner.
    create_as(&mut db, "bob", definer);
    let after_failure = "CREATE FUNCTION after_failure() RETURNS text LANGUAGE plpgsql AS $$
        BEGIN RETURN definer(0); EXCEPTION WHEN others THEN RETURN current_user; END $$";
    create_as(&mut db, "bob", after_failure);
    let plan = db.prepare("SELECT definer(1), current_user, after_failure()");
    assert_eq!(
        run_as(&mut db, "cy", &Arc::new(plan.unwrap())),
        "ann cy 1 cy cy"
    );
}

#[test]
fn a_function_stored_without_options_still_runs() {
    // CREATE FUNCTION would refuse the `1AS` of this body.
    let stored = r#"{"version":1,"next_id":101,"tables":{},"sequences":{},"dropped":[],
        "functions":{"public.old":[{"id":100,"name":"old","args":[],"language":"Sql",
        "returns":{"data_type":"int4","set":false,"columns":[]},
        "body":"SELECT 1AS one","strict":false}]}}"#;
    let mut db = Database::new();
    db.catalog = Arc::new(Catalog::from_bytes(stored.as_bytes()).unwrap());
    let shown =
        db.show("SELECT old(), provolatile, prosecdef, procost FROM pg_proc WHERE proname = 'old'");
    assert_eq!(shown, ["1|v|f|100"]);
}
