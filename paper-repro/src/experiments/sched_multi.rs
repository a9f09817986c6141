//! What tasks that are placed over several partitions cost: P2 section 4.10.

use bench::Kind;
use bench::sched::{Policy, Spec};

use super::shares::{self, NONE};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Published, papers, show};
use crate::action::Load;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const CONNECTIONS: u32 = 4;
/// PostgreSQL does best with few calls on each connection.
const POSTGRES_CONNECTIONS: u32 = 16;

pub fn experiment(scale: Scale) -> Experiment {
    let swept = shares::swept(scale, &[NONE, 0.001, 0.1, 1.0]);
    let (spec, in_flight) = match scale {
        Scale::Smoke | Scale::Default => (Spec::new(Policy::TwoKeys), 64),
        Scale::Full => {
            let spec = Spec {
                keys: 40,
                workers_per_key: 1,
                ..Spec::new(Policy::TwoKeys)
            };
            (spec, 100)
        }
    };
    let systems = [
        System::one(Fsync),
        System::one(Memory),
        System::three(Fsync),
        System::Postgres,
    ];
    let mut points = Vec::new();
    for share in &swept {
        for system in &systems {
            let load = |multi_partition| Load {
                system: system.clone(),
                kind: Kind::Sched(Spec {
                    multi_partition,
                    ..spec
                }),
                connections: match system {
                    System::Postgres => POSTGRES_CONNECTIONS,
                    _ => CONNECTIONS,
                },
                in_flight,
                rate: None,
                duration: scale.duration(),
            };
            points.push(shares::point(system.name(), *share, load));
        }
    }
    Experiment {
        name: "sched-multi",
        title: "Throughput against the share of tasks placed over two partitions",
        claim: "Multi-partition transactions are expensive: a share of 0.1 % halves throughput \
                (CIDR).",
        papers: "P = 40, W = 40, N = 100, T = 40; share 0, 0.0001, 0.001, 0.01, 0.1, 0.2, 0.5, 0.8, 1.",
        ours: format!(
            "A share of the calls ({}) takes a worker from one key and stores the task under \
             another, in one transaction; {} partitions, {in_flight} calls in flight, {} workers. \
             The two keys are always in different partitions.",
            shares::told(&swept),
            scale.partitions(),
            spec.keys * spec.workers_per_key
        ),
        differ: "VoltDB stops all partitions for such a transaction. Here two-phase commit locks \
                 only the rows it touches. PostgreSQL has no partitions, so these are ordinary \
                 transactions for it.",
        unit: "tasks/s",
        x: Axis {
            label: "share over two keys",
            kind: AxisKind::Log,
        },
        charts: vec![
            Chart::log(Metric::Value).with(halved()),
            Chart::log(Metric::P99),
        ],
        points,
        conclude,
    }
}

fn halved() -> Published {
    let (label, at) = ("papers: half of the rate without any", papers::HALVED_AT);
    papers::times_at(label, System::one(Fsync).name(), [NONE, at], 0.5)
}

fn conclude(results: &Results) -> Vec<Finding> {
    let one = System::one(Fsync).name();
    let at = |x| results.at(&one, x, Metric::Value);
    let left = |x: f64| {
        at(NONE).zip(at(x)).map(|(none, some)| {
            let left = some.median / none.median;
            let (some, none) = (show(some), show(none));
            format!("{:.0} % ({some} of {none} {})", left * 100.0, results.unit)
        })
    };
    vec![
        Finding::new(
            "Scheduling rate left when 0.1 % of calls span two partitions, one node, fsync",
            "50 %",
            left(papers::HALVED_AT),
        )
        .of(&one, Some(papers::HALVED_AT)),
        Finding::new(
            "Scheduling rate left when all calls span two partitions, one node, fsync",
            NO_FIGURE,
            left(1.0),
        ),
    ]
}
