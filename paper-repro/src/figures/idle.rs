//! The processor time of a default `dbos up` that has nothing to do.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;
use dbos_operation::program::SERVER;

use super::{FURTHER, Figure, Plan, chart, runs};
use crate::action::Outcome;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{System, Systems};

const NODES: u16 = 3;

pub const FIGURE: Figure = Figure {
    name: "idle",
    title: "An idle cluster",
    differ: "Each wake-up of a sleeping processor costs more on a virtual machine.",
    unit: "% of one core",
    plan,
    view: |data| chart::cases(data, &[]),
    ..FURTHER
};

/// Nanoseconds on a processor, for each thread of each process that runs `dbos` or its server.
fn thread_times(dbos: &Path) -> anyhow::Result<BTreeMap<i32, u64>> {
    let server = dbos.with_file_name(SERVER);
    let is_ours = |program: PathBuf| program == dbos || program == server;
    let processes = procfs::process::all_processes()?.flatten();
    let ours = processes.filter(|process| process.exe().is_ok_and(is_ours));
    let threads = ours.filter_map(|process| process.tasks().ok()).flatten();
    let time = |thread: procfs::process::Task| {
        Some((thread.tid, thread.schedstat().ok()?.sum_exec_runtime))
    };
    Ok(threads.flatten().filter_map(time).collect())
}

fn measure(systems: &mut Systems, system: &System, duration: Duration) -> anyhow::Result<Outcome> {
    systems.prepared(system, |_, cluster| {
        cluster.run(&["up"], &[])?;
        // The workers register, and the nodes apply the installation.
        std::thread::sleep(duration / 2);
        Ok(())
    })?;
    let program = systems.programs().dbos.canonicalize()?;
    let (before, start) = (thread_times(&program)?, Instant::now());
    ensure!(!before.is_empty(), "no process runs {}", program.display());
    std::thread::sleep(duration);
    let (after, elapsed) = (thread_times(&program)?, start.elapsed());
    let used = |(thread, ns): (&i32, &u64)| ns.saturating_sub(*before.get(thread).unwrap_or(&0));
    let share = after.iter().map(used).sum::<u64>() as f64 / elapsed.as_nanos() as f64;
    let threads = after.len() as u64;
    Ok(runs::outcome(threads, [(0.0, share * 100.0)], ""))
}

fn plan(scale: Scale) -> Plan {
    let (system, duration) = (System::own("idle", NODES), runs::duration(scale, 10_000));
    let alone = Some(system.clone());
    let action = move |systems: &mut Systems| measure(systems, &system, duration);
    let point = Point {
        alone,
        ..Point::new("DBOS", 0.0, Box::new(action)).labelled("dbos up")
    };
    let ours = "The three nodes, their workers and the dashboard of `dbos up`, without a job or a \
                client. The time of all their threads is read from /proc.";
    Plan::new(ours, vec![runs::planned(point, duration, 0)], 10)
}
