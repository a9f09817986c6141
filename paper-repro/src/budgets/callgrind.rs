//! Counts the instructions of a process that runs under callgrind.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::figures::runs;
use crate::metrics::value;
use crate::programs;

pub fn require_valgrind() -> anyhow::Result<()> {
    for program in ["valgrind", "callgrind_control"] {
        let found = programs::find(program, None);
        found.with_context(|| format!("no program {program}: install valgrind"))?;
    }
    Ok(())
}

/// Runs `program` under callgrind, which counts nothing until [`Callgrind::instrument`].
pub fn command(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new("valgrind");
    command.args(["--quiet", "--tool=callgrind", "--instr-atstart=no"]);
    // A quiet node shrinks its log once, which would fall into one window or another by chance.
    command.args([
        "--toggle-collect=*OverflowLog as *LogStore>::shrink",
        "--collect-atstart=yes",
    ]);
    command.arg(format!(
        "--callgrind-out-file={}/profile.%p",
        folder.display()
    ));
    command.arg(program);
    command
}

/// The counter of a process that [`command`] has started.
pub struct Callgrind {
    pid: u32,
    folder: PathBuf,
    /// The profiles that callgrind has written, and the sum of their instructions.
    pub dumps: u32,
    instructions: f64,
}

impl Callgrind {
    pub fn of(pid: u32, folder: &Path) -> Self {
        Self {
            pid,
            folder: folder.into(),
            dumps: 0,
            instructions: 0.0,
        }
    }

    fn control(&self, flag: &str) -> anyhow::Result<()> {
        let pid = self.pid.to_string();
        runs::output(Command::new("callgrind_control").args([flag, &pid])).map(drop)
    }

    /// Turns counting on or off. The process is ten times faster without it.
    pub fn instrument(&self, on: bool) -> anyhow::Result<()> {
        self.control(if on { "--instr=on" } else { "--instr=off" })
    }

    /// The instructions of all threads so far. Each call ends one profile and starts the next.
    pub fn instructions(&mut self) -> anyhow::Result<f64> {
        self.control("--dump")?;
        self.dumps += 1;
        let profile = fs::read_to_string(self.profile(self.dumps));
        let profile = profile.context("callgrind has written no profile")?;
        self.instructions += value(&profile, "totals:").context("a profile has no totals")?;
        Ok(self.instructions)
    }

    /// The profile that this call of [`Callgrind::instructions`] has ended, from 1.
    pub fn profile(&self, number: u32) -> PathBuf {
        self.folder.join(format!("profile.{}.{number}", self.pid))
    }
}
