//! Figures 6 to 8: messages through the database, against gRPC, NATS and raw TCP.
//!
//! The checks use the paper's peers over TCP. Harder peers and faster transports stand on the plots
//! without a check. Each system has the machine to itself while it runs.

use bench::Kind;
use bench::messages::{Shape, Spec};
use dbos_client::Transport;

use super::data::{Data, bars, highest, lowest};
use super::view::Bound::{AtLeast, AtMost};
use super::view::{span, times};
use super::{Check, Figure, Part, Plan, View, runs};
use super::{floor, papers};
use crate::plot::{Mark, Panel};
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::System;

pub const DBOS: &str = "DBOS, TCP";
const DBOS_EXACTLY_ONCE: &str = "DBOS, TCP, exactly once";
const DBOS_UNIX: &str = "DBOS, Unix socket";
const DBOS_SHARED: &str = "DBOS, shared memory";
/// Only in Figure 8.
pub const DBOS_ONE_CONNECTION: &str = "DBOS, TCP, one connection for all receivers";
pub const GRPC: &str = "gRPC, TCP";
const GRPC_UNIX: &str = "gRPC, Unix socket";
/// The paper's kind of stream.
pub const STREAM: &str = "gRPC stream, one write per message, TCP";
const MERGED: &str = "gRPC stream, merged writes, TCP";
const NATS: &str = "NATS core (stores nothing), TCP";
const RAW: &str = "raw TCP";
/// Only in Figure 8.
pub const RELAY: &str = "floor: a relay that only logs, TCP";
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
    part: Part::Paper("Figure 6"),
    title: "Messages, one at a time",
    claim: "0.51 to 0.76 × the throughput of direct calls with gRPC.",
    papers: "A sender inserts a message into a table, and waits for the receiver's reply. Messages \
             have 64 B or 8 KB, and there are 1 or 10 senders. The same rounds also run over gRPC \
             and over raw TCP.",
    why: "A round through the database takes four hops to gRPC's two, and here they all compete \
          for the same cores, with no network delay to hide them.",
    differ: "Loopback replaces the network, and senders, receivers and the node share the cores. \
             That hurts a broker, which has four hops to gRPC's two. In DBOS's favour, its sender \
             does not wait for an acknowledgement and its receivers do not poll, as the paper's do.",
    unit: "rounds/s",
    profiled: Some((DBOS_UNIX, 0.0)),
    optional: false,
    is_durable: false,
    plan: |scale| plan(scale, Shape::PingPong, 0.0),
    view: ping_pong,
};

pub const BATCH: Figure = Figure {
    name: "figure-7",
    part: Part::Paper("Figure 7"),
    title: "Messages in batches",
    claim: "Up to 2.7 × gRPC's throughput with 64 B, and 0.52 × with 8 KB.",
    papers: "A sender sends 20 messages, and waits for 20 replies. The cases are those of Figure \
             6. The paper's gRPC is a stream that writes each message to the socket separately.",
    why: "The node copies and logs every message on the cores of the senders and receivers, while \
          a gRPC stream goes straight to its receiver.",
    differ: "The checks use a tonic stream that writes each message separately, as the blocking \
             C++ stream of the paper's artifact does. Every run counts its writes. tonic's usual \
             stream merges a round into one write each way, and has no check. In DBOS's favour, a \
             batch is one transaction and one packed row, where the paper has 20 of each, and \
             receivers do not poll.",
    profiled: None,
    plan: |scale| plan(scale, Shape::Batch, 0.0),
    view: batch,
    ..PING_PONG
};

pub const FAN_OUT: Figure = Figure {
    name: "figure-8",
    part: Part::Paper("Figure 8"),
    title: "Messages to many receivers",
    claim: "2.3 × gRPC's throughput with 40 receivers, at 0.36 × its median latency.",
    papers: "One sender sends 64 B to 1, 10 or 40 receivers, and waits for all their replies. This \
             is a fan-out. gRPC makes one call to each receiver.",
    why: "The paper's database can serve the receivers on many cores at once, while here each \
          receiver costs a socket write and a wake-up on the shared cores.",
    differ: "In DBOS's favour, a fan-out is one transaction per partition, where the paper has one \
             per receiver, and receivers do not poll. The checks give each receiver its own \
             connection, as gRPC's have. A second series shares one connection among them, as the \
             receivers of NATS do.",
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
        at_most_once: true,
    };
    match shape {
        Shape::FanOut => RECEIVERS.map(|count| spec(CASES[0], count)).into(),
        _ => CASES.map(|case| spec(case, 1)).into(),
    }
}

/// A series, its system and its transport.
type Side = (&'static str, System, Transport);

/// The series of one case. Only the compared case has the other transports.
fn sides(shape: Shape, is_compared: bool) -> Vec<Side> {
    let dbos = |series, transport| (series, System::one(Memory), transport);
    let tcp = |series, peer| (series, System::TcpPeer(peer), Transport::Tcp);
    let mut sides = vec![
        dbos(DBOS, Transport::Tcp),
        dbos(DBOS_EXACTLY_ONCE, Transport::Tcp),
    ];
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
    if shape == Shape::FanOut {
        sides.push((RELAY, System::Floor, Transport::Tcp));
    }
    sides
}

/// The default report has every peer in the compared case, and the judged or harder ones elsewhere.
fn is_detail(shape: Shape, series: &str, x: f64, compared: f64) -> bool {
    match shape {
        _ if x == compared => series == DBOS_SHARED,
        Shape::FanOut => x > 0.0 || ![DBOS, GRPC].contains(&series),
        _ if series == DBOS_EXACTLY_ONCE => true,
        Shape::Batch => [GRPC, NATS].contains(&series),
        _ => series == NATS,
    }
}

/// The case at `compared` runs over every transport.
fn plan(scale: Scale, shape: Shape, compared: f64) -> Plan {
    let (duration, mut points) = (runs::duration(scale, 2000), Vec::new());
    for (x, spec) in (0..).map(f64::from).zip(specs(shape)) {
        let label = format!("{} B, {} to {}", spec.size, spec.pairs, spec.receivers);
        for (series, system, transport) in sides(shape, x == compared) {
            let is_detail = is_detail(shape, series, x, compared);
            let shares = series == DBOS_ONE_CONNECTION;
            let shape = if shares { Shape::FanOutShared } else { shape };
            let at_most_once = series != DBOS_EXACTLY_ONCE;
            let load = runs::load(
                system,
                Kind::Ipc(Spec {
                    shape,
                    at_most_once,
                    ..spec
                }),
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
         arrived, and a run lasts {} s. Each receiver is a standing call. It gets its messages at \
         most once, as the paper's receivers and gRPC's do, unless a series says exactly once. The \
         node is paused while a peer runs. gRPC is tonic, with unary calls unless a series names a stream. NATS \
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

fn ping_pong(data: &Data<'_>) -> View {
    let cases = |metric, a, b| -> [Option<Spread>; 4] {
        [0.0, 1.0, 2.0, 3.0].map(|x| data.ratio_of(metric, (a, x), (b, x)))
    };
    let rates = cases(Metric::Value, DBOS, GRPC);
    let paper = [0.0, 1.0, 2.0, 3.0].map(|x| (x, papers::PING_PONG_OF_GRPC.0));
    View {
        summary: span(rates).map(|span| {
            format!(
                "With delivery at most once, DBOS reaches {span} gRPC's throughput. In its favour, \
                 each receiver is a standing call and does not poll."
            )
        }),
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
            "With delivery at most once, DBOS reaches up to {} the stream's throughput with 64 B, \
             and as little as {} with 8 KB. Against a stream that merges its writes, it reaches {} and {}. In its favour, a \
             batch is one transaction and one row, where the paper has 20 of each.",
            times(small(STREAM))?,
            times(large(STREAM))?,
            times(small(MERGED))?,
            times(large(MERGED))?,
        ))
    };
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
        ..View::default()
    }
}

/// What this machine allows with 40 receivers, if the relay was measured.
fn fan_out_floor(data: &Data<'_>) -> Option<String> {
    let rate = |series| Some(data.value((series, FORTY))?.median);
    let rates = floor::Rates {
        floor: rate(RELAY)?,
        needed: rate(GRPC)? * papers::FAN_OUT_OF_GRPC,
        ours: rate(DBOS)?,
    };
    Some(format!(
        " On these {} cores, a relay that only logs each message reaches {} gRPC's throughput. {}",
        data.cores,
        times(data.ratio((RELAY, FORTY), (GRPC, FORTY)))?,
        rates.sentence("A round"),
    ))
}

fn fan_out(data: &Data<'_>) -> View {
    let [rate, p50] =
        [Metric::Value, Metric::P50].map(|of| data.ratio_of(of, (DBOS, FORTY), (GRPC, FORTY)));
    let shared = data.ratio((DBOS_ONE_CONNECTION, FORTY), (GRPC, FORTY));
    let summary = || {
        Some(format!(
            "With 40 receivers and delivery at most once, DBOS reaches {} gRPC's throughput, at {} \
             its median latency. A separate series, in which the receivers share one connection, reaches {}. In DBOS's \
             favour, a fan-out is one transaction per partition, where the paper has 40.{}",
            times(rate)?,
            times(p50)?,
            times(shared)?,
            fan_out_floor(data).unwrap_or_default(),
        ))
    };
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
        ..View::default()
    }
}
