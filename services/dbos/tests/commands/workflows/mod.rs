//! `dbos workflow` and deployed applications, with the real DBOS Transact libraries.
//!
//! The applications are in `services/workflows`. `scripts/build/clients.sh` installs the libraries.

mod deployment;
mod failover;
mod languages;

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use testkit::Home;

use crate::dashboard::Foreground;

const BINARY: &str = env!("CARGO_BIN_EXE_dbos");
/// The variables that a worker gives to a replica, unless the user has set them.
const VARIABLES: [&str; 3] = [
    "DBOS_SYSTEM_DATABASE_URL",
    "DBOS_DATABASE_URL",
    "DBOS__VMID",
];

fn clients() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients")
}

fn python() -> PathBuf {
    let python = clients().join("python/bin/python");
    assert!(
        python.exists(),
        "{python:?} is missing: run make setup-test"
    );
    python
}

fn source(path: &str) -> PathBuf {
    let services = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    services.join("workflows").join(path)
}

#[track_caller]
fn succeed(command: &mut Command) -> String {
    let command = command.env("PYTHONDONTWRITEBYTECODE", "1");
    let output = command.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}:\n{stdout}{stderr}");
    stdout
}

/// `dbos ARGS`, run in `home` and without the developer's own [`VARIABLES`].
fn command(home: &Home, args: &[&str]) -> Command {
    let mut command = home.command(args);
    command.current_dir(home.path());
    for name in VARIABLES {
        command.env_remove(name);
    }
    command
}

#[track_caller]
fn rows(home: &Home, args: &[&str]) -> Vec<Value> {
    let text = home.dbos(&[args, &["--json"]].concat());
    text.lines().map(|row| row.parse().unwrap()).collect()
}

fn check_commands(url: &str, language: &str) {
    succeed(
        Command::new(python())
            .arg(source("tests/check_commands.py"))
            .args([BINARY, url, language])
            .env("TRANSACT_PROGRAMS", clients().join("transact"))
            .env("NODE_PATH", clients().join("node/node_modules")),
    );
}

fn check_commands_on_postgresql(language: &str) {
    let postgres = testkit::postgres(&[]);
    let url = format!(
        "postgresql://postgres@127.0.0.1:{}/postgres",
        postgres.port()
    );
    check_commands(&url, language);
}

fn check_commands_on_the_kernel(language: &str) -> Home {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "1", "--durability", "memory"]);
    let url = format!("postgresql://dbos@127.0.0.1:{}/dbos", home.port());
    check_commands(&url, language);
    check_dashboard(&home);
    home
}

/// The dashboard finds the library's tables, and shows the workflow `done` as the commands do.
fn check_dashboard(home: &Home) {
    let server = Foreground::start(home, &[]);
    let dashboard = &server.dashboard;
    let schemas = |database: &Value| {
        let found = dashboard.panel("workflows/schemas", json!({"database": database["name"]}));
        Some(json!({"database": database["name"], "schema": found.first()?["name"]}))
    };
    let databases = dashboard.panel("console/databases", json!({}));
    let scope = databases.iter().find_map(schemas).unwrap();
    let panel = |name, params| {
        let mut request = scope.clone();
        request["params"] = params;
        dashboard.panel(name, request)
    };
    let listed = panel("workflows/list", json!(["SUCCESS", null, "0", "done"]));
    assert!(listed.iter().any(|row| row["id"] == "done"), "{listed:?}");
    let expected = &rows(home, &["workflow", "show", "done"])[0];
    let shown = &panel("workflows/show", json!(["done"]))[0];
    for field in ["status", "name", "executor"] {
        assert_eq!(shown[field], expected[field], "{field}");
    }
    let steps = rows(home, &["workflow", "steps", "done"]);
    assert_eq!(
        panel("workflows/steps", json!(["done", "-1"])).len(),
        steps.len()
    );
}

#[test]
fn commands_match_the_python_library_on_postgresql() {
    check_commands_on_postgresql("python");
}

#[test]
fn commands_match_the_python_library_on_the_kernel_and_find_its_database() {
    let home = check_commands_on_the_kernel("python");
    let shown = rows(&home, &["workflow", "show", "done"]);
    assert_eq!(shown[0]["status"], "SUCCESS");

    let tables = "CREATE TABLE workflow_status (a int); CREATE TABLE dbos_migrations (a int)";
    home.dbos(&["sql", "-c", tables]);
    for (flags, code, message) in [
        (&[][..], 2, "`--database dbos --schema public` or"),
        (&["--schema", "public"], 1, "are too old"),
        (
            &["-d", "mistyped"],
            4,
            "database \"mistyped\" does not exist",
        ),
        (&["-d", "sample_dbos_sys"], 0, ""),
    ] {
        let ended = home.output(&[&["workflow", "list"], flags].concat());
        assert_eq!(ended.code, Some(code), "{ended:?}");
        assert!(ended.stderr.contains(message), "{ended:?}");
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_commands_match_the_typescript_library() {
    check_commands_on_postgresql("node");
    check_commands_on_the_kernel("node");
}

/// Runs `examples/demo.py` with `arguments` after the binary's path.
fn check_demo(arguments: &[&str]) {
    let home = Home::new();
    let output = succeed(
        Command::new(python())
            .arg(source("examples/demo.py"))
            .arg(BINARY)
            .args(arguments)
            .envs(home.environment()),
    );
    assert!(output.contains("each step's effect is there once"));
}

#[test]
#[ignore = "long: make test-long"]
fn long_the_examples_survive_the_demo() {
    check_demo(&[]);
}
