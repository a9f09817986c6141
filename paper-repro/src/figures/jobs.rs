//! Real jobs: an array of processes through the scheduler, against the same processes without one.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use anyhow::{Context, ensure};

use super::{BEYOND, Figure, Plan, chart, runs};
use crate::action::Action;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const DBOS: &str = "DBOS, fsync";
const XARGS: &str = "xargs -P, no scheduler";
const SLOTS: u32 = 16;
/// Each command with its tasks at the default scale. A command's index is its x.
const COMMANDS: [(&str, u32); 3] = [("true", 800), ("sleep 0.01", 640), ("sleep 0.1", 128)];

pub const FIGURE: Figure = Figure {
    name: "jobs",
    title: "Real processes, against xargs",
    differ: "xargs records nothing and survives nothing. It shows how fast this machine starts \
             processes.",
    unit: "tasks/s",
    plan,
    view: |data| chart::cases(data, &[[DBOS, XARGS]]),
    ..BEYOND
};

fn scheduled(x: f64, command: &'static str, tasks: u32) -> Action {
    Box::new(move |systems| {
        let cluster = systems.cluster(&System::one(Fsync))?;
        cluster.run(&["task", "install"], &[])?;
        // Each run gets its own pool, because a killed worker looks alive until its lease ends.
        static POOL: AtomicU32 = AtomicU32::new(1);
        let pool = POOL.fetch_add(1, Ordering::SeqCst).to_string();
        let _worker = cluster.job_worker(&pool, SLOTS)?;
        // This job ends when the worker is ready.
        cluster.run(&["run"], &["--pool", &pool, "--", "true"])?;
        let array = format!("1-{tasks}");
        let mut arguments = vec!["--pool", &pool, "--array", &array, "--"];
        arguments.extend(command.split(' '));
        let start = Instant::now();
        // The exit code is zero only if every task succeeded.
        cluster.run(&["run"], &arguments)?;
        let rate = f64::from(tasks) / start.elapsed().as_secs_f64();
        Ok(runs::outcome(tasks.into(), [(x, rate)], ""))
    })
}

fn unscheduled(x: f64, command: &'static str, tasks: u32) -> Action {
    Box::new(move |_| {
        let (program, argument) = command.split_once(' ').unwrap_or((command, "ignored"));
        let start = Instant::now();
        let mut xargs = Command::new("xargs");
        xargs.args(["-n", "1", "-P", &SLOTS.to_string(), program]);
        let mut child = xargs
            .stdin(Stdio::piped())
            .spawn()
            .context("cannot start xargs")?;
        let lines = format!("{argument}\n").repeat(tasks as usize);
        let written = child
            .stdin
            .take()
            .context("xargs has no input")?
            .write_all(lines.as_bytes());
        let status = child.wait()?;
        written?;
        ensure!(status.success(), "xargs {program}: {status}");
        let rate = f64::from(tasks) / start.elapsed().as_secs_f64();
        Ok(runs::outcome(tasks.into(), [(x, rate)], ""))
    })
}

fn plan(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, (command, tasks)) in (0..).map(f64::from).zip(COMMANDS) {
        let tasks = scale.pick(&[SLOTS], &[tasks], &[tasks * 5])[0];
        let ours = Point::new(DBOS, x, scheduled(x, command, tasks));
        let theirs = Point::new(XARGS, x, unscheduled(x, command, tasks));
        for (point, default_ms, extra_ms) in [(ours, 1100, 300), (theirs, 600, 0)] {
            let time = runs::duration(scale, default_ms);
            points.push(runs::planned(point, time, extra_ms).labelled(command));
        }
    }
    let ours = format!(
        "`dbos run --array` runs processes on one worker with {SLOTS} slots. Each case names \
         their command. The time counts from the submission to the end of the last task, and every \
         state change is durable."
    );
    Plan::new(ours, points, 2)
}
