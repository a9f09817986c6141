//! `dbos forget` follows a row back to its earlier subjects and keys.

use super::forget::files_with;
use super::{DEFAULT, rows};
use crate::site::Site;

const VALUES: &str = "SELECT coalesce(new_row->>'address', new_row->>'mail') AS value
    FROM dbos.provenance_events WHERE kind IN ('insert', 'update')
        AND coalesce(new_row->>'address', new_row->>'mail') IS NOT NULL ORDER BY 1";

#[test]
fn values_under_earlier_subjects_and_keys_are_erased_and_other_values_stay() {
    let site = Site::new("--nodes 1 --partitions 2");
    std::fs::write(site.path("rows.sql"), include_str!("moved_rows.sql")).unwrap();
    site.run("sql --autocommit -f rows.sql");
    assert_ne!(files_with(&site, "dbos", "MOVED"), "");

    // The first attempt erases the journals, and then runs out of time.
    site.output("forget 7 --yes --timeout 0s");
    site.run("forget 7 --yes --timeout 5m");
    assert_eq!(
        rows(&site, DEFAULT, VALUES),
        "KEPT earlier row;KEPT five;KEPT five;KEPT guest;KEPT next owner;KEPT six;KEPT six"
    );
    assert_eq!(files_with(&site, "dbos", "MOVED"), "");
    let links = "SELECT erasure ? 'linked' AS has_links FROM governance.forgotten";
    assert_eq!(rows(&site, DEFAULT, links), "false");
}

#[test]
fn a_deleted_row_with_other_values_is_named_and_fails_the_command() {
    let site = Site::new("--nodes 1 --partitions 2");
    let script = "CREATE TABLE person (id int PRIMARY KEY, mail text, city text)
            WITH (dbos.provenance = 'write_data', dbos.subject = id, dbos.personal = 'mail,city');
        INSERT INTO person VALUES (1, 'bob', 'Oslo');
        BEGIN; DELETE FROM person; INSERT INTO person VALUES (2, 'ann', 'Oslo'); COMMIT;
        INSERT INTO person VALUES (3, 'cat', 'Rome');
        UPDATE person SET id = 4, mail = 'dan' WHERE id = 3;";
    std::fs::write(site.path("rows.sql"), script).unwrap();
    site.run("sql --autocommit -f rows.sql");

    // A second attempt can no longer compare the values, and still knows of the row.
    for _ in 0..2 {
        let output = site.output("forget 2 --yes --json");
        assert_eq!(output.code, Some(1));
        let report: serde_json::Value = output.stdout.parse().unwrap();
        assert_eq!(report["complete"], false);
        let uncertain = report["uncertain"].to_string();
        assert_eq!(uncertain.replace(['\\', '"', ' '], ""), "[person{id:1}]");
    }
    site.run("forget 2 --yes --keep-uncertain");
    site.run("forget 2 --yes");
    assert_eq!(rows(&site, DEFAULT, VALUES), "bob;cat;dan");

    site.run("forget 3 4 --yes");
    assert_eq!(rows(&site, DEFAULT, VALUES), "bob");
}

#[test]
fn rows_without_a_subject_and_stored_results_of_functions_fail_the_command() {
    let site = Site::new("--nodes 1 --partitions 1");
    let script = "CREATE TABLE customer (id int PRIMARY KEY);
        CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customer ON DELETE SET NULL,
            address text) WITH (dbos.subject = customer, dbos.personal = address);
        INSERT INTO customer VALUES (7);
        INSERT INTO orders VALUES (1, 7, 'MOVED'), (2, NULL, NULL);
        CREATE FUNCTION address_of(int) RETURNS text LANGUAGE sql
            AS 'SELECT address FROM orders WHERE id = $1';
        CREATE VIEW label AS SELECT address_of(1) AS address;
        CREATE MATERIALIZED VIEW labels AS SELECT * FROM label;
        CREATE MATERIALIZED VIEW ids AS SELECT id FROM customer;
        DELETE FROM customer;";
    std::fs::write(site.path("rows.sql"), script).unwrap();
    site.run("sql --autocommit -f rows.sql");
    site.refused("forget 7 --yes", 1, "orders has personal values in rows");

    site.sql(DEFAULT, "INSERT INTO customer VALUES (7)");
    site.sql(DEFAULT, "UPDATE orders SET customer = 7 WHERE id = 1");
    let output = site.output("forget 7 --yes --json");
    let report: serde_json::Value = output.stdout.parse().unwrap();
    let obstacles = report["obstacles"].as_array().unwrap();
    assert_eq!(obstacles.len(), 1, "{report}");
    assert!(output.stderr.contains("view public.labels"), "{report}");

    site.sql(DEFAULT, "REFRESH MATERIALIZED VIEW labels");
    site.run("forget 7 --yes --keep-uncertain");
    assert_eq!(files_with(&site, "dbos", "MOVED"), "");
}
