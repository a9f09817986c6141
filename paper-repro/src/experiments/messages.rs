//! What the experiments on messages share.

use bench::Kind;
use bench::messages::{Shape, Spec};

use super::{Finding, Point, show};
use crate::action::Load;
use crate::record::{Metric, Results, Spread};
use crate::scale::Scale;
use crate::systems::{Durability, System};

/// Compared in every experiment on messages; the first [`BETWEEN`] also between the ends of a sweep.
pub const SYSTEMS: [System; 6] = [
    System::Cluster {
        nodes: 1,
        partitions: None,
        replicas: 1,
        durability: Durability::Memory,
    },
    System::Peer("grpc"),
    System::Peer("grpc-stream"),
    System::Peer("tcp"),
    System::Peer("redis"),
    System::Peer("nats"),
];

/// Ours and gRPC.
pub const BETWEEN: usize = 3;

/// Names of those that conclusions compare with.
pub const GRPC: &str = "gRPC";
pub const GRPC_STREAM: &str = "gRPC stream";
pub const TCP: &str = "TCP";
pub const NATS: &str = "NATS";

/// The papers' kind of run: nothing waits for a disk.
pub fn ours() -> String {
    System::one(Durability::Memory).name()
}

const CONNECTIONS: u32 = 4;

/// One message and its answer, small, between two. Experiments change what they are about.
pub const ROUND: Spec = Spec {
    shape: Shape::PingPong,
    size: 64,
    outstanding: 1,
    pairs: 1,
    receivers: 1,
};

/// A point for each system at each of `counts`, which may be sizes as well.
pub fn points(scale: Scale, counts: &[u32], spec: impl Fn(u32) -> Spec) -> Vec<Point> {
    let at = |count: &u32| {
        let (x, spec) = (f64::from(*count), spec(*count));
        let systems = SYSTEMS.iter().take(systems_at(scale, counts, count));
        systems
            .map(|system| Point::load(system.name(), x, load(scale, system.clone(), spec)))
            .collect::<Vec<_>>()
    };
    counts.iter().flat_map(at).collect()
}

/// How many of [`SYSTEMS`] are measured at a value of a sweep.
pub fn systems_at<T: PartialEq>(scale: Scale, swept: &[T], at: &T) -> usize {
    match scale.has_all(swept, at) {
        true => SYSTEMS.len(),
        false => BETWEEN,
    }
}

/// Our rate in memory against gRPC's, with unary calls and with a stream.
pub fn against_grpc(results: &Results, what: &str, stated: &str, x: f64) -> Finding {
    let at = |series: &str| results.at(series, x, Metric::Value);
    let all = at(&ours()).zip(at(GRPC)).zip(at(GRPC_STREAM));
    let measured = all.map(|((ours, unary), stream)| {
        let times = |theirs: Spread| ours.median / theirs.median;
        format!(
            "{:.2} × unary, {:.2} × stream ({} vs {} and {} {})",
            times(unary),
            times(stream),
            show(ours),
            show(unary),
            show(stream),
            results.unit
        )
    });
    Finding::new(what, stated, measured).of(&ours(), Some(x))
}

/// Rounds, `spec.pairs` at the same time.
pub fn load(scale: Scale, system: System, spec: Spec) -> Load {
    Load {
        system,
        kind: Kind::Ipc(spec),
        connections: CONNECTIONS,
        in_flight: spec.pairs,
        rate: None,
        duration: scale.duration(),
    }
}
