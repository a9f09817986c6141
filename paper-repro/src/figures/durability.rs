//! What durability and replication cost the scheduler, beside PostgreSQL and etcd.

use super::data::{Data, bars};
use super::runs::CONNECTIONS;
use super::view::{ranged, times};
use super::{BEYOND, Figure, Plan, View, rounded, runs};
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
    title: "Scheduling, against PostgreSQL and etcd",
    differ: "These are peak rates on all cores, without the bound on latency that Figure 5 has.",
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
    let one = data.paired((FSYNC, ONE), (postgres, ONE));
    let three = data.paired((FSYNC, THREE), (postgres, ONE));
    let summary = || {
        Some(format!(
            "Three replicas, the default of `dbos up`, schedule {} tasks/s. That is {} the rate of \
             PostgreSQL without replicas, and {} that of etcd. One node schedules {} tasks/s, which \
             is {} PostgreSQL's rate and {} its own rate in memory.",
            rounded(three?.ours.median),
            ranged(three?.ratio, "×"),
            ranged(data.ratio((FSYNC, THREE), (ETCD, THREE))?, "×"),
            rounded(one?.ours.median),
            ranged(one?.ratio, "×"),
            ranged(data.ratio((FSYNC, ONE), (MEMORY, ONE))?, "×"),
        ))
    };
    let headline = || {
        Some(format!(
            "At full load, three replicas durably schedule {} tasks/s: {} the rate of \
             PostgreSQL alone.",
            rounded(three?.ours.median),
            times(Some(three?.ratio))?,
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
        headline: headline(),
        panels: vec![
            panel("(a) Throughput", "tasks/s", Metric::Value),
            panel("(b) Median latency", "µs", Metric::P50),
        ],
        ..View::default()
    }
}
