//! What durability and replication cost the scheduler, beside PostgreSQL and etcd.

use super::data::{Data, bars};
use super::runs::CONNECTIONS;
use super::view::{Topic, times};
use super::{BEYOND, Comparison, Figure, Plan, View, rounded, runs};
use crate::action::Load;
use crate::plot::Panel;
use crate::record::Metric;
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const MEMORY: &str = "DBOS, memory";
pub const FSYNC: &str = "DBOS, fsync";
/// With 16 and with 64 calls in flight. The faster one is compared.
pub const POSTGRES: [&str; 2] = ["PostgreSQL, 16 calls", "PostgreSQL, 64 calls"];
const ETCD: &str = "etcd, one put per task";
const IN_FLIGHT: u32 = 64;
const POSTGRES_CONNECTIONS: u32 = 16;
/// The x of one copy, and of three.
const ONE: f64 = 0.0;
const THREE: f64 = 1.0;

pub const FIGURE: Figure = Figure {
    name: "durability",
    title: "Durability and replication",
    differ: "The three nodes share one disk and the same cores.",
    unit: "tasks/s",
    profiled: Some((FSYNC, ONE)),
    plan,
    view,
    ..BEYOND
};

fn plan(scale: Scale) -> Plan {
    let sides = [
        (MEMORY, ONE, System::one(Memory), CONNECTIONS, IN_FLIGHT),
        (FSYNC, ONE, System::one(Fsync), CONNECTIONS, IN_FLIGHT),
        (POSTGRES[0], ONE, System::Postgres, POSTGRES_CONNECTIONS, 16),
        (
            POSTGRES[1],
            ONE,
            System::Postgres,
            POSTGRES_CONNECTIONS,
            IN_FLIGHT,
        ),
        (FSYNC, THREE, System::three(Fsync), CONNECTIONS, IN_FLIGHT),
        (ETCD, THREE, System::Peer("etcd"), 1, IN_FLIGHT),
    ];
    let point = |(series, x, system, connections, in_flight)| {
        let load = Load {
            connections,
            ..runs::load(system, runs::fifo(), in_flight, runs::duration(scale, 2000))
        };
        let label = if x == ONE { "one node" } else { "three nodes" };
        runs::alone(runs::scheduling(series, x, load, 900).labelled(label))
    };
    let ours = format!(
        "FIFO scheduling with {IN_FLIGHT} calls in flight, one commit per call. PostgreSQL \
         runs the same procedure with fsync on {POSTGRES_CONNECTIONS} connections, with one or \
         four calls on each, and the faster way counts. etcd has three members."
    );
    Plan::new(ours, sides.map(point).into(), 10)
}

fn view(data: &Data<'_>) -> View {
    let rate = |series| data.value((series, ONE)).map_or(0.0, |rate| rate.median);
    let postgres = POSTGRES[usize::from(rate(POSTGRES[1]) > rate(POSTGRES[0]))];
    let comparison = |load: &str, against: &str, x| Comparison {
        topic: Topic::Scheduling,
        load: format!("FIFO, {load}, 64 in flight"),
        against: against.into(),
        unit: "tasks/s",
        paired: data.paired((FSYNC, x), (postgres, ONE)),
    };
    let summary = || {
        Some(format!(
            "With fsync, one node runs at {} its rate in memory. Three replicas run at {} one \
             durable node, and {} etcd.",
            times(data.ratio((FSYNC, ONE), (MEMORY, ONE)))?,
            times(data.ratio((FSYNC, THREE), (FSYNC, ONE)))?,
            times(data.ratio((FSYNC, THREE), (ETCD, THREE)))?,
        ))
    };
    let panel = |title, y_label, metric| Panel {
        title,
        ..bars(
            &["one node", "three replicas"],
            y_label,
            data.all(metric, |_| 1.0),
        )
    };
    View {
        summary: summary(),
        headline: data.paired((FSYNC, ONE), (postgres, ONE)).map(|paired| {
            let [rate, ratio] = [paired.ours.median, paired.ratio.median].map(rounded);
            format!(
                "One node durably schedules {rate} tasks a second, {ratio} × PostgreSQL's rate."
            )
        }),
        panels: vec![
            panel("(a) Throughput", "tasks/s", Metric::Value),
            panel("(b) Median latency", "µs", Metric::P50),
        ],
        comparisons: vec![
            comparison("fsync", "PostgreSQL on 16 connections", ONE),
            comparison("three replicas, fsync", "unreplicated PostgreSQL", THREE),
        ],
        ..View::default()
    }
}
