//! A cluster of one node, and the commands that tests run against it.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use testkit::{Ended, Home};

pub struct Fixture {
    /// Runs `dbos`. Its directory also holds the test's files.
    pub home: Home,
    /// The superuser's URL.
    pub url: String,
}

impl Fixture {
    /// A node with two partitions and no services. `home.dbos(&["install"])` adds them.
    pub fn start() -> Self {
        let home = Home::new();
        home.dbos(&["cluster", "up", "--nodes", "1", "--partitions", "2"]);
        let url = format!("postgres://dbos@127.0.0.1:{}/dbos", home.port());
        Self { home, url }
    }

    /// Runs a script in the kernel as the superuser. Returns its rows as CSV with a header.
    #[track_caller]
    pub fn kernel(&self, script: &str) -> String {
        self.home
            .dbos(&["sql", "--autocommit", "--csv", "--exact", "-c", script])
    }

    /// `dbos-history ARGS` as the superuser. `--target URL` among them selects another user.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_dbos-history"));
        command.args(args).envs(self.home.environment());
        command.env("DBOS_HISTORY_TARGET", &self.url);
        command.env(
            "DBOS_HISTORY_CLUSTER_DIR",
            self.home.path().join("dbos/default"),
        );
        command
    }

    pub fn output(&self, args: &[&str]) -> Ended {
        let output = self.command(args).output().unwrap();
        Ended {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    /// The standard output of a command that must succeed.
    #[track_caller]
    pub fn history(&self, args: &[&str]) -> String {
        let ended = self.output(args);
        assert_eq!(ended.code, Some(0), "{args:?}: {ended:#?}");
        ended.stdout
    }

    /// The standard error of a command that must fail.
    #[track_caller]
    pub fn refused(&self, args: &[&str]) -> String {
        let ended = self.output(args);
        assert!(matches!(ended.code, Some(1..=6)), "{args:?}: {ended:#?}");
        ended.stderr
    }

    /// The rows of `dbos history sql --json`.
    #[track_caller]
    pub fn query(&self, sql: &str) -> Vec<Value> {
        let lines = self.history(&["sql", "--json", "-c", sql]);
        lines
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }
}

/// Runs a script in the environment that `make setup-test` installs.
pub fn python(script: &str) -> Command {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../../clients/python/bin/python");
    let mut command = Command::new(program);
    command.args(["-c", script]);
    command
}
