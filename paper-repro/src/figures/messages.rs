//! Figures 6 to 8: messages through the database, against gRPC, NATS and raw TCP.
//!
//! The checks use the paper's peers over TCP. Harder peers and faster transports stand on the plots
//! without a check. Each system has the machine to itself while it runs.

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
/// Only in Figure 8.
pub const DBOS_ONE_CONNECTION: &str = "DBOS, TCP, one connection for all receivers";
const GRPC: &str = "gRPC, TCP";
const GRPC_UNIX: &str = "gRPC, Unix socket";
/// The paper's kind of stream.
pub const STREAM: &str = "gRPC stream, one write per message, TCP";
const MERGED: &str = "gRPC stream, merged writes, TCP";
const NATS: &str = "NATS core (stores nothing), TCP";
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

pub const PING_PONG: Figure = Figure {
    name: "figure-6",
    aliases: &["ipc-ping-pong", "ipc-pairs"],
    part: Part::Paper("Figure 6"),
    title: "Ping-pong",
    claim: "0.51 to 0.76 × gRPC's throughput.",
    papers: "One message and its reply; 64 B and 8 KB; 1 and 10 senders; a 25 Gbit/s network.",
    differ: "Loopback replaces the network, and senders, receivers and the node share the cores. \
             That hurts a broker, which has four hops to gRPC's two. In DBOS's favour, its sender \
             does not wait for an acknowledgement and its receivers do not poll, as the paper's do.",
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
             uses a stream of gRPC for C++, with one blocking write per message.",
    differ: "The checks use a tonic stream that writes each message separately, as the paper's \
             does; every run counts its writes. tonic's usual stream merges a round into one write \
             each way, and has no check. In DBOS's favour, a batch is one transaction and one \
             packed row, where the paper has 20 of each, and receivers do not poll. All sides \
             share the cores.",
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
    differ: "In DBOS's favour, a fan-out is one transaction per partition, where the paper has one \
             per receiver, and receivers do not poll. All sides share the cores. The checks give \
             each receiver its own connection, as gRPC's have. A second series shares one \
             connection among them, as the receivers of NATS do.",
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

/// A series, its system and its transport.
type Side = (&'static str, System, Transport);

/// The series of one case. Only the case of the speed table has the other transports.
fn sides(shape: Shape, is_compared: bool) -> Vec<Side> {
    let dbos = |series, transport| (series, System::one(Memory), transport);
    let tcp = |series, peer| (series, System::TcpPeer(peer), Transport::Tcp);
    let mut sides = vec![dbos(DBOS, Transport::Tcp)];
    if shape == Shape::FanOut {
        sides.push(dbos(DBOS_ONE_CONNECTION, Transport::Tcp));
    }
    if is_compared {
        sides.push(dbos(DBOS_UNIX, Transport::Unix));
        sides.push(dbos(DBOS_SHARED, Transport::SharedMemory));
    }
    if shape == Shape::Batch {
        sides.push(tcp(STREAM, "grpc-stream-unbatched"));
        sides.push(tcp(MERGED, "grpc-stream"));
    }
    sides.push(tcp(GRPC, "grpc"));
    if is_compared {
        sides.push((GRPC_UNIX, System::Peer("grpc"), Transport::Unix));
    }
    sides.push(tcp(NATS, "nats"));
    if shape == Shape::PingPong {
        sides.push(tcp(RAW, "tcp"));
    }
    sides
}

/// The default report has every peer in the compared case, and the judged or harder ones elsewhere.
fn is_detail(shape: Shape, series: &str, x: f64, compared: f64) -> bool {
    match shape {
        _ if x == compared => series == DBOS_SHARED,
        Shape::FanOut => x > 0.0 || ![DBOS, GRPC].contains(&series),
        Shape::Batch => [GRPC, NATS].contains(&series),
        _ => series == NATS,
    }
}

/// The case at `compared` is in the speed table.
fn plan(scale: Scale, shape: Shape, compared: f64) -> Plan {
    let (duration, mut points) = (runs::duration(scale, 2000), Vec::new());
    for (x, spec) in (0..).map(f64::from).zip(specs(shape)) {
        let label = format!("{} B, {} to {}", spec.size, spec.pairs, spec.receivers);
        for (series, system, transport) in sides(shape, x == compared) {
            let is_detail = is_detail(shape, series, x, compared);
            let shares = series == DBOS_ONE_CONNECTION;
            let shape = if shares { Shape::FanOutShared } else { shape };
            let load = runs::load(
                system,
                Kind::Ipc(Spec { shape, ..spec }),
                spec.pairs,
                duration,
            );
            let point = runs::point(series, x, load, 0)
                .labelled(&label)
                .detail_if(is_detail);
            points.push(runs::alone(runs::over(transport, point)));
        }
    }
    let ours = format!(
        "The paper's cases, on one node with memory durability. A round ends when all replies have \
         arrived, and a run lasts {} s. Each receiver is a standing call. The node is paused \
         while a peer runs. gRPC is tonic, with unary calls unless a series names a stream. NATS \
         core shows what a broker reaches that stores nothing. The checks use TCP on both sides, \
         as the paper does.",
        duration.as_secs_f64()
    );
    Plan::new(ours, points, 2)
}

/// `paper` has the x and the ratio to `peer`'s throughput of each value that the paper states.
fn panels(data: &Data<'_>, shape: Shape, peer: &str, paper: &[(f64, f64)]) -> Vec<Panel> {
    let (names, x_label) = match shape {
        Shape::FanOut => (&["1", "10", "40"][..], "receivers"),
        _ => (&CASE_NAMES[..], ""),
    };
    let series = |metric| {
        let sides = sides(shape, true).into_iter();
        let all = sides.map(|(name, ..)| data.scaled(name, metric, |_| 1.0));
        all.filter(|series| !series.points.is_empty()).collect()
    };
    let mark = |(x, ratio): &(f64, f64)| {
        let peer = data.value((peer, *x))?.median;
        Some(Mark::At(*x, peer * ratio, PAPER_MARK))
    };
    vec![
        Panel {
            title: "(a) Median latency",
            x_label,
            ..bars(names, "µs", series(Metric::P50))
        },
        Panel {
            title: "(b) Throughput",
            x_label,
            marks: paper.iter().filter_map(mark).collect(),
            ..bars(names, "rounds/s", series(Metric::Value))
        },
    ]
}

/// The rows of the speed table: TCP against `peers`, and the other transports against unary gRPC.
fn comparisons(data: &Data<'_>, (load, x): (&str, f64), peers: &[&str]) -> Vec<Comparison> {
    let row = |(series, peer): (&str, &str)| Comparison {
        topic: Topic::Messages,
        load: format!("{load}, 64 B, {}", series.trim_start_matches("DBOS, ")),
        against: peer.into(),
        unit: "rounds/s",
        paired: data.paired((series, x), (peer, x)),
    };
    let others = [(DBOS_UNIX, GRPC_UNIX), (DBOS_SHARED, GRPC_UNIX)];
    let pairs = peers.iter().map(|peer| (DBOS, *peer)).chain(others);
    let has_shared = data.value((DBOS_SHARED, x)).is_some();
    pairs
        .filter(|(series, _)| has_shared || *series != DBOS_SHARED)
        .map(row)
        .collect()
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
            format!(
                "{low} to {high} × gRPC's throughput. In DBOS's favour, its receivers do not poll."
            )
        }),
        headline: times(rates[0])
            .map(|ratio| format!("A message and its reply travel at {ratio} gRPC's rate.")),
        panels: panels(data, Shape::PingPong, GRPC, &paper),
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
        comparisons: comparisons(data, ("Ping-pong", 0.0), &[GRPC, NATS]),
        ..View::default()
    }
}

fn batch(data: &Data<'_>) -> View {
    const LARGE_OF_GRPC: f64 = 0.52;
    let cases = |peer, xs: [f64; 2]| xs.map(|x| data.ratio((DBOS, x), (peer, x)));
    let small = |peer| highest(cases(peer, [0.0, 1.0]));
    let large = |peer| lowest(cases(peer, [2.0, 3.0]));
    let summary = || {
        Some(format!(
            "Up to {} the paper's kind of gRPC stream with 64 B, and {} with 8 KB. Against a \
             stream that merges its writes, {} and {}. In DBOS's favour, a batch is one \
             transaction and one row, not 20.",
            times(small(STREAM))?,
            times(large(STREAM))?,
            times(small(MERGED))?,
            times(large(MERGED))?,
        ))
    };
    let load = ("20 messages and 20 replies", 0.0);
    let (best, worst) = (papers::BATCH_OF_GRPC, LARGE_OF_GRPC);
    let paper = [(0.0, best), (1.0, best), (2.0, worst), (3.0, worst)];
    View {
        summary: summary(),
        panels: panels(data, Shape::Batch, STREAM, &paper),
        checks: vec![
            Check::ratio(
                "Up to 2.7 times gRPC with 64 B",
                "throughput ÷ that of a stream with one write per message, best case",
                AtLeast(best),
                small(STREAM),
            ),
            Check::ratio(
                "48 % behind gRPC with 8 KB",
                "throughput ÷ that of a stream with one write per message, worst case",
                AtLeast(worst),
                large(STREAM),
            ),
        ],
        comparisons: comparisons(data, load, &[STREAM, MERGED, GRPC, NATS]),
        ..View::default()
    }
}

fn fan_out(data: &Data<'_>) -> View {
    let [rate, p50] =
        [Metric::Value, Metric::P50].map(|of| data.ratio_of(of, (DBOS, FORTY), (GRPC, FORTY)));
    let shared = data.paired((DBOS_ONE_CONNECTION, FORTY), (GRPC, FORTY));
    let summary = || {
        Some(format!(
            "{} gRPC's throughput with 40 receivers, at {} its median latency; {} its throughput \
             if they share one connection. In DBOS's favour, a fan-out is one transaction per \
             partition, not 40.",
            times(rate)?,
            times(p50)?,
            times(Some(shared?.ratio))?,
        ))
    };
    let mut rows = comparisons(data, ("Fan-out to 40", FORTY), &[GRPC, NATS]);
    rows.push(Comparison {
        topic: Topic::Messages,
        load: "Fan-out to 40, 64 B, TCP, one connection for all receivers".into(),
        against: GRPC.into(),
        unit: "rounds/s",
        paired: shared,
    });
    View {
        summary: summary(),
        panels: panels(
            data,
            Shape::FanOut,
            GRPC,
            &[(FORTY, papers::FAN_OUT_OF_GRPC)],
        ),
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
        comparisons: rows,
        ..View::default()
    }
}
