//! `up --secure` on an existing cluster, and the life of its certificates.

use std::fs;
use std::os::unix::fs::MetadataExt;

use testkit::{Home, wait_until};

use super::{SMALL, command, fails, file, issue, json, ok, run, sql, whoami};

#[test]
fn an_existing_cluster_becomes_secure_and_is_administered_as_before() {
    let home = Home::new();
    run(&home, &format!("cluster up --nodes 1 {SMALL}"));
    sql(
        &home,
        "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)",
    );
    ok(command(&home, "top --once").env("PGSSLMODE", "require"));
    fails(&mut command(&home, "cluster cert rotate"), "--secure");
    fails(&mut command(&home, "cluster up --secure"), "dbos down");
    run(&home, "down");
    let description = fs::read(file(&home, "cluster.toml")).unwrap();
    run(&home, "cluster up --secure");
    run(&home, "down");
    // As after a crash before the description was written.
    fs::write(file(&home, "cluster.toml"), description).unwrap();
    fails(&mut command(&home, "cluster up"), "--secure");
    run(&home, "cluster up --secure");
    run(&home, "down");
    fs::remove_file(file(&home, "tls/admin.pem")).unwrap();
    assert_eq!(json(&home, "cluster up")["secure"], true);

    let open = format!("postgres://dbos@127.0.0.1:{}/dbos", home.port());
    fails(&mut whoami(&home, &open), "asks for a password");
    for name in ["", "tls", "tls/authority.pem", "node-1/tls/node.pem"] {
        let mode = fs::metadata(file(&home, name)).unwrap().mode();
        assert_eq!(mode & 0o077, 0, "{name}");
    }
    run(&home, "cluster add");
    let before = sql(&home, "SELECT now()");
    sql(&home, "INSERT INTO t VALUES (2)");
    home.dbos(&["cluster", "rollback", "--yes", "--to", &before]);
    run(&home, "cluster remove 1");
    run(&home, "cluster restart 2");
    assert_eq!(sql(&home, "SELECT count(*) FROM t"), "1");
    assert_eq!(json(&home, "cluster status")["answers"], true);
    run(&home, "cluster destroy --yes");
    assert!(!file(&home, "").exists());
}

#[test]
fn certificates_and_the_authority_rotate_while_the_cluster_runs() {
    let home = Home::new();
    run(&home, &format!("cluster up --secure {SMALL}"));
    sql(&home, "CREATE USER ann; CREATE TABLE t (k int PRIMARY KEY)");
    let (ann, brief) = (
        issue(&home, "ann", "a", "1h"),
        issue(&home, "ann", "b", "1s"),
    );
    let pids = || {
        let status = json(&home, "cluster status");
        [0, 1, 2].map(|node| status["nodes"][node]["pid"].as_u64().unwrap())
    };
    let key = || fs::read(file(&home, "node-2/tls/node.pem")).unwrap();
    let (first_pids, first_key) = (pids(), key());
    run(&home, "cluster cert rotate");
    assert_ne!(key(), first_key);
    ok(&mut whoami(&home, &ann));
    let is_refused = |url: &str| !whoami(&home, url).output().unwrap().status.success();
    wait_until("the brief certificate expires", || is_refused(&brief));
    fails(&mut whoami(&home, &brief), "expired");

    run(&home, "cluster cert rotate --authority");
    fails(&mut whoami(&home, &ann), "not signed by an authority in");
    fs::copy(file(&home, "tls/ca.crt"), home.path().join("a/ca.crt")).unwrap();
    wait_until("the old certificate is revoked", || is_refused(&ann));
    fails(&mut whoami(&home, &ann), "authority");
    ok(&mut whoami(&home, &issue(&home, "ann", "a", "1h")));
    assert_eq!(pids(), first_pids);
    // The restarted nodes connect to the others with the new certificates.
    run(&home, "cluster restart --rolling");
    sql(&home, "INSERT INTO t SELECT generate_series(1, 20)");
}
