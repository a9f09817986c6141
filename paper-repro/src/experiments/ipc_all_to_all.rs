//! Every participant sends to every other one: not in the papers' artifact.

use super::messages::{NATS, ROUND, against_grpc, ours, points};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use bench::messages::{Shape, Spec};

pub fn experiment(scale: Scale) -> Experiment {
    let participants = scale.pick(&[3], &[2, 8, 16], &[2, 4, 8, 16, 32]);
    let points = points(scale, &participants, |count| Spec {
        shape: Shape::AllToAll,
        receivers: count,
        ..ROUND
    });
    Experiment {
        name: "ipc-all-to-all",
        title: "All to all: each sends to every other, 64 bytes",
        claim: "Such patterns take a few lines of SQL. No measurement is published.",
        papers: "Not in the artifact.",
        ours: format!(
            "{participants:?} participants, 64 bytes. A round ends when each participant has the \
             messages of all others."
        ),
        differ: "The only comparison is with this run's peers. On gRPC and TCP each message is a \
                 request on its own connection, and gets a reply.",
        unit: "rounds/s",
        x: Axis {
            label: "participants",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value), Chart::log(Metric::P50)],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let most = |series: &str| results.spreads(series, Metric::Value).last().copied();
    let rate = |series: &str| most(series).map(|(_, rate)| rate);
    let participants = most(&ours()).map_or(0.0, |(x, _)| x);
    let what = "All-to-all messages, largest group, memory, vs gRPC";
    vec![
        against_grpc(results, what, NO_FIGURE, participants),
        Finding::ratio(
            results.unit,
            "All-to-all messages, largest group, memory, vs NATS",
            NO_FIGURE,
            (rate(&ours()), rate(NATS)),
        ),
    ]
}
