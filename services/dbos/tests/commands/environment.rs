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
