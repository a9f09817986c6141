//! `dbos install` for one part, for replaced procedures, and for users of the file system.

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
