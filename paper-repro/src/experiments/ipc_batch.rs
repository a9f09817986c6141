//! ping^n-pong^n: n messages, then n answers: P1 section 4.3.3.

use super::messages::{BETWEEN, GRPC_STREAM, ROUND, against_grpc, points};
use super::{Axis, AxisKind, Chart, Experiment, Finding, Point, papers};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use bench::messages::{Shape, Spec};

const TWENTY: f64 = 20.0;
const PAIRS: u32 = 10;

pub fn experiment(scale: Scale) -> Experiment {
    let outstanding = scale.pick(&[1, 20], &[1, 5, 20, 50, 100], &[1, 5, 10, 20, 50, 100]);
    let batch = |count: u32| Spec {
        shape: Shape::Batch,
        outstanding: count,
        ..ROUND
    };
    let pairs = points(scale, &[TWENTY as u32], |count| Spec {
        pairs: PAIRS,
        ..batch(count)
    });
    let pairs = pairs.into_iter().take(BETWEEN).map(|point| Point {
        series: format!("{}, {PAIRS} pairs", point.series),
        ..point
    });
    let points = points(scale, &outstanding, batch).into_iter().chain(pairs);
    Experiment {
        name: "ipc-batch",
        title: "pingⁿ-pongⁿ: n messages, then n answers, 64 bytes",
        claim: "With small messages, ping20-pong20 has up to 2.7 times the throughput of gRPC \
                (PVLDB, Figure 7).",
        papers: "n = 1, 5, 10, 20, 50, 100; gRPC as a bidirectional stream whose server answers after n.",
        ours: format!(
            "n = {outstanding:?} with one pair, and n = {TWENTY} with {PAIRS} concurrent pairs. \
             DBOS sends a batch in one call and one transaction."
        ),
        differ: "Loopback replaces the network. The papers send n asynchronous calls and take n \
                 rows with one receive.",
        unit: "rounds/s",
        x: Axis {
            label: "n",
            kind: AxisKind::Log,
        },
        charts: vec![
            Chart::log(Metric::Value).with(papers::times_at(
                "papers: up to 2.7 × gRPC (n = 20)",
                GRPC_STREAM.into(),
                [TWENTY; 2],
                papers::BATCH_OF_GRPC,
            )),
            Chart::log(Metric::P50),
        ],
        points: points.collect(),
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let what = "20 messages, then 20 replies, 64 B, memory, vs gRPC";
    vec![against_grpc(results, what, "up to 2.7 ×", TWENTY)]
}
