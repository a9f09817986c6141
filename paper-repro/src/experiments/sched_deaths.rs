//! Real tasks while a worker and then a leader die.

use std::sync::Mutex;
use std::time::Duration;

use super::tasks::{self, Work, Workers};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point, number};
use crate::action::{Action, Outcome};
use crate::record::{Metric, Results, Row, Status};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::{Cluster, System};

const SERIES: &str = "3 nodes, fsync, 4 worker processes";
/// Ten tasks of each key run at a time, more than one worker has slots: the one that dies has some in hand.
const RATE: f64 = 100.0;
const COMMAND: &str = "sleep 0.2";
const STEP_S: f64 = 0.25;
/// As shares of the run.
const WORKER_DIES: f64 = 0.15;
const LEADER_DIES: f64 = 0.6;
const LEADER_RETURNS: f64 = 0.8;

/// A dead worker is reaped after five seconds: the run is longer than that.
fn length(scale: Scale) -> Duration {
    match scale {
        Scale::Smoke => Duration::from_secs(8),
        Scale::Default => Duration::from_secs(14),
        Scale::Full => Duration::from_secs(60),
    }
}

/// Does the deaths: of a worker of `key`, and of the node that leads its tasks.
fn disturb(
    cluster: &Cluster,
    workers: &Mutex<Workers>,
    key: i32,
    length: Duration,
) -> anyhow::Result<()> {
    let start = std::time::Instant::now();
    let until = |share| std::thread::sleep(length.mul_f64(share).saturating_sub(start.elapsed()));
    until(WORKER_DIES);
    if let Ok(mut workers) = workers.lock() {
        // Dropping its handle kills the process.
        workers.processes[0].pop();
    }
    until(LEADER_DIES);
    let leader = tasks::leader(cluster, key)?;
    cluster.node("kill", leader)?;
    until(LEADER_RETURNS);
    cluster.node("restart", leader)
}

fn action(work: Work) -> Action {
    Box::new(move |systems| {
        let cluster = systems.cluster(&System::three(Fsync))?;
        tasks::install(&cluster)?;
        let workers = Workers::start(&cluster, work)?;
        let (first_key, workers) = (workers.first_key, Mutex::new(workers));
        let (done, disturbed) = std::thread::scope(|scope| {
            let mut disturber = None;
            let deaths = || disturb(&cluster, &workers, first_key, work.duration);
            let begin = || disturber = Some(scope.spawn(deaths));
            let done = tasks::run(&cluster, first_key, work, begin);
            (done, disturber.and_then(|thread| thread.join().ok()))
        });
        let done = done?;
        disturbed.transpose()?;
        anyhow::ensure!(
            done.again > 0,
            "a worker died, and no task was started again"
        );
        let end = done.finished_s.last().copied().unwrap_or_default();
        let mut counts = vec![0_u64; (end / STEP_S) as usize + 1];
        for at in &done.finished_s {
            counts[(at / STEP_S) as usize] += 1;
        }
        let rows = counts.iter().enumerate().map(|(at, count)| Row {
            x: at as f64 * STEP_S,
            count: *count,
            errors: if at == 0 { done.error_count } else { 0 },
            value: *count as f64 / STEP_S,
            ..Row::default()
        });
        Ok(Outcome {
            rows: rows.collect(),
            version: format!(
                "{} submitted, {} started more than once",
                done.submitted, done.again
            ),
            latency: Some(done.latency),
            errors: done.errors,
        })
    })
}

pub fn experiment(scale: Scale) -> Experiment {
    let work = Work {
        keys: 2,
        workers_per_key: 2,
        rate: RATE,
        duration: length(scale),
        command: COMMAND,
    };
    let seconds = work.duration.as_secs_f64();
    let mut chart = Chart::new(Metric::Value);
    chart.each_repeat = true;
    chart.events = vec![
        (seconds * WORKER_DIES, "worker dies".into()),
        (seconds * LEADER_DIES, "a leader dies".into()),
        (seconds * LEADER_RETURNS, "it returns".into()),
    ];
    Experiment {
        name: "sched-deaths",
        title: "Real tasks while a worker and a leader die",
        claim: "Nothing: the papers' experiments neither run tasks nor have replicas.",
        papers: "Not measured.",
        ours: format!(
            "{RATE} tasks/s, each a process (`{COMMAND}`), are submitted for {seconds} s to three \
             replicated nodes. Four `dbos worker` processes with 8 slots serve two keys. One \
             worker is killed, and later the node that leads its partition. The run fails unless \
             every submitted task finishes and at least one was restarted."
        ),
        differ: "There is no peer. A dead worker's tasks run again once another worker of its key \
                 has not seen it for 5 s.",
        unit: "tasks finished/s",
        x: Axis {
            label: "seconds",
            kind: AxisKind::Linear,
        },
        charts: vec![chart],
        points: vec![Point::new(SERIES, 0.0, action(work)).lasting(length(scale))],
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let done = results.records.iter().filter(|r| r.status == Status::Ok);
    let (runs, all) = (done.clone().count(), results.attempts());
    let tasks: u64 = done.flat_map(|r| &r.rows).map(|row| row.count).sum();
    let measured = (all > 0).then(|| {
        let tasks = number(tasks as f64);
        format!("{runs} of {all} runs finished every task ({tasks} in total)")
    });
    vec![Finding::new(
        "Tasks finished while a worker and a leader are killed",
        NO_FIGURE,
        measured,
    )]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn a_run_that_lost_tasks_counts_though_it_was_done_again() {
        let run = || record(SERIES, 0.0, 1, 5.0, 1);
        let mut all = results(vec![run()]);
        assert!(conclude(&all)[0].measured.starts_with("1 of 1 runs "));
        all.before = vec![run()];
        let found = &conclude(&all)[0];
        assert!(found.measured.starts_with("1 of 2 runs "));
    }
}
