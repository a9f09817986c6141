//! Marks, and what a session with a purpose sees.

use super::{DEFAULT, rows};
use crate::site::Site;

const SCHEMA: &str = "
    CREATE TABLE person (id int PRIMARY KEY, mail varchar(20) UNIQUE, plan text CHECK (plan <> ''))
        WITH (dbos.subject = id, dbos.personal = 'mail', dbos.provenance = 'write_data');
    INSERT INTO person VALUES (1, 'a', 'free'), (2, 'b', 'paid');
    CREATE VIEW mails AS SELECT id, mail FROM person;
    CREATE FUNCTION mail_of(p int) RETURNS text LANGUAGE plpgsql SECURITY DEFINER AS
        $$ BEGIN RETURN (SELECT mail FROM person WHERE id = p); END $$;
    CREATE FUNCTION for_ads(p int) RETURNS text LANGUAGE sql SET dbos.purpose = 'ads' AS
        $$ SELECT mail::text FROM person WHERE id = p $$;
    CREATE FUNCTION switching(p int) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
        PERFORM set_config('dbos.purpose', 'ads', true);
        RETURN (SELECT mail FROM person WHERE id = p); END $$;
    CREATE ROLE analyst; CREATE ROLE outsider; GRANT SELECT ON person TO analyst";

/// Person 2 has opted out of `ads`.
fn started() -> Site {
    let site = Site::new("--nodes 1 --partitions 2");
    site.run("governance purpose ads");
    site.run("governance purpose billing");
    site.sql(DEFAULT, SCHEMA);
    site.run("governance opt-out 2 ads");
    site
}

fn for_ads(sql: &str) -> String {
    format!("SET dbos.purpose = 'Ads'; {sql}")
}

/// The first scenario needs the rows unchanged, and the last one withdraws the opt-out.
#[test]
fn a_purpose_withholds_the_values_of_those_who_opted_out() {
    let site = started();
    no_query_with_a_purpose_sees_a_withheld_value(&site);
    a_write_with_a_purpose_neither_reveals_nor_destroys_a_value(&site);
    generated_columns_and_dumps_have_the_marks(&site);
    opt_outs_are_private_and_refuse_a_misspelling(&site);
}

fn generated_columns_and_dumps_have_the_marks(site: &Site) {
    site.sql(
        DEFAULT,
        r#"CREATE TABLE member ("E mail" text, low text GENERATED ALWAYS AS (lower("E mail")) STORED, id int);
           ALTER TABLE member SET (dbos.subject = id, dbos.personal = '"E mail"');
           ALTER TABLE member ADD known bool NOT NULL GENERATED ALWAYS AS ("E mail" IS NOT NULL) STORED,
               ADD twice int GENERATED ALWAYS AS (2 * id) STORED;
           INSERT INTO member ("E mail", id) VALUES ('A', 1), ('B', 2)"#,
    );
    let members = for_ads("SELECT m::text FROM member m ORDER BY id");
    assert_eq!(rows(site, DEFAULT, &members), "(A,a,1,t,2);(,,2,,4)");
    let keyed = "ALTER TABLE member ADD PRIMARY KEY (low)";
    site.sql_fails(DEFAULT, keyed, "cannot be generated from a personal column");

    site.sql(DEFAULT, "CREATE DATABASE copy");
    let url = |database| site.url(DEFAULT, 1, "dbos", database);
    let postgres = testkit::postgres(&[]);
    dump("-t member", &url("dbos"), &postgres.url());
    dump("-t member", &postgres.url(), &url("copy"));
    dump("-n governance", &url("dbos"), &url("copy"));
    let copied = site
        .0
        .dbos(&["sql", "--json", "--target", &url("copy"), "-c", &members]);
    assert!(
        copied.contains("(A,a,1,t,2)") && copied.contains("(,,2,,4)"),
        "{copied}"
    );
}

/// Loads a dump of some objects into another database.
#[track_caller]
fn dump(objects: &str, from: &str, to: &str) {
    let line = format!("pg_dump -xO {objects} $0 | psql -qX -v ON_ERROR_STOP=1 $1");
    let programs = testkit::postgres_programs();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let mut bash = std::process::Command::new("bash");
    bash.args(["-o", "pipefail", "-c", &line, from, to]);
    let output = bash.env("PATH", path).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
}

fn no_query_with_a_purpose_sees_a_withheld_value(site: &Site) {
    for (sql, expected) in [
        ("SELECT * FROM person ORDER BY id", "1,a,free;2,null,paid"),
        ("SELECT mail FROM person WHERE id = 2", "null"),
        ("SELECT mail FROM person WHERE id = 2 FOR UPDATE", "null"),
        ("SELECT id FROM person WHERE mail IN ('a', 'b')", "1"),
        ("SELECT id FROM person WHERE mail IS NULL", "2"),
        ("SELECT max(mail) FROM person", "a"),
        ("SELECT p::text FROM person p WHERE id = 2", "(2,,paid)"),
        (
            "SELECT count(*) FROM person a JOIN person b USING (mail)",
            "1",
        ),
        (
            "SELECT id, max(plan), mail FROM person GROUP BY id ORDER BY id",
            "1,a,free;2,null,paid",
        ),
        ("SELECT * FROM mails ORDER BY id", "1,a;2,null"),
        ("SELECT mail_of(1) AS a, mail_of(2) AS b", "a,null"),
        ("SELECT mail_of(2)", "null"),
        ("SET ROLE analyst; SELECT count(mail) FROM person", "1"),
        (
            "CREATE TABLE c AS SELECT * FROM person; SELECT count(mail) FROM c",
            "1",
        ),
        (
            "CREATE VIEW v AS SELECT * FROM person; SELECT count(mail) FROM v",
            "1",
        ),
        (
            "SELECT count(key) AS a, count(new_row) AS b FROM dbos.provenance_events",
            "2,0",
        ),
        (
            "SET dbos.purpose = billing; SELECT count(mail) FROM person",
            "2",
        ),
        ("RESET dbos.purpose; SELECT count(mail) FROM v", "2"),
    ] {
        assert_eq!(rows(site, DEFAULT, &for_ads(sql)), expected, "{sql}");
    }
    for sql in [
        "SELECT for_ads(2)",
        "SELECT switching(2)",
        "PREPARE p AS SELECT mail FROM person WHERE id = 2; SET dbos.purpose = ads; EXECUTE p",
    ] {
        assert_eq!(rows(site, DEFAULT, sql), "null", "{sql}");
    }
}

fn opt_outs_are_private_and_refuse_a_misspelling(site: &Site) {
    let locking = "GRANT UPDATE ON person TO analyst; SET ROLE analyst; \
                   SELECT mail FROM person ORDER BY id FOR UPDATE";
    assert_eq!(rows(site, DEFAULT, &for_ads(locking)), "a;null");
    for (sql, cause) in [
        (
            "SET ROLE outsider; SELECT id FROM person",
            "permission denied",
        ),
        (
            "SET ROLE analyst; SELECT * FROM governance.opt_out",
            "permission denied",
        ),
        (
            "SET dbos.purpose = adds; SELECT mail FROM person",
            "unknown purpose",
        ),
    ] {
        site.sql_fails(DEFAULT, &for_ads(sql), cause);
    }
    site.refused("governance opt-out 02 ads", 2, "spell it 2");
    site.refused("governance opt-out 2 adds", 1, "unknown purpose");
    assert_eq!(site.json("governance status")["purposes"][0]["opt_outs"], 1);
    site.run("governance opt-in 2 ads");
    assert_eq!(rows(site, DEFAULT, "SELECT for_ads(2)"), "b");
}

fn a_write_with_a_purpose_neither_reveals_nor_destroys_a_value(site: &Site) {
    for sql in [
        "UPDATE person SET plan = mail",
        "UPDATE person p SET plan = (SELECT p.mail)",
        "UPDATE person SET plan = 'x' WHERE mail = 'b'",
        "UPDATE mails SET id = id RETURNING mail",
        "DELETE FROM person RETURNING *",
        "INSERT INTO person VALUES (2) ON CONFLICT (id) DO UPDATE SET plan = 'x' RETURNING mail",
        "MERGE INTO person USING (SELECT 2 AS k) s ON id = k WHEN MATCHED THEN UPDATE SET plan = mail",
    ] {
        site.sql_fails(DEFAULT, &for_ads(sql), "with a purpose");
    }
    let violation = for_ads("UPDATE person SET plan = '' WHERE id = 2");
    let error = site.0.output(&["sql", "-c", &violation]).stderr;
    assert!(
        error.contains("check constraint") && !error.contains("2, b"),
        "{error}"
    );
    site.sql(
        DEFAULT,
        &for_ads("UPDATE person SET plan = 'x'; ALTER TABLE person ADD n serial"),
    );
    assert_eq!(
        rows(site, DEFAULT, "SELECT mail, plan FROM person ORDER BY id"),
        "a,x;b,x"
    );
}

#[test]
fn no_schema_change_makes_a_personal_column_impossible_to_erase() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql(
        DEFAULT,
        "CREATE TABLE t (k int PRIMARY KEY, who uuid, a text, b text NOT NULL, f real)",
    );
    site.refused(
        "forget 1 --yes",
        1,
        "no table of this database has personal columns",
    );
    for (flags, cause) in [
        ("who --personal k", "primary key"),
        ("who --personal b", "DROP NOT NULL"),
        ("who --personal who", "cannot be the subject column"),
        ("who --personal nope", "does not exist"),
        ("who,k --personal a", "must name one column"),
        ("f --personal a", "an integer, a text or a uuid"),
    ] {
        site.refused(&format!("governance mark t --subject {flags}"), 1, cause);
    }
    site.run("governance mark t --subject who --personal a,f");
    for (change, cause) in [
        ("ALTER a SET NOT NULL", "cannot be NOT NULL"),
        ("DROP who", "cannot be dropped"),
        (
            "SET (dbos.provenance = writes, dbos.provenance_omit = who)",
            "cannot omit the subject",
        ),
    ] {
        site.sql_fails(DEFAULT, &format!("ALTER TABLE t {change}"), cause);
    }
    site.sql(
        DEFAULT,
        "ALTER TABLE t DROP b; ALTER TABLE t RENAME a TO z; ALTER TABLE t ALTER f TYPE text",
    );
    let marks = "SELECT personal_columns::text, subject_column FROM dbos.personal_tables";
    assert_eq!(rows(&site, DEFAULT, marks), "{z,f},who");
    site.sql_fails(DEFAULT, &for_ads("SELECT * FROM t"), "the first purpose");
    site.refused("forget 1", 2, "--yes");
    site.refused("forget 1 --yes", 2, "no subject column can hold");
    site.sql(DEFAULT, "CREATE ROLE clerk");
    for sql in [
        "ERASE SUBJECT '1'",
        "SELECT * FROM dbos_erase_events('1', 0, 0, '{}')",
    ] {
        site.sql_fails(DEFAULT, &format!("SET ROLE clerk; {sql}"), "superuser");
    }
    site.run("governance unmark t");
    assert_eq!(rows(&site, DEFAULT, marks), "");
}
