//! Runs the `dbos` binary on a data directory of the caller's choice.
//!
//! Tests and the report's experiments start their clusters through it. It changes no setting by
//! itself, so a cluster that it starts is the one that a user gets.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::error::{Error, Result};

/// A `dbos` binary and the environment that it runs in.
#[derive(Clone, Debug)]
pub struct Launcher {
    binary: PathBuf,
    environment: Vec<(&'static str, OsString)>,
}

impl Launcher {
    /// `home` becomes `XDG_DATA_HOME`.
    pub fn new(binary: &Path, home: &Path) -> Self {
        Self {
            binary: binary.to_owned(),
            environment: vec![("XDG_DATA_HOME", home.into())],
        }
    }

    /// Sets one more variable for every command.
    pub fn env(mut self, name: &'static str, value: impl Into<OsString>) -> Self {
        self.environment.push((name, value.into()));
        self
    }

    /// The variables that every command gets.
    pub fn environment(&self) -> &[(&'static str, OsString)] {
        &self.environment
    }

    /// `dbos ARGS`, ready to run.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(args).envs(self.environment.iter().cloned());
        command
    }

    /// Runs `dbos ARGS` and returns its standard output. A failure carries its standard error.
    pub fn run(&self, args: &[&str]) -> Result<String> {
        let output = self.command(args).output().map_err(|error| {
            Error::environment(format!("cannot start {}: {error}", self.binary.display()))
        })?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let message = format!("dbos {}: {}", args.join(" "), stderr.trim());
            return Err(Error::environment(message));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs `dbos cluster up FLAGS` on the first of `ports` that no other process holds, and
    /// returns that port. Any other failure is returned at once.
    pub fn up(&self, flags: &[&str], ports: impl IntoIterator<Item = u16>) -> Result<u16> {
        let mut last = Error::environment("no port was tried");
        for port in ports {
            let number = port.to_string();
            match self.run(&[&["cluster", "up", "--port", &number], flags].concat()) {
                Ok(_) => return Ok(port),
                Err(error) if error.to_string().contains(" in use") => last = error,
                Err(error) => return Err(error),
            }
        }
        Err(last)
    }

    /// Stops and removes every cluster in the data directory.
    pub fn destroy_all(&self) -> Result<()> {
        self.run(&["cluster", "destroy", "--all", "--yes"])
            .map(drop)
    }
}

/// The connection string of node `node`, from 1, of a cluster that was started on `port`.
pub fn node_url(port: u16, node: u16) -> String {
    format!("postgres://dbos@127.0.0.1:{}/dbos", port + node - 1)
}
