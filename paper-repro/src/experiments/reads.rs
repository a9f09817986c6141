//! Rows read by their key: no log write, whoever has the replicas.

use bench::Kind;

use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point};
use crate::action::Load;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const ACCOUNTS: u32 = 10_000;
/// More cost PostgreSQL throughput.
const CONNECTIONS: u32 = 4;
/// Where the rates are compared.
const COMPARED: u32 = 64;

pub fn experiment(scale: Scale) -> Experiment {
    let mut points = Vec::new();
    for in_flight in [1, COMPARED] {
        for system in [System::one(Fsync), System::three(Fsync), System::Postgres] {
            let load = Load {
                connections: CONNECTIONS.min(in_flight),
                system: system.clone(),
                kind: Kind::Read { accounts: ACCOUNTS },
                in_flight,
                rate: None,
                duration: scale.duration(),
            };
            points.push(Point::load(system.name(), in_flight.into(), load));
        }
    }
    Experiment {
        name: "reads",
        title: "Rows read by their key",
        claim: "Nothing: the papers measure reads only as part of procedures.",
        papers: "Not measured.",
        ours: format!(
            "Each SELECT reads one of {ACCOUNTS} accounts by its key, at the leader of its \
             partition. Keys are uniformly distributed."
        ),
        differ: "The papers have no such experiment.",
        unit: "reads/s",
        x: Axis {
            label: "in flight",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value), Chart::log(Metric::P50)],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let at = |system: System| results.at(&system.name(), COMPARED.into(), Metric::Value);
    vec![
        Finding::ratio(
            results.unit,
            "Point reads, one node, vs PostgreSQL",
            NO_FIGURE,
            (at(System::one(Fsync)), at(System::Postgres)),
        )
        .headline("Point reads, vs PostgreSQL")
        .of(&System::one(Fsync).name(), Some(COMPARED.into())),
    ]
}
