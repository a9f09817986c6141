//! A cluster of `dbos up`, whose commands and tasks find `dbos` and `psql` in their PATH.

use std::process::Command;

use serde_json::Value;
use testkit::{Home, wait_until};

pub struct System {
    pub home: Home,
}

impl System {
    pub fn up(flags: &str) -> Self {
        let system = Self { home: Home::new() };
        system.sh(&format!("dbos up --no-dashboard {flags}"));
        system
    }

    /// A shell line. `$URL` is the first node's URL.
    pub fn shell(&self, line: &str) -> Command {
        let binary = testkit::binary().unwrap();
        let path = format!(
            "{}:{}:{}",
            binary.parent().unwrap().display(),
            testkit::postgres_programs().display(),
            std::env::var("PATH").unwrap()
        );
        let url = format!("postgresql://dbos@127.0.0.1:{}/dbos", self.home.port());
        let mut shell = Command::new("bash");
        shell.args(["-euo", "pipefail", "-c", line]);
        shell.current_dir(self.home.path()).env_remove("PGOPTIONS");
        shell.envs(self.home.environment());
        shell.env("PATH", path).env("URL", url);
        shell
    }

    /// The output of a shell line that must succeed, without its last line end.
    #[track_caller]
    pub fn sh(&self, line: &str) -> String {
        let output = self.shell(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().into()
    }

    #[track_caller]
    pub fn json(&self, line: &str) -> Vec<Value> {
        let text = self.sh(&format!("{line} --json"));
        text.lines().map(|row| row.parse().unwrap()).collect()
    }

    /// The rows of a query as CSV.
    #[track_caller]
    pub fn sql(&self, query: &str) -> Vec<String> {
        let csv = self.home.dbos(&["sql", "--csv", "-c", query]);
        csv.lines().skip(1).map(Into::into).collect()
    }

    /// For read events, which are written a little after their statement.
    #[track_caller]
    pub fn await_rows(&self, query: &str, expected: &[&str]) {
        let first = self.sql(query);
        let what = format!("{query} to return {expected:?}, unlike {first:?}");
        wait_until(&what, || self.sql(query) == expected);
    }

    pub fn write(&self, name: &str, text: &str) {
        std::fs::write(self.home.path().join(name), text).unwrap();
    }
}
