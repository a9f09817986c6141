//! Batches and fan-out by the size of a message.

use super::messages::{ROUND, against_grpc, points};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use bench::messages::{Shape, Spec};

const OUTSTANDING: u32 = 20;
const RECEIVERS: u32 = 40;
const LARGE: f64 = 8192.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Which {
    Batch,
    FanOut,
}

pub fn experiment(scale: Scale, which: Which) -> Experiment {
    let sizes = scale.pick(&[8192], &[64, 1024, 8192], &[64, 1024, 8192]);
    let points = points(scale, &sizes, |size| {
        let round = Spec {
            size: size as usize,
            ..ROUND
        };
        match which {
            Which::Batch => Spec {
                shape: Shape::Batch,
                outstanding: OUTSTANDING,
                ..round
            },
            Which::FanOut => Spec {
                shape: Shape::FanOut,
                receivers: RECEIVERS,
                ..round
            },
        }
    });
    let (name, title, claim, papers) = match which {
        Which::Batch => (
            "ipc-batch-sizes",
            "ping20-pong20 by message size",
            "With 8 KB messages, 48 % less throughput than gRPC (PVLDB, Figure 7).",
            "n = 1 to 100 at 64, 1,024 and 8,192 bytes.",
        ),
        Which::FanOut => (
            "ipc-fan-out-sizes",
            "Fan-out to 40 receivers by message size",
            "Nothing for large messages.",
            "64 bytes only.",
        ),
    };
    Experiment {
        name,
        title,
        claim,
        papers,
        ours: format!("{sizes:?} bytes; otherwise as in the previous experiment."),
        differ: "Only the message size varies, at every scale. See also the previous experiment.",
        unit: "rounds/s",
        x: Axis {
            label: "bytes of a message",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value), Chart::log(Metric::P50)],
        points,
        conclude: match which {
            Which::Batch => conclude_batch,
            Which::FanOut => conclude_fan_out,
        },
    }
}

fn conclude_batch(results: &Results) -> Vec<Finding> {
    let what = "20 messages, then 20 replies, 8 KB, memory, vs gRPC";
    vec![against_grpc(results, what, "0.52 ×", LARGE)]
}

fn conclude_fan_out(results: &Results) -> Vec<Finding> {
    let what = "Fan-out to 40 receivers, 8 KB, memory, vs gRPC";
    vec![against_grpc(results, what, NO_FIGURE, LARGE)]
}
