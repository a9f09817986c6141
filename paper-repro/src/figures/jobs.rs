//! Real jobs: an array of processes through the scheduler, against the same processes without one.

use std::sync::atomic::{AtomicU32, Ordering};

use bench::jobs::{CASES, Case, SLOTS, await_worker};

use super::{BEYOND, Figure, Plan, chart, runs};
use crate::action::{Action, block_on};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const DBOS: &str = "DBOS, fsync";
const XARGS: &str = "xargs -P, no scheduler";

pub const FIGURE: Figure = Figure {
    name: "jobs",
    title: "Real processes, against xargs",
    differ: "xargs records nothing and survives nothing. It shows how fast this machine starts \
             processes.",
    unit: "tasks/s",
    is_durable: true,
    plan,
    view: |data| chart::cases(data, &[[DBOS, XARGS]]),
    ..BEYOND
};

fn scheduled(x: f64, case: Case) -> Action {
    Box::new(move |systems| {
        let cluster = systems.cluster(&System::one(Fsync))?;
        cluster.run(&["task", "install"], &[])?;
        // Each run gets its own pool, because a killed worker looks alive until its lease ends.
        static POOL: AtomicU32 = AtomicU32::new(1);
        let pool = POOL.fetch_add(1, Ordering::SeqCst).to_string();
        let _worker = cluster.job_worker(&pool, SLOTS)?;
        let run = || cluster.command(&["run", "--pool", &pool]);
        block_on(await_worker(run()))??;
        let rate = block_on(case.scheduled(run()))??;
        Ok(runs::outcome(case.tasks.into(), [(x, rate)], ""))
    })
}

fn unscheduled(x: f64, case: Case) -> Action {
    Box::new(move |_| {
        let rate = block_on(case.unscheduled())??;
        Ok(runs::outcome(case.tasks.into(), [(x, rate)], ""))
    })
}

fn plan(scale: Scale) -> Plan {
    let mut points = Vec::new();
    // A case's index is its x.
    for (x, case) in (0..).map(f64::from).zip(CASES) {
        let tasks = scale.pick(&[SLOTS], &[case.tasks], &[case.tasks * 5])[0];
        let case = Case { tasks, ..case };
        let ours = Point::new(DBOS, x, scheduled(x, case));
        let theirs = Point::new(XARGS, x, unscheduled(x, case));
        for (point, default_ms, extra_ms) in [(ours, 1100, 300), (theirs, 600, 0)] {
            let time = runs::duration(scale, default_ms);
            points.push(runs::planned(point, time, extra_ms).labelled(case.command));
        }
    }
    let ours = format!(
        "`dbos run --array` runs processes on one worker with {SLOTS} slots. Each case names \
         their command. The time counts from the submission to the end of the last task, and every \
         state change is durable."
    );
    Plan::new(ours, points, 2)
}
