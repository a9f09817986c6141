//! Backups that move between local clusters and clusters on several machines.

use std::path::Path;
use std::process::Command;

use testkit::Home;

use super::machines::join;
use super::{SMALL, command, fails, json, ok, run, sql, text};

const ROWS: &str = "SELECT count(*) FROM t";
const LEFTOVERS: &str = "SELECT (SELECT count(*) FROM dbos_cluster.invitation) \
    + (SELECT count(*) FROM dbos_cluster.machine) \
    + (SELECT count(*) FROM pg_roles WHERE rolname LIKE 'dbos_join%' AND rolcanlogin)";

fn backup(home: &Home, verb: &str, directory: &Path) -> Command {
    let mut backup = home.command(&["backup", verb]);
    backup.arg(directory);
    backup
}

/// Returns the address and the token.
fn init(home: &Home) -> (String, String) {
    let line = format!("cluster init --listen 127.0.0.2 {SMALL} --json");
    let init = command(home, &line).output().unwrap();
    assert!(init.status.success() && init.stderr.is_empty(), "{init:?}");
    let init: serde_json::Value = serde_json::from_slice(&init.stdout).unwrap();
    (text(&init["address"]), text(&init["token"]))
}

#[test]
fn a_backup_moves_between_machines_and_local_clusters_without_its_tokens() {
    let [old, local, new, joiner] = [(); 4].map(|()| Home::new());
    let [of_old, of_local] = [&old, &local].map(|home| home.path().join("backup"));
    let (old_address, old_token) = init(&old);
    ok(&mut join(&joiner, &old_address, "127.0.0.3", &old_token));
    sql(&old, "CREATE TABLE t (k int PRIMARY KEY)");
    sql(&old, "INSERT INTO t SELECT generate_series(1, 100)");
    // The role of the second token gets a privilege, so the backup cannot leave it out.
    sql(&old, "REVOKE CONNECT ON DATABASE dbos FROM PUBLIC");
    run(&old, "cluster token");
    ok(&mut backup(&old, "create", &of_old));
    run(&joiner, "cluster destroy --yes");

    run(&local, "cluster up --nodes 1 --partitions 3");
    ok(&mut backup(&local, "restore", &of_old));
    assert_eq!(sql(&local, ROWS), "100");
    assert_eq!(sql(&local, LEFTOVERS), "0");
    sql(&local, "DROP SCHEMA dbos_cluster CASCADE");
    ok(&mut backup(&local, "create", &of_local));

    for directory in [&of_old, &of_local] {
        let (address, token) = init(&new);
        sql(&new, "CREATE TABLE dbos_cluster.mine (k int)");
        fails(&mut backup(&new, "restore", directory), "not empty");
        sql(&new, "DROP TABLE dbos_cluster.mine");
        // The refusal has left the token valid. The id of a removed node must stay taken.
        ok(&mut join(&joiner, &address, "127.0.0.3", &token));
        run(&joiner, "cluster remove 2");

        ok(&mut backup(&new, "restore", directory));
        let mut with_old = join(&joiner, &address, "127.0.0.3", &old_token);
        fails(&mut with_old, "another cluster");
        fails(&mut join(&joiner, &address, "127.0.0.3", &token), "revoked");
        let token = text(&json(&new, "cluster token")["token"]);
        let roles = "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'dbos_join%'";
        assert_eq!(sql(&new, roles), "1");
        let joined = ok(&mut join(&joiner, &address, "127.0.0.3", &token));
        assert!(joined.contains("node 3 "), "{joined}");
        let status = json(&joiner, "cluster status");
        assert_eq!(status["dbos.nodes"].as_array().unwrap().len(), 2);
        assert_eq!(sql(&joiner, ROWS), "100");
        assert_eq!(json(&new, "cluster token --revoke")["revoked"], 1);
        assert_eq!(sql(&new, roles), "0");
        for home in [&new, &joiner] {
            ok(&mut command(home, "cluster destroy --yes"));
        }
    }
}
