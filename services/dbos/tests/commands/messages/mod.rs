//! `dbos queue`, `dbos topic` and `dbos msg`, in shell scripts as users write them.

mod batches;
mod commands;
mod faults;
mod losses;

use std::path::Path;
use std::process::{Child, Command};

use testkit::{Ended, Home};

pub struct Shell(pub Home);

/// Killed when it is dropped.
pub struct Process(Child);

impl Shell {
    fn new(nodes: u16) -> Self {
        let shell = Self(Home::new());
        shell.ok(&format!(
            "dbos cluster up --nodes {nodes} --partitions 2 && dbos msg install"
        ));
        shell
    }

    fn command(&self, script: &str) -> Command {
        let binaries = Path::new(env!("CARGO_BIN_EXE_dbos")).parent().unwrap();
        let path = format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command
            .args(["-e", "-c", script])
            .current_dir(self.0.path());
        command.envs(self.0.environment()).env("PATH", path);
        command
    }

    pub fn run(&self, script: &str) -> Ended {
        let output = self.command(script).output().unwrap();
        Ended {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into(),
            stderr: String::from_utf8_lossy(&output.stderr).into(),
        }
    }

    #[track_caller]
    pub fn ok(&self, script: &str) -> String {
        let ended = self.run(script);
        assert_eq!(ended.code, Some(0), "{script}: {ended:?}");
        ended.stdout
    }

    #[track_caller]
    pub fn fails(&self, script: &str, code: i32, message: &str) {
        let ended = self.run(script);
        assert_eq!(ended.code, Some(code), "{script}: {ended:?}");
        assert!(ended.stderr.contains(message), "{script}: {ended:?}");
    }

    #[track_caller]
    pub fn json(&self, script: &str) -> serde_json::Value {
        self.ok(&format!("{script} --json")).parse().unwrap()
    }

    /// The process is the command itself, and not a shell.
    pub fn start(&self, command: &str) -> Process {
        Process(self.command(&format!("exec {command}")).spawn().unwrap())
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap_or_default()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
