//! Tasks that really run on worker processes, from submitted to finished: what the papers left out.

use super::tasks::{self, Work, Workers};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point, list, show};
use crate::action::{Action, Outcome};
use crate::record::{Metric, Results, Row};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const WORK_KEYS: i32 = 2;
const WORKERS_PER_KEY: i32 = 1;
/// Tasks that are processes; the nodes share the processors with them.
const PROCESSES: [&str; 2] = ["true", "sleep 0.05"];
/// Submitted per second at most: 16 slots run 320 tasks of 50 ms.
const PROCESSES_PER_S_MAX: f64 = 250.0;

fn series(system: &System, command: &str) -> String {
    match command {
        "" => system.name(),
        command => format!("{}, `{command}`", system.name()),
    }
}

fn action(system: System, work: Work) -> Action {
    Box::new(move |systems| {
        let cluster = systems.cluster(&system)?;
        tasks::install(&cluster)?;
        let workers = Workers::start(&cluster, work)?;
        let done = tasks::run(&cluster, workers.first_key, work, || ())?;
        let last = done.finished_s.last().copied().unwrap_or_default();
        Ok(Outcome {
            rows: vec![Row {
                x: work.rate,
                count: done.finished_s.len() as u64,
                errors: done.error_count,
                value: done.finished_s.len() as f64 / last.max(work.duration.as_secs_f64()),
                latency: Some((&done.latency).into()),
                ..Row::default()
            }],
            version: "dbos worker".into(),
            latency: Some(done.latency),
            errors: done.errors,
        })
    })
}

pub fn experiment(scale: Scale) -> Experiment {
    let rates = scale.pick(
        &[200.0],
        &[250.0, 1000.0],
        &[100.0, 250.0, 500.0, 1000.0, 2000.0, 4000.0],
    );
    let mut points = Vec::new();
    for rate in &rates {
        let processes = PROCESSES.map(|command| (System::three(Fsync), command));
        let processes = processes
            .into_iter()
            .filter(|_| *rate <= PROCESSES_PER_S_MAX);
        let nothing = [(System::one(Fsync), ""), (System::three(Fsync), "")];
        for (system, command) in nothing.into_iter().chain(processes) {
            let work = Work {
                keys: WORK_KEYS,
                workers_per_key: WORKERS_PER_KEY,
                rate: *rate,
                duration: scale.duration(),
                command,
            };
            let name = series(&system, command);
            points.push(Point::new(name, *rate, action(system, work)));
        }
    }
    Experiment {
        name: "sched-tasks",
        title: "Real tasks on worker processes, submitted to finished",
        claim: "Nothing: the papers' experiments choose a worker but do not run the task.",
        papers: "Capacity is never exhausted, and tasks do not run.",
        ours: format!(
            "Tasks are submitted at {} per second and run by {} `dbos worker` processes with 8 \
             slots each. A task either does nothing or is a process (`{}`, at most \
             {PROCESSES_PER_S_MAX}/s). Latency runs from a task's scheduled submission to its \
             finish in the task table. All commits are durable.",
            list(&rates),
            WORK_KEYS * WORKERS_PER_KEY,
            PROCESSES.join("`, `")
        ),
        differ: "Idle workers do not poll. They wait at the partition's leader, and the \
                 submission wakes them.",
        unit: "tasks finished/s",
        x: Axis {
            label: "tasks submitted/s",
            kind: AxisKind::Log,
        },
        charts: vec![
            Chart::log(Metric::Value),
            Chart::log(Metric::P50),
            Chart::log(Metric::P99),
        ],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let median = |what, command| {
        let all = results.spreads(&series(&System::three(Fsync), command), Metric::P50);
        let measured = all
            .first()
            .map(|(rate, p50)| format!("{} µs at {rate} tasks/s", show(*p50)));
        Finding::new(what, NO_FIGURE, measured)
    };
    vec![
        median(
            "Median time from submission to finish, empty task, three replicated nodes",
            "",
        ),
        median(
            "Median time from submission to finish, task runs `true`, three replicated nodes",
            "true",
        ),
    ]
}
