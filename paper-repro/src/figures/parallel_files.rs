//! Figures 11 and 12, and the share of the disk's bandwidth: files spread over all partitions.

use bench::Kind;
use bench::files::{Layout, Shape};
use dbos_client::Transport;

use super::data::{Data, bars, lines};
use super::view::Bound::AtLeast;
use super::view::{NEARLY, Topic, times};
use super::{BEYOND, Check, Comparison, Figure, Part, Plan, View, rounded, runs};
use crate::plan::Point;
use crate::plot::{Mark, Panel, Series};
use crate::probe;
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const READ: &str = "DBOS, read";
const WRITE: &str = "DBOS, write";
const LOOPBACK: &str = "this machine's loopback";
const DISK: &str = "this machine's disk";
const SHAPES: [(&str, Shape); 2] = [(READ, Shape::SeqRead), (WRITE, Shape::SeqWrite)];
const CLIENTS: [u32; 5] = [1, 2, 4, 8, 16];
const NODES: [u32; 4] = [1, 2, 4, 8];
/// Clients where their number is not swept.
const FEW: u32 = 4;
/// One operation moves a MiB.
const MB_PER_OPERATION: f64 = 1.048_576;
const PAPER_BLOCK: usize = 8 << 10;
const PAPER_NETWORK_MB_S: f64 = 25e3 / 8.0;

pub const BY_CLIENTS: Figure = Figure {
    name: "figure-11",
    aliases: &["fs-parallel"],
    part: Part::Paper("Figure 11"),
    title: "Parallel files",
    claim: "Reads fill the network with 4 clients, and writes fill it too.",
    papers: "1 to 16 clients read or write files of 128 MB in blocks of 8 KB, over 25 Gbit/s. \
             Lustre also fills the network with writes, and reaches 70 % with 16 readers.",
    differ: "Lustre needs several machines and is not measured. One TCP connection over loopback \
             stands for the network; unlike a network, it competes with the node for the cores. \
             Only FULL=1 uses files of 128 MB.",
    unit: "MiB/s",
    profiled: None,
    optional: false,
    plan: plan_clients,
    view: view_clients,
};

pub const BY_NODES: Figure = Figure {
    name: "figure-12",
    aliases: &[],
    part: Part::Paper("Figure 12"),
    title: "More nodes",
    claim: "Throughput drops from one node to two, then grows almost linearly to eight.",
    papers: "The load of Figure 11 on 1, 2, 4 and 8 machines of 40 cores.",
    differ: "All nodes are processes on one machine, so more nodes add no cores, disks or network. \
             The figure shows the cost of distribution. It can show the paper's growth only on a \
             machine with cores for all eight nodes. The drop to two nodes is not a check.",
    plan: plan_nodes,
    view: view_nodes,
    ..BY_CLIENTS
};

pub const OF_DISK: Figure = Figure {
    name: "disk-share",
    aliases: &["fs-parallel"],
    part: Part::Speed,
    title: "Parallel writes against the disk",
    differ: "The node writes each block twice: to its log and to its table.",
    unit: "MiB/s",
    profiled: Some((WRITE, FEW as f64)),
    plan: plan_disk,
    view: view_disk,
    ..BEYOND
};

fn file_mib(scale: Scale) -> u64 {
    match scale {
        Scale::Smoke => 1,
        Scale::Default => 8,
        Scale::Full => 128,
    }
}

/// Requests of a MiB on files with the paper's blocks.
fn small_blocks(scale: Scale, shape: Shape) -> Kind {
    let request = (1 << 20) / PAPER_BLOCK as u64;
    let layout = Layout {
        blocks: file_mib(scale) * request,
        request,
        retained: true,
        ..Layout::of(shape, Some(PAPER_BLOCK))
    };
    runs::files(shape, layout)
}

/// Writes of one block of a MiB.
pub fn large_writes() -> Kind {
    let mut layout = Layout::of(Shape::SeqWrite, None);
    layout.retained = true;
    runs::files(Shape::SeqWrite, layout)
}

/// A read and a write at `x`, over TCP.
fn both(scale: Scale, system: &System, clients: u32, x: u32) -> [Point; 2] {
    SHAPES.map(|(series, shape)| {
        let (kind, duration) = (small_blocks(scale, shape), runs::duration(scale, 600));
        let load = runs::load(system.clone(), kind, clients, duration);
        let extra_ms = if shape == Shape::SeqWrite { 700 } else { 100 };
        runs::over(
            Transport::Tcp,
            runs::point(series, f64::from(x), load, extra_ms),
        )
    })
}

fn plan_clients(scale: Scale) -> Plan {
    let clients = scale.pick(&[1, FEW], &CLIENTS, &CLIENTS).into_iter();
    let points = clients.flat_map(|count| both(scale, &System::one(Memory), count, count));
    let (x, duration) = (f64::from(FEW), runs::duration(scale, 500));
    let loopback = Point::new(LOOPBACK, x, probe::loopback(x, duration));
    let ours = format!(
        "One node with memory durability. Each client reads or writes its own file of {} MiB \
         in blocks of 8 KB, a MiB per transaction, over TCP.",
        file_mib(scale)
    );
    let points = points.chain([runs::planned(loopback, duration, 0)]);
    Plan::new(ours, points.collect(), 5)
}

fn view_clients(data: &Data<'_>) -> View {
    let network = (LOOPBACK, f64::from(FEW));
    let read = data.ratio((READ, f64::from(FEW)), network);
    let write = data.best(WRITE).and_then(|best| data.ratio(best, network));
    let panel = |title, name| {
        let mut ours = data.scaled(name, Metric::Value, |_| MB_PER_OPERATION);
        ours.name = "DBOS".into();
        let level = data.value(network).map(|rate| rate.times(MB_PER_OPERATION));
        let ends = [ours.points.first(), ours.points.last()]
            .into_iter()
            .flatten();
        let loopback = Series {
            name: LOOPBACK.into(),
            points: ends.filter_map(|(x, _)| Some((*x, level?))).collect(),
        };
        Panel {
            title,
            log_y: true,
            marks: vec![Mark::Level(PAPER_NETWORK_MB_S, "paper: 25 Gbit/s")],
            ..lines(("clients", &CLIENTS), "MB/s", vec![ours, loopback])
        }
    };
    let percent = |share: Option<Spread>| Some(rounded(share?.median * 100.0));
    View {
        summary: percent(read).zip(percent(write)).map(|(read, write)| {
            format!("Reads fill {read} % of the loopback with 4 clients, and writes {write} %.")
        }),
        panels: vec![panel("(a) Read", READ), panel("(b) Write", WRITE)],
        checks: vec![
            Check::ratio(
                "Reads fill the network with 4 clients",
                "read throughput of 4 clients ÷ the loopback's",
                AtLeast(NEARLY),
                read,
            ),
            Check::ratio(
                "Writes fill the network",
                "best write throughput ÷ the loopback's",
                AtLeast(NEARLY),
                write,
            ),
        ],
        ..View::default()
    }
}

fn plan_nodes(scale: Scale) -> Plan {
    let nodes = scale.pick(&[2, 8], &NODES, &NODES).into_iter();
    let partitions = scale.partitions().max(8);
    let points = nodes.flat_map(|count| {
        let system = System::Cluster {
            nodes: count as u16,
            partitions: Some(partitions),
            replicas: 1,
            durability: Memory,
        };
        both(scale, &system, FEW, count)
    });
    let ours = format!(
        "The load of Figure 11 with {FEW} clients. Each cluster has {partitions} partitions, \
         one copy of each, and memory durability."
    );
    Plan::new(ours, points.collect(), 20)
}

fn view_nodes(data: &Data<'_>) -> View {
    let [read, write] = [READ, WRITE].map(|series| data.ratio((series, 8.0), (series, 2.0)));
    let check = |quantity, growth| {
        let statement = "Almost linear from two nodes on";
        Check::ratio(statement, quantity, AtLeast(4.0 * NEARLY), growth)
    };
    let series = data.all(Metric::Value, |_| MB_PER_OPERATION / 1e3);
    View {
        summary: times(read).zip(times(write)).map(|(read, write)| {
            format!(
                "Eight nodes read at {read} and write at {write} the rate of two, on the same {} \
                 cores.",
                data.cores
            )
        }),
        panels: vec![Panel {
            title: "Throughput",
            ..lines(("nodes on one machine", &NODES), "GB/s", series)
        }],
        checks: vec![
            check("read throughput of 8 nodes ÷ that of 2", read),
            check("write throughput of 8 nodes ÷ that of 2", write),
        ],
        ..View::default()
    }
}

fn plan_disk(scale: Scale) -> Plan {
    let (x, duration) = (f64::from(FEW), runs::duration(scale, 1500));
    let load = runs::load(System::one(Fsync), large_writes(), FEW, duration);
    let disk = Point::new(DISK, x, probe::disk(x, duration));
    let ours = format!(
        "{FEW} clients each write a parallel file of 16 blocks of 1 MiB, again and again, on \
         one node with fsync. As many threads write files of that size to the same disk, with \
         an fdatasync after each pass."
    );
    let points = vec![
        runs::point(WRITE, x, load, 700),
        runs::planned(disk, duration, 0),
    ];
    Plan::new(ours, points, 3)
}

fn view_disk(data: &Data<'_>) -> View {
    let paired = data.paired((WRITE, f64::from(FEW)), (DISK, f64::from(FEW)));
    let mut series = data.values();
    let points = series.iter_mut().flat_map(|series| &mut series.points);
    points.for_each(|(x, _)| *x = 0.0);
    View {
        summary: paired.map(|paired| {
            let percent = rounded(paired.ratio.median * 100.0);
            format!("Durable writes reach {percent} % of the disk's bandwidth.")
        }),
        panels: vec![bars(&["4 writers"], "MiB/s", series)],
        comparisons: vec![Comparison {
            topic: Topic::Files,
            load: "Parallel file writes, 1 MiB blocks, fsync".into(),
            against: "the disk's bandwidth".into(),
            unit: "MiB/s",
            paired,
        }],
        ..View::default()
    }
}
