//! The options of `dbos bench sched --trace`, and their checks.

use std::path::{Path, PathBuf};

use bench::trace::Settings;
use clap::Args;
use dbos_operation::{Failure, Result};
use dbos_text::escape;

use crate::benchmark::args::{BenchArgs, BenchKind};
use crate::benchmark::is_database;

const LEARNED: &str = "learned";

#[derive(Args, Clone, Debug)]
pub struct TraceArgs {
    /// For sched: replay this trace (Standard Workload Format) in virtual time through job policies
    ///
    /// --policy then takes fifo (default), shortest-first, last-two, learned or any other job
    /// policies. The file may be compressed with gzip. The table bench_trace.jobs gets one row for
    /// each job and policy, in place of the earlier rows of that file name and policy.
    #[arg(long, value_name = "FILE.swf", conflicts_with_all = [
        "scale", "against", "reload",
        "workers", "keep_rows", "shape", "size", "cache", "outstanding", "pairs", "receivers",
        "multi_partition", "accounts", "hot", "stored", "connections", "in_flight", "rate",
        "duration", "provenance", "at_most_once"])]
    pub trace: Option<PathBuf>,
    /// With --trace: give the scheduler the true run times in place of the users' estimates
    #[arg(long, requires = "trace")]
    pub exact: bool,
    /// With --trace: replay only the first N jobs
    #[arg(long, value_name = "N", requires = "trace", value_parser = clap::value_parser!(u32).range(1..))]
    pub jobs: Option<u32>,
    /// With --trace and --policy learned: the step size, from 0 to 1
    #[arg(long, value_name = "RATE", requires = "trace")]
    pub learning_rate: Option<f64>,
    /// With --trace and --policy learned: the quantile of the run time to predict, from 0 to 1
    #[arg(long, requires = "trace")]
    pub quantile: Option<f64>,
    /// With --trace: draw the waits' percentiles and the utilisation into this file
    #[arg(long, value_name = "FILE.svg", requires = "trace")]
    pub plot: Option<PathBuf>,
}

/// The settings of each replay, in the order of `--policy`.
pub fn settings(args: &BenchArgs) -> Result<Vec<Settings>> {
    if args.kind != BenchKind::Sched || !args.target.as_deref().is_none_or(is_database) {
        return Err(Failure::usage(
            "--trace works only with `dbos bench sched` on a database",
        ));
    }
    let mut policies: Vec<&str> = Vec::new();
    for policy in args.policy.iter().map(|policy| policy.trim()) {
        if policies.contains(&policy) {
            return Err(Failure::usage(format!("--policy names {policy:?} twice")));
        }
        policies.push(policy);
    }
    if policies.is_empty() {
        policies.push("fifo");
    }
    let replay = &args.replay;
    let mut given = replay.learning_rate.iter().chain(&replay.quantile);
    if given.any(|value| !policies.contains(&LEARNED) || !(0.0..=1.0).contains(value)) {
        let message =
            "--learning-rate and --quantile need --policy learned and a value from 0 to 1";
        return Err(Failure::usage(message));
    }
    let settings = |policy: &str| Settings {
        policy: policy.to_owned(),
        exact: replay.exact,
        learning_rate: replay.learning_rate.filter(|_| policy == LEARNED),
        quantile: replay.quantile.filter(|_| policy == LEARNED),
    };
    Ok(policies.into_iter().map(settings).collect())
}

/// Finds the usual mistakes in the plot's path before the replays, which may take long.
pub fn check_plot(path: &Path) -> Result<()> {
    let name = escape::path(path);
    if !path
        .extension()
        .is_some_and(|end| end.eq_ignore_ascii_case("svg"))
    {
        return Err(Failure::usage(format!(
            "--plot {name}: the name must end in .svg"
        )));
    }
    if !path.with_file_name(".").is_dir() {
        return Err(Failure::not_found(format!(
            "--plot {name}: the directory does not exist"
        )));
    }
    Ok(())
}
