//! `dbos bench analytics`: times single queries, so it takes none of the options of a load.

use bench::analytics::{Options, Report, SCALES, Shape, Workload};
use bench::peers::duckdb::python_or;
use bench::{Progress, Target};
use cli_console::output::spinner;
use dbos_operation::{Failure, Interrupts, Result};
use dbos_text::escape;

use super::args::BenchArgs;
use super::{failed, is_database, named, one_of, refuse_without_effect, target, without_effect};

const ROWS: u32 = 1_000_000;
const SCALE: f64 = 0.1;
const DUCKDB: &str = "duckdb";
const PYTHON: &str = "python3";
/// The fewest runs of a query after its first: alone, and in turn with peers.
const RUNS_ALONE: usize = 3;
const RUNS_WITH_PEERS: usize = 5;

pub async fn run(args: &BenchArgs) -> Result<()> {
    let shape = checked_shape(args)?;
    // Listen first, so that an interrupt also stops a private server.
    let mut interrupts = Interrupts::listen()?;
    let progress = spinner("starting");
    let target = args
        .target
        .as_deref()
        .map_or_else(|| target(args), system)?;
    let peers = args.against.iter().map(|name| system(name));
    let peers = peers.collect::<Result<Vec<_>>>()?;
    let show = |line: String| progress.set_message(line);
    let result = tokio::select! {
        result = measure(args, shape, &target, &peers, &show) => {
            result.map_err(|error| failed(args, &error))
        }
        () = interrupts.recv() => Err(Failure::interrupted()),
    };
    progress.finish_and_clear();
    let report = result?;
    if args.json {
        println!("{}", serde_json::to_string(&report).map_err(Failure::new)?);
    } else {
        println!("{}", escape::lines(&report.to_string()));
    }
    Ok(())
}

/// Refuses the options that do not fit the benchmark or its shape.
fn checked_shape(args: &BenchArgs) -> Result<Shape> {
    let targets = args.target.iter().map(|name| ("target", name));
    let mut systems = targets.chain(args.against.iter().map(|name| ("against", name)));
    if let Some((flag, other)) = systems.find(|(_, name)| !is_database(name) && *name != DUCKDB) {
        let other = dbos_client::without_password(other);
        return Err(Failure::usage(format!(
            "--{flag} {other:?}: analytics needs postgres://..., local-postgres or {DUCKDB}"
        )));
    }
    refuse_without_effect(args, None)?;
    let shape = one_of("shape", args.shape.as_deref(), &Shape::ALL)?;
    let misplaced = [
        ("connections", args.connections.is_some()),
        ("in-flight", args.in_flight.is_some()),
        ("rate", args.rate.is_some()),
        ("rows", args.rows.is_some() && shape == Shape::Tpch),
        ("scale", args.scale.is_some() && shape != Shape::Tpch),
    ];
    if let Some((flag, _)) = misplaced.iter().find(|(_, given)| *given) {
        return Err(without_effect(flag));
    }
    if args.scale.is_some_and(|scale| !SCALES.contains(&scale)) {
        let (least, most) = SCALES.into_inner();
        return Err(Failure::usage(format!(
            "--scale must be from {least} to {most}"
        )));
    }
    Ok(shape)
}

fn system(name: &str) -> Result<Target> {
    if name == DUCKDB {
        Target::duckdb(&python_or(PYTHON)).map_err(|error| Failure::new(format!("{error:#}")))
    } else {
        named(name)
    }
}

async fn measure(
    args: &BenchArgs,
    shape: Shape,
    target: &Target,
    peers: &[Target],
    progress: Progress<'_>,
) -> anyhow::Result<Report> {
    let (rows, python) = (args.rows.unwrap_or(ROWS), python_or(PYTHON));
    let workload = match shape {
        Shape::Orders => Workload::orders(rows, progress).await?,
        Shape::Tpch => Workload::tpch(args.scale.unwrap_or(SCALE), &python, progress).await?,
        Shape::Cookbook => Workload::cookbook(rows, &python, progress).await?,
    };
    let options = Options {
        duration: args.duration,
        runs_min: if peers.is_empty() {
            RUNS_ALONE
        } else {
            RUNS_WITH_PEERS
        },
        reload: args.reload,
    };
    bench::analytics::run(target, peers, &workload, options, progress).await
}
