//! Runs every case on a private worker, in turn with xargs.

use std::io::{Read, Seek};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;

use super::case::{CASES, Case, SLOTS, await_worker};
use crate::plot::Spread;
use crate::{Pool, Progress};

/// A worker that has not left its pool by then is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// The medians of one case.
#[derive(Clone, Debug, Serialize)]
pub struct Rates {
    pub command: &'static str,
    pub tasks: u32,
    /// The pairs of runs.
    pub runs: usize,
    pub tasks_per_s: f64,
    pub xargs_tasks_per_s: f64,
    /// The scheduler's rate divided by that of xargs in the same pair.
    pub ratio: f64,
}

/// A `dbos worker` process that serves only the benchmark's pool.
pub struct Worker<'a> {
    dbos: &'a dyn Fn() -> Command,
    pool: String,
    process: tokio::process::Child,
    log: std::fs::File,
}

impl<'a> Worker<'a> {
    /// `dbos` returns the program without arguments, in an environment that selects the cluster.
    pub fn start(dbos: &'a dyn Fn() -> Command, pool: &Pool) -> anyhow::Result<Self> {
        let pool = pool.jobs.pool().to_string();
        let log = tempfile::tempfile().context("cannot create the worker's log")?;
        let mut command = tokio::process::Command::from(dbos());
        // Under the default key, the worker would take the tasks of `dbos task`.
        command.args([
            "worker",
            "--pool",
            &pool,
            "--key",
            &pool,
            "--cpus",
            &SLOTS.to_string(),
        ]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log.try_clone()?);
        let process = command.kill_on_drop(true).spawn();
        let process = process.context("cannot start a worker")?;
        Ok(Self {
            dbos,
            pool,
            process,
            log,
        })
    }

    /// Repeats each case until its share of `duration` has passed.
    pub async fn compare(
        &mut self,
        duration: Duration,
        progress: Progress<'_>,
    ) -> anyhow::Result<Vec<Rates>> {
        let run = || {
            let mut command = (self.dbos)();
            command.args(["run", "--pool", &self.pool]);
            command
        };
        let measure = async {
            await_worker(run()).await?;
            let mut all = Vec::new();
            for case in CASES {
                progress(format!("running arrays of `{}`", case.command));
                all.push(rates(case, &run, duration / CASES.len() as u32).await?);
            }
            anyhow::Ok(all)
        };
        // Without the worker, a job would wait for ever.
        let status = tokio::select! {
            all = measure => return all,
            status = self.process.wait() => status?,
        };
        let mut log = String::new();
        self.log.rewind()?;
        self.log.read_to_string(&mut log)?;
        bail!(
            "the benchmark's worker has ended ({status}): {}",
            log.trim()
        )
    }

    /// Lets the worker leave its pool, and waits for its end.
    pub async fn stop(mut self) {
        if let Some(pid) = self.process.id().and_then(|id| Pid::from_raw(id as i32)) {
            let _ = kill_process(pid, Signal::TERM);
        }
        let _ = tokio::time::timeout(STOP_TIMEOUT, self.process.wait()).await;
        let _ = self.process.kill().await;
    }
}

async fn rates(case: Case, run: &dyn Fn() -> Command, duration: Duration) -> anyhow::Result<Rates> {
    let start = Instant::now();
    let mut pairs = Vec::new();
    while pairs.is_empty() || start.elapsed() < duration {
        pairs.push([case.scheduled(run()).await?, case.unscheduled().await?]);
    }
    let median = |value: fn([f64; 2]) -> f64| {
        let values = pairs.iter().copied().map(value).collect();
        Spread::of(values).map_or(f64::NAN, |spread| spread.median)
    };
    Ok(Rates {
        command: case.command,
        tasks: case.tasks,
        runs: pairs.len(),
        tasks_per_s: median(|[scheduled, _]| scheduled),
        xargs_tasks_per_s: median(|[_, xargs]| xargs),
        ratio: median(|[scheduled, xargs]| scheduled / xargs),
    })
}
