//! A message to each of R receivers and an answer from each: P1 section 4.3.3.

use super::messages::{GRPC, ROUND, against_grpc, points};
use super::{Axis, AxisKind, Chart, Experiment, Finding, papers};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use bench::messages::{Shape, Spec};

const FORTY: f64 = 40.0;

pub fn experiment(scale: Scale) -> Experiment {
    let receivers = scale.pick(&[1, 5], &[1, 5, 10, 20, 40], &[1, 5, 10, 20, 40]);
    let points = points(scale, &receivers, |count| Spec {
        shape: Shape::FanOut,
        receivers: count,
        ..ROUND
    });
    let of_grpc = |label, metric: Metric, times: f64| {
        Chart::log(metric).with(papers::times_at(label, GRPC.into(), [FORTY; 2], times))
    };
    Experiment {
        name: "ipc-fan-out",
        title: "Fan-out to R receivers, 64 bytes",
        claim: "With 40 receivers, 2.3 times the throughput of gRPC and 64 % less median latency \
                (PVLDB, Figure 8).",
        papers: "1, 5, 10, 20 and 40 receivers, 64 bytes; one send per receiver; gRPC: asynchronous unary calls.",
        ours: format!(
            "{receivers:?} receivers, 64 bytes, one sender. A round ends when all receivers have \
             replied."
        ),
        differ: "Loopback replaces the network. The sender, the server and the receivers share \
                 the cores.",
        unit: "rounds/s",
        x: Axis {
            label: "receivers",
            kind: AxisKind::Log,
        },
        charts: vec![
            of_grpc(
                "papers: 2.3 × gRPC (R = 40)",
                Metric::Value,
                papers::FAN_OUT_OF_GRPC,
            ),
            of_grpc(
                "papers: 0.36 × gRPC (R = 40)",
                Metric::P50,
                papers::FAN_OUT_P50_OF_GRPC,
            ),
        ],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let what = "Fan-out to 40 receivers, 64 B, memory, vs gRPC";
    let finding = against_grpc(results, what, "2.3 ×", FORTY);
    vec![finding.headline("Fan-out to 40 receivers, in memory, vs gRPC")]
}
