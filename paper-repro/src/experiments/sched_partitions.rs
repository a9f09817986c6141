//! Throughput against the number of partitions: P2 section 4.1.

use bench::Kind;
use bench::sched::{Policy, Spec};

use super::{Axis, AxisKind, Chart, Experiment, Finding, Point, fifo, show};
use crate::action::Load;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::{self, Fsync, Memory};
use crate::systems::System;

const CONNECTIONS: u32 = 4;

fn series(durability: Durability) -> String {
    format!("1 node, {}", durability.name())
}

/// A cluster for each number of partitions: at default scale one of each.
fn durabilities(scale: Scale) -> Vec<Durability> {
    scale.pick(&[Fsync, Memory], &[Memory], &[Fsync, Memory])
}

/// Keys one after another are in partitions one after another: at least one for each.
fn spec(scale: Scale, partitions: u32) -> Spec {
    let spec = fifo::spec(scale, Policy::Fifo);
    Spec {
        keys: spec.keys.max(partitions as i32),
        ..spec
    }
}

pub fn experiment(scale: Scale) -> Experiment {
    let partitions = scale.pick(
        &[1, 4],
        &[1, 4, 16, 64, 240],
        &[1, 2, 4, 8, 10, 20, 40, 80, 120, 160, 200, 240],
    );
    let in_flight = match scale {
        Scale::Smoke | Scale::Default => 64,
        Scale::Full => 100,
    };
    let mut points = Vec::new();
    for count in &partitions {
        for durability in durabilities(scale) {
            let load = Load {
                system: System::Cluster {
                    nodes: 1,
                    partitions: Some(*count),
                    replicas: 1,
                    durability,
                },
                kind: Kind::Sched(spec(scale, *count)),
                connections: CONNECTIONS.max(*count),
                in_flight,
                rate: None,
                duration: scale.duration(),
            };
            points.push(Point::load(series(durability), f64::from(*count), load));
        }
    }
    Experiment {
        name: "sched-partitions",
        title: "FIFO throughput against the number of partitions",
        claim: "Throughput grows nearly linearly with the number of partitions (CIDR).",
        papers: "P = 1, 10, 20, 40, 80, 120, 160, 200, 240 with N = 100 schedulers and 8,000 workers, 40 cores a server.",
        ours: format!(
            "P = {partitions:?} on one node, FIFO, {in_flight} calls in flight; {}, and at least \
             one key per partition.",
            fifo::told(scale)
        ),
        differ: "A partition here is a Raft group, not a core. More partitions than cores add no \
                 CPU time. Checking the papers' result needs a machine with as many cores as \
                 theirs.",
        unit: "tasks/s",
        x: Axis {
            label: "partitions",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::new(Metric::Value), Chart::log(Metric::P99)],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let all = results.spreads(&series(Memory), Metric::Value);
    let ends = all.first().zip(all.last());
    let measured = ends.map(|((few, a), (many, b))| {
        format!(
            "{} tasks/s with {few}, {} with {many}: {:.2} ×",
            show(*a),
            show(*b),
            b.median / a.median
        )
    });
    vec![Finding::new(
        "FIFO scheduling by number of partitions, one node, memory",
        "nearly linear on 40 cores per server",
        measured,
    )]
}
