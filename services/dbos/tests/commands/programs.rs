//! `dbos` and `dbos-server` beside it.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use testkit::Home;

const DBOS: &str = env!("CARGO_BIN_EXE_dbos");

fn run(home: &Home, program: &Path, args: &[&str]) -> Output {
    let mut command = Command::new(program);
    let command = command.args(args).envs(home.environment());
    command.output().unwrap()
}

#[track_caller]
fn assert_refused(output: &Output, cause: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(stderr.contains(cause), "{stderr}");
    assert!(stderr.contains("into the same directory"), "{stderr}");
}

#[test]
fn short_commands_need_no_server_and_the_others_name_it() {
    let home = Home::new();
    home.dbos(&["up", "--nodes", "1", "--no-dashboard"]);
    let alone = home.path().join("alone");
    let copied = Command::new("cp").arg(DBOS).arg(&alone).status();
    assert!(copied.unwrap().success());
    for args in [
        &["run", "--", "true"][..],
        &["fs", "ls", "/"],
        &["sql", "-c", "SELECT 1"],
        &["job", "ls"],
    ] {
        let output = run(&home, &alone, args);
        assert!(output.status.success(), "{args:?}: {output:?}");
    }
    assert_refused(&run(&home, &alone, &["status"]), "dbos-server: No such");

    // The server keeps the name of the program that was called, and tasks find both programs.
    let status = home.dbos(&["cluster", "status", "--json"]);
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    let node = format!("/proc/{}", status["nodes"][0]["pid"]);
    let read = |file| fs::read_to_string(format!("{node}/{file}")).unwrap();
    assert_eq!(read("comm"), "dbos\n");
    assert!(read("cmdline").starts_with(&format!("{DBOS}\0node\0")));
    let script = "echo ${DBOS_CLIENT_VERSION-none}; dbos completions bash | grep -c '^_dbos()'";
    let printed = home.dbos(&["run", "--sandbox", "--", "sh", "-c", script]);
    assert_eq!(printed, "none\n1\n");
}

#[test]
fn a_server_of_another_release_is_refused() {
    let mut server = Command::new(env!("CARGO_BIN_EXE_dbos-server"));
    server.arg("status").env("DBOS_CLIENT_VERSION", "9.0.0");
    assert_refused(&server.output().unwrap(), "dbos has version 9.0.0");
}

#[test]
fn dbos_loads_neither_rocksdb_nor_its_libraries() {
    let needed = Command::new("readelf").args(["-d", DBOS]).output().unwrap();
    let needed = String::from_utf8(needed.stdout).unwrap();
    assert!(needed.contains("libc.so"), "{needed}");
    assert!(!needed.contains("libstdc++"), "{needed}");
}
