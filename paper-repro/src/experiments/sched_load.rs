//! Scheduling latency against offered load, open loop: P1 section 4.2, P2 section 4.1.

use std::sync::OnceLock;

use bench::Kind;
use bench::sched::Policy;

use super::{
    Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point, fifo, list, papers, show,
};
use crate::action::{Action, Load};
use crate::quiet::Quiet;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

/// Operations that may be outstanding before later ones wait.
const OUTSTANDING_MAX: u32 = 1024;
const CONNECTIONS: u32 = 4;
const POSTGRES_CONNECTIONS: u32 = 16;
const SUB_MS_US: f64 = 1000.0;
/// Where half load is drawn, about.
const HALF_AT: f64 = 28_000.0;

fn series(policy: &str, system: &System) -> String {
    format!("{policy}; {}", system.name())
}

/// What saturates far below is not offered more than this: calls would only queue for longer.
fn rate_max(policy: Policy, system: &System) -> f64 {
    match (system, policy) {
        (System::Postgres, _) => 18_000.0,
        (System::Peer(_), _) => 5000.0,
        // Two calls for each task.
        (_, Policy::Push | Policy::Pull) => 40_000.0,
        _ => f64::INFINITY,
    }
}

fn load(scale: Scale, policy: Policy, system: &System, rate: f64) -> Load {
    Load {
        system: system.clone(),
        kind: Kind::Sched(fifo::spec(scale, policy)),
        connections: match system {
            System::Postgres => POSTGRES_CONNECTIONS,
            // To each member of etcd.
            System::Peer(_) => 1,
            _ => CONNECTIONS,
        },
        in_flight: OUTSTANDING_MAX,
        rate: Some(rate),
        duration: scale.duration(),
    }
}

fn half_series() -> String {
    series("fifo at half load", &System::one(Fsync))
}

/// Offers half of the rate that the node has reached right before: a fixed one is another part of it on each machine.
fn half_load(scale: Scale, load: Load) -> Action {
    Box::new(move |systems| {
        let full = Load {
            rate: None,
            ..load.clone()
        };
        let (best, errors) = full.run(systems, &OnceLock::new())?;
        if scale != Scale::Smoke {
            Quiet::new().wait();
        }
        let half = Load {
            rate: Some((best.report.throughput_per_s / 2.0).max(1.0)),
            ..load.clone()
        };
        let mut outcome = half.action(HALF_AT)(systems)?;
        outcome.rows[0].errors += best.report.errors;
        outcome.errors.extend(errors);
        Ok(outcome)
    })
}

fn half_point(scale: Scale) -> Point {
    let load = Load {
        duration: scale.duration_compared(),
        ..load(scale, Policy::Fifo, &System::one(Fsync), HALF_AT)
    };
    let time = load.duration.mul_f64(2.6);
    let point = Point::new(half_series(), HALF_AT, half_load(scale, load.clone()));
    Point {
        // A profile is taken at about half load.
        load: Some(load),
        ..point.labelled("half").lasting(time)
    }
}

fn points(scale: Scale, rates: &[f64]) -> Vec<Point> {
    let policies = Policy::ALL.iter().take(5);
    let mut all: Vec<(&str, Policy, System)> = policies
        .map(|(name, policy)| (*name, *policy, System::one(Fsync)))
        .collect();
    for system in [System::one(Memory), System::three(Fsync), System::Postgres] {
        all.push(("fifo", Policy::Fifo, system));
    }
    all.push(("puts", Policy::Fifo, System::Peer("etcd")));
    let mut points = vec![half_point(scale)];
    for rate in rates {
        for (name, policy, system) in &all {
            if *rate <= rate_max(*policy, system) {
                let load = load(scale, *policy, system, *rate);
                points.push(Point::load(series(name, system), *rate, load));
            }
        }
    }
    points
}

pub fn experiment(scale: Scale) -> Experiment {
    let rates = scale.pick(
        &[500.0, 2000.0],
        &[1000.0, 5000.0, 18_000.0, 40_000.0, 80_000.0],
        &[
            500.0, 1000.0, 2000.0, 5000.0, 10_000.0, 14_000.0, 18_000.0, 25_000.0, 40_000.0,
            60_000.0, 80_000.0,
        ],
    );
    Experiment {
        name: "sched-load",
        title: "Scheduling latency against offered load",
        claim: "FIFO schedules 750,000 tasks/s with a sub-millisecond tail, and the median is \
                about 200 µs at 1,000,000 tasks/s (PVLDB, Figure 5). After tuning it reaches \
                1,000,000/s with a sub-millisecond tail and 2,000,000/s with a sub-millisecond \
                median (CIDR).",
        papers: "VoltDB on 2 servers with 40 cores each, 40 partitions, no replicas, no log; scheduling only. Open loop.",
        ours: format!(
            "Open loop at {} tasks/s; {}, {} partitions. Five policies run on one node with \
             fsync. FIFO also runs in memory, on three replicated nodes and on PostgreSQL 15 \
             (synchronous_commit on). A three-node etcd does one put per task. PostgreSQL, etcd, \
             push and pull skip the rates far above their capacity. Half load is half of the rate \
             that the node reached in the preceding run, with {OUTSTANDING_MAX} calls in flight; \
             both runs last {} s.",
            list(&rates),
            fifo::told(scale),
            scale.partitions(),
            scale.duration_compared().as_secs_f64()
        ),
        differ: "The nodes and the load generator share one machine, while the papers' servers \
                 alone have 80 cores. There are fewer partitions, except at full scale (see \
                 sched-partitions). Commits are durable. Latency counts from a call's scheduled \
                 start.",
        unit: "tasks/s",
        x: Axis {
            label: "offered tasks/s (half: half of the node's measured peak)",
            kind: AxisKind::Log,
        },
        charts: vec![
            Chart::log(Metric::P50).with(papers::level(
                "papers: 200 µs at 1M/s offered",
                papers::FIFO_P50_US,
            )),
            Chart::log(Metric::P99)
                .with(papers::level("papers: below 1 ms up to 750K/s", SUB_MS_US)),
            Chart::log(Metric::Value),
        ],
        points: points(scale, &rates),
        conclude,
    }
}

/// The highest offered load at which the median run's p99 is below a millisecond and nothing piles up.
fn sub_ms(results: &Results, system: &System) -> Option<f64> {
    let series = series("fifo", system);
    let tails = results.spreads(&series, Metric::P99);
    let below = tails.iter().filter(|(_, p99)| p99.median < SUB_MS_US);
    below
        .map(|(x, _)| *x)
        .fold(None, |best, x| Some(best.map_or(x, |b: f64| b.max(x))))
}

fn conclude(results: &Results) -> Vec<Finding> {
    let memory = System::one(Memory);
    let medians = results.spreads(&series("fifo", &memory), Metric::P50);
    let lowest = medians.first();
    let sub_ms = lowest.map(|_| match sub_ms(results, &memory) {
        Some(rate) => format!("{rate:.0} tasks/s"),
        None => "none of the offered loads".into(),
    });
    let p50 = lowest.map(|(rate, p50)| format!("{} µs at {rate:.0} tasks/s", show(*p50)));
    let at_half = |metric| results.at(&half_series(), HALF_AT, metric);
    let half = at_half(Metric::P99OfDisk).zip(at_half(Metric::P99));
    let half = half
        .zip(at_half(Metric::Value))
        .map(|((times, p99), rate)| {
            let [times, p99, rate] = [times, p99, rate].map(show);
            format!("{p99} µs at {rate} tasks/s; {times} × the disk's fdatasync p99")
        });
    vec![
        Finding::new(
            "Highest offered load with a sub-millisecond p99, one node, memory",
            "750,000 tasks/s on 80 cores",
            sub_ms,
        ),
        Finding::new(
            "Median scheduling latency, node asleep between calls, memory",
            "about 200 µs",
            p50,
        )
        .of(&series("fifo", &memory), lowest.map(|(x, _)| *x)),
        Finding::new(
            "p99 scheduling latency at half load, one node, fsync",
            NO_FIGURE,
            half,
        )
        .of(&half_series(), Some(HALF_AT)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn what_takes_one_call_is_driven_to_saturation() {
        let points = experiment(Scale::Default).points;
        let most = |policy: &str| {
            let name = series(policy, &System::one(Fsync));
            let own = points.iter().filter(|point| point.series == name);
            own.map(|point| point.x).fold(0.0, f64::max)
        };
        let policies = ["fifo", "least-loaded", "locality", "push", "pull"];
        let rates = policies.map(most);
        assert_eq!(rates, [80_000.0, 80_000.0, 80_000.0, 40_000.0, 40_000.0]);
    }

    #[test]
    fn the_tail_is_reported_at_half_load_only() {
        let reported = |series: String, p99| {
            let mut run = record(&series, HALF_AT, 1, 30_000.0, 100);
            run.rows[0].fdatasync_p99 = Some((100, 200));
            run.rows[0].latency = Some(bench::Latency {
                p50: 1,
                p95: 1,
                p99,
                p999: p99,
                max: p99,
            });
            conclude(&results(vec![run])).remove(2).measured
        };
        let half = reported(half_series(), 800);
        assert!(half.starts_with("800 [800–800] µs at 30,000 "), "{half}");
        assert!(half.contains("; 4 [4–4] × the disk's"), "{half}");
        let other = reported(series("fifo", &System::one(Fsync)), 800);
        assert_eq!(other, "not measured");
    }
}
