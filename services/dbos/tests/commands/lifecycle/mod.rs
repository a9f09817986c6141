//! The life of a local cluster: `dbos up` and `dbos down`, edited settings, faults and `destroy`.

mod destroy;
mod faults;
mod settings;
mod up;

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testkit::Home;

/// Runs a command line, whose arguments contain no spaces, and returns its standard output.
#[track_caller]
fn run(home: &Home, line: &str) -> String {
    home.dbos(&line.split(' ').collect::<Vec<_>>())
}

/// Runs a command line that must fail with exit code 1, and returns its standard error.
#[track_caller]
fn refused(home: &Home, line: &str) -> String {
    let ended = home.output(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(ended.code, Some(1), "{line}: {ended:?}");
    ended.stderr
}

#[track_caller]
fn json(home: &Home, line: &str) -> Value {
    serde_json::from_str(&run(home, &format!("{line} --json"))).unwrap()
}

#[track_caller]
fn sql(home: &Home, statement: &str) -> Vec<Value> {
    let rows = home.dbos(&["sql", "--json", "-c", statement]);
    let rows = rows.lines().map(|row| serde_json::from_str(row).unwrap());
    rows.collect()
}

/// A file of the cluster `default`.
fn file(home: &Home, name: &str) -> PathBuf {
    home.path().join("dbos/default").join(name)
}

/// Changes a setting in a TOML file, and returns the file's earlier text.
fn set(path: &Path, setting: &str, value: &str) -> String {
    let text = fs::read_to_string(path).unwrap();
    let prefix = format!("{setting} = ");
    let old = text.lines().find(|line| line.starts_with(&prefix)).unwrap();
    let new = text.replace(&format!("\n{old}\n"), &format!("\n{prefix}{value}\n"));
    fs::write(path, new).unwrap();
    text
}

fn signal(pid: &Value, signal: Signal) {
    let pid = Pid::from_raw(pid.as_i64().unwrap() as i32).unwrap();
    kill_process(pid, signal).unwrap();
}

/// The fields of /proc/PID/stat, starting at the state. Empty if there is no such process.
fn stat(pid: &Value) -> Vec<String> {
    assert!(pid.is_u64(), "{pid} is not a pid");
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap().split_whitespace();
    fields.map(str::to_owned).collect()
}

fn is_alive(pid: &Value) -> bool {
    stat(pid).first().is_some_and(|state| state != "Z")
}

fn leads_a_session(pid: &Value) -> bool {
    stat(pid)[3].parse().ok() == pid.as_u64()
}

/// The number of processes whose command line contains `words` and a path in this home.
fn processes(home: &Home, words: &str) -> usize {
    let home = home.path().display().to_string();
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries
        .filter_map(|entry| fs::read(entry.path().join("cmdline")).ok())
        .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
        .filter(|line| line.contains(words) && line.contains(&home))
        .count()
}
