//! Loads beyond the paper's figures: reads, message patterns, file blocks, and `dbos bench`.

use bench::Kind;
use bench::files::{Calls, Layout, Shape};
use bench::messages::{self, Spec};

use super::runs::{self, MEMORY, ONE, POSTGRES, THREE};
use super::{FURTHER, Figure, Plan, chart};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::{System, Systems};

const BROKERS: [(&str, &str); 3] = [
    ("gRPC", "grpc"),
    ("Redis streams", "redis"),
    ("NATS core, stores nothing", "nats"),
];
/// The label, the shape, the bytes of a message, and the receivers.
const PATTERNS: [(&str, messages::Shape, usize, u32); 4] = [
    ("ping-pong", messages::Shape::PingPong, 64, 1),
    ("fan-out, 64 B", messages::Shape::FanOut, 64, 40),
    ("fan-out, 8 KB", messages::Shape::FanOut, 8192, 40),
    ("all to all", messages::Shape::AllToAll, 64, 8),
];
const WRITES: [&str; 2] = ["DBOS, write", "ext4, write"];
const READS: [&str; 2] = ["DBOS, read", "ext4, read"];
const CACHED: &str = "DBOS, cached read";
/// More than all files of a run have.
const CACHE_BYTES: usize = 2 << 30;
/// The kinds of `dbos bench` that the figure `commands` runs.
const KINDS: [&str; 6] = ["sched", "ipc", "queue", "fs", "txn", "read"];

pub const POINT_READS: Figure = Figure {
    name: "reads",
    title: "Rows read by their key",
    unit: "reads/s",
    profiled: Some((ONE, 64.0)),
    plan: plan_reads,
    view: |data| chart::swept(data, "reads in flight", &[[ONE, POSTGRES]]),
    ..FURTHER
};

pub const MESSAGE_PATTERNS: Figure = Figure {
    name: "ipc-patterns",
    title: "Messages, against gRPC, Redis and NATS",
    differ: "gRPC replies from a thread of the client's process. The others pass each message \
             through their server.",
    unit: "rounds/s",
    plan: plan_patterns,
    view: |data| chart::cases(data, &BROKERS.map(|(series, _)| [MEMORY, series])),
    ..FURTHER
};

pub const BLOCK_SIZES: Figure = Figure {
    name: "fs-sizes",
    title: "Random blocks by their size",
    papers: "Blocks of 1 B to 1 MB. No result is published.",
    unit: "blocks/s",
    plan: plan_sizes,
    view: |data| chart::swept(data, "KiB per block", &[WRITES, READS]),
    ..FURTHER
};

pub const FILE_CLIENTS: Figure = Figure {
    name: "fs-clients",
    title: "Random blocks by the number of clients",
    claim: "There is no global lock, so writes scale with the number of users.",
    papers: "40 users with one client each.",
    differ: "The cached reads run on one thread.",
    unit: "blocks/s",
    plan: plan_clients,
    view: |data| chart::swept(data, "clients", &[WRITES, READS, [CACHED, READS[1]]]),
    ..FURTHER
};

pub const COMMANDS: Figure = Figure {
    name: "commands",
    title: "dbos bench on the default dbos up",
    unit: "operations/s",
    plan: plan_commands,
    view: |data| chart::cases(data, &[]),
    ..FURTHER
};

fn plan_reads(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for in_flight in [1, 64] {
        for (series, system) in [
            (ONE, System::one(Fsync)),
            (THREE, System::three(Fsync)),
            (POSTGRES, System::Postgres),
        ] {
            let kind = Kind::Read { accounts: 10_000 };
            let mut load = runs::load(system, kind, in_flight, runs::duration(scale, 2000));
            load.connections = load.connections.min(in_flight);
            points.push(runs::point(series, in_flight.into(), load, 300));
        }
    }
    let ours = "Each SELECT reads a random one of 10,000 accounts at its partition's leader.";
    Plan::new(ours, points, 8)
}

fn plan_patterns(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, (label, shape, size, receivers)) in (0..).map(f64::from).zip(PATTERNS) {
        let kind = Kind::Ipc(Spec {
            shape,
            size,
            outstanding: 1,
            at_most_once: false,
            pairs: 1,
            receivers,
        });
        let peers = BROKERS.map(|(series, peer)| (series, System::Peer(peer)));
        for (series, system) in [(MEMORY, System::one(Memory))].into_iter().chain(peers) {
            let load = runs::load(system, kind.clone(), 1, runs::duration(scale, 2000));
            points.push(runs::point(series, x, load, 0).labelled(label));
        }
    }
    let ours = "One round runs at a time. Ping-pong is a message and its reply. A fan-out has 40 \
                receivers, which reply. In all to all, each of 8 participants sends to all others. \
                Messages have 64 B unless stated.";
    Plan::new(ours, points, 4)
}

/// Durable writes, and reads, of one random block on DBOS and on ext4.
fn blocks(scale: Scale, x: u32, size: Option<usize>, clients: u32) -> [Point; 4] {
    let sides = [
        (WRITES[0], Shape::Write, System::one(Fsync)),
        (WRITES[1], Shape::Write, System::Ext4 { fsync: true }),
        (READS[0], Shape::Read, System::one(Fsync)),
        (READS[1], Shape::Read, System::Ext4 { fsync: false }),
    ];
    sides.map(|(series, shape, system)| {
        let kind = runs::files(shape, Layout::of(shape, size));
        let load = runs::load(system, kind, clients, runs::duration(scale, 2000));
        runs::point(series, x.into(), load, 1000)
    })
}

fn plan_sizes(scale: Scale) -> Plan {
    let kib = [1, 16, 64, 256, 1024];
    let kib = scale.pick(&kib[..1], &kib, &kib).into_iter();
    let points = kib.flat_map(|kib| blocks(scale, kib, Some(kib as usize * 1024), 4));
    let ours = "Four clients read or write one random block at a time. Both sides sync each write.";
    Plan::new(ours, points.collect(), 3)
}

fn plan_clients(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for clients in scale.pick(&[8], &[1, 8, 40], &[1, 4, 16, 40, 160]) {
        points.extend(blocks(scale, clients, None, clients));
        let kind = Kind::Fs {
            shape: Shape::Read,
            layout: Layout::of(Shape::Read, None),
            calls: Calls::Usual,
            cache_bytes: CACHE_BYTES,
        };
        let load = runs::load(
            System::one(Fsync),
            kind,
            clients,
            runs::duration(scale, 2000),
        );
        points.push(runs::point(CACHED, clients.into(), load, 1500));
    }
    let ours = "Each client reads or writes one random block of 4 KiB at a time. Both sides sync \
                each write. The cached reads use the client's cache, which is filled first.";
    Plan::new(ours, points, 3)
}

fn plan_commands(scale: Scale) -> Plan {
    let duration = runs::command_duration(scale);
    let point = |(x, kind): (f64, &'static str)| {
        let action = move |systems: &mut Systems| {
            let cluster = systems.prepared(&System::own("up", 3), |_, cluster| {
                cluster.run(&["up"], &[]).map(drop)
            })?;
            runs::bench(&mut cluster.bench(kind, duration), x)
        };
        runs::planned(Point::new("DBOS", x, Box::new(action)), duration, 3000).labelled(kind)
    };
    let ours = "Each kind of `dbos bench` with its default shape and 64 operations in flight, on \
                the three nodes, workers and dashboard of `dbos up`. With BASE=, each binary \
                installs its own services and runs its own load generator.";
    Plan::new(
        ours,
        (0..).map(f64::from).zip(KINDS).map(point).collect(),
        10,
    )
}
