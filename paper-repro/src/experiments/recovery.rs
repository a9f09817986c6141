//! Throughput while nodes die and return: no counterpart in the papers.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::{Duration, Instant};

use bench::Kind;
use bench::load::TIMELINE_STEP;
use bench::sched::{Policy, Spec};

use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point};
use crate::action::{Action, Load, Outcome};
use crate::record::{Metric, Results, Row, Status};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::{Cluster, System};

const IN_FLIGHT: u32 = 64;
const CONNECTIONS: u32 = 4;
const SERIES: &str = "3 nodes, fsync, FIFO";
/// Verb, node, and when, as a share of the run.
pub const PLAN: [(&str, u16, f64); 4] = [
    ("kill", 1, 0.2),
    ("restart", 1, 0.4),
    ("kill", 2, 0.6),
    ("restart", 2, 0.8),
];

fn length(scale: Scale) -> Duration {
    match scale {
        Scale::Smoke => Duration::from_secs(8),
        Scale::Default => Duration::from_secs(15),
        Scale::Full => Duration::from_secs(120),
    }
}

/// Waits for the start of a load. `None`: it was over before.
pub fn begin(began: &OnceLock<Instant>, over: &AtomicBool) -> Option<Instant> {
    loop {
        match began.get() {
            Some(start) => return Some(*start),
            None if over.load(Ordering::SeqCst) => return None,
            None => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

/// Does the plan's steps to the cluster when the load is on; returns what failed.
fn disturb(
    cluster: &Cluster,
    length: Duration,
    began: &OnceLock<Instant>,
    over: &AtomicBool,
) -> Vec<String> {
    let Some(start) = begin(began, over) else {
        return vec!["the load did not begin".into()];
    };
    let mut failed = Vec::new();
    for (verb, node, share) in PLAN {
        std::thread::sleep(length.mul_f64(share).saturating_sub(start.elapsed()));
        if let Err(error) = cluster.node(verb, node) {
            failed.push(format!("{error:#}"));
        }
    }
    failed
}

/// Each run has keys of its own: to delete millions of rows takes longer than to make them.
fn spec() -> Spec {
    static RUNS: AtomicI32 = AtomicI32::new(0);
    let spec = Spec::new(Policy::Fifo);
    Spec {
        first_key: spec.first_key + spec.keys * RUNS.fetch_add(1, Ordering::SeqCst),
        rows_stay: true,
        ..spec
    }
}

pub fn action(length: Duration) -> Action {
    Box::new(move |systems| {
        let system = System::three(Fsync);
        let cluster = systems.cluster(&system)?;
        let load = Load {
            system,
            kind: Kind::Sched(spec()),
            connections: CONNECTIONS,
            in_flight: IN_FLIGHT,
            rate: None,
            duration: length,
        };
        let (began, over) = (OnceLock::new(), AtomicBool::new(false));
        let (ran, disturbed) = std::thread::scope(|scope| {
            let disturber = scope.spawn(|| disturb(&cluster, length, &began, &over));
            let ran = load.run(systems, &began);
            over.store(true, Ordering::SeqCst);
            (ran, disturber.join())
        });
        let (run, errors) = ran?;
        let failed =
            disturbed.map_err(|_| anyhow::anyhow!("the fault injection thread panicked"))?;
        anyhow::ensure!(failed.is_empty(), "{}", failed.join("; "));
        let step = TIMELINE_STEP.as_secs_f64();
        let rows = run.timeline.iter().enumerate().map(|(at, count)| Row {
            x: (at as f64 * step * 10.0).round() / 10.0,
            count: *count,
            errors: if at == 0 { run.report.errors } else { 0 },
            value: *count as f64 / step,
            ..Row::default()
        });
        Ok(Outcome {
            rows: rows.collect(),
            version: run.report.target_version,
            latency: Some(run.latency),
            errors,
        })
    })
}

pub fn experiment(scale: Scale) -> Experiment {
    let length = length(scale);
    let moment = |(verb, node, share): &(&str, u16, f64)| {
        (length.as_secs_f64() * share, format!("{verb} {node}"))
    };
    let mut chart = Chart::new(Metric::Value);
    chart.each_repeat = true;
    chart.events = PLAN.iter().map(moment).collect();
    Experiment {
        name: "recovery",
        title: "Throughput while nodes die and return",
        claim: "The database implements high availability once, and all services inherit it. The \
                papers do not measure this.",
        papers: "None: no measured run had replicas.",
        ours: format!(
            "Three replicated nodes with fsync run FIFO scheduling with {IN_FLIGHT} calls in \
             flight for {} s. Node 1 and then node 2 are killed with SIGKILL and restarted. \
             Clients retry for up to 30 s. At the end, every acknowledged task must be in the \
             tables.",
            length.as_secs()
        ),
        differ: "The papers have no such experiment.",
        unit: "tasks/s",
        x: Axis {
            label: "seconds",
            kind: AxisKind::Linear,
        },
        charts: vec![chart],
        points: vec![Point::new(SERIES, 0.0, action(length)).lasting(length)],
        conclude: match scale {
            Scale::Smoke => |results| conclude(results, Scale::Smoke),
            Scale::Default => |results| conclude(results, Scale::Default),
            Scale::Full => |results| conclude(results, Scale::Full),
        },
    }
}

/// The longest time with nothing acknowledged, s.
pub fn longest_gap(rows: &[Row]) -> f64 {
    longest_below(rows, 1)
}

/// The longest time with fewer than so many in each step, s.
fn longest_below(rows: &[Row], count: u64) -> f64 {
    let step = TIMELINE_STEP.as_secs_f64();
    let gaps = rows
        .split(|row| row.count >= count)
        .map(|gap| gap.len() as f64 * step);
    gaps.fold(0.0, f64::max)
}

/// The longest time below a tenth of the run's median rate after a node was started again, until the next one is killed, s.
fn longest_return(rows: &[Row], length: Duration) -> f64 {
    // The last step is not whole.
    let rows = &rows[..rows.len().saturating_sub(1)];
    let mut counts: Vec<u64> = rows.iter().map(|row| row.count).collect();
    counts.sort_unstable();
    let tenth = counts.get(counts.len() / 2).map_or(0, |median| median / 10);
    let mut most = 0.0_f64;
    for (at, (verb, _, share)) in PLAN.iter().enumerate() {
        if *verb == "restart" {
            let next = PLAN.get(at + 1).map_or(f64::INFINITY, |next| next.2);
            let [from, to] = [*share, next].map(|share| length.as_secs_f64() * share);
            let after: Vec<Row> = rows
                .iter()
                .filter(|row| (from..to).contains(&row.x))
                .cloned()
                .collect();
            most = most.max(longest_below(&after, tenth));
        }
    }
    most
}

/// Median and most of all runs.
fn told(mut seconds: Vec<f64>) -> Option<String> {
    seconds.sort_by(f64::total_cmp);
    let (median, most) = (seconds.get(seconds.len() / 2)?, seconds.last()?);
    Some(format!("median {median:.1} s, max {most:.1} s"))
}

fn conclude(results: &Results, scale: Scale) -> Vec<Finding> {
    let ok = results.records.iter().filter(|r| r.status == Status::Ok);
    let quick = results.counting(SERIES);
    let pauses = told(quick.iter().map(|r| longest_gap(&r.rows)).collect());
    let returns = quick.iter().map(|r| longest_return(&r.rows, length(scale)));
    let returns = told(returns.collect());
    let (runs, all) = (ok.count(), results.attempts());
    let rows = results.records.iter().flat_map(|r| &r.rows);
    let errors: u64 = rows.map(|row| row.errors).sum();
    // A run whose tables lack an acknowledged task has failed.
    let lost = (all > 0).then(|| match runs == all {
        true => format!("{errors} errors, nothing lost in {runs} runs with two kills each"),
        false => format!("{} of {all} runs failed", all - runs),
    });
    vec![
        Finding::new(
            "Longest pause in acknowledgements when a node is killed",
            NO_FIGURE,
            pauses,
        ),
        Finding::new(
            "Longest time below a tenth of the median rate after a node returns",
            NO_FIGURE,
            returns,
        ),
        Finding::new(
            "Client errors and lost acknowledged tasks while nodes are killed",
            NO_FIGURE,
            lost,
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn runs_share_no_keys() {
        let (first, next) = (spec(), spec());
        assert!(next.first_key >= first.first_key + first.keys && next.rows_stay);
    }

    #[test]
    fn a_run_that_lost_tasks_counts_though_it_was_done_again() {
        let mut all = results(vec![record(SERIES, 0.0, 1, 5.0, 1)]);
        let lost = |all: &Results| conclude(all, Scale::Default).pop().unwrap().measured;
        assert!(lost(&all).starts_with("0 errors, nothing lost in 1 runs"));
        all.before = vec![record(SERIES, 0.0, 1, 5.0, 1)];
        all.before[0].status = Status::Failed("2 tasks are there, 3 were acknowledged".into());
        assert_eq!(lost(&all), "1 of 2 runs failed");
    }

    #[test]
    fn the_longest_gap_is_found() {
        let row = |count| Row {
            count,
            ..Row::default()
        };
        let rows: Vec<Row> = [3, 0, 0, 5, 0, 0, 0, 1].map(row).into();
        assert!((longest_gap(&rows) - 0.3).abs() < 1e-9);
        assert_eq!(longest_gap(&rows[..1]), 0.0);
    }

    #[test]
    fn what_a_return_costs_is_told_apart_from_a_death() {
        // Ten seconds: deaths at 2 and 6, returns at 4 and 8.
        let row = |step: u32| Row {
            x: f64::from(step) / 10.0,
            count: match step {
                20..30 => 0,
                45..48 => 9,
                _ => 100,
            },
            ..Row::default()
        };
        let rows: Vec<Row> = (0..101).map(row).collect();
        assert!((longest_return(&rows, Duration::from_secs(10)) - 0.3).abs() < 1e-9);
        assert!((longest_gap(&rows) - 1.0).abs() < 1e-9);
    }
}
