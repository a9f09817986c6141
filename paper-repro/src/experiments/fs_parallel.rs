//! Parallel files, whose blocks are spread over partitions: P1 section 4.4.

use bench::files::Shape;

use super::files::{load, series};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point, papers, show};
use crate::probe;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

/// Bytes of a block: an operation is a MiB.
const MIB: usize = 1 << 20;
const DISK: &str = "this disk";
const LOOPBACK: &str = "this loopback";
/// The first of [`writers`], which are durable.
const DURABLE: usize = 6;

/// Beside each other what is durable, and what is not.
fn writers() -> [System; 9] {
    [
        System::one(Fsync),
        System::three(Fsync),
        System::unreplicated(2, Fsync),
        System::unreplicated(3, Fsync),
        System::Ext4 { fsync: true },
        System::Bindfs { fsync: true },
        System::one(Memory),
        System::Ext4 { fsync: false },
        System::Bindfs { fsync: false },
    ]
}

/// No read waits for a disk, and the leaders answer all: other copies do not matter.
fn readers() -> [System; 4] {
    [
        System::one(Fsync),
        System::unreplicated(3, Fsync),
        System::Ext4 { fsync: false },
        System::Bindfs { fsync: false },
    ]
}

pub fn experiment(scale: Scale) -> Experiment {
    let clients = scale.pick(&[2], &[1, 2, 4], &[1, 2, 4, 8, 16]);
    let mut points = Vec::new();
    for count in &clients {
        let x = f64::from(*count);
        let (writes, reads) = match scale.has_all(&clients, count) {
            true => (writers().to_vec(), readers().to_vec()),
            false => (writers()[..DURABLE].to_vec(), Vec::new()),
        };
        let writes = writes.into_iter().map(|s| ("write", Shape::SeqWrite, s));
        let reads = reads.into_iter().map(|s| ("read", Shape::SeqRead, s));
        for (verb, shape, system) in writes.chain(reads) {
            let name = series(verb, &system);
            let load = load(scale, system, shape, Some(MIB), *count);
            points.push(Point::load(name, x, load));
        }
        points.push(Point::new(DISK, x, probe::disk(x, scale.duration())));
        points.push(Point::new(
            LOOPBACK,
            x,
            probe::loopback(x, scale.duration()),
        ));
    }
    Experiment {
        name: "fs-parallel",
        title: "Parallel files: blocks over all partitions",
        claim: "Four clients saturate a 25 Gbit/s network with reads, while Lustre reaches 70 % \
                of it with 16. Both saturate it with writes. Scaling is nearly linear beyond two \
                nodes (PVLDB, Figures 11 and 12).",
        papers: "Up to 8 nodes × 40 partitions, 1 to 16 clients, files of 128 MB in blocks of 8 \
                 KB; Lustre with blocks of 1 MiB.",
        ours: format!(
            "{clients:?} clients each read or write a file of 16 blocks of 1 MiB sequentially, in \
             a loop. Clusters: one node, three replicated nodes, and two or three nodes with one \
             copy of each block. Peers: ext4 by system calls and through bindfs (FUSE), with and \
             without fdatasync after each block. Hardware limits: as many writers on this disk, \
             with fdatasync after each 16 MiB, and this loopback. Except at full scale, the inner \
             points of the sweep measure only durable writes."
        ),
        differ: "One machine with one disk replaces eight machines and a network. Blocks are \
                 durable, so the disk is the limit, and three replicas write every block to it \
                 three times. Each replica writes a block to both its log and its table; that \
                 counts as this kernel's cost, not as a copy. bindfs adds the FUSE round trip, \
                 but no network and no replicas. No network file system is measured. Blocks are 1 \
                 MiB, as in the papers' Lustre, and files are short at every scale.",
        unit: "MiB/s",
        x: Axis {
            label: "clients",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value).with(papers::level(
            "papers: 25 Gbit/s network",
            papers::NETWORK_MIB_S,
        ))],
        points,
        conclude,
    }
}

/// Writes as a share of what this disk can do, divided by the replicas of a block.
fn of_disk(results: &Results, what: &str, system: &System, replicas: u32) -> Finding {
    let ours = series("write", system);
    let best = results.best_at(&ours, Metric::Value);
    let pair = best.zip(results.best(DISK, Metric::Value));
    let measured = pair.map(|((_, ours), disk)| {
        let share = ours.median / (disk.median / f64::from(replicas)) * 100.0;
        let (ours, disk) = (show(ours), show(disk));
        format!("{share:.0} % ({ours} of {disk} MiB/s / {replicas})")
    });
    let found = Finding::new(what, NO_FIGURE, measured);
    found.of(&ours, best.map(|(x, _)| x))
}

/// A series as a share of what this loopback can do, over which each block goes so many times.
fn of_loopback(results: &Results, what: &str, ours: &str, hops: f64) -> Finding {
    let best = |series| results.best(series, Metric::Value);
    let measured = best(ours).zip(best(LOOPBACK)).map(|(ours, loopback)| {
        let share = ours.median * hops / loopback.median * 100.0;
        let (ours, loopback) = (show(ours), show(loopback));
        format!("{share:.0} % ({ours} × {hops} of {loopback} MiB/s)")
    });
    let stated = "100 % of the network";
    Finding::new(what, stated, measured)
}

fn conclude(results: &Results) -> Vec<Finding> {
    let best = |series: &str| results.best(series, Metric::Value);
    let beside = |what: &str, verb: &str, system: System, fsync| {
        let theirs = series(verb, &System::Bindfs { fsync });
        let ours = series(verb, &system);
        Finding::ratio(results.unit, what, NO_FIGURE, (best(&ours), best(&theirs)))
    };
    vec![
        of_disk(
            results,
            "Parallel writes, one node, share of disk bandwidth per replica",
            &System::one(Fsync),
            1,
        ),
        of_disk(
            results,
            "Parallel writes, three replicated nodes, share of disk bandwidth per replica",
            &System::three(Fsync),
            3,
        ),
        of_disk(
            results,
            "Parallel writes, three nodes with one copy, share of disk bandwidth per replica",
            &System::unreplicated(3, Fsync),
            1,
        ),
        of_loopback(
            results,
            "Parallel reads, one node, share of loopback bandwidth",
            &series("read", &System::one(Fsync)),
            1.0,
        ),
        of_loopback(
            results,
            "Parallel writes, three replicated nodes, share of loopback bandwidth",
            &series("write", &System::three(Fsync)),
            3.0,
        ),
        beside(
            "Parallel writes, one node, fsync, vs bindfs (FUSE) with fsync",
            "write",
            System::one(Fsync),
            true,
        ),
        beside(
            "Parallel writes, three nodes with one copy, fsync, vs bindfs (FUSE) with fsync",
            "write",
            System::unreplicated(3, Fsync),
            true,
        ),
        beside(
            "Parallel reads, one node, vs bindfs (FUSE)",
            "read",
            System::one(Fsync),
            false,
        ),
    ]
}
