//! A forgotten value is in no file of any node, and nothing brings it back.

use std::process::{Command, Stdio};

use testkit::wait_until;

use super::{DEFAULT, rows};
use crate::site::{Site, tree};

const PEOPLE: &str = "SELECT id, mail, photo, plan FROM person ORDER BY id";
const ERASED: &str = "7,null,null,paid;8,REMEMBERED,photo,free";

/// The files below `directory` that contain `marker`.
pub(super) fn files_with(site: &Site, directory: &str, marker: &str) -> String {
    let mut grep = Command::new("grep");
    grep.args(["-rlaF", marker]).arg(site.path(directory));
    String::from_utf8(grep.env("LC_ALL", "C").output().unwrap().stdout).unwrap()
}

/// The backup and the snapshot `old` are from before the tables were marked, rebuilt or dropped.
fn started(shape: &str) -> Site {
    let site = Site::new(shape);
    std::fs::write(site.path("people.sql"), include_str!("people.sql")).unwrap();
    site.run("sql -f people.sql");
    site.run("backup create old --pace 100");
    site.run("snapshot create old");
    site.sql(
        DEFAULT,
        "ALTER TABLE person ALTER mail DROP NOT NULL; DROP TABLE draft",
    );
    let rebuild = "CREATE TABLE c AS SELECT number, id FROM card; DROP TABLE card; ALTER TABLE c RENAME TO card";
    site.sql(DEFAULT, rebuild);
    site.run("governance mark card --subject id --personal number");
    site.run("governance mark person --subject id --personal mail,photo");
    site.run("governance mark visit --subject visitor --personal place");
    site
}

#[test]
fn a_forgotten_marker_is_in_no_file_of_any_node() {
    let site = started("--nodes 3 --partitions 2");
    site.sql(DEFAULT, "DROP TRIGGER keep ON person");
    site.sql(DEFAULT, "SELECT set_mail(7, 'd-FORGOTTEN')");
    let call = "SELECT transaction_id::text FROM dbos.provenance_events WHERE kind = 'call' \
                ORDER BY at DESC LIMIT 1";
    let call = rows(&site, DEFAULT, call);
    assert!(site.run(&format!("replay {call}")).contains("FORGOTTEN"));
    let now = "SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::int8";
    let before = rows(&site, DEFAULT, now);
    let past = format!("SELECT mail FROM person AS OF SYSTEM TIME {before} WHERE id = 7");
    assert_eq!(rows(&site, DEFAULT, &past), "d-FORGOTTEN");

    site.run("cluster kill 3");
    site.refused("forget 7 --yes --timeout 1s", 1, "node 3");
    assert!(site.json("governance status")["erasures"][0]["completed_at"].is_null());
    assert_ne!(files_with(&site, "dbos/default/node-3", "FORGOTTEN"), "");
    site.run("cluster up");
    let report = site.json("forget 7 --yes --timeout 5m");
    assert_eq!(
        (&report["complete"], &report["rows"]),
        (&true.into(), &4.into()),
        "{report}"
    );
    assert_eq!(files_with(&site, "dbos", "FORGOTTEN"), "");
    for node in 1..=3 {
        assert_ne!(
            files_with(&site, &format!("dbos/default/node-{node}"), "REMEMBERED"),
            ""
        );
    }
    assert!(site.json("governance status")["erasures"][0]["completed_at"].is_string());

    assert_eq!(rows(&site, DEFAULT, PEOPLE), ERASED);
    let inserts = "SELECT new_row->>'mail' AS mail, new_row->>'plan' AS plan FROM dbos.provenance_events \
                   WHERE kind = 'insert' AND table_name = 'public.person' ORDER BY 2";
    assert_eq!(rows(&site, DEFAULT, inserts), "REMEMBERED,free;null,paid");
    site.sql_fails(DEFAULT, &past, "72000");
    site.refused(&format!("cluster rollback --to {before} --yes"), 1, "72000");
    site.refused(&format!("replay {call}"), 1, "erase");

    // The snapshot has lost the values, and the constraint that would forbid that.
    let at_old = PEOPLE.replace("ORDER", "AS OF SYSTEM TIME 'old' ORDER");
    assert_eq!(report["snapshots"], 1);
    assert_eq!(rows(&site, DEFAULT, &at_old), ERASED);
    site.run("cluster rollback --to old --yes");
    assert_eq!(rows(&site, DEFAULT, PEOPLE), ERASED);
    assert_eq!(rows(&site, DEFAULT, "SELECT * FROM draft"), "null,7");
    site.sql(DEFAULT, "UPDATE person SET plan = 'free' WHERE id = 7");
    assert_eq!(files_with(&site, "dbos", "FORGOTTEN"), "");
}

#[test]
fn the_restore_of_an_older_backup_repeats_the_erasure() {
    let site = started("--nodes 1 --partitions 2");
    site.run("backup create away --pace 100");
    std::fs::rename(site.path("away"), site.path("moved")).unwrap();
    let report = site.json("forget 7 --yes --timeout 5m --skip-unreached-backups");
    let updated = [0, 1].map(|n| report["backups"][n]["updated"].as_bool().unwrap());
    assert_eq!(files_with(&site, "dbos", "FORGOTTEN"), "");
    assert_eq!(updated, [false, true], "{report}");
    assert_eq!(site.json("governance update-backup moved")["erasures"], 1);
    site.sql(
        DEFAULT,
        "SELECT pg_sleep(1); SELECT set_mail(7, 'returned')",
    );
    site.run("backup create old --incremental --pace 100");

    site.run("cluster up --name first --nodes 1 --partitions 3");
    let restored = site.json("backup restore old --number 1 --name first");
    assert_eq!(restored["repeated_erasures"], 1);
    assert_eq!(rows(&site, "first", PEOPLE), ERASED);
    assert_eq!(rows(&site, "first", "SELECT * FROM draft"), "null,7");
    assert_eq!(files_with(&site, "dbos/first", "FORGOTTEN"), "");

    site.run("cluster up --name later --nodes 1 --partitions 1");
    site.run("backup restore old --name later");
    assert_eq!(
        rows(&site, "later", "SELECT mail FROM person WHERE id = 7"),
        "returned"
    );

    std::fs::write(&tree(&site.path("moved/forgotten"))[0], "{}").unwrap();
    site.refused("backup verify moved", 1, "checksum");
}

#[test]
fn a_restore_erases_in_spite_of_old_constraints_and_dropped_columns() {
    let site = Site::new("--nodes 1 --partitions 2");
    std::fs::write(site.path("old.sql"), include_str!("constrained.sql")).unwrap();
    site.run("sql -f old.sql");
    site.run("backup create old --pace 100");
    site.sql(
        DEFAULT,
        "ALTER TABLE person DROP CONSTRAINT has_mail; DROP TABLE letter, attempt;
         ALTER TABLE login DROP CONSTRAINT login_pkey; ALTER TABLE login ALTER name DROP NOT NULL",
    );
    site.run("governance mark login --subject who --personal name");
    site.run("governance mark person --subject id --personal mail,phone");
    site.sql(DEFAULT, "ALTER TABLE person DROP phone, DROP age");
    site.run("governance mark person --subject id --personal mail");
    site.run("forget 7 --yes --timeout 5m");

    site.run("cluster up --name copy --nodes 1 --partitions 2");
    site.run("backup restore old --name copy");
    let people = "SELECT age, id, mail, phone FROM person ORDER BY id";
    assert_eq!(rows(&site, "copy", people), "70,7,null,null;80,8,m8,p8");
    assert_eq!(rows(&site, "copy", "SELECT * FROM login"), "n8,8");
    let suspended = "SELECT conname FROM pg_constraint WHERE NOT convalidated ORDER BY 1";
    assert_eq!(
        rows(&site, "copy", suspended),
        "has_login;has_mail;has_receiver"
    );
    site.sql_fails("copy", "INSERT INTO person (id) VALUES (9)", "has_mail");
    assert_eq!(files_with(&site, "dbos/copy", "FORGOTTEN"), "");
}

#[test]
fn a_call_that_reads_an_older_snapshot_during_the_erasure_leaves_no_copy() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.run("governance purpose none");
    site.sql(
        DEFAULT,
        "CREATE TABLE person (id int PRIMARY KEY, mail text) WITH (dbos.subject = id, dbos.personal = mail);
         INSERT INTO person VALUES (7, 'FORGOTTEN');
         CREATE FUNCTION mail_of(p_id int) RETURNS text LANGUAGE plpgsql AS
             $$ BEGIN RETURN (SELECT mail FROM person WHERE id = p_id); END $$;
         ALTER FUNCTION mail_of SET dbos.record = on",
    );
    let late = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM person;
                SELECT pg_sleep(4); SELECT mail_of(7); COMMIT";
    let mut reader = site.0.command(&["sql", "--autocommit", "-c", late]);
    let mut reader = reader.stdout(Stdio::null()).spawn().unwrap();
    let sleeping = "SELECT query FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'";
    wait_until("the reader's snapshot", || {
        !rows(&site, DEFAULT, sleeping).is_empty() || reader.try_wait().unwrap().is_some()
    });
    site.run("forget 7 --yes --timeout 5m");
    reader.wait().unwrap();
    assert_eq!(files_with(&site, "dbos", "FORGOTTEN"), "");
}

#[test]
fn a_snapshot_loses_the_values_of_renamed_and_dropped_columns() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql(
        DEFAULT,
        "CREATE TABLE a (id int PRIMARY KEY, mail text NOT NULL, copied text, town text);
         INSERT INTO a VALUES (7, 'FORGOTTEN', 'FORGOTTEN too', 'Oslo'), (8, 'm', 'c', 'Rome');
         CREATE TABLE gone (id int PRIMARY KEY)",
    );
    site.run("snapshot create old");
    site.sql(
        DEFAULT,
        "ALTER TABLE a RENAME mail TO address; ALTER TABLE a DROP copied;
         ALTER TABLE a ALTER address DROP NOT NULL; ALTER TABLE a RENAME TO person;
         ALTER TABLE person SET (dbos.subject = id, dbos.personal = address);
         DROP TABLE gone",
    );
    site.refused("forget 7 --yes", 1, "holds the dropped table public.gone");
    let report = site.run("forget 7 --yes --timeout 5m --json --keep-uncertain");
    let unsearched = r#""unsearched":[{"snapshot":"old","table":"public.gone"}]"#;
    assert!(report.contains(unsearched), "{report}");
    assert_eq!(files_with(&site, "dbos", "FORGOTTEN"), "");
    site.run("cluster rollback --to old --yes");
    let erasures = "SELECT subject FROM governance.forgotten WHERE completed_at IS NOT NULL";
    assert_eq!(rows(&site, DEFAULT, erasures), "7");
    let all = "SELECT concat(id, mail, copied, town) FROM a ORDER BY id";
    assert_eq!(rows(&site, DEFAULT, all), "7Oslo;8mcRome");
}

#[test]
fn a_dropped_table_keeps_its_last_marks_and_a_missing_store_is_a_failure() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql(
        DEFAULT,
        "CREATE TABLE a (id int PRIMARY KEY, mail text, low text GENERATED ALWAYS AS (lower(mail)) STORED);
         INSERT INTO a VALUES (7, 'FORGOTTEN'), (8, 'M')",
    );
    site.run("snapshot create old");
    site.run("backup create b --pace 100");
    site.run("governance mark a --subject id --personal mail");
    site.sql(DEFAULT, "ALTER TABLE a RENAME TO z; DROP TABLE z");
    site.refused("forget 007 --yes", 2, "spell it 7");

    // An unmounted disk leaves no directory, or an empty one.
    std::fs::rename(site.path("b"), site.path("away")).unwrap();
    site.refused("forget 7 --yes", 1, "lacks the erasure");
    std::fs::create_dir(site.path("b")).unwrap();
    site.refused("forget 7 --yes", 1, "lacks the erasure");
    std::fs::rename(site.path("away"), site.path("b")).unwrap();
    site.run("forget 7 --yes");
    assert_eq!(files_with(&site, "dbos", "FORGOTTEN"), "");

    let all = "SELECT concat(id, mail, low) FROM a ORDER BY id";
    site.run("branch create look --from old");
    let look = site.url(DEFAULT, 1, "dbos", "dbos@look");
    let found = site.0.dbos(&["sql", "--csv", "--target", &look, "-c", all]);
    assert_eq!(found, "concat\n7\n8Mm\n");
    site.run("cluster up --name copy --nodes 1 --partitions 1");
    site.run("backup restore b --name copy");
    assert_eq!(rows(&site, "copy", all), "7;8Mm");
}
