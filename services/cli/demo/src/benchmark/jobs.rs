//! `dbos bench jobs`: real processes through the job scheduler, against xargs.

use std::process::Command;

use bench::jobs::{Rates, SLOTS, Worker};
use bench::plot::rounded;
use bench::{Pool, Target};
use cli_console::output::{Rows, spinner};
use dbos_cluster::URL_VARIABLE;
use dbos_operation::{Failure, Interrupts, Result, program};
use serde_json::json;

use super::args::BenchArgs;
use super::{
    connect, refuse_other_peer, refuse_without_effect, scheduler_failure, target, without_effect,
};

pub async fn run(args: &BenchArgs) -> Result<()> {
    refuse_other_options(args)?;
    let mut interrupts = Interrupts::listen()?;
    let progress = spinner("starting");
    let target = target(args)?;
    let client = connect(&target).await?;
    let program = program::path()?;
    // A URL may hold a password, so it does not become an argument.
    let cluster = args.name.clone().unwrap_or_else(|| target.urls.join(","));
    let dbos = || {
        let mut command = Command::new(program);
        command
            .env_remove("DBOS_TASK_URL")
            .env(URL_VARIABLE, &cluster);
        command
    };
    Pool::install(&client).await.map_err(scheduler_failure)?;
    let pool = Pool::create(&client).await.map_err(scheduler_failure)?;
    let measure = async {
        let mut worker = Worker::start(&dbos, &pool).map_err(scheduler_failure)?;
        let show = |line: String| progress.set_message(line);
        // Ctrl-C ends xargs too. The interrupt must win over that failure.
        let cases = tokio::select! {
            biased;
            () = interrupts.recv() => Err(Failure::interrupted()),
            cases = worker.compare(args.duration, &show) => cases.map_err(scheduler_failure),
        };
        progress.set_message("removing the benchmark's pool");
        worker.stop().await;
        cases
    };
    let cases = measure.await;
    let removed = pool.remove().await.map_err(scheduler_failure);
    progress.finish_and_clear();
    print(&target, &cases?, args.json)?;
    removed
}

fn refuse_other_options(args: &BenchArgs) -> Result<()> {
    refuse_other_peer(args)?;
    refuse_without_effect(args, None)?;
    let misplaced = [
        ("connections", args.connections.is_some()),
        ("in-flight", args.in_flight.is_some()),
        ("rate", args.rate.is_some()),
        ("transport", args.transport.is_some()),
    ];
    match misplaced.iter().find(|(_, given)| *given) {
        Some((flag, _)) => Err(without_effect(flag)),
        None => Ok(()),
    }
}

fn print(target: &Target, cases: &[Rates], as_json: bool) -> Result<()> {
    if as_json {
        let report =
            json!({"bench": "jobs", "target": target.name, "slots": SLOTS, "cases": cases});
        println!("{report}");
        return Ok(());
    }
    let row = |case: &Rates| {
        let cells = [
            case.command.to_owned(),
            case.tasks.to_string(),
            case.runs.to_string(),
            rounded(case.tasks_per_s),
            rounded(case.xargs_tasks_per_s),
            rounded(case.ratio),
        ];
        cells.map(Some).to_vec()
    };
    let columns = [
        "command",
        "tasks",
        "runs",
        "tasks/s",
        "xargs, tasks/s",
        "ratio",
    ];
    let table = Rows {
        columns: columns.map(String::from).to_vec(),
        rows: cases.iter().map(row).collect(),
        ..Rows::default()
    };
    println!("arrays of processes on one worker with {SLOTS} slots, against xargs -P {SLOTS}");
    table.print(false)
}
