//! The scheduler's sweeps, from the CIDR 2022 paper and from the papers' artifact.

use bench::Kind;
use bench::sched::{Policy, Spec};

use super::runs::{self, MEMORY, ONE, POSTGRES, THREE};
use super::{FURTHER, Figure, Plan, chart};
use crate::action::Load;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const ETCD: &str = "etcd, one put per task";
const SLURM: &str = "Slurm";
const LEAST_LOADED: [&str; 2] = ["DBOS, least-loaded", "PostgreSQL, least-loaded"];
/// Calls that may be outstanding in the open loop before later ones wait.
const OUTSTANDING_MAX: u32 = 1024;
/// Shares of the calls that span two partitions. A share's index is its x.
const SHARES: [(&str, f64); 4] = [("0", 0.0), ("0.1 %", 0.001), ("10 %", 0.1), ("100 %", 1.0)];

pub const OFFERED_LOAD: Figure = Figure {
    name: "sched-load",
    title: "Scheduling latency against offered load",
    claim: "1,000,000 tasks/s with a sub-millisecond tail, and 2,000,000 with a sub-millisecond \
            median (CIDR).",
    papers: "VoltDB on two hosts of 40 cores, without replicas or a log; an open loop.",
    differ: "Commits are durable unless the series says otherwise. Latency counts from a call's \
             scheduled start.",
    profiled: Some((ONE, 1000.0)),
    plan: plan_offered_load,
    view: |data| chart::swept(data, "offered tasks/s", &[]),
    ..FURTHER
};

pub const SCHEDULERS: Figure = Figure {
    name: "sched-schedulers",
    title: "Scheduling against the number of schedulers",
    claim: "1,000,000 tasks/s, where a Spark cluster launches about 1,000 (CIDR).",
    papers: "1 to 240 schedulers, 40 partitions, 8,000 workers.",
    differ: "Commits are durable. The papers name their peers but do not measure them.",
    profiled: Some((ONE, 240.0)),
    plan: plan_schedulers,
    view: |data| {
        let pairs = [[ONE, POSTGRES], [THREE, ETCD], [ONE, SLURM]];
        chart::swept(data, "schedulers", &pairs)
    },
    ..FURTHER
};

pub const PARTITIONS: Figure = Figure {
    name: "sched-partitions",
    title: "Scheduling against the number of partitions",
    claim: "Throughput grows nearly linearly with the number of partitions (CIDR).",
    papers: "1 to 240 partitions with a core each; 100 schedulers.",
    differ: "A partition here is a Raft group. More partitions than cores add no CPU time.",
    plan: plan_partitions,
    view: |data| chart::swept(data, "partitions", &[]),
    ..FURTHER
};

pub const TWO_PARTITIONS: Figure = Figure {
    name: "sched-multi",
    title: "Scheduling across two partitions",
    claim: "A share of 0.1 % of such calls halves the throughput (CIDR).",
    papers: "40 partitions, 100 schedulers, and shares from 0 to 1.",
    differ: "VoltDB stops all partitions for such a call. Two-phase commit locks only its rows.",
    plan: plan_two_partitions,
    view: |data| chart::cases(data, &[[ONE, POSTGRES]]),
    ..FURTHER
};

pub const WORKERS: Figure = Figure {
    name: "sched-table",
    title: "Scheduling against the number of workers",
    papers: "1 to 100,000 workers with a constant total capacity. No result is published.",
    plan: plan_workers,
    view: |data| chart::swept(data, "workers of the key", &[[ONE, POSTGRES], LEAST_LOADED]),
    ..FURTHER
};

pub const SCAN: Figure = Figure {
    name: "sched-scan",
    title: "A scheduling query against the number of tasks that it reads",
    papers: "16 workers and 1 to 100,000 tasks in one partition. No result is published.",
    unit: "queries/s",
    plan: plan_scan,
    view: |data| chart::swept(data, "tasks read", &[[ONE, POSTGRES]]),
    ..FURTHER
};

fn load(scale: Scale, system: System, spec: Spec, in_flight: u32) -> Load {
    let connections = match system {
        System::Postgres => in_flight.min(16),
        System::Peer(_) => 1,
        _ => runs::CONNECTIONS,
    };
    Load {
        connections,
        ..runs::load(
            system,
            Kind::Sched(spec),
            in_flight,
            runs::duration(scale, 2000),
        )
    }
}

/// Each system, with the highest rate that the open loop offers it.
fn systems() -> [(&'static str, System, u32); 5] {
    [
        (ONE, System::one(Fsync), u32::MAX),
        (MEMORY, System::one(Memory), u32::MAX),
        (THREE, System::three(Fsync), 40_000),
        (POSTGRES, System::Postgres, 20_000),
        (ETCD, System::Peer("etcd"), 5000),
    ]
}

fn plan_offered_load(scale: Scale) -> Plan {
    let rates = [1000, 5000, 10_000, 20_000, 40_000, 80_000];
    let mut points = Vec::new();
    for rate in scale.pick(&rates[..1], &rates, &rates) {
        for (series, system, rate_max) in systems() {
            let mut load = load(scale, system, Spec::new(Policy::Fifo), OUTSTANDING_MAX);
            load.rate = Some(rate.into());
            if rate <= rate_max {
                points.push(runs::scheduling(series, rate.into(), load, 500));
            }
        }
    }
    let ours = "FIFO in an open loop. A system skips the rates far above its capacity.";
    Plan::new(ours, points, 15)
}

fn plan_schedulers(scale: Scale) -> Plan {
    let counts = [1, 4, 16, 64, 240, 1024];
    let mut points = Vec::new();
    for count in scale.pick(&[4, 240], &counts, &counts) {
        let sides = systems().map(|(series, system, _)| (series, system));
        let slurm = (count <= 4).then_some((SLURM, System::Peer("slurm")));
        for (series, system) in sides.into_iter().chain(slurm) {
            let load = load(scale, system, Spec::new(Policy::Fifo), count);
            points.push(runs::scheduling(series, count.into(), load, 500));
        }
    }
    let ours = "FIFO, with one call in flight for each scheduler. PostgreSQL gets up to 16 \
                connections, and Slurm up to four sbatch processes. Slurm only accepts the jobs: it \
                neither places nor runs them. etcd has three members.";
    Plan::new(ours, points, 20)
}

fn plan_partitions(scale: Scale) -> Plan {
    let counts = [1, 4, 16, 64, 240];
    let point = |count: u32| {
        let system = System::Cluster {
            nodes: 1,
            partitions: Some(count),
            replicas: 1,
            durability: Memory,
        };
        let mut spec = Spec::new(Policy::Fifo);
        spec.keys = spec.keys.max(count as i32);
        let mut load = load(scale, system, spec, 100);
        load.connections = load.connections.max(count);
        runs::scheduling(MEMORY, count.into(), load, 500)
    };
    let points = scale.pick(&counts[..2], &counts, &counts).into_iter();
    let ours = "FIFO on one node, with 100 calls in flight and at least one key per partition.";
    Plan::new(ours, points.map(point).collect(), 20)
}

/// The same load on one durable node and on PostgreSQL.
fn both(scale: Scale, series: [&str; 2], x: f64, spec: Spec, in_flight: u32) -> [Point; 2] {
    let sides = [
        (series[0], System::one(Fsync)),
        (series[1], System::Postgres),
    ];
    sides.map(|(series, system)| runs::point(series, x, load(scale, system, spec, in_flight), 1500))
}

fn plan_two_partitions(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, (label, multi_partition)) in (0..).map(f64::from).zip(SHARES) {
        let spec = Spec {
            multi_partition,
            ..Spec::new(Policy::TwoKeys)
        };
        points.extend(both(scale, [ONE, POSTGRES], x, spec, 64).map(|p| p.labelled(label)));
    }
    let ours = "A share of the calls takes a worker from one partition and stores the task in \
                another. 64 calls are in flight.";
    Plan::new(ours, points, 5)
}

fn table_sizes(scale: Scale) -> Vec<i32> {
    scale.pick(
        &[1, 100],
        &[1, 1000, 100_000],
        &[1, 10, 100, 1000, 10_000, 100_000],
    )
}

fn plan_workers(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for workers in table_sizes(scale) {
        for (series, policy) in [
            ([ONE, POSTGRES], Policy::Fifo),
            (LEAST_LOADED, Policy::LeastLoaded),
        ] {
            let spec = Spec {
                keys: 1,
                workers_per_key: workers,
                slots: 2_000_000 / workers,
                ..Spec::new(policy)
            };
            points.extend(both(scale, series, workers.into(), spec, 8));
        }
    }
    let ours = "One key with a total capacity of 2,000,000, and 8 calls in flight. The policy is \
                FIFO unless the series names another.";
    Plan::new(ours, points, 5)
}

fn plan_scan(scale: Scale) -> Plan {
    let points = table_sizes(scale).into_iter().flat_map(|tasks| {
        let spec = Spec {
            keys: 1,
            workers_per_key: 16,
            tasks,
            ..Spec::new(Policy::Scan)
        };
        both(scale, [ONE, POSTGRES], tasks.into(), spec, 8)
    });
    let ours = "The query counts the tasks of one key by worker. 8 calls are in flight.";
    Plan::new(ours, points.collect(), 5)
}
