//! Figures 11 and 12: files spread over all partitions, read and written over shaped links.
//!
//! The paper's result is that a host fills its network. Loopback is a memory copy that no store can
//! fill, and nodes on the same cores gain nothing from each other. So each server gets a link with
//! the paper's bandwidth for its share of the cores. MooseFS stands in for Lustre.

use std::time::Duration;

use bench::files::{Calls, Layout, Shape};
use dbos_client::Transport;

use super::data::{Data, bars, lines};
use super::view::Bound::AtLeast;
use super::view::{NEARLY, times};
use super::{Check, Figure, Part, Plan, View, rounded, runs};
use crate::plan::Point;
use crate::plot::{Mark, Panel, Series};
use crate::probe;
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::{Linked, Server, System, link_bits_per_s};

/// The series of one system's reads and writes.
type Sides = [&'static str; 2];

pub const DBOS: Sides = ["DBOS, read, shaped link", "DBOS, write, shaped link"];
const MOOSEFS: Sides = ["MooseFS, read, shaped link", "MooseFS, write, shaped link"];
const UNSHAPED: Sides = ["DBOS, read, loopback", "DBOS, write, loopback"];
const LOOPBACK: &str = "this machine's loopback";
const CLIENTS: [u32; 5] = [1, 2, 4, 8, 16];
/// The paper's readers fill the network from this many on.
const FEW: u32 = 4;
const NODES: [u32; 4] = [1, 2, 4, 8];
const NODES_MAX: u32 = 8;
const CLIENTS_PER_NODE: u32 = 2;
/// One operation moves a MiB.
const MB_PER_OPERATION: f64 = 1.048_576;
const PAPER_BLOCK: usize = 8 << 10;

pub const BY_CLIENTS: Figure = Figure {
    name: "figure-11",
    part: Part::Paper("Figure 11"),
    title: "Files, many clients",
    claim: "Reads fill the network with 4 clients, and writes fill it too.",
    papers: "Up to 16 clients each read or write a file of 128 MB, whose blocks are spread over \
             all partitions. The server's network link is limited, or shaped, to the paper's \
             bandwidth per core. The distributed file system MooseFS stands in for the paper's, \
             which is Lustre.",
    why: "The clients, the network and its encryption all use the server's cores here.",
    differ: "In the paper, Lustre also fills the network with writes, and reaches 70 % with 16 \
             readers. MooseFS has no check. Unlike the paper's, the clients and the network use \
             the server's cores, and DBOS encrypts its traffic. The share of an unshaped loopback, \
             which is a memory copy, has no check either.",
    unit: "MiB/s",
    profiled: None,
    optional: true,
    is_durable: false,
    plan: plan_clients,
    view: view_clients,
};

pub const BY_NODES: Figure = Figure {
    name: "figure-12",
    part: Part::Paper("Figure 12"),
    title: "Files, more nodes",
    claim: "Throughput drops from one node to two, then grows almost linearly to eight.",
    papers: "The paper runs the load of Figure 11 on 1 to 8 machines. Here each node gets its own \
             shaped link, but no further cores.",
    why: "The nodes and the clients share one machine's cores.",
    differ: "More nodes add links, but no cores. The paper says nothing about processor time, so it \
             has no check. A client of DBOS reads and writes each block at that block's \
             node. The \
             drop to two nodes and MooseFS have no check.",
    plan: plan_nodes,
    view: view_nodes,
    ..BY_CLIENTS
};

fn file_mib(scale: Scale) -> u64 {
    scale.one_of(1, 128)
}

/// One system and its files, one for each client of its largest run.
struct Bed {
    scale: Scale,
    sides: Sides,
    system: System,
    files: u32,
    duration: Duration,
}

impl Bed {
    /// A read and a write at `x`: requests of a MiB on files with the paper's blocks.
    fn points(&self, clients: u32, x: u32) -> [Point; 2] {
        let load = |shape, clients| {
            let request = (1 << 20) / PAPER_BLOCK as u64;
            let layout = Layout {
                users: self.files.into(),
                blocks: file_mib(self.scale) * request,
                request,
                retained: true,
                ..Layout::of(shape, Some(PAPER_BLOCK))
            };
            let kind = runs::files_by(Calls::Paper, shape, layout);
            runs::load(self.system.clone(), kind, clients, self.duration)
        };
        let [read, write] = self.sides;
        [(read, Shape::SeqRead), (write, Shape::SeqWrite)].map(|(series, shape)| {
            let point = runs::point(series, x.into(), load(shape, clients), 300);
            let point = runs::on_loaded(self.scale, load(Shape::SeqRead, self.files), point);
            runs::over(Transport::Tcp, point)
        })
    }
}

fn linked(server: Server, hosts: u32, hosts_max: u32) -> System {
    System::Linked(Linked {
        server,
        hosts,
        hosts_max,
    })
}

fn link_mb_per_s(data: &Data<'_>, hosts_max: u32) -> f64 {
    link_bits_per_s(data.cores, hosts_max) as f64 / 8e6
}

fn link_mbit_per_s(data: &Data<'_>, hosts_max: u32) -> String {
    rounded(link_mb_per_s(data, hosts_max) * 8.0)
}

fn plan_clients(scale: Scale) -> Plan {
    let clients = scale.pick(&[FEW], &[1, FEW, 16], &CLIENTS);
    let duration = runs::duration(scale, 1500);
    let bed = |sides, system, files| Bed {
        scale,
        sides,
        system,
        files,
        duration,
    };
    let most = clients.iter().copied().max().unwrap_or(FEW);
    let mut points = Vec::new();
    for (sides, server) in [
        (DBOS, Server::Dbos(scale.partitions())),
        (MOOSEFS, Server::MooseFs),
    ] {
        let bed = bed(sides, linked(server, 1, 1), most);
        for &count in &clients {
            points.extend(
                bed.points(count, count)
                    .map(|point| point.detail_if(count < FEW)),
            );
        }
    }
    points.extend(bed(UNSHAPED, System::Cached(Memory), FEW).points(FEW, FEW));
    let (x, duration) = (f64::from(FEW), runs::duration(scale, 500));
    let loopback = Point::new(LOOPBACK, x, probe::loopback(x, duration));
    points.push(runs::planned(loopback, duration, 0));
    let ours = format!(
        "One server is in a network namespace. `tc tbf` limits its link to the paper's 625 Mbit/s \
         for each core, in each direction. Each client reads or writes its own file of {} MiB, a \
         MiB per request. DBOS has blocks of 8 KB, memory durability and no old versions. As in \
         the paper, each block goes to its own partition, and only a block is written atomically. \
         A write then records the file's new version, which the paper's does not. MooseFS \
         does not sync, and its mount bypasses the page cache.",
        file_mib(scale)
    );
    Plan::new(ours, points, 35)
}

/// A series in MB/s, under another name.
fn throughput(data: &Data<'_>, series: &str, name: &str) -> Series {
    Series {
        name: name.into(),
        ..data.scaled(series, Metric::Value, |_| MB_PER_OPERATION)
    }
}

fn loopback_panel(data: &Data<'_>) -> Panel {
    let side = |name: &str, sides: Sides| {
        let rate = |(x, series)| {
            let rate = data.value((series, FEW.into()))?;
            Some((x, rate.times(MB_PER_OPERATION)))
        };
        Series {
            name: name.into(),
            points: [0.0, 1.0].into_iter().zip(sides).filter_map(rate).collect(),
        }
    };
    let series = vec![side("DBOS", UNSHAPED), side(LOOPBACK, [LOOPBACK; 2])];
    Panel {
        title: "Without a limit, 4 clients",
        ..bars(&["read", "write"], "MB/s", series)
    }
}

fn view_clients(data: &Data<'_>) -> View {
    let (few, link) = (f64::from(FEW), link_mb_per_s(data, 1));
    let shares = |[read, write]: Sides| {
        let best = data.best(write).and_then(|best| data.value(best));
        [data.value((read, few)), best].map(|rate| Some(rate?.times(MB_PER_OPERATION / link)))
    };
    let percent = |[read, write]: [Option<Spread>; 2]| {
        Some([read?, write?].map(|share| rounded(share.median * 100.0)))
    };
    let others = [
        percent(shares(MOOSEFS))
            .map(|[read, write]| format!(" MooseFS fills {read} % and {write} %.")),
        percent(UNSHAPED.map(|series| data.ratio((series, few), (LOOPBACK, few)))).map(
            |[read, write]| {
                format!(
                    " Without the limit, DBOS fills {read} % and {write} % of the machine's \
                     loopback network."
                )
            },
        ),
    ];
    let others: String = others.into_iter().flatten().collect();
    let panel = |title, side: usize| {
        let series = [(DBOS, "DBOS"), (MOOSEFS, "MooseFS")];
        let series = series.map(|(sides, name)| throughput(data, sides[side], name));
        Panel {
            title,
            marks: vec![Mark::Level(link, "link: the paper's bandwidth per core")],
            ..lines(("clients", &CLIENTS), "MB/s", series.into())
        }
    };
    let [read, write] = shares(DBOS);
    View {
        summary: percent([read, write]).map(|[read, write]| {
            format!(
                "Reads fill {read} % of a link of {} Mbit/s with 4 clients, and writes {write} %.\
                 {others}",
                link_mbit_per_s(data, 1)
            )
        }),
        panels: vec![
            loopback_panel(data),
            panel("(a) Read", 0),
            panel("(b) Write", 1),
        ],
        checks: vec![
            Check::ratio(
                "Reads fill the network with 4 clients",
                "read throughput of 4 clients ÷ the link's rate",
                AtLeast(NEARLY),
                read,
            ),
            Check::ratio(
                "Writes fill the network",
                "best write throughput ÷ the link's rate",
                AtLeast(NEARLY),
                write,
            ),
        ],
        ..View::default()
    }
}

fn plan_nodes(scale: Scale) -> Plan {
    let ends = [2, NODES_MAX];
    let systems = [
        (
            DBOS,
            Server::Dbos(NODES_MAX),
            scale.pick(&ends, &NODES, &NODES),
        ),
        (
            MOOSEFS,
            Server::MooseFs,
            scale.pick(&ends[..1], &ends, &NODES),
        ),
    ];
    let mut points = Vec::new();
    for (sides, server, sizes) in systems {
        for nodes in sizes {
            let bed = Bed {
                scale,
                sides,
                system: linked(server, nodes, NODES_MAX),
                files: nodes * CLIENTS_PER_NODE,
                duration: runs::duration(scale, 2500),
            };
            let both = bed.points(bed.files, nodes);
            points.extend(both.map(|point| point.detail_if(!ends.contains(&nodes))));
        }
    }
    let ours = format!(
        "The load of Figure 11, with {CLIENTS_PER_NODE} clients for each node. Each node has a \
         network namespace, and a link with the paper's bandwidth for an eighth of the cores. \
         Each cluster of DBOS has {NODES_MAX} partitions and one copy of each, and the clients' \
         homes are spread over the nodes. Processor time is that of the servers, and of MooseFS's \
         mount."
    );
    Plan::new(ours, points, 75)
}

fn view_nodes(data: &Data<'_>) -> View {
    let growth = |metric, sides: Sides| {
        sides.map(|series| data.ratio_of(metric, (series, NODES_MAX.into()), (series, 2.0)))
    };
    let both = |[read, write]: [Option<Spread>; 2]| Some([times(read)?, times(write)?]);
    let (rates, costs) = (growth(Metric::Value, DBOS), growth(Metric::Cpu, DBOS));
    let check = |quantity, measured| {
        let linear = AtLeast(4.0 * NEARLY);
        Check::ratio(
            "Almost linear from two nodes on",
            quantity,
            linear,
            measured,
        )
    };
    let summary = || {
        let ([read, write], [read_cost, write_cost]) = (both(rates)?, both(costs)?);
        let peer = both(growth(Metric::Value, MOOSEFS));
        let peer = peer.map(|[read, write]| format!(" MooseFS grows {read} and {write}."));
        Some(format!(
            "Only links were added, of {} Mbit/s each. Eight nodes read at {read} and write at \
             {write} the rate of two, with {read_cost} and {write_cost} the processor time per \
             MiB.{}",
            link_mbit_per_s(data, NODES_MAX),
            peer.unwrap_or_default()
        ))
    };
    let panel = |title, unit, metric, factor: f64| Panel {
        title,
        ..lines(("nodes", &NODES), unit, data.all(metric, |_| factor))
    };
    View {
        summary: summary(),
        panels: vec![
            panel("Processor time", "ms per MiB", Metric::Cpu, 1e-3),
            panel("Throughput", "MB/s", Metric::Value, MB_PER_OPERATION),
        ],
        checks: vec![
            check("read throughput of 8 nodes ÷ that of 2", rates[0]),
            check("write throughput of 8 nodes ÷ that of 2", rates[1]),
        ],
        ..View::default()
    }
}
