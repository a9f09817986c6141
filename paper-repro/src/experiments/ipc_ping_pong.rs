//! A message and its answer, by size: P1 section 4.3.3.

use super::messages::{GRPC, ROUND, SYSTEMS, TCP, against_grpc, load, ours, systems_at};
use super::{Axis, AxisKind, Chart, Experiment, Finding, Point, papers, show};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;
use bench::messages::Spec;

const SMALL: f64 = 64.0;

pub fn experiment(scale: Scale) -> Experiment {
    let sizes = scale.pick(&[64, 8192], &[64, 1024, 8192], &[64, 1024, 8192]);
    let mut points = Vec::new();
    for size in &sizes {
        let mut systems = SYSTEMS[..systems_at(scale, &sizes, size)].to_vec();
        systems.push(System::one(Fsync));
        for system in systems {
            let spec = Spec {
                size: *size,
                ..ROUND
            };
            let name = system.name();
            points.push(Point::load(name, *size as f64, load(scale, system, spec)));
        }
    }
    let of_grpc = |label, metric: Metric, times| {
        Chart::log(metric).with(papers::times(label, GRPC.into(), times))
    };
    Experiment {
        name: "ipc-ping-pong",
        title: "Ping-pong by message size, one pair",
        claim: "Ping-pong has 24 to 49 % less throughput than gRPC and 1.3 to 2.5 times its \
                median latency. Raw TCP is 4 to 9.5 times as fast (PVLDB, Figure 6).",
        papers: "64, 1,024 and 8,192 bytes, 1 and 10 receivers, 10 s; gRPC 1.32 C++ unary; VoltDB without replicas or log.",
        ours: format!(
            "{sizes:?} bytes, one pair, closed loop. A receive waits at its partition's leader \
             until a message arrives."
        ),
        differ: "Loopback replaces a 25 Gbit/s network. gRPC is tonic, and TCP sets TCP_NODELAY; \
                 both reply from a thread of the same process. DBOS, Redis streams and NATS pass \
                 each message through their server.",
        unit: "rounds/s",
        x: Axis {
            label: "bytes of a message",
            kind: AxisKind::Log,
        },
        charts: vec![
            of_grpc(
                "papers: 51–76 % of gRPC",
                Metric::Value,
                papers::PING_PONG_OF_GRPC,
            ),
            of_grpc(
                "papers: 1.3–2.5 × gRPC",
                Metric::P50,
                papers::PING_PONG_P50_OF_GRPC,
            ),
        ],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let at = |series: &str| results.at(series, SMALL, Metric::Value);
    let tcp = at(&ours()).zip(at(TCP)).map(|(ours, tcp)| {
        let times = tcp.median / ours.median;
        format!(
            "{times:.1} × ({} vs {} {})",
            show(tcp),
            show(ours),
            results.unit
        )
    });
    let what = "Ping-pong, 64 B, one pair, memory, vs gRPC";
    vec![
        against_grpc(results, what, "0.51–0.76 ×", SMALL)
            .headline("Message ping-pong, in memory, vs gRPC"),
        Finding::new("Raw TCP vs our ping-pong, 64 B, memory", "4–9.5 ×", tcp),
    ]
}
