//! `dbos install` for one part, for replaced procedures, for comments, and for users of the file system.

use std::path::Path;

use serde_json::{Value, json};
use testkit::Home;

const MARK: &str = "replaced by a test";
const MARKED: &str = "SELECT count(*) FROM pg_proc WHERE prosrc LIKE '%replaced by a test%'";

fn run(home: &Home, line: &str) -> String {
    home.dbos(&Vec::from_iter(line.split(' ')))
}

fn report(home: &Home, line: &str) -> Value {
    serde_json::from_str(&run(home, &format!("{line} --json"))).unwrap()
}

fn start() -> Home {
    let home = Home::new();
    run(&home, "cluster up --nodes 1 --partitions 2");
    home
}

#[test]
fn parts_are_installed_alone_and_procedures_are_restored_on_request() {
    let home = start();
    let first = report(&home, "install --only scheduler");
    let scheduler = json!({"name": "scheduler", "installed": true, "access_rules": false});
    assert_eq!(first, json!({"services": [scheduler], "provenance": null}));
    let missing = home.output(&["msg", "send", "--to", "1", "hello"]);
    assert!(missing.stderr.contains("`dbos install`"), "{missing:?}");
    assert_eq!(
        run(&home, "install --only provenance"),
        "provenance: installed now\n"
    );
    assert_eq!(
        report(&home, "install")["provenance"]["capture_started"],
        true
    );

    let policy = include_str!("../../../../scheduler/sql/fifo.sql");
    let replaced = policy.replacen("AS $$", &format!("AS $$ /* {MARK} */"), 1);
    let file = home.path().join("fifo.sql");
    std::fs::write(&file, replaced).unwrap();
    home.dbos(&["sql", "-f", file.to_str().unwrap()]);
    let marked = || home.dbos(&["sql", "--csv", "-c", MARKED]);
    run(&home, "install");
    run(&home, "install --only messages --restore-procedures");
    assert_eq!(marked(), "count\n1\n");
    assert!(run(&home, "install --restore-procedures").contains("procedures: restored"));
    assert_eq!(marked(), "count\n0\n");

    let hidden = format!(
        "CREATE OR REPLACE FUNCTION provenance.is_hidden(parent text, name text) RETURNS bool \
         LANGUAGE sql AS $$ /* {MARK} */ SELECT false $$"
    );
    for only in ["", " --only provenance"] {
        home.dbos(&["sql", "-c", &hidden]);
        run(&home, &format!("install --restore-procedures{only}"));
        assert_eq!(marked(), "count\n0\n");
    }
    let refused = home.output(&["install", "--only", "provenance", "--access-rules"]);
    assert_eq!(refused.code, Some(2), "{refused:?}");
}

#[test]
fn an_administrator_creates_any_user_and_a_role_only_its_own() {
    let home = start();
    let first = report(&home, "install --access-rules --user carol");
    assert_eq!(first["user_created"], true);
    run(&home, "fs mkdir /d --user carol");
    home.dbos(&["sql", "-c", "CREATE USER ann"]);
    let ann = format!("postgres://ann@127.0.0.1:{}/dbos", home.port());
    let create = format!("install --target {ann} --user ann");
    assert_eq!(run(&home, &create), "user ann created\n");
    assert_eq!(run(&home, &create), "user ann already exists\n");
    for flag in ["--user=bob", "--restore-procedures"] {
        let refused = home.output(&["install", "--target", &ann, flag]);
        assert_eq!(refused.code, Some(1), "{refused:?}");
        assert!(refused.stderr.contains("42501"), "{refused:?}");
    }

    run(&home, "branch create trial");
    run(&home, "install --user dave --branch trial");
    run(&home, "fs ls --user dave --branch trial");
    assert_eq!(home.output(&["fs", "ls", "--user", "dave"]).code, Some(4));
    revoked_privileges_outlast_a_reload(&home);
}

fn revoked_privileges_outlast_a_reload(home: &Home) {
    let rights = "SELECT has_function_privilege('ann', 'sched.submit'::regproc::oid, 'EXECUTE') AS a, \
        has_function_privilege('ann', 'sched.cancel'::regproc::oid, 'EXECUTE') AS b, \
        has_function_privilege('ann', 'sched.sync'::regproc::oid, 'EXECUTE') AS c, \
        has_table_privilege('ann', 'provenance.accesses', 'SELECT') AS d, \
        has_table_privilege('ann', 'provenance.writers', 'SELECT') AS e";
    let rights = || home.dbos(&["sql", "--csv", "-c", rights]);
    assert_eq!(rights(), "a,b,c,d,e\nt,t,f,t,t\n");
    // Without its hashes, the database is as an upgrade finds it.
    let revoke = "REVOKE EXECUTE ON FUNCTION sched.submit FROM PUBLIC; \
        REVOKE SELECT ON provenance.accesses FROM PUBLIC; \
        DELETE FROM service_migration WHERE version = 0";
    home.dbos(&["sql", "-c", revoke]);
    assert_eq!(report(home, "install")["services"][0]["installed"], true);
    assert_eq!(rights(), "a,b,c,d,e\nf,t,f,f,t\n");
}

/// The reference and the guides, without the paragraphs that call something internal.
fn public_manual() -> String {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    let mut text = String::new();
    for folder in ["reference", "guides"] {
        for entry in std::fs::read_dir(docs.join(folder)).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|end| end == "md") {
                let page = std::fs::read_to_string(path).unwrap();
                let paragraphs = page.split("\n\n");
                text.extend(paragraphs.filter(|paragraph| !paragraph.contains(" internal")));
            }
        }
    }
    text
}

#[test]
fn every_documented_object_has_a_comment() {
    let home = start();
    let sql = |text: &str| home.dbos(&["sql", "--csv", "-c", text]);
    let manual = public_manual();
    let check = || {
        let objects = sql(include_str!("install_objects.sql"));
        let lines = objects.lines().skip(1);
        let mut rows: Vec<_> = lines.filter_map(|line| line.split_once(',')).collect();
        rows.retain(|(name, _)| {
            manual.contains(&format!("`{name}(")) || manual.contains(&format!("`{name}`"))
        });
        assert!(rows.len() > 300, "{rows:?}");
        rows.retain(|(_, lack)| *lack != "nothing");
        assert!(rows.is_empty(), "these lack a comment: {rows:?}");
    };
    run(&home, "install");
    run(&home, "governance purpose billing");
    check();
    run(&home, "install --access-rules");
    check();

    // Without its hashes, the database is as an upgrade finds it.
    let policy = include_str!("../../../../scheduler/sql/fifo.sql");
    let replaced = policy.replacen("AS $$", &format!("AS $$ /* {MARK} */"), 1);
    sql(&format!(
        "COMMENT ON COLUMN sched.job.name IS NULL; COMMENT ON FUNCTION sched_least_loaded IS NULL; \
         {replaced} COMMENT ON FUNCTION sched_fifo IS 'mine'; \
         DELETE FROM service_migration WHERE version = 0"
    ));
    run(&home, "install");
    check();
    assert_eq!(sql(MARKED), "count\n1\n");
    let comment = "SELECT obj_description('sched_fifo'::regproc::oid, 'pg_proc') AS comment";
    assert_eq!(sql(comment), "comment\nmine\n");

    sql("DROP FUNCTION msg_unread");
    run(&home, "install");
    check();
    run(&home, "install --restore-procedures");
    check();
}
