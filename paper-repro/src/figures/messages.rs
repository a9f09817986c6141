//! Figures 6 to 8: messages through the database, against gRPC and raw TCP.

use bench::Kind;
use bench::messages::{Shape, Spec};
use dbos_client::Transport;

use super::data::{Data, bars, highest, lowest};
use super::papers;
use super::view::Bound::{AtLeast, AtMost};
use super::view::{Topic, times};
use super::{Check, Comparison, Figure, Part, Plan, View, rounded, runs};
use crate::plot::{Mark, Panel};
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::System;

pub const DBOS: &str = "DBOS, TCP";
const DBOS_UNIX: &str = "DBOS, Unix socket";
const DBOS_SHARED: &str = "DBOS, shared memory";
const GRPC: &str = "gRPC, TCP";
const GRPC_UNIX: &str = "gRPC, Unix socket";
const STREAM: &str = "gRPC stream, TCP";
const STREAM_UNIX: &str = "gRPC stream, Unix socket";
const RAW: &str = "raw TCP";
const BATCH_MESSAGES: u32 = 20;
/// Bytes of a message and senders, for Figures 6 and 7.
const CASES: [(usize, u32); 4] = [(64, 1), (64, 10), (8192, 1), (8192, 10)];
const CASE_NAMES: [&str; 4] = [
    "64 B\n1 sender",
    "64 B\n10 senders",
    "8 KB\n1 sender",
    "8 KB\n10 senders",
];
const RECEIVERS: [u32; 3] = [1, 10, 40];
/// The x of 40 receivers.
const FORTY: f64 = 2.0;
const PAPER_MARK: &str = "paper's ratio to gRPC";
const DIFFER: &str = "Loopback replaces the network, and senders, receivers and the node share \
    the cores. Receivers wait in the node instead of polling. The checks use TCP on both sides, as \
    the paper does.";

pub const PING_PONG: Figure = Figure {
    name: "figure-6",
    aliases: &["ipc-ping-pong", "ipc-pairs"],
    part: Part::Paper("Figure 6"),
    title: "Ping-pong",
    claim: "0.51 to 0.76 × gRPC's throughput.",
    papers: "One message and its reply; 64 B and 8 KB; 1 and 10 senders; a 25 Gbit/s network.",
    differ: DIFFER,
    unit: "rounds/s",
    profiled: Some((DBOS_UNIX, 0.0)),
    optional: false,
    plan: |scale| plan(scale, Shape::PingPong, 0.0),
    view: ping_pong,
};

pub const BATCH: Figure = Figure {
    name: "figure-7",
    aliases: &["ipc-batch", "ipc-batch-sizes"],
    part: Part::Paper("Figure 7"),
    title: "Batches of 20",
    claim: "Up to 2.7 × gRPC with 64 B, and 0.52 × with 8 KB.",
    papers: "20 messages, then 20 replies; 64 B and 8 KB; 1 and 10 senders. The paper's artifact \
             uses a gRPC stream here, so the checks cover both streaming and unary calls.",
    profiled: None,
    plan: |scale| plan(scale, Shape::Batch, 0.0),
    view: batch,
    ..PING_PONG
};

pub const FAN_OUT: Figure = Figure {
    name: "figure-8",
    aliases: &["ipc-fan-out"],
    part: Part::Paper("Figure 8"),
    title: "Fan-out",
    claim: "2.3 × gRPC's throughput with 40 receivers, at 0.36 × its median latency.",
    papers: "One sender sends 64 B to 1, 10 and 40 receivers, which reply. gRPC uses unary calls.",
    profiled: Some((DBOS_UNIX, FORTY)),
    plan: |scale| plan(scale, Shape::FanOut, FORTY),
    view: fan_out,
    ..PING_PONG
};

/// The rounds of a figure. A round's index is its x.
fn specs(shape: Shape) -> Vec<Spec> {
    let spec = |(size, pairs), receivers| Spec {
        shape,
        size,
        outstanding: if shape == Shape::Batch {
            BATCH_MESSAGES
        } else {
            1
        },
        pairs,
        receivers,
    };
    match shape {
        Shape::FanOut => RECEIVERS.map(|count| spec(CASES[0], count)).into(),
        _ => CASES.map(|case| spec(case, 1)).into(),
    }
}

/// The runs at `compared` are in the speed table, and last longer.
fn plan(scale: Scale, shape: Shape, compared: f64) -> Plan {
    let mut sides = vec![
        (DBOS, System::one(Memory), Transport::Tcp),
        (DBOS_UNIX, System::one(Memory), Transport::Unix),
        (DBOS_SHARED, System::one(Memory), Transport::SharedMemory),
        (GRPC, System::TcpPeer("grpc"), Transport::Tcp),
        (GRPC_UNIX, System::Peer("grpc"), Transport::Unix),
    ];
    if shape == Shape::Batch {
        sides.push((STREAM, System::TcpPeer("grpc-stream"), Transport::Tcp));
        sides.push((STREAM_UNIX, System::Peer("grpc-stream"), Transport::Unix));
    }
    sides.push((RAW, System::Peer("tcp"), Transport::Tcp));
    let mut points = Vec::new();
    for (x, spec) in (0..).map(f64::from).zip(specs(shape)) {
        let duration = runs::duration(scale, if x == compared { 600 } else { 300 });
        let label = format!("{} B, {} to {}", spec.size, spec.pairs, spec.receivers);
        for (series, system, transport) in &sides {
            let load = runs::load(system.clone(), Kind::Ipc(spec), spec.pairs, duration);
            let point = runs::point(series, x, load, 0).labelled(&label);
            points.push(runs::over(*transport, point));
        }
    }
    let ours = "The paper's cases, on one node with memory durability. A message is a row, and \
        one transaction sends a batch or a fan-out. DBOS and gRPC (tonic) run over TCP and \
        over a Unix socket, and DBOS also over shared memory. \
        Throughput counts the payload of both directions.";
    Plan::new(ours, points, 2)
}

/// `paper` has the x and the ratio to gRPC's throughput of each value that the paper states.
fn panels(data: &Data<'_>, shape: Shape, paper: &[(f64, f64)]) -> Vec<Panel> {
    let specs = specs(shape);
    let megabits = |x: f64| {
        let spec = &specs[x as usize];
        2.0 * f64::from(spec.outstanding * spec.receivers) * spec.size as f64 * 8.0 / 1e6
    };
    let (names, x_label) = match shape {
        Shape::FanOut => (&["1", "10", "40"][..], "receivers"),
        _ => (&CASE_NAMES[..], ""),
    };
    let mark = |(x, ratio): &(f64, f64)| {
        let grpc = data.value((GRPC, *x))?.median;
        Some(Mark::At(*x, grpc * ratio * megabits(*x), PAPER_MARK))
    };
    vec![
        Panel {
            title: "(a) Median latency",
            x_label,
            log_y: true,
            ..bars(names, "µs", data.all(Metric::P50, |_| 1.0))
        },
        Panel {
            title: "(b) Throughput",
            x_label,
            log_y: true,
            marks: paper.iter().filter_map(mark).collect(),
            ..bars(names, "Mbit/s", data.all(Metric::Value, megabits))
        },
    ]
}

/// One row of the speed table for each transport. `peers` are the series over TCP and Unix.
fn comparisons(
    data: &Data<'_>,
    (load, x): (&str, f64),
    against: &str,
    peers: [&str; 2],
) -> Vec<Comparison> {
    let ours = [
        (DBOS, "TCP", 0),
        (DBOS_UNIX, "Unix socket", 1),
        (DBOS_SHARED, "shared memory", 1),
    ];
    let row = |(series, transport, peer): (&str, &str, usize)| Comparison {
        topic: Topic::Messages,
        load: format!("{load}, 64 B, {transport}"),
        against: format!("{against}, {}", ours[peer].1),
        unit: "rounds/s",
        paired: data.paired((series, x), (peers[peer], x)),
    };
    ours.map(row).into()
}

fn ping_pong(data: &Data<'_>) -> View {
    let cases = |metric, a, b| -> [Option<Spread>; 4] {
        [0.0, 1.0, 2.0, 3.0].map(|x| data.ratio_of(metric, (a, x), (b, x)))
    };
    let rates = cases(Metric::Value, DBOS, GRPC);
    let ends = lowest(rates).zip(highest(rates));
    let paper = [0.0, 1.0, 2.0, 3.0].map(|x| (x, papers::PING_PONG_OF_GRPC.0));
    View {
        summary: ends.map(|(low, high)| {
            let [low, high] = [low.median, high.median].map(rounded);
            format!("{low} to {high} × gRPC's throughput.")
        }),
        headline: times(rates[0])
            .map(|ratio| format!("A message and its reply travel at {ratio} gRPC's rate.")),
        panels: panels(data, Shape::PingPong, &paper),
        checks: vec![
            Check::ratio(
                "24 to 49 % less throughput than gRPC",
                "throughput ÷ gRPC's, worst case",
                AtLeast(papers::PING_PONG_OF_GRPC.0),
                lowest(rates),
            ),
            Check::ratio(
                "1.3 to 2.5 times gRPC's p50",
                "p50 ÷ gRPC's, worst case",
                AtMost(papers::PING_PONG_P50_OF_GRPC.1),
                highest(cases(Metric::P50, DBOS, GRPC)),
            ),
            Check::ratio(
                "4 to 9.5 times behind TCP",
                "raw TCP's throughput ÷ DBOS's, worst case",
                AtMost(9.5),
                highest(cases(Metric::Value, RAW, DBOS)),
            ),
        ],
        comparisons: comparisons(data, ("Ping-pong", 0.0), "gRPC", [GRPC, GRPC_UNIX]),
        ..View::default()
    }
}

fn batch(data: &Data<'_>) -> View {
    const LARGE_OF_GRPC: f64 = 0.52;
    let cases = |peer, xs: [f64; 2]| xs.map(|x| data.ratio((DBOS, x), (peer, x)));
    let small = |peer| highest(cases(peer, [0.0, 1.0]));
    let large = |peer| lowest(cases(peer, [2.0, 3.0]));
    let up_to = |quantity, peer| {
        let bound = AtLeast(papers::BATCH_OF_GRPC);
        Check::ratio(
            "Up to 2.7 times gRPC with 64 B",
            quantity,
            bound,
            small(peer),
        )
    };
    let behind = |quantity, peer| {
        let bound = AtLeast(LARGE_OF_GRPC);
        Check::ratio("48 % behind gRPC with 8 KB", quantity, bound, large(peer))
    };
    let summary = || {
        Some(format!(
            "Up to {} unary gRPC and {} a gRPC stream with 64 B; {} and {} with 8 KB.",
            times(small(GRPC))?,
            times(small(STREAM))?,
            times(large(GRPC))?,
            times(large(STREAM))?,
        ))
    };
    let load = ("20 messages and 20 replies", 0.0);
    let mut rows = comparisons(data, load, "unary gRPC", [GRPC, GRPC_UNIX]);
    rows.extend(comparisons(
        data,
        load,
        "gRPC stream",
        [STREAM, STREAM_UNIX],
    ));
    let (best, worst) = (papers::BATCH_OF_GRPC, LARGE_OF_GRPC);
    let paper = [(0.0, best), (1.0, best), (2.0, worst), (3.0, worst)];
    View {
        summary: summary(),
        panels: panels(data, Shape::Batch, &paper),
        checks: vec![
            up_to("throughput ÷ unary gRPC's, best case", GRPC),
            up_to("throughput ÷ a gRPC stream's, best case", STREAM),
            behind("throughput ÷ unary gRPC's, worst case", GRPC),
            behind("throughput ÷ a gRPC stream's, worst case", STREAM),
        ],
        comparisons: rows,
        ..View::default()
    }
}

fn fan_out(data: &Data<'_>) -> View {
    let [rate, p50] =
        [Metric::Value, Metric::P50].map(|of| data.ratio_of(of, (DBOS, FORTY), (GRPC, FORTY)));
    View {
        summary: times(rate).zip(times(p50)).map(|(rate, p50)| {
            format!("{rate} gRPC's throughput with 40 receivers, at {p50} its median latency.")
        }),
        panels: panels(data, Shape::FanOut, &[(FORTY, papers::FAN_OUT_OF_GRPC)]),
        checks: vec![
            Check::ratio(
                "2.3 times gRPC's throughput with 40 receivers",
                "throughput ÷ gRPC's",
                AtLeast(papers::FAN_OUT_OF_GRPC),
                rate,
            ),
            Check::ratio(
                "p50 is 64 % lower with 40 receivers",
                "p50 ÷ gRPC's",
                AtMost(papers::FAN_OUT_P50_OF_GRPC),
                p50,
            ),
        ],
        comparisons: comparisons(data, ("Fan-out to 40", FORTY), "gRPC", [GRPC, GRPC_UNIX]),
        ..View::default()
    }
}
