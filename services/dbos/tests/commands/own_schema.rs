//! Commands recognise a cluster also where `pg_class` does not list the kernel's relations.

use testkit::Home;

#[test]
fn governance_works_in_a_second_database_and_beside_a_users_schema_dbos() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "1"]);
    home.dbos(&["sql", "-c", "CREATE DATABASE shop"]);
    home.dbos(&[
        "sql",
        "-c",
        "CREATE SCHEMA IF NOT EXISTS dbos; CREATE TABLE dbos.own (k int)",
    ]);
    home.dbos(&["install"]);
    home.dbos(&[
        "sql",
        "-c",
        "TABLE dbos_problem.queues; TABLE dbos_branch.effect; TABLE provenance.default_capture",
    ]);
    for database in ["shop", "dbos"] {
        let url = format!("postgres://dbos@127.0.0.1:{}/{database}", home.port());
        let dbos = |args: &[&str]| home.dbos(&[args, &["--target", &url]].concat());
        dbos(&[
            "sql",
            "-c",
            "CREATE TABLE public.person (id int PRIMARY KEY, mail text); INSERT INTO person VALUES (7, 'a'), (8, 'b')",
        ]);
        dbos(&[
            "governance",
            "mark",
            "person",
            "--subject",
            "id",
            "--personal",
            "mail",
        ]);
        dbos(&["forget", "7", "--yes"]);
        assert_eq!(
            dbos(&["sql", "--csv", "-c", "SELECT min(mail) FROM person"]).trim(),
            "min\nb"
        );
    }
}
