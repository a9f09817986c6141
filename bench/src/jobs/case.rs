//! Times one array of processes, with the scheduler or without it.

use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, ensure};
use tokio::io::AsyncWriteExt;

/// The processes that run at the same time.
pub const SLOTS: u32 = 16;
pub const CASES: [Case; 3] = [
    Case::new("true", 800),
    Case::new("sleep 0.01", 640),
    Case::new("sleep 0.1", 128),
];

#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// A program with at most one argument.
    pub command: &'static str,
    pub tasks: u32,
}

impl Case {
    pub const fn new(command: &'static str, tasks: u32) -> Self {
        Self { command, tasks }
    }

    /// Tasks per second, from the submission to the end of the last task. `run` is `dbos run`
    /// with the cluster and the pool.
    pub async fn scheduled(self, mut run: Command) -> anyhow::Result<f64> {
        run.args(["--array", &format!("1-{}", self.tasks), "--"]);
        run.args(self.command.split(' '));
        // The exit code is zero only if every task succeeded.
        self.rate("dbos run", run, "").await
    }

    /// Tasks per second under `xargs -P`.
    pub async fn unscheduled(self) -> anyhow::Result<f64> {
        let mut words = self.command.split(' ');
        let program = words.next().unwrap_or_default();
        let argument = words.next().unwrap_or("ignored");
        let mut xargs = Command::new("xargs");
        xargs.args(["-n", "1", "-P", &SLOTS.to_string(), program]);
        let lines = format!("{argument}\n").repeat(self.tasks as usize);
        self.rate("xargs", xargs, &lines).await
    }

    async fn rate(self, name: &str, command: Command, input: &str) -> anyhow::Result<f64> {
        let mut command = tokio::process::Command::from(command);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let start = Instant::now();
        let child = command.kill_on_drop(true).spawn();
        let mut child = child.with_context(|| format!("cannot start {name}"))?;
        let mut stdin = child.stdin.take().context("the process has no input")?;
        let written = stdin.write_all(input.as_bytes()).await;
        drop(stdin);
        let output = child.wait_with_output().await?;
        let elapsed = start.elapsed();
        ensure!(
            output.status.success(),
            "{name} failed for `{}` ({}): {}",
            self.command,
            output.status,
            String::from_utf8_lossy(&output.stderr).trim()
        );
        written?;
        Ok(f64::from(self.tasks) / elapsed.as_secs_f64())
    }
}

/// Returns once a worker of the pool has run a task. `run` is as in [`Case::scheduled`].
pub async fn await_worker(run: Command) -> anyhow::Result<()> {
    Case::new("true", 1).scheduled(run).await.map(drop)
}
