//! Restores of one database, table or directory into the running cluster.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::{Command, Stdio};

use testkit::wait_until;

use super::faults::Running;
use super::{DIGEST, Site, continuous, fill};

const SMALL: &str = "--nodes 1 --partitions 2 --durability memory";
const BACKUP: &str = "backup create b --pace 100";
const SHOP: &str = "backup restore b --database shop";
const MAILS: &str = "SELECT string_agg(coalesce(mail, '-'), '' ORDER BY id) FROM customer";
const MARKS: &str = "SELECT (subject_column, personal_columns, level, omitted)::text \
    FROM dbos.personal_tables JOIN dbos.provenance_tables USING (table_oid)";

fn shop_url(site: &Site) -> String {
    site.url("default", 1, "dbos", "shop")
}

/// The last line of a result in the database `shop`.
#[track_caller]
fn shop(site: &Site, sql: &str) -> String {
    let rows = site
        .0
        .dbos(&["sql", "--csv", "--target", &shop_url(site), "-c", sql]);
    rows.lines().last().unwrap_or_default().to_owned()
}

fn backed_up_shop() -> Site {
    let site = Site::new(SMALL);
    site.sql("default", "CREATE DATABASE shop");
    shop(&site, include_str!("partial.sql"));
    site.run(BACKUP);
    site
}

/// The definitions, rows and marks in `shop`, as sorted lines.
fn dump(site: &Site, option: &str) -> Vec<String> {
    let output = Command::new("pg_dump")
        .args([option, &shop_url(site)])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap() + &shop(site, MARKS);
    let is_stable = |line: &&str| !line.contains("restrict ");
    let mut lines: Vec<String> = text.lines().filter(is_stable).map(Into::into).collect();
    lines.sort();
    lines
}

#[test]
fn a_dropped_table_and_a_dropped_database_come_back_as_they_were() {
    let site = backed_up_shop();
    let (table, database) = (dump(&site, "--table=customer"), dump(&site, "--create"));
    shop(&site, "DROP TABLE customer CASCADE");
    let ended = site.output(&format!("{SHOP} --table customer --restore-access"));
    assert!(
        ended.stdout.contains("public.customer (rows: 3)"),
        "{ended:?}"
    );
    assert!(ended.stderr.contains("orders_customer_fkey"), "{ended:?}");
    assert_eq!(dump(&site, "--table=customer"), table);

    site.sql("default", "DROP DATABASE shop");
    site.sql("default", "DROP ROLE bob");
    site.refused(SHOP, 1, "lacks these roles: bob");
    site.sql("default", "CREATE ROLE bob");
    assert_eq!(site.json(&format!("{SHOP} --restore-access"))["rows"], 5);
    assert_eq!(dump(&site, "--create"), database);
    assert_eq!(shop(&site, "SELECT * FROM total"), "2");
}

#[test]
fn a_restored_part_gives_no_revoked_access_back() {
    let site = backed_up_shop();
    let in_shop = format!("--target {}", shop_url(&site));
    shop(
        &site,
        "REVOKE SELECT ON customer FROM bob; CREATE ROLE carl; ALTER TABLE customer OWNER TO carl;
         ALTER TABLE customer SET (dbos.personal = 'mail,boss')",
    );
    site.run(&format!("governance purpose ads {in_shop}"));
    shop(&site, "INSERT INTO governance.opt_out VALUES ('2', 'ads')");
    let ended = site.output(&format!("{SHOP} --table customer --as old"));
    let withheld = "not restored without --restore-access: GRANT SELECT";
    assert!(ended.stderr.contains(withheld), "{ended:?}");
    let readers = "SELECT string_agg(r, ' ') FROM unnest('{ann,bob,carl}'::text[]) r \
        WHERE has_table_privilege(r, 'old', 'SELECT')";
    assert_eq!(shop(&site, readers), "carl");
    let marked = "SELECT count(*) FROM dbos.personal_tables WHERE 'boss' = ANY (personal_columns)";
    assert_eq!(shop(&site, marked), "2");

    site.run(&format!("{SHOP} --as earlier"));
    let may_connect = "SELECT has_database_privilege('bob', 'earlier', 'CONNECT')::text";
    assert_eq!(shop(&site, may_connect), "false");
    site.sql("default", "ALTER DATABASE shop RENAME TO later");
    site.sql("default", "ALTER DATABASE earlier RENAME TO shop");
    assert_eq!(shop(&site, marked), "1");
    assert_eq!(
        shop(&site, &format!("SET dbos.purpose = ads; {MAILS}")),
        "a-c"
    );
}

#[test]
fn a_table_is_restored_only_where_it_fits() {
    let site = backed_up_shop();
    deleted_rows_come_back_beside_their_table_or_in_it(&site);
    bad_requests_change_nothing(&site);
}

fn deleted_rows_come_back_beside_their_table_or_in_it(site: &Site) {
    let insert = "INSERT INTO customer DEFAULT VALUES RETURNING id";
    assert_eq!(shop(site, insert), "4");
    shop(
        site,
        "DELETE FROM customer WHERE id = 2; CREATE SCHEMA past",
    );
    site.run(&format!("{SHOP} --table customer --as customer_old"));
    assert_eq!(shop(site, &format!("{MAILS}_old")), "abc");
    site.refused(
        &format!("{SHOP} --table orders --replace"),
        1,
        "violates foreign key",
    );
    assert_eq!(shop(site, "SELECT count(*) FROM orders"), "1");
    let ended = site.output(&format!("{SHOP} --table orders --as past.\"O*\""));
    assert!(
        ended.stderr.contains("orders_customer_fkey is NOT VALID"),
        "{ended:?}"
    );
    assert_eq!(shop(site, "SELECT count(*) FROM past.\"O*\""), "2");

    let definitions = dump(site, "--schema-only");
    assert_eq!(
        site.json(&format!("{SHOP} --table customer --replace"))["replaced"],
        true
    );
    assert_eq!(dump(site, "--schema-only"), definitions);
    assert_eq!(shop(site, MAILS), "abc");
    assert_eq!(shop(site, "SELECT count(*) FROM orders"), "1");
    assert_eq!(shop(site, insert), "5");
}

#[test]
fn an_erasure_that_only_the_running_cluster_knows_is_repeated() {
    let site = backed_up_shop();
    fs::rename(site.path("b"), site.path("moved")).unwrap();
    site.sql("default", "DROP DATABASE shop");
    site.sql("default", "DROP ROLE ann, bob");
    site.sql("default", "CREATE DATABASE shop");
    shop(&site, include_str!("partial.sql"));
    let forget = "forget 2 --yes --skip-unreached-backups --target";
    site.run(&format!("{forget} {}", shop_url(&site)));
    site.run("backup restore moved --database shop --table customer --replace");
    assert_eq!(shop(&site, MAILS), "a-c");
}

#[test]
fn an_erasure_in_a_restored_database_reaches_the_older_backup() {
    let site = backed_up_shop();
    site.sql("default", "DROP DATABASE shop");
    site.run(SHOP);
    site.run(&format!("forget 3 --yes --target {}", shop_url(&site)));
    site.sql("default", "DROP DATABASE shop");
    site.run(SHOP);
    assert_eq!(shop(&site, MAILS), "ab-");
}

#[test]
fn a_table_comes_back_as_of_a_moment() {
    let site = Site::new(SMALL);
    let backup = continuous::start(&site, "b");
    fill(&site, 1000);
    let (rows, moment) = (site.sql("default", DIGEST), continuous::now(&site));
    site.sql("default", "DELETE FROM big WHERE k > 5");
    continuous::stop(&site, backup);
    let restored = site.json(&format!(
        "backup restore b --table big --replace --to {moment}"
    ));
    assert_eq!(restored["to_stamp"], moment);
    assert_eq!(site.sql("default", DIGEST), rows);
}

fn bad_requests_change_nothing(site: &Site) {
    shop(
        site,
        "ALTER TABLE orders ADD note text; DROP FUNCTION shout CASCADE",
    );
    let before = dump(site, "--create");
    for (flags, code, cause) in [
        ("--json", 1, "exists already"),
        ("--replace", 2, "needs --table or --path"),
        ("--table orders", 1, "exists already"),
        ("--table a.b.c", 2, "SCHEMA.TABLE"),
        ("--table orders --as no.t", 4, "no schema"),
        ("--table total --replace", 1, "cannot be replaced"),
        ("--table none", 4, "the backup has no table"),
        ("--table orders --replace", 1, "other columns"),
        ("--table customer --as c", 1, "shout"),
    ] {
        site.refused(&format!("{SHOP} {flags}"), code, cause);
    }
    site.refused("backup restore b --as x", 2, "--database");
    site.refused(
        "backup restore b --database no",
        4,
        "the backup has no database",
    );
    let ann = site.url("default", 1, "ann", "dbos");
    site.refused(&format!("{SHOP} --as x --target {ann}"), 1, "superuser");
    let output = site
        .command(&format!("{SHOP} --as x"))
        .env("PATH", site.path("b"))
        .output();
    assert!(String::from_utf8_lossy(&output.unwrap().stderr).contains("cannot run pg_dump"));
    assert_eq!(dump(site, "--create"), before);
    assert_eq!(shop(site, "SELECT count(*) FROM pg_database"), "2");
}

#[test]
fn a_secure_cluster_gets_back_a_directory_and_a_table() {
    let site = Site::new(&format!("{SMALL} --secure"));
    site.run("fs install");
    fill(&site, 100);
    fs::create_dir_all(site.path("d/inner")).unwrap();
    fs::write(site.path("d/a"), "text").unwrap();
    fs::set_permissions(site.path("d/a"), Permissions::from_mode(0o640)).unwrap();
    fs::hard_link(site.path("d/a"), site.path("d/inner/b")).unwrap();
    symlink("a", site.path("d/link")).unwrap();
    site.run("fs put -r d /d");
    let set = "UPDATE directory SET uid = 7, gid = 8; \
        SELECT fs.set_xattr(home, user_name, inode, 'user.k', 'v', NULL) FROM fs.files WHERE name = 'a'";
    site.sql("default", set);
    let list = "SELECT path, type, size, mode, owner, group_id, links, modified_at, x.name, x.value \
        FROM fs.files LEFT JOIN fs.xattr x USING (inode) ORDER BY 1";
    let state = || [list, DIGEST].map(|sql| site.sql("default", sql));
    let before = state();
    site.run(BACKUP);
    site.refused("backup restore b --path /d", 1, "exists already");
    site.run("fs rm -r /d");
    site.sql("default", "DROP TABLE big");
    site.refused("backup restore b --path /d/a", 4, "no directory /d");
    assert_eq!(site.json("backup restore b --path /d/")["entries"], 5);
    site.run("backup restore b --table big");
    assert_eq!(state(), before);
    site.run("backup restore b --path /d/a --as /d/inner --replace");
    assert_eq!(site.run("fs cat /d/inner"), "text");
    site.run("fs check");
}

#[test]
fn a_killed_restore_leaves_no_target_and_no_files() {
    let site = Site::new(SMALL);
    // The check stalls the copy while the role `stall` exists.
    let schema = "CREATE FUNCTION slow() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN \
        IF to_regrole('stall') IS NOT NULL THEN PERFORM pg_sleep(600); END IF; RETURN true; END $$; \
        CREATE TABLE t (k int PRIMARY KEY CHECK (slow())); INSERT INTO t VALUES (1)";
    site.sql("default", schema);
    site.run(BACKUP);
    site.sql("default", "CREATE ROLE stall");
    let (line, scratch) = (
        "backup restore b --database dbos --as shop",
        site.path("tmp"),
    );
    fs::create_dir_all(scratch.join("dbos-partial-restore-old/data")).unwrap();
    let mut running = Running(
        site.command(line)
            .env("TMPDIR", &scratch)
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    let databases = || site.sql("default", "SELECT datname FROM pg_database");
    wait_until("the copy", || databases().contains("dbos_restoring_"));
    let modes = fs::read_dir(&scratch)
        .unwrap()
        .map(|own| own.unwrap().metadata().unwrap().permissions().mode());
    assert_eq!(Vec::from_iter(modes), [0o40_700]);
    running.0.kill().unwrap();
    wait_until("the removal of the files", || {
        fs::read_dir(&scratch).unwrap().count() == 0
    });
    assert!(!databases().contains("shop"));

    let locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'";
    wait_until("the release of the lock", || {
        site.value("default", locks) == 0
    });
    site.sql("default", "DROP ROLE stall");
    assert_eq!(site.json(line)["rows"], 1);
    assert!(!databases().contains("dbos_restoring_"));
}

#[test]
fn an_erasure_in_a_copy_spares_the_backups_of_the_live_original() {
    let site = backed_up_shop();
    site.run(&format!("{SHOP} --as staging"));
    site.run(&format!(
        "forget 3 --yes --target {}",
        site.url("default", 1, "dbos", "staging")
    ));
    site.run(&format!("{SHOP} --table customer --replace"));
    assert_eq!(shop(&site, MAILS), "abc");
}

#[test]
fn the_erasures_of_a_successor_apply_to_restored_rows_and_checks_find_their_functions() {
    let site = Site::new(SMALL);
    site.sql("default", "CREATE FUNCTION least_id() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1';
         CREATE FUNCTION ok(n int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN n >= least_id(); END';
         CREATE TABLE earlier (id int PRIMARY KEY CHECK (ok(id)), mail text);
         INSERT INTO earlier VALUES (1, 'a'), (2, 'b')");
    site.run(BACKUP);
    site.run("backup restore b --table earlier --as customer");
    site.run("governance mark customer --subject id --personal mail");
    site.run("forget 1 --yes");
    site.run("backup restore b --table earlier --as customer --replace");
    assert_eq!(site.value("default", MAILS), "-b");
}
