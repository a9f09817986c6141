//! The dashboard: its routes, every panel's SQL, and in the long tier its pages in Chromium.

mod console;
mod elsewhere;
mod http;
mod logins;
mod operations;
mod panels;
mod review;
mod roles;
mod server;
mod usage;

use std::path::{Path, PathBuf};
use std::process::Command;

use testkit::Home;

pub use http::Dashboard;
pub use server::Foreground;

const BINARY: &str = env!("CARGO_BIN_EXE_dbos");
/// Markup, SQL and a shell command in one valid name.
const HOSTILE: &str = "<img src=x onerror=alert(1)>'\"; -- $(id)";

fn clients() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("clients")
}

fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../dashboard/tests")
        .join(name)
}

fn up(home: &Home, nodes: &str) -> Dashboard {
    Dashboard::of(
        &home.dbos(&["up", "--nodes", nodes, "--durability", "memory", "--json"]),
        "dashboard",
    )
}

#[track_caller]
fn succeed(home: &Home, command: &mut Command) {
    let output = command.envs(home.environment()).output().unwrap();
    let (stdout, stderr) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(output.status.success(), "{command:?}:\n{stdout}{stderr}");
}

fn populate(home: &Home) {
    let python = clients().join("python/bin/python");
    assert!(
        python.exists(),
        "{python:?} is missing: run make setup-test"
    );
    succeed(
        home,
        Command::new(script("populate.sh"))
            .arg(BINARY)
            .arg(python)
            .arg(HOSTILE),
    );
}

#[test]
fn the_modules_that_need_no_browser_pass_their_tests() {
    let mut node = Command::new("node");
    succeed(
        &Home::new(),
        node.arg("--test").arg(script("modules.test.js")),
    );
}

/// Leaves a screenshot of each page in `target/tmp/dashboard`.
#[test]
#[ignore = "long: make test-long"]
fn long_the_dashboard_works_in_chromium() {
    let home = Home::new();
    let dashboard = up(&home, "3");
    populate(&home);
    browse(&home, &dashboard.url, HOSTILE);
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_user_logs_in_with_chromium() {
    let home = Home::new();
    let started = home.dbos(&["up", "--secure", "--nodes", "1", "--json"]);
    let dashboard = Dashboard::of(&started, "dashboard");
    let url = format!("https://{}/", dashboard.address);
    browse(&home, &url, &dashboard.token);
}

fn browse(home: &Home, url: &str, text: &str) {
    succeed(
        home,
        Command::new("node")
            .arg(script("browser.cjs"))
            .args([BINARY, url, text])
            .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join("dashboard"))
            .env("NODE_PATH", clients().join("node/node_modules")),
    );
}
