//! Environment variables that change the defaults of a new cluster, or that stop a command.

use kernel_db::node::NodeConfig;
use testkit::Home;

const UP: [&str; 6] = ["cluster", "up", "--nodes", "1", "--partitions", "1"];

fn config(home: &Home) -> NodeConfig {
    NodeConfig::load(&home.path().join("dbos/default/node-1/config.toml")).unwrap()
}

#[test]
fn a_new_cluster_takes_its_first_port_and_prefill_from_the_environment() {
    let home = Home::new();
    home.dbos(&UP);
    let config = config(&home);
    assert_eq!(config.log_prefill_bytes, 0);
    assert!(config.nodes[0].sql.port() >= home.port());
}

#[test]
fn log_files_are_preallocated_by_default() {
    let home = Home::new();
    let mut up = home.command(&UP);
    let ended = up.env_remove("DBOS_LOG_PREFILL_BYTES").output().unwrap();
    assert!(ended.status.success(), "{ended:?}");
    assert_eq!(config(&home).log_prefill_bytes, 64 << 20);
}

#[test]
fn an_invalid_variable_is_named_and_leaves_nothing() {
    let home = Home::new();
    for (name, value) in [
        ("DBOS_FIRST_PORT", "0"),
        ("DBOS_FIRST_PORT", "65536"),
        ("DBOS_LOG_PREFILL_BYTES", "1MB"),
        ("DBOS_LOG_PREFILL_BYTES", "1073741825"),
    ] {
        let ended = home.command(&UP).env(name, value).output().unwrap();
        let stderr = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains(&format!("{name} is {value:?}")), "{stderr}");
        assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
    }
}

#[test]
fn the_removed_variable_stops_commands_but_no_help_and_no_node() {
    let home = Home::new();
    let run = |args: &[&str]| {
        let mut command = home.command(args);
        command.env(
            "DBOS_SLURM_TARGET",
            "postgres://ann:hunter2@127.0.0.1:1/dbos",
        );
        command.output().unwrap()
    };
    for args in [
        &UP[..],
        &["down"],
        &["sql", "--name=default", "-c", "SELECT 1"],
    ] {
        let ended = run(args);
        let stderr = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains("unset DBOS_SLURM_TARGET"), "{stderr}");
        assert!(!stderr.contains("hunter2"), "{stderr}");
    }
    home.dbos(&UP);
    let config = home.path().join("dbos/default/node-1/config.toml");
    for args in [
        &["--help"][..],
        &["--version"],
        &["sql", "--help"],
        &["completions", "bash"],
        &["node", "--check", "--config", config.to_str().unwrap()],
    ] {
        let ended = run(args);
        assert!(ended.status.success(), "{args:?}: {ended:?}");
    }
}

/// The standard output of a command that must succeed.
#[track_caller]
fn output_with(home: &Home, variables: &[(&str, &str)], args: &[&str]) -> String {
    let mut command = home.command(args);
    let ended = command.envs(variables.iter().copied()).output().unwrap();
    assert!(ended.status.success(), "{args:?}: {ended:?}");
    String::from_utf8(ended.stdout).unwrap().trim().to_owned()
}

#[test]
fn every_connection_has_the_users_settings_and_the_services_work_under_them() {
    let home = Home::new();
    let options = "-c search_path=staging -c DateStyle=DMY -c lock_timeout=1min";
    let stray = [("PGOPTIONS", options), ("PGTZ", "Asia/Tokyo")];
    let run = |args: &[&str]| output_with(&home, &stray, args);
    run(&["up", "--nodes=1", "--partitions=2", "--no-dashboard"]);
    let tables = "CREATE SCHEMA staging; CREATE USER ann; CREATE DATABASE shop; \
        CREATE TABLE staging.message (n int); CREATE TABLE staging.directory (n int); \
        CREATE TABLE t (n numeric PRIMARY KEY); CREATE TABLE staging.t (n numeric PRIMARY KEY); \
        INSERT INTO staging.t VALUES (99999999999999.99)";
    home.dbos(&["sql", "--autocommit", "-c", tables]);

    let query = "SELECT n, '01/02/2024'::timestamptz AS at FROM t";
    let expected = r#"{"at":"2024-02-01 00:00:00+09","n":99999999999999.99}"#;
    assert_eq!(run(&["sql", "--json", "-c", query]), expected);
    run(&["provenance", "enable", "t"]);
    let captured = "SELECT table_name FROM dbos.provenance_tables WHERE table_name LIKE '%.t'";
    assert_eq!(
        run(&["sql", "--csv", "-c", captured]),
        "table_name\nstaging.t"
    );

    run(&["fs", "mkdir", "/made"]);
    assert_eq!(
        run(&["fs", "ls", "/"]),
        home.dbos(&["fs", "ls", "/"]).trim()
    );
    run(&["msg", "unread"]);
    // The worker has none of the variables of the shell that has started it.
    let script = "echo $PGTZ $PGOPTIONS";
    let inherited = run(&["run", "--no-env", "--", "sh", "-c", script]);
    assert_eq!(inherited, "-c dbos.job=0/1 -c dbos_task.index=0");

    let server = format!("postgres://127.0.0.1:{}", home.port());
    let login = [("PGUSER", "ann"), ("PGDATABASE", "shop")];
    let who = "SELECT current_user || ' ' || current_database() AS who";
    let who = output_with(
        &home,
        &login,
        &["sql", "--csv", "-c", who, "--target", &server],
    );
    assert_eq!(who, "who\nann shop");

    // Only a connection to a leader removes the directory.
    let as_ann = format!("{server}/dbos?user=dbos&options=-csearch_path%3Da,b%20-crole%3Dann");
    let removal = [
        "fs",
        "rm",
        "-r",
        "/made",
        "--user=dbos",
        "--target",
        &as_ann,
    ];
    let refused = home.command(&removal).output().unwrap();
    let stderr = String::from_utf8_lossy(&refused.stderr);
    assert!(stderr.contains("permission denied"), "{stderr}");

    // A wrong setting is named, and does not make the nodes look down.
    let wrong = [("PGOPTIONS", "-c no_such_setting=1")];
    let status = output_with(&home, &wrong, &["cluster", "status"]);
    assert!(!status.contains("no node answers"), "{status}");
    let mut up = home.command(&["up", "--no-dashboard"]);
    let refused = up.envs(wrong).output().unwrap();
    let stderr = String::from_utf8_lossy(&refused.stderr);
    assert!(stderr.contains("no_such_setting"), "{stderr}");

    // They are meant for another server than the local cluster.
    let foreign = [("PGSERVICE", "other"), ("PGTARGETSESSIONATTRS", "standby")];
    output_with(&home, &foreign, &["fs", "ls", "/made"]);
}
