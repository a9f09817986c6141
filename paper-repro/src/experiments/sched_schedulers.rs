//! Throughput against the number of schedulers, closed loop, beside what is used instead.

use bench::Kind;
use bench::sched::Policy;

use super::{
    Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point, fifo, number, papers, show,
};
use crate::action::Load;
use crate::record::{Metric, Results, Spread};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const CONNECTIONS: u32 = 4;
/// More connections than this cost PostgreSQL throughput, and so do more calls on few of them.
const POSTGRES_CONNECTIONS_MAX: u32 = 64;
const POSTGRES_PIPELINED_MAX: u32 = 240;
const PIPELINED: &str = "PostgreSQL, 4 connections";
/// Between the two, from so many calls in flight on: below, each connection has a few at most.
const POSTGRES_CONNECTIONS: u32 = 16;
const POSTGRES_SHARED_MIN: u32 = 64;
const SHARED: &str = "PostgreSQL, 16 connections";
/// Jobs are submitted by processes that each take a core.
const SLURM_MAX: u32 = 4;
/// How long the papers' tasks keep a core busy.
const TASK_S: f64 = 0.1;

/// From so many calls in flight on a system may be at its best: those runs are longer, and only they are compared.
fn compared_from(system: &System) -> f64 {
    match system {
        System::Postgres => 10.0,
        System::Peer("slurm") => f64::from(SLURM_MAX),
        _ => 240.0,
    }
}

fn points(scale: Scale, schedulers: &[u32]) -> Vec<Point> {
    let mut points: Vec<Point> = Vec::new();
    for n in schedulers {
        let alone = (*n).min(POSTGRES_CONNECTIONS_MAX);
        let pipelined = (*n).min(POSTGRES_PIPELINED_MAX);
        let (etcd, slurm) = (System::Peer("etcd"), System::Peer("slurm"));
        // Connections, and calls in flight on all of them.
        let clusters = [
            System::one(Fsync),
            System::one(Memory),
            System::three(Fsync),
        ]
        .map(|system| (system.name(), system, CONNECTIONS, *n));
        let others = [
            (System::Postgres.name(), System::Postgres, alone, alone),
            (PIPELINED.into(), System::Postgres, CONNECTIONS, pipelined),
            (etcd.name(), etcd, 1, *n),
            (slurm.name(), slurm, 1, (*n).min(SLURM_MAX)),
        ];
        let shared = (*n >= POSTGRES_SHARED_MIN).then(|| {
            let name = SHARED.to_string();
            (name, System::Postgres, POSTGRES_CONNECTIONS, *n)
        });
        let all = clusters.into_iter().chain(others).chain(shared);
        for (name, system, connections, in_flight) in all {
            let x = f64::from(in_flight);
            if points.iter().any(|p| p.series == name && p.x == x) {
                continue;
            }
            let duration = match x >= compared_from(&system) && system != System::one(Memory) {
                true => scale.duration_compared(),
                false => scale.duration(),
            };
            let load = Load {
                system,
                kind: Kind::Sched(fifo::spec(scale, Policy::Fifo)),
                connections,
                in_flight,
                rate: None,
                duration,
            };
            points.push(Point::load(name, x, load));
        }
    }
    points
}

pub fn experiment(scale: Scale) -> Experiment {
    let schedulers = scale.pick(
        &[1, 240],
        &[1, 16, 64, 240, 1024],
        &[1, 10, 20, 40, 80, 120, 160, 200, 240, 1024],
    );
    let points = points(scale, &schedulers);
    Experiment {
        name: "sched-schedulers",
        title: "FIFO throughput against the number of schedulers",
        claim: "750,000 tasks/s (PVLDB, Figure 5), and 1,000,000 after tuning (CIDR). A Spark \
                cluster launches about 1,000 tasks/s.",
        papers: "N = 1, 10, 20, 40, 80, 120, 160, 200, 240 schedulers, 40 partitions, 8,000 workers, FIFO, 15 s each.",
        ours: format!(
            "Closed loop with N = {schedulers:?} calls in flight, one commit and one reply per \
             call; {}, {} partitions. PostgreSQL runs in three ways, and the best counts: one \
             connection per call, up to {POSTGRES_CONNECTIONS_MAX}; up to \
             {POSTGRES_PIPELINED_MAX} calls on {CONNECTIONS} connections, like the clusters; \
             {POSTGRES_SHARED_MIN} or more calls on {POSTGRES_CONNECTIONS} connections. etcd does \
             one put per task over gRPC. Slurm gets at most {SLURM_MAX} sbatch processes at once. \
             Only runs with enough calls to saturate a system are compared, and they last {} s.",
            fifo::told(scale),
            scale.partitions(),
            scale.duration_compared().as_secs_f64()
        ),
        differ: "Clients and servers share the cores, and commits are durable. There are fewer \
                 partitions, except at full scale (see sched-partitions). The sweep goes beyond \
                 the papers' 240 schedulers, so that each system is compared at its best. The \
                 papers name their peers but do not measure them.",
        unit: "tasks/s",
        x: Axis {
            label: "schedulers (calls in flight)",
            kind: AxisKind::Log,
        },
        charts: vec![
            Chart::log(Metric::Value)
                .with(papers::level(
                    "papers: 750K/s, volatile, 80 cores",
                    papers::FIFO_PER_S,
                ))
                .with(papers::level(
                    "papers, tuned: 1M/s",
                    papers::FIFO_TUNED_PER_S,
                )),
            Chart::log(Metric::P50).with(papers::level("papers: 200 µs", papers::FIFO_P50_US)),
            Chart::log(Metric::P99),
        ],
        points,
        conclude,
    }
}

/// The largest median of a series of this system among the longer runs, and where it is.
fn best_of(results: &Results, series: &str, system: &System) -> Option<(f64, Spread)> {
    let all = results.spreads(series, Metric::Value).into_iter();
    let compared = all.filter(|(x, _)| *x >= compared_from(system));
    compared.max_by(|a, b| a.1.median.total_cmp(&b.1.median))
}

fn conclude(results: &Results) -> Vec<Finding> {
    let best_at = |system: &System| best_of(results, &system.name(), system);
    let best = |system: System| best_at(&system).map(|(_, rate)| rate);
    let at = |system: System| best_at(&system).map(|(x, _)| x);
    let (one, three) = (System::one(Fsync).name(), System::three(Fsync).name());
    let alone = System::Postgres.name();
    let postgres = [alone.as_str(), PIPELINED, SHARED].into_iter();
    let postgres = postgres.filter_map(|series| best_of(results, series, &System::Postgres));
    let postgres = postgres.map(|(_, rate)| rate);
    let postgres = postgres.max_by(|a, b| a.median.total_cmp(&b.median));
    let unloaded = results.at(&System::one(Memory).name(), 1.0, Metric::P50);
    let busy_cores = best(System::one(Fsync)).map(|rate| {
        let cores = number(rate.median * TASK_S);
        format!(
            "{cores} cores ({} {} × {TASK_S} s)",
            show(rate),
            results.unit
        )
    });
    vec![
        Finding::ratio(
            results.unit,
            "FIFO scheduling, one node, fsync, vs PostgreSQL at its best",
            "750,000 tasks/s on 80 cores",
            (best(System::one(Fsync)), postgres),
        )
        .headline("Scheduling, one durable node, vs PostgreSQL")
        .of(&one, at(System::one(Fsync))),
        Finding::ratio(
            results.unit,
            "FIFO scheduling, three replicated nodes, fsync, vs unreplicated PostgreSQL",
            NO_FIGURE,
            (best(System::three(Fsync)), postgres),
        )
        .headline("Scheduling, three durable replicas, vs one PostgreSQL")
        .of(&three, at(System::three(Fsync))),
        Finding::ratio(
            results.unit,
            "FIFO scheduling, three replicated nodes, fsync, vs puts on a three-node etcd",
            NO_FIGURE,
            (best(System::three(Fsync)), best(System::Peer("etcd"))),
        ),
        Finding::ratio(
            results.unit,
            "FIFO scheduling, one node, fsync, pipelined, vs Slurm with 4 sbatch processes",
            NO_FIGURE,
            (best(System::one(Fsync)), best(System::Peer("slurm"))),
        ),
        Finding::new(
            "Cores that one node can keep busy with tasks of 100 ms",
            "200,000 with two servers",
            busy_cores,
        ),
        Finding::new(
            "Median scheduling latency, calls back to back, node polling, memory",
            "about 200 µs",
            unloaded.map(|p50| format!("{} µs", show(p50))),
        )
        .of(&System::one(Memory).name(), Some(1.0)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn postgres_is_compared_at_its_best() {
        let all = ["PostgreSQL", PIPELINED, SHARED];
        for best in all {
            let rate = |series: &str| if series == best { 10_000.0 } else { 5000.0 };
            let ours = record(&System::one(Fsync).name(), 1024.0, 1, 60_000.0, 100);
            let theirs = all.map(|series| record(series, 64.0, 1, rate(series), 100));
            let records = theirs.into_iter().chain([ours]).collect();
            let found = &conclude(&results(records))[0];
            assert!(found.measured.starts_with("6.00 ×"), "{best}");
        }
        let points = experiment(Scale::Default).points;
        let shared = points.iter().filter(|point| point.series == SHARED);
        let loads = shared.filter_map(|point| point.load.as_ref());
        let loads: Vec<_> = loads.map(|l| (l.in_flight, l.duration)).collect();
        let long = Scale::Default.duration_compared();
        assert_eq!(loads, [64, 240, 1024].map(|calls| (calls, long)));
    }
}
