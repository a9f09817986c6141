//! The catalogue as rows: what a change costs, what it invalidates, and how nodes catch up.

use std::sync::Arc;

use bytes::Bytes;
use kernel_base::Class;
use kernel_sql::catalog::Catalog;
use kernel_sql::transaction::{SqlTransaction, meta_key};

use crate::database::Database;

fn table_names(catalog: &Catalog) -> Vec<String> {
    catalog.tables().map(|table| table.name.clone()).collect()
}

/// The bytes that a new table writes in all groups, and that a node then fetches.
fn cost_of_table(db: &mut Database, n: usize) -> usize {
    let (catalog, system) = (Arc::clone(&db.catalog), db.system.rows.clone());
    db.run(&format!("CREATE TABLE t{n} (k serial PRIMARY KEY, v text)"))
        .unwrap();
    let rows = db.system.rows.iter();
    let written = rows.filter(|(key, value)| system.get(*key) != Some(value));
    let written: usize = (written.chain(&db.rows.rows).map(|(k, v)| k.len() + v.len())).sum();
    written + db.refreshed(&catalog).unwrap().1
}

#[test]
fn the_thousandth_table_costs_at_most_twice_the_tenth() {
    let mut db = Database::off_the_core();
    let early: Vec<usize> = (1..=10).map(|n| cost_of_table(&mut db, n)).collect();
    db.run(
        "DO $$ BEGIN FOR n IN 11..995 LOOP
             EXECUTE format('CREATE TABLE t%s (k int PRIMARY KEY)', n);
         END LOOP; END $$",
    )
    .unwrap();
    let late: Vec<usize> = (996..=1000).map(|n| cost_of_table(&mut db, n)).collect();
    assert!(late[4] <= 2 * early[9], "{early:?} {late:?}");
    let current = Arc::clone(&db.catalog);
    assert!(db.refreshed(&current).unwrap().1 < 16, "an idle poll");
    let (loaded, _) = db.refreshed(&Catalog::new()).unwrap();
    assert_eq!(table_names(&loaded).len(), 1000);
}

#[test]
fn a_change_invalidates_only_the_plans_that_depend_on_it() {
    let mut db = Database::with(
        "CREATE TABLE t (k int PRIMARY KEY, v int); CREATE TABLE other (k int PRIMARY KEY);
         CREATE FUNCTION inner_f(n bigint) RETURNS void LANGUAGE sql AS 'UPDATE t SET v = n WHERE k = n';
         CREATE FUNCTION outer_f(n int) RETURNS void LANGUAGE plpgsql AS 'BEGIN PERFORM inner_f(n); END'",
    );
    for (ddl, is_affected) in [
        ("CREATE TABLE unrelated (k int PRIMARY KEY)", false),
        ("TRUNCATE other", false),
        ("DROP TABLE other", false),
        ("CREATE INDEX ON t (v)", true),
        // A better overload shadows the one that the plan calls.
        (
            "CREATE FUNCTION inner_f(n int) RETURNS void LANGUAGE sql AS 'SELECT 1'",
            true,
        ),
        ("DROP TABLE t", false),
    ] {
        let plan = Arc::new(db.prepare("SELECT outer_f(1)").unwrap());
        db.run(ddl).unwrap();
        assert_eq!(
            plan.dependencies.hold_in(&db.catalog),
            !is_affected,
            "{ddl}"
        );
        let ran = db.transact(&SqlTransaction::new(vec![(plan, Vec::new())], ""));
        let refusal = ran.err().map(|e| (e.sqlstate().to_string(), e.class()));
        let expected = is_affected.then(|| ("DB001".to_string(), Class::Retry));
        assert_eq!(refusal, expected, "{ddl}");
    }
}

#[test]
fn a_node_learns_of_removals_however_far_behind_it_is() {
    let mut db = Database::with("CREATE TABLE gone (k int); CREATE TABLE kept (k int)");
    let old = Arc::clone(&db.catalog);
    db.run("DROP TABLE gone").unwrap();
    assert_eq!(table_names(&db.refreshed(&old).unwrap().0), ["kept"]);
    for _ in 0..1100 {
        db.run("TRUNCATE kept").unwrap();
    }
    assert_eq!(
        db.system.rows.len(),
        4,
        "the database, the table, the version and the next id"
    );
    assert_eq!(table_names(&db.refreshed(&old).unwrap().0), ["kept"]);
}

#[test]
fn a_released_cluster_keeps_the_locale_c() {
    let mut db = Database::with("CREATE TABLE t (k int)");
    assert!(db.refreshed(&Catalog::new()).unwrap().0.knows_unicode());
    // Release e5c75c87 stored no row for the default database.
    let is_database = |value: &Bytes| String::from_utf8_lossy(value).contains("C.UTF-8");
    db.system.rows.retain(|_, value| !is_database(value));
    assert!(!db.refreshed(&Catalog::new()).unwrap().0.knows_unicode());
}

#[test]
fn a_released_catalogue_becomes_rows_with_its_unfinished_work() {
    let stored = r#"{"version":7,"next_id":103,"sequences":{},"functions":{},
        "dropped":[{"table":100,"index":null,"version":7}],
        "tables":{"public.t":{"id":102,"schema":"public","name":"t","primary_key":[0],
        "columns":[{"name":"k","data_type":"int4","max_len":null,"not_null":true,"default":null}],
        "primary_key_name":"t_pkey","hidden_row_id":false,"checks":[],"next_index_id":2,"since":5,
        "indexes":[{"id":1,"name":"i","columns":[{"column":0,"desc":true}],"unique":false,
            "state":"WriteOnly","since":6}],
        "emptied":[{"id":101,"since":3,"until":5,"kept_until_us":1700000100000000}],
        "is_system":false}}}"#;
    let mut db = Database::new();
    db.system.rows.insert(meta_key(b"catalog"), stored.into());
    let row_of = |table: u32| Bytes::from([&table.to_be_bytes()[..], &[0, 0, 1]].concat());
    db.rows
        .rows
        .extend([100, 101].map(|table| (row_of(table), Bytes::new())));
    db.catalog = Arc::new(db.refreshed(&Catalog::new()).unwrap().0);
    assert!(!db.system.rows.contains_key(&meta_key(b"catalog")));
    assert_eq!(
        (db.catalog.version, db.catalog.unfinished_indexes().len()),
        (7, 1)
    );
    db.run("INSERT INTO t VALUES (1); CREATE TABLE u (k int)")
        .unwrap();
    assert_eq!(db.catalog.table(None, "u").unwrap().id, 103);
    assert!(db.catalog.unfinished_indexes().is_empty());
    let left = |db: &Database| [100, 101].map(|table| db.rows.rows.contains_key(&row_of(table)));
    assert_eq!(left(&db), [false, true]);
    db.wall_us += 200_000_000;
    db.collect_garbage().unwrap();
    assert_eq!(left(&db), [false, false]);
}
