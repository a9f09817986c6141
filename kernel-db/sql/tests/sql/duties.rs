//! The table options `dbos.opt_outs` and `dbos.cluster_local`, and the names that imply them.

use std::sync::Arc;

use kernel_base::Result;
use kernel_base::context::Context;
use kernel_sql::backup::{Selection, drop_join_object};
use kernel_sql::catalog::{FIRST_TABLE_ID, NameScope};
use kernel_sql::prepare::prepare;

use crate::database::Database;

/// Person 2 has opted out of `ads` in the table `schema.table`, whose check is `schema.check`.
fn with_opt_outs(schema: &str, table: &str, check: &str) -> Database {
    Database::with(&format!(
        "CREATE TABLE person (id int PRIMARY KEY, mail text)
             WITH (dbos.subject = 'id', dbos.personal = 'mail');
         INSERT INTO person VALUES (1, 'one'), (2, 'two');
         CREATE SCHEMA {schema};
         CREATE TABLE {schema}.{table} (subject text, purpose text, PRIMARY KEY (subject, purpose));
         INSERT INTO {schema}.{table} VALUES ('2', 'ads');
         CREATE FUNCTION {schema}.{check}(text) RETURNS bool LANGUAGE sql AS 'SELECT true'"
    ))
}

/// The number of addresses that a session with the purpose `ads` sees.
fn visible(db: &mut Database) -> Result<i64> {
    let catalog = db.catalog.scoped(&Arc::new(NameScope {
        purpose: Some("ads".to_string()),
        ..NameScope::default()
    }));
    let prepared = prepare(&catalog, "SELECT count(mail) FROM person", &[])?;
    let rows = db.run_prepared(Arc::new(prepared), &[])?.rows;
    Ok(rows[0][0].as_int().unwrap())
}

fn stored(db: &Database) -> String {
    String::from_utf8(db.catalog.to_bytes().unwrap()).unwrap()
}

#[test]
fn the_table_with_the_option_lists_the_opt_outs() {
    let mut db = with_opt_outs("consent", "refusal", "known");
    let refused = |db: &mut Database| visible(db).unwrap_err().sqlstate().to_string();
    assert_eq!(refused(&mut db), "55000");
    assert_eq!(
        db.fails("ALTER TABLE consent.refusal SET (dbos.opt_outs = 'missing')"),
        "22023"
    );
    db.run("ALTER TABLE consent.refusal SET (dbos.opt_outs = 'known')")
        .unwrap();
    assert_eq!(visible(&mut db), Ok(1));
    db.run("ALTER TABLE consent.refusal RENAME TO r; ALTER SCHEMA consent RENAME TO c")
        .unwrap();
    assert_eq!(visible(&mut db), Ok(1));
    db.run("CREATE TABLE c.second (LIKE c.r) WITH (dbos.opt_outs = 'known')")
        .unwrap();
    let error = visible(&mut db).unwrap_err();
    assert_eq!(error.sqlstate(), "55000");
    assert!(error.message().contains("second"), "{error}");
    db.run("ALTER TABLE c.second RESET (dbos.opt_outs)")
        .unwrap();
    assert_eq!(visible(&mut db), Ok(1));
    db.run("CREATE ROLE other; ALTER SCHEMA c OWNER TO other")
        .unwrap();
    assert_eq!(refused(&mut db), "55000");
}

#[test]
fn released_opt_outs_are_enforced_before_and_after_the_option_is_stored() {
    let mut db = with_opt_outs("governance", "opt_out", "require_purpose");
    let set = "ALTER TABLE governance.opt_out SET (dbos.opt_outs = 'require_purpose')";
    let reset = "ALTER TABLE governance.opt_out RESET (dbos.opt_outs)";
    assert_eq!(db.fails(reset), "55000");
    assert!(!stored(&db).contains("opt_outs") && !stored(&db).contains("cluster_local"));
    assert_eq!(visible(&mut db), Ok(1));
    db.run(set).unwrap();
    assert!(stored(&db).contains("opt_outs"));
    assert_eq!(visible(&mut db), Ok(1));
}

#[test]
fn only_a_superuser_changes_the_options() {
    let mut db = with_opt_outs("consent", "refusal", "known");
    db.run(
        "CREATE ROLE other;
         GRANT USAGE ON SCHEMA consent TO other;
         ALTER TABLE consent.refusal OWNER TO other",
    )
    .unwrap();
    let mut context = Context::of_user("other");
    context.role_id = db.catalog.role("other").unwrap().meta.oid;
    let catalog = db
        .catalog
        .scoped(&Arc::new(kernel_sql::settings::name_scope(&context)));
    for change in [
        "SET (dbos.opt_outs = 'known')",
        "SET (dbos.cluster_local = true)",
        "SET (dbos.irreversible = true)",
        "RESET (dbos.opt_outs)",
    ] {
        let sql = format!("ALTER TABLE consent.refusal {change}");
        let prepared = Arc::new(prepare(&catalog, &sql, &[]).unwrap());
        let error = db.run_prepared(prepared, &[]).unwrap_err();
        assert!(
            error.message().starts_with("must be superuser"),
            "{sql}: {error}"
        );
    }
}

#[test]
fn a_backup_skips_the_rows_of_cluster_local_tables_and_a_restore_drops_them() {
    for (schema, table, options) in [
        ("joining", "ticket", "WITH (dbos.cluster_local = true)"),
        ("dbos_cluster", "invitation", ""),
    ] {
        let db = Database::with(&format!(
            "CREATE SCHEMA {schema};
             CREATE TABLE {schema}.{table} (k int PRIMARY KEY) {options};
             CREATE TABLE {schema}.mine (k int PRIMARY KEY)"
        ));
        let prefix = |name| {
            db.catalog
                .table(Some(schema), name)
                .unwrap()
                .id
                .to_be_bytes()
        };
        let first = Selection::of(&db.catalog).seek(&prefix(table)).unwrap();
        assert!(first.starts_with(&prefix("mine")), "{first:?}");
        let objects = db.catalog.objects().filter(|o| o.oid() >= FIRST_TABLE_ID);
        let drops: Vec<_> = objects.map(|o| drop_join_object(&db.catalog, o)).collect();
        let expected = [
            Some(format!("DROP SCHEMA IF EXISTS {schema}")),
            Some(format!("DROP TABLE IF EXISTS {schema}.{table}")),
            None,
        ];
        assert_eq!(drops, expected);
    }
}

#[test]
fn no_foreign_key_references_a_cluster_local_table() {
    let mut db = Database::with(
        "CREATE TABLE parent (k int PRIMARY KEY);
         CREATE TABLE child (k int PRIMARY KEY CONSTRAINT link REFERENCES parent)",
    );
    let set = "ALTER TABLE parent SET (dbos.cluster_local = true)";
    assert_eq!(db.fails(set), "55000");
    db.run("ALTER TABLE child DROP CONSTRAINT link").unwrap();
    db.run(set).unwrap();
    for sql in [
        "ALTER TABLE child ADD FOREIGN KEY (k) REFERENCES parent",
        "CREATE TABLE other (k int PRIMARY KEY REFERENCES parent)",
    ] {
        assert_eq!(db.fails(sql), "55000", "{sql}");
    }
}

#[test]
fn the_services_set_the_options() {
    let scripts = [
        include_str!("../../../../services/provenance/sql/governance/0001_tables.sql"),
        include_str!("../../../../services/provenance/sql/governance/declare.sql"),
        include_str!("../../../../services/ops/cluster/src/machines/sql/install.sql"),
    ];
    let mut db = Database::new();
    for script in scripts {
        // SET needs a connection.
        let script = script.replace("SET client_min_messages = warning;", "");
        db.run(&script).unwrap();
    }
    let count = |option| stored(&db).matches(option).count();
    assert_eq!(["\"opt_outs\"", "\"cluster_local\""].map(count), [1, 2]);
}
