//! The command line: help, wrong arguments, exit codes. No cluster is started here.

use std::cell::Cell;
use std::fs::DirEntry;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

fn dbos(args: &[&str]) -> Output {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join("cli");
    Command::new(env!("CARGO_BIN_EXE_dbos"))
        .args(args)
        .env("XDG_DATA_HOME", home)
        .output()
        .expect("the binary runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn every_command_has_help() {
    for args in [
        vec!["--help"],
        vec!["help"],
        vec!["help", "fs", "put"],
        vec!["fs", "help", "put"],
        vec!["cluster", "--help"],
        vec!["cluster", "up", "--help"],
        vec!["cluster", "destroy", "--help"],
        vec!["cluster", "pause", "--help"],
        vec!["cluster", "resume", "--help"],
        vec!["node", "--help"],
        vec!["sql", "--help"],
        vec!["task", "--help"],
        vec!["worker", "--help"],
        vec!["fs", "--help"],
        vec!["msg", "--help"],
        vec!["bench", "--help"],
        vec!["demo", "--help"],
    ] {
        let output = dbos(&args);
        assert!(output.status.success(), "{args:?}");
        assert!(text(&output.stdout).contains("Usage: dbos"), "{args:?}");
    }
    assert!(text(&dbos(&["--help"]).stdout).contains("Exit codes"));
    assert!(text(&dbos(&["--version"]).stdout).starts_with("dbos 0."));
}

#[test]
fn wrong_arguments_are_exit_code_2_and_go_to_standard_error() {
    for args in [
        vec!["nonsense"],
        vec!["cluster", "up", "--nodes", "0"],
        vec!["cluster", "add", "0"],
        vec!["cluster", "up", "--nodes", "3", "--replicas", "2"],
        vec!["cluster", "up", "--nodes", "1", "--replicas", "3"],
        vec!["cluster", "up", "--durability", "maybe"],
        vec!["cluster", "up", "--name", "a/b"],
        vec!["bench", "sched", "--duration", "soon"],
        vec!["bench", "sched", "--shape", "fan-out"],
        vec!["bench", "ipc", "--shape", "circle"],
        vec!["bench", "sched", "--target", "mysql://x"],
        vec!["bench", "fs", "--target", "grpc"],
        vec!["bench", "fs", "--shape", "create", "--cache"],
        vec!["bench", "sched", "--target", "ext4:/tmp"],
        vec!["sql", "-c", "SELECT 1", "--target", "mysql://x"],
        vec!["bench", "sched", "--rate", "0"],
        vec!["worker", "--capacity", "0"],
        vec!["worker", "--capacity=-1"],
        vec!["worker", "--id=-1"],
        vec!["fs", "put", "--block-size", "0", "a", "/a"],
        vec![
            "task",
            "--name",
            "a",
            "list",
            "--target",
            "postgres://127.0.0.1",
        ],
        vec!["msg", "receive", "7", "--limit", "0"],
        vec!["sql", "-c", "--json"],
        vec!["sql", "-c", "SELECT 1", "-f", "script.sql"],
        vec!["config"],
    ] {
        let output = dbos(&args);
        assert_eq!(
            output.status.code(),
            Some(2),
            "{args:?}: {}",
            text(&output.stderr)
        );
        assert!(
            output.stdout.is_empty() && !output.stderr.is_empty(),
            "{args:?}"
        );
    }
}

#[test]
fn what_does_not_exist_is_exit_code_4_with_a_hint() {
    for args in [
        vec!["cluster", "status", "--name", "nowhere"],
        vec!["cluster", "down", "--name", "nowhere"],
        vec!["cluster", "logs", "1", "--name", "nowhere"],
        vec!["cluster", "pause", "1", "--name", "nowhere"],
        vec!["sql", "-c", "SELECT 1", "--name", "nowhere"],
        vec!["task", "list", "--name", "nowhere"],
        vec!["bench", "sched", "--name", "nowhere"],
    ] {
        let output = dbos(&args);
        assert_eq!(
            output.status.code(),
            Some(4),
            "{args:?}: {}",
            text(&output.stderr)
        );
        assert!(text(&output.stderr).contains("hint:"), "{args:?}");
    }
}

#[test]
fn nobody_is_told_to_start_a_cluster_for_another_database() {
    let elsewhere = "postgres://x@127.0.0.1:1/x";
    let output = dbos(&["sql", "-c", "SELECT 1", "--target", elsewhere]);
    let said = text(&output.stderr);
    assert!(said.contains("cannot connect"), "{said}");
    assert!(!said.contains("dbos cluster"), "{said}");
}

#[test]
fn a_start_that_fails_leaves_nothing() {
    let home = testkit::Home::new();
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = busy.local_addr().unwrap().port().to_string();
    for args in [
        vec!["cluster", "up", "--port", &port],
        vec!["cluster", "up", "--data", "/proc/nothing"],
    ] {
        let output = home.command(&args).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{args:?}");
        let left = std::fs::read_dir(home.path()).unwrap().count();
        assert_eq!(left, 0, "{args:?}: {}", text(&output.stderr));
    }
}

#[test]
fn where_clusters_are_described_is_named() {
    let asked = |home: Option<&str>, folder: &Path, args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_dbos"));
        command.args(args).current_dir(folder).env_remove("HOME");
        match home {
            Some(home) => command.env("XDG_DATA_HOME", home),
            None => command.env_remove("XDG_DATA_HOME"),
        };
        let output = command.output().unwrap();
        text(&[output.stdout, output.stderr].concat())
    };
    let up = ["cluster", "up", "--data", "/tmp/unused"];
    let homeless = asked(None, Path::new("/"), &up);
    assert!(homeless.contains("set one of them to"), "{homeless}");
    let closed = asked(Some("/proc"), Path::new("/"), &up);
    assert!(closed.contains("or set XDG_DATA_HOME"), "{closed}");
    // A node, and commands elsewhere, must find what is relative here.
    let folder = tempfile::tempdir().unwrap();
    let cluster = folder.path().canonicalize().unwrap().join("here/dbos/half");
    std::fs::create_dir_all(&cluster).unwrap();
    std::fs::write(cluster.join(".dbos-cluster"), "0").unwrap();
    let destroy = ["cluster", "destroy", "--name", "half", "--yes"];
    let destroyed = asked(Some("here"), folder.path(), &destroy);
    assert!(destroyed.contains(cluster.to_str().unwrap()), "{destroyed}");
    assert!(!cluster.exists());
}

/// Ends a benchmark that would take long by a signal, once it is `at_work`.
fn interrupt(target: &str, temporary: &Path, signal: Signal, at_work: impl Fn() -> bool) {
    // Whoever started this test may have signals ignored.
    let mut bench = Command::new("env")
        .args(["--default-signal", env!("CARGO_BIN_EXE_dbos")])
        .args(["bench", "fs", "--duration", "10m", "--target", target])
        .env("TMPDIR", temporary)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let start = Instant::now();
    while !at_work() {
        assert!(start.elapsed() < Duration::from_secs(60), "it works");
        std::thread::sleep(Duration::from_millis(5));
    }
    kill_process(Pid::from_child(&bench), signal).unwrap();
    assert_eq!(bench.wait().unwrap().code(), Some(130), "{signal:?}");
}

#[test]
fn an_interrupted_benchmark_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let entries = || std::fs::read_dir(folder.path()).unwrap().count();
    let target = format!("ext4:{}", folder.path().display());
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        interrupt(&target, &std::env::temp_dir(), signal, || entries() > 0);
        assert_eq!(entries(), 0, "{signal:?}");
    }
    // A server goes with its folder, which another user must get into.
    let open = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(folder.path(), open).unwrap();
    let ready = || {
        let servers = std::fs::read_dir(folder.path()).unwrap().flatten();
        let pid_file = |server: DirEntry| server.path().join("data/postmaster.pid");
        servers
            .map(pid_file)
            .find_map(|file| std::fs::read_to_string(file).ok())
    };
    let pid = Cell::new(None);
    interrupt("local-postgres", folder.path(), Signal::TERM, || {
        let first = ready().and_then(|text| text.lines().next()?.parse::<u32>().ok());
        pid.set(first);
        first.is_some()
    });
    assert_eq!(entries(), 0);
    let process = format!("/proc/{}", pid.get().unwrap());
    assert!(!Path::new(&process).exists(), "{process} runs");
}

#[test]
fn destroying_nothing_succeeds() {
    for args in [
        vec!["cluster", "destroy", "--name", "nowhere"],
        vec!["cluster", "destroy", "--all", "--yes"],
    ] {
        assert_eq!(dbos(&args).status.code(), Some(0), "{args:?}");
    }
    assert_eq!(text(&dbos(&["cluster", "list", "--json"]).stdout), "");
}

#[test]
fn the_default_configuration_explains_every_setting() {
    let output = text(&dbos(&["config", "--default"]).stdout);
    kernel_db::node::NodeConfig::from_toml(&output).expect("what is printed can be read");
    let settings = output
        .lines()
        .filter(|line| line.contains(" = ") && !line.starts_with('#'));
    assert!(settings.count() > 20);
}

#[test]
fn an_unreadable_configuration_is_a_clear_error() {
    let output = dbos(&["node", "--config", "/nonexistent/config.toml"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("/nonexistent/config.toml"));
}

#[test]
fn completions_name_the_commands() {
    for shell in ["bash", "zsh", "fish"] {
        assert!(
            text(&dbos(&["completions", shell]).stdout).contains("cluster"),
            "{shell}"
        );
    }
}

#[test]
fn output_that_nobody_takes_ends_the_command() {
    // Long texts, of commands that print in different ways.
    for args in [
        &["completions", "bash"][..],
        &["config", "--default"],
        &["--help"],
    ] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_dbos"))
            .args(args)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        drop(child.stdout.take());
        let ended = child.wait_with_output().unwrap();
        let quiet = ended.stderr.is_empty() && ended.status.code() != Some(101);
        assert!(quiet, "{args:?}: {ended:?}");
    }
    for args in [&["completions", "bash"][..], &["config", "--default"]] {
        let full = std::fs::File::create("/dev/full").unwrap();
        let ended = Command::new(env!("CARGO_BIN_EXE_dbos"))
            .args(args)
            .stdout(full)
            .output()
            .unwrap();
        assert_eq!(ended.status.code(), Some(1), "{args:?}: {ended:?}");
        let told = text(&ended.stderr);
        assert!(told.contains("cannot write to standard output"), "{told}");
    }
}
