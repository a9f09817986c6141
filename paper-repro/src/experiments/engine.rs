//! One partition's engine without sockets and SQL text: the kernel's own benchmark (`kernel-db/benches/engine.rs`), as a process.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Deserialize;

use super::{Axis, AxisKind, Chart, Experiment, Finding, Point, Program, papers, show};
use crate::action::{Action, Outcome};
use crate::record::{Metric, Results, Row};
use crate::scale::Scale;

const SERIES: &str = "one partition, fsync";

/// Its line of JSON.
#[derive(Deserialize)]
struct Told {
    tasks: u64,
    seconds: f64,
    /// Before and after.
    fdatasync_p50_us: (u64, u64),
}

fn program(in_flight: u32, seconds: f64) -> Program {
    Box::new(move |systems| {
        let mut command = Command::new(systems.engine()?);
        command.arg("--json").arg(systems.folder());
        command.args([seconds.to_string(), in_flight.to_string()]);
        Ok(command)
    })
}

fn action(in_flight: u32, seconds: f64) -> Action {
    Box::new(move |systems| {
        let output = program(in_flight, seconds)(systems)?
            .stdin(Stdio::null())
            .output()
            .context("starting the benchmark `engine`")?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "engine: {}", said.trim());
        let told: Told = serde_json::from_slice(&output.stdout)?;
        Ok(Outcome {
            rows: vec![Row {
                x: in_flight.into(),
                count: told.tasks,
                value: told.tasks as f64 / told.seconds,
                fdatasync: Some(told.fdatasync_p50_us),
                ..Row::default()
            }],
            version: "kernel-db/benches/engine.rs".into(),
            latency: None,
            errors: Vec::new(),
        })
    })
}

pub fn experiment(scale: Scale) -> Experiment {
    let in_flight = scale.pick(&[512], &[512], &[64, 512]);
    let seconds = match scale {
        Scale::Smoke => 0.2,
        Scale::Default | Scale::Full => 8.0,
    };
    let point = |count: &u32| {
        let run = action(*count, seconds);
        let point = Point::new(SERIES, f64::from(*count), run);
        Point {
            program: Some(program(*count, seconds)),
            ..point.lasting(Duration::from_secs_f64(seconds))
        }
    };
    let (tail, median) = papers::PARTITION_PER_S;
    Experiment {
        name: "engine",
        title: "FIFO in one partition's engine alone",
        claim: "40 partitions schedule 1,000,000 tasks/s with a sub-millisecond tail, and \
                2,000,000 with a sub-millisecond median (CIDR). That is 25,000 and 50,000 per \
                partition.",
        papers: "VoltDB: a partition is one core; no replicas, no log; clients on other machines.",
        ours: format!(
            "One partition, one replica, fdatasync before every reply. The benchmark calls the \
             installed sched_fifo without sockets or SQL text, with {in_flight:?} calls in flight \
             for {seconds} s. It then reopens the data and counts the rows."
        ),
        differ: "The papers' rates include a network, and ours include a disk. The log writer and \
                 apply run on their own threads, so the partition uses more than one core.",
        unit: "tasks/s",
        x: Axis {
            label: "calls in flight",
            kind: AxisKind::Log,
        },
        charts: vec![
            Chart::log(Metric::Value)
                .with(papers::level("papers: 25K/s, tail below 1 ms", tail))
                .with(papers::level("papers: 50K/s, median below 1 ms", median)),
        ],
        points: in_flight.iter().map(point).collect(),
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let best = results.best_at(SERIES, Metric::Value);
    let finding = Finding::new(
        "FIFO scheduling in one partition's engine, without sockets, fsync",
        "25,000–50,000 tasks/s",
        best.map(|(_, rate)| format!("{} {}", show(rate), results.unit)),
    );
    vec![finding.of(SERIES, best.map(|(x, _)| x))]
}
