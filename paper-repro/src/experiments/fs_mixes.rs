//! Random blocks: 20 of one file, or one of each of 20 files: P1 section 4.4.

use bench::Kind;
use bench::files::{Layout, Shape};

use super::files::{cached, cached_name, load, readers, systems};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point, show};
use crate::action::Load;
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const SHAPES: [(&str, Shape); 4] = [
    ("write 1×20", Shape::Write1x20),
    ("write 20×1", Shape::Write20x1),
    ("read 1×20", Shape::Read1x20),
    ("read 20×1", Shape::Read20x1),
];
const USERS: u32 = 8;

pub fn experiment(scale: Scale) -> Experiment {
    let mut points = Vec::new();
    for (x, (label, shape)) in SHAPES.iter().enumerate() {
        let reads = matches!(shape, Shape::Read1x20 | Shape::Read20x1);
        let systems = match reads {
            true => readers().to_vec(),
            false => systems().to_vec(),
        };
        for system in systems {
            let name = system.name();
            let load = load(scale, system, *shape, None, USERS);
            points.push(Point::load(name, x as f64, load).labelled(*label));
        }
        if reads {
            let system = System::one(Memory);
            let name = cached_name(&system);
            let load = cached(load(scale, system, *shape, None, USERS));
            points.push(Point::load(name, x as f64, load).labelled(*label));
        }
    }
    Experiment {
        name: "fs-mixes",
        title: "Random blocks: files × blocks of one operation",
        claim: "Writes match or exceed ext4. Reads are much slower: a call takes about 40 µs, a \
                system call about 1 µs (PVLDB, Figure 10).",
        papers: "40 users × 100 files × 128 blocks of 2 KB; 20 random blocks a transaction: 1 file × 20 blocks, 20 files × 1 block; \
                 no fsync on either side.",
        ours: format!(
            "{}; {USERS} clients. ext4 uses pread and pwrite; an operation opens each file once \
             and, with fsync, syncs it once. With the client cache: {}. All clients share one \
             cache with leases of 10 s. It is filled beforehand, like the page cache, and no \
             block changes. The cached reads run on one thread, ext4's on {USERS}.",
            told(scale, |load| load),
            told(scale, cached)
        ),
        differ: "Except at full scale there are fewer files, and shorter ones for 20×1, so that \
                 filling them takes less time than measuring. DBOS reads or writes twenty blocks \
                 in one call and one transaction; ext4 needs a system call per block. The client \
                 cache looks blocks up one by one and fetches the missing ones.",
        unit: "operations of 20 blocks/s",
        x: Axis {
            label: "",
            kind: AxisKind::Category,
        },
        charts: vec![Chart::log(Metric::Value), Chart::log(Metric::P50)],
        points,
        conclude,
    }
}

/// The files of both mixes.
fn told(scale: Scale, made: fn(Load) -> Load) -> String {
    let of = |shape| files(made(load(scale, System::one(Memory), shape, None, USERS)));
    let (one, many) = (of(Shape::Read1x20), of(Shape::Read20x1));
    format!("1×20: {one}, 20×1: {many}")
}

/// The files of a load.
fn files(load: Load) -> String {
    let Kind::Fs { layout, .. } = load.kind else {
        return String::new();
    };
    let Layout {
        users,
        files,
        blocks,
        block,
        ..
    } = layout;
    format!("{users} users × {files} files × {blocks} blocks of {block} bytes")
}

fn conclude(results: &Results) -> Vec<Finding> {
    let at = |system: System, x: f64| results.at(&system.name(), x, Metric::Value);
    let cached = cached_name(&System::one(Memory));
    let writes = |files: &str, x| {
        let pair = (
            at(System::one(Fsync), x),
            at(System::Ext4 { fsync: true }, x),
        );
        let what = format!("Random writes in {files}, fsync, vs ext4 with fsync");
        Finding::ratio(results.unit, &what, "1 × or more", pair)
            .of(&System::one(Fsync).name(), Some(x))
    };
    let page_cache = |x| at(System::Ext4 { fsync: false }, x);
    let reads = |files: &str, x| {
        let pair = (at(System::one(Memory), x), page_cache(x));
        let what = format!("Random reads in {files}, vs ext4's page cache");
        Finding::ratio(results.unit, &what, "well below 1 ×", pair)
    };
    let cached_reads = |files: &str, x| {
        let pair = (results.at(&cached, x, Metric::Value), page_cache(x));
        let what = format!("Random reads in {files}, client cache, vs ext4's page cache");
        Finding::ratio(results.unit, &what, NO_FIGURE, pair).of(&cached, Some(x))
    };
    let latency = |files: &str, x| {
        let of = |metric| results.at(&cached, x, metric).map(show);
        let measured = of(Metric::HitP50).zip(of(Metric::MissP50));
        let measured = measured.map(|(hits, misses)| {
            format!("hits {hits} µs; misses {misses} µs while the cache fills")
        });
        let what = format!("Median latency of random reads in {files}, client cache");
        Finding::new(&what, NO_FIGURE, measured)
    };
    let (one, twenty) = ("one file", "20 files");
    vec![
        writes(one, 0.0).headline("Durable random writes in one file, vs ext4"),
        writes(twenty, 1.0),
        reads(one, 2.0),
        reads(twenty, 3.0),
        cached_reads(one, 2.0),
        cached_reads(twenty, 3.0),
        latency(one, 2.0),
        latency(twenty, 3.0),
    ]
}
