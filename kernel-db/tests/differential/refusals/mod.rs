//! What PostgreSQL accepts gets PostgreSQL's result or 0A000, never another error.
//! `sql/syntax_errors.sql` checks that malformed statements keep their codes.

use crate::outcome::Outcome;
use crate::server::Server;
use crate::{Pair, script};

fn is_refusal(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Error(state, _) if state == "0A000")
}

/// The first column of a query's rows.
fn texts(outcome: Outcome) -> Vec<String> {
    let Outcome::Rows { rows, .. } = outcome else {
        panic!("{outcome}");
    };
    rows.into_iter()
        .filter_map(|mut row| row.swap_remove(0))
        .collect()
}

#[test]
fn valid_statements_run_or_are_refused_as_not_supported() {
    let mut pair = Pair::new(Server::start(1));
    pair.run_all("schema.sql", &script::split(include_str!("schema.sql")));
    for script::Statement { sql, .. } in script::split(include_str!("valid.sql")) {
        pair.run("valid.sql", "BEGIN", None);
        let kernel = pair.kernel.run(&sql).normalised(false);
        let postgres = pair.postgres.run(&sql).normalised(false);
        if matches!(postgres, Outcome::Error(..)) || kernel != postgres && !is_refusal(&kernel) {
            pair.differences.push(format!(
                "{sql}\n  kernel:     {kernel}\n  PostgreSQL: {postgres}"
            ));
        }
        pair.run("valid.sql", "ROLLBACK", None);
    }
    pair.finish(400);
}

#[test]
fn the_objects_in_postgresqls_catalogue_exist_or_are_refused_as_not_supported() {
    let mut pair = Pair::new(Server::start(1));
    for sql in texts(pair.postgres.run(include_str!("objects.sql"))) {
        pair.statements += 1;
        let kernel = pair.kernel.run(&sql);
        let is_error = |outcome: &Outcome| matches!(outcome, Outcome::Error(..));
        if is_error(&kernel) && !is_refusal(&kernel) && !is_error(&pair.postgres.run(&sql)) {
            pair.differences.push(format!("{sql}\n  {kernel}"));
        }
    }
    pair.finish(4000);
}

#[test]
fn the_listed_built_in_functions_and_casts_are_postgresqls() {
    let mut pair = Pair::new(Server::start(1));
    for sql in [
        "SELECT (oid, oid::regprocedure, prokind, provolatile, proisstrict, proretset, provariadic, \
         prorettype)::text FROM pg_proc",
        "SELECT (castsource, casttarget, castfunc, castcontext, castmethod)::text FROM pg_cast",
    ] {
        let (mut own, all) = (texts(pair.kernel.run(sql)), texts(pair.postgres.run(sql)));
        assert!(own.len() > 100, "{own:?}");
        own.retain(|row| !all.contains(row));
        assert!(own.is_empty(), "{own:?}");
    }
}

#[test]
fn a_refusal_names_the_feature() {
    use crate::Side;
    let mut kernel = Server::start(1);
    for (sql, feature) in [
        ("SELECT 1 GROUP BY DISTINCT 1", "GROUP BY DISTINCT"),
        ("DELETE FROM t WHERE CURRENT OF c", "WHERE CURRENT OF"),
        (
            "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; END",
            "BEGIN ATOMIC",
        ),
        ("DROP RULE r ON t", "DROP RULE"),
        ("DO 'BEGIN CHECKPOINT; END'", "CHECKPOINT"),
        ("SHOW wal_level", "wal_level"),
    ] {
        let outcome = kernel.run(sql);
        assert!(
            is_refusal(&outcome) && outcome.to_string().contains(feature),
            "{sql}: {outcome}"
        );
    }
}
