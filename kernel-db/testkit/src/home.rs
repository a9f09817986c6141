//! An empty data directory for `dbos` commands.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Command;

use dbos_client::launcher::Launcher;
use tempfile::TempDir;

use crate::free_ports;

/// Enough for five clusters: each takes ports up to 160 above its first, and they begin 10 apart.
const PORTS: u16 = 200;
/// Lines of each node's log that a failed test prints.
const LOG_LINES: usize = 40;

/// A temporary directory that is `XDG_DATA_HOME` and `TMPDIR` for `dbos`. Clusters created in it
/// take ports from [`Home::port`] on and do not preallocate log files. Dropping it destroys them.
pub struct Home {
    launcher: Launcher,
    port: u16,
    dir: TempDir,
}

/// How a command ended.
#[derive(Debug)]
pub struct Ended {
    /// `None` if a signal ended the command.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Home {
    /// Starts nothing.
    pub fn new() -> Self {
        let dir = tempfile::Builder::new().prefix("dbos-home-").tempdir();
        let dir = dir.expect("a temporary directory");
        let port = free_ports(PORTS);
        let launcher = crate::engines::launcher(dir.path(), port);
        let launcher = launcher.unwrap_or_else(|error| panic!("{error}"));
        Self {
            launcher: launcher.env("TMPDIR", dir.path()),
            port,
            dir,
        }
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// The SQL port of node 1 of the first cluster that is created without `--port`.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The variables that put `dbos` into this home, for a script that calls it.
    pub fn environment(&self) -> Vec<(&'static str, OsString)> {
        self.launcher.environment().to_vec()
    }

    /// `dbos ARGS` in this home, ready to run.
    pub fn command(&self, args: &[&str]) -> Command {
        self.launcher.command(args)
    }

    /// Runs `dbos ARGS` to its end, with empty standard input.
    pub fn output(&self, args: &[&str]) -> Ended {
        let output = self.command(args).output().expect("dbos starts");
        Ended {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    /// The standard output of a command that must succeed.
    #[track_caller]
    pub fn dbos(&self, args: &[&str]) -> String {
        let ended = self.output(args);
        assert_eq!(ended.code, Some(0), "dbos {args:?}: {ended:#?}");
        ended.stdout
    }

    fn print_logs(&self) {
        let entries = |dir| fs::read_dir(dir).into_iter().flatten().flatten();
        let clusters = entries(self.path().join("dbos"));
        for log in clusters.flat_map(|cluster| entries(cluster.path().join("logs"))) {
            let text = fs::read_to_string(log.path()).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            let tail = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
            eprintln!("--- {}\n{tail}", log.path().display());
        }
    }
}

impl Default for Home {
    fn default() -> Self {
        Self::new()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_logs();
        }
        if let Err(error) = self.launcher.destroy_all() {
            eprintln!("{error}");
        }
    }
}
