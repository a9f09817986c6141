//! Clusters with TLS and logins, on one machine and on several.

mod certificates;
mod logins;
mod machines;
mod restarts;
mod restores;
mod rules;
mod services;
mod users;

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use testkit::Home;

const SMALL: &str = "--partitions 2 --durability memory";

/// `line` has no argument that contains a space.
fn command(home: &Home, line: &str) -> Command {
    home.command(&line.split(' ').collect::<Vec<_>>())
}

/// The standard output of a command that must succeed.
#[track_caller]
fn ok(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Asserts that a command fails and names `cause`. Returns its standard error.
#[track_caller]
fn fails(command: &mut Command, cause: &str) -> String {
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success(), "{command:?} succeeded");
    assert!(said.contains(cause), "{command:?}: {said}");
    said
}

#[track_caller]
fn run(home: &Home, line: &str) -> String {
    ok(&mut command(home, line))
}

#[track_caller]
fn json(home: &Home, line: &str) -> Value {
    run(home, &format!("{line} --json")).parse().unwrap()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

/// The last line of a statement's result, as CSV.
#[track_caller]
fn sql(home: &Home, statement: &str) -> String {
    let rows = home.dbos(&["sql", "--csv", "-c", statement]);
    rows.lines().last().unwrap_or_default().to_owned()
}

/// A command that prints the role as which `url` logs in.
fn whoami(home: &Home, url: &str) -> Command {
    let query = "SELECT current_user::text AS who";
    home.command(&["sql", "--csv", "--target", url, "-c", query])
}

/// A file of the cluster `default`.
fn file(home: &Home, name: &str) -> PathBuf {
    home.path().join("dbos/default").join(name)
}

/// Issues a certificate into a directory of the home, and returns its URL.
fn issue(home: &Home, role: &str, directory: &str, valid: &str) -> String {
    let mut issue = home.command(&["cluster", "cert", "issue", role, "--json", "--valid", valid]);
    let issued = ok(issue.arg("--out").arg(home.path().join(directory)));
    text(&issued.parse::<Value>().unwrap()["url"])
}
