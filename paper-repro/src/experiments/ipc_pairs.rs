//! Ten pairs at the same time: P1 section 4.3.3.

use super::messages::{GRPC, ROUND, against_grpc, points};
use super::{Axis, AxisKind, Chart, Experiment, Finding, papers};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use bench::messages::Spec;

const PAIRS: u32 = 10;
const SMALL: f64 = 64.0;

pub fn experiment(scale: Scale) -> Experiment {
    let sizes = scale.pick(&[64], &[64, 1024, 8192], &[64, 1024, 8192]);
    let points = points(scale, &sizes, |size| Spec {
        pairs: PAIRS,
        size: size as usize,
        ..ROUND
    });
    Experiment {
        name: "ipc-pairs",
        title: "Ping-pong by message size, ten pairs",
        claim: "The range of 24 to 49 % less throughput than gRPC covers both one pair and ten \
                (PVLDB, Figure 6).",
        papers: "1 and 10 receivers, 64, 1,024 and 8,192 bytes.",
        ours: format!("{PAIRS} concurrent pairs, {sizes:?} bytes."),
        differ: "All pairs and the server share the cores.",
        unit: "rounds/s",
        x: Axis {
            label: "bytes of a message",
            kind: AxisKind::Log,
        },
        charts: vec![
            Chart::log(Metric::Value).with(papers::times(
                "papers: 51–76 % of gRPC",
                GRPC.into(),
                papers::PING_PONG_OF_GRPC,
            )),
            Chart::log(Metric::P50),
        ],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let what = "Ping-pong, 64 B, ten pairs, memory, vs gRPC";
    vec![against_grpc(results, what, "0.51–0.76 ×", SMALL)]
}
