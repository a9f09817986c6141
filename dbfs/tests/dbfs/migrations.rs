//! Migrations are applied once each, whole or not at all.

use dbfs::{FileSystem, NewUser};
use dbos_client::Service;
use futures::future::join_all;
use testkit::engines;
use testkit::sql::{query, state};

const CREATE: (&str, &str) = (
    "1.sql",
    "CREATE TABLE IF NOT EXISTS t (k int4 PRIMARY KEY);",
);
const FIRST: Service = Service {
    name: "test",
    tables: &["t"],
    migrations: &[CREATE],
    procedures: &[(
        "f.sql",
        "CREATE OR REPLACE FUNCTION f() RETURNS int4 LANGUAGE sql AS 'SELECT 1';",
    )],
    replaceable: &[],
};
const SECOND: Service = Service {
    migrations: &[
        CREATE,
        (
            "2.sql",
            "ALTER TABLE t ADD v int4; INSERT INTO t VALUES (1, 2);",
        ),
    ],
    replaceable: &[],
    procedures: &[(
        "f.sql",
        "CREATE OR REPLACE FUNCTION f() RETURNS int4 LANGUAGE sql AS 'SELECT v FROM t';",
    )],
    ..FIRST
};
const VERSION: &str = "SELECT max(version) FROM service_migration WHERE service = 'test'";

#[tokio::test]
async fn a_migration_is_atomic_and_concurrent_installers_apply_it_once() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (client, sql) = (
            engine.client().await.unwrap(),
            engine.connect().await.unwrap(),
        );
        assert!(FIRST.migrate(&client).await.unwrap());
        assert!(!FIRST.migrate(&client).await.unwrap());
        let failing = Service {
            migrations: &[CREATE, ("2.sql", "ALTER TABLE t ADD v int4; SELECT 1 / 0;")],
            ..SECOND
        };
        let error = failing.migrate(&client).await.unwrap_err();
        assert!(error.to_string().contains("2.sql"), "{error}");
        assert_eq!(state(&sql, "SELECT v FROM t").await, "42703");
        assert_eq!(query(&sql, VERSION).await, "1");
        assert_eq!(query(&sql, "SELECT f()").await, "1");

        let installers = (0..4).map(|_| async {
            let client = engine.client().await.unwrap();
            SECOND.migrate(&client).await.unwrap()
        });
        let changed = join_all(installers).await;
        assert_eq!(changed.iter().filter(|changed| **changed).count(), 1);
        assert_eq!(query(&sql, VERSION).await, "2");
        assert_eq!(query(&sql, "SELECT f()").await, "2");
        let older = FIRST.install(&client).await.unwrap_err();
        assert_eq!(older.sqlstate(), Some("55000"));

        query(&sql, "DROP TABLE t").await;
        assert!(SECOND.migrate(&client).await.unwrap());
        assert_eq!(query(&sql, "SELECT f()").await, "2");
    }
}

#[tokio::test]
async fn changed_procedures_are_loaded_without_a_migration_but_never_by_an_older_program() {
    let changed = Service {
        procedures: &[(
            "f.sql",
            "CREATE OR REPLACE FUNCTION f() RETURNS int4 LANGUAGE sql AS 'SELECT 3';",
        )],
        ..FIRST
    };
    let replace = "CREATE OR REPLACE FUNCTION f() RETURNS int4 LANGUAGE sql AS 'SELECT 9'";
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        let sql = engine.connect().await.unwrap();
        assert!(FIRST.migrate(&client).await.unwrap());
        query(&sql, replace).await;
        assert!(!FIRST.migrate(&client).await.unwrap());
        assert_eq!(query(&sql, "SELECT f()").await, "9");

        let installers = (0..4).map(|_| async {
            let client = engine.client().await.unwrap();
            changed.migrate(&client).await.unwrap()
        });
        assert!(join_all(installers).await.contains(&true));
        assert!(!changed.migrate(&client).await.unwrap());
        assert_eq!(query(&sql, "SELECT f()").await, "3");
        assert_eq!(query(&sql, VERSION).await, "1");

        // A release has recorded no hash.
        query(&sql, "DELETE FROM service_migration WHERE version = 0").await;
        assert!(FIRST.migrate(&client).await.unwrap());
        assert_eq!(query(&sql, "SELECT f()").await, "1");

        let newer =
            "UPDATE service_migration SET file = 'procedures 0 of 99.0.0' WHERE version = 0";
        query(&sql, newer).await;
        let refused = changed.migrate(&client).await.unwrap_err();
        assert_eq!(refused.sqlstate(), Some("55000"));
        assert_eq!(query(&sql, "SELECT f()").await, "1");
    }
}

#[tokio::test]
async fn an_installer_may_lose_every_migration_to_others() {
    // Each migration takes long enough for the other installers to meet it.
    const SLOW: (&str, &str) = ("n.sql", "SELECT pg_sleep(0.03);");
    let long = Service {
        tables: &[],
        migrations: &[SLOW; 30],
        ..FIRST
    };
    for engine in engines() {
        let engine = engine.unwrap();
        let installers = (0..3).map(|_| async {
            let client = engine.client().await.unwrap();
            long.migrate(&client).await.unwrap()
        });
        assert!(join_all(installers).await.contains(&true));
        assert_eq!(query(&engine.connect().await.unwrap(), VERSION).await, "30");
    }
}

#[tokio::test]
async fn a_directory_without_cut_size_is_migrated_with_its_files() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (client, sql) = (
            engine.client().await.unwrap(),
            engine.connect().await.unwrap(),
        );
        let files = [dbfs::SERVICE.migrations, dbfs::SERVICE.procedures].concat();
        client.install_schema(&files).await.unwrap();
        let files = FileSystem::new(client.clone());
        files.create_user(NewUser::named("u")).await.unwrap();
        let older = "INSERT INTO directory (home, user_name, parent, name, kind, file_id, size, block_size, cut_size)
                     SELECT home, 'u', '/', 'a', 1, 1, 5, 16, 16 FROM fs_user;
                     ALTER TABLE directory DROP COLUMN cut_size";
        client.script(older).await.unwrap();
        dbfs::install(&client).await.unwrap();
        assert_eq!(query(&sql, "SELECT cut_size FROM directory").await, "16");
        let resize = "UPDATE directory SET block_size = 8";
        assert_eq!(state(&sql, resize).await, "23514");
    }
}
