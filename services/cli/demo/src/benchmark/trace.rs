//! `dbos bench sched --trace`.

use std::path::{Path, PathBuf};

use bench::trace::{Replay, Settings, Trace};
use clap::Args;
use cli_console::output::spinner;
use dbos_client::Client;
use dbos_operation::{Failure, Interrupts, Result};
use dbos_text::escape;
use scheduler::jobs::failure;
use scheduler::jobs::spec::read_text;

use super::args::{BenchArgs, BenchKind};

const TRACE_BYTES_MAX: u64 = 256 << 20;

#[derive(Args, Clone, Debug)]
pub struct TraceArgs {
    /// For sched: replay this trace (Standard Workload Format) in virtual time through a job policy
    ///
    /// --policy is then fifo (default), shortest-first, last-two, learned or any other job policy.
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
}

pub async fn run(args: &BenchArgs, path: &Path) -> Result<()> {
    let settings = settings(args)?;
    let invalid = |error| Failure::usage(format!("{}: {error:#}", escape::path(path)));
    let mut trace = Trace::parse(&read_text(path, TRACE_BYTES_MAX)?).map_err(invalid)?;
    trace
        .jobs
        .truncate(args.replay.jobs.map_or(usize::MAX, |n| n as usize));
    let mut interrupts = Interrupts::listen()?;
    let target = crate::benchmark::target(args)?;
    let urls = target.urls.join(",").parse().map_err(failure)?;
    let client = Client::connect(&urls).await.map_err(failure)?;
    let replay = Replay::begin(client, &trace).await.map_err(failed)?;
    let progress = spinner("replaying");
    let show = |submitted: usize| {
        if submitted.is_multiple_of(100) {
            progress.set_message(format!("replaying job {submitted} of {}", trace.jobs.len()));
        }
    };
    let outcome = tokio::select! {
        outcome = replay.run(&settings, show) => outcome.map_err(failed),
        () = interrupts.recv() => Err(Failure::interrupted()),
    };
    let ended = replay.end().await.map_err(failed);
    progress.finish_and_clear();
    match (outcome?, args.json) {
        (outcome, true) => println!("{}", serde_json::json!(outcome)),
        (outcome, false) => println!("{}", escape::lines(&outcome.to_string())),
    }
    ended
}

fn settings(args: &BenchArgs) -> Result<Settings> {
    let is_database = args
        .target
        .as_deref()
        .is_none_or(crate::benchmark::is_database);
    if args.kind != BenchKind::Sched || !is_database {
        return Err(Failure::usage(
            "--trace works only with `dbos bench sched` on a database",
        ));
    }
    let settings = Settings {
        policy: args.policy.clone().unwrap_or_else(|| "fifo".into()),
        exact: args.replay.exact,
        learning_rate: args.replay.learning_rate,
        quantile: args.replay.quantile,
    };
    let mut given = settings.learning_rate.iter().chain(&settings.quantile);
    if given.any(|value| settings.policy != "learned" || !(0.0..=1.0).contains(value)) {
        let message =
            "--learning-rate and --quantile need --policy learned and a value from 0 to 1";
        return Err(Failure::usage(message));
    }
    Ok(settings)
}

fn failed(error: anyhow::Error) -> Failure {
    error
        .downcast()
        .map_or_else(|other| Failure::new(format!("{other:#}")), failure)
}
