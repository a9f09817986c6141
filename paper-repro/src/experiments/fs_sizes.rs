//! Blocks written and read by size: the artifact's 1 B to 1 MB sweep.

use bench::files::Shape;

use super::files::{durable, load, readers, series, systems};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const CLIENTS: u32 = 4;
const KIB: usize = 1 << 10;

pub fn experiment(scale: Scale) -> Experiment {
    let sizes = scale.pick(
        &[KIB],
        &[KIB, 16 * KIB, 64 * KIB, 256 * KIB, 1 << 20],
        &[KIB, 64 * KIB, 256 * KIB, 512 * KIB, 768 * KIB, 1 << 20],
    );
    let mut points = Vec::new();
    for size in &sizes {
        let (writers, readers) = match scale.has_all(&sizes, size) {
            true => (systems().to_vec(), readers().to_vec()),
            false => (durable().to_vec(), Vec::new()),
        };
        for (verb, shape, systems) in [
            ("write", Shape::Write, writers),
            ("read", Shape::Read, readers),
        ] {
            for system in systems {
                let name = series(verb, &system);
                let load = load(scale, system, shape, Some(*size), CLIENTS);
                points.push(Point::load(name, *size as f64, load));
            }
        }
    }
    Experiment {
        name: "fs-sizes",
        title: "Random blocks by size",
        claim: "Writes match or exceed ext4, and reads are slower (PVLDB, Figure 10, with blocks \
                of 2 KB).",
        papers: "1 B, 1 KB, 256 KB, 512 KB, 768 KB, 1 MB; read 1 KB, write 64 KB over a cluster of two nodes.",
        ours: format!(
            "Blocks of {sizes:?} bytes; 16 users × 4 files × up to 64 blocks, at most 64 MiB in \
             total; {CLIENTS} clients, one random block per operation. Except at full scale, the \
             inner points of the sweep measure only durable writes."
        ),
        differ: "The sweep leaves out single bytes. Files are smaller, so that filling them takes \
                 less time than measuring.",
        unit: "blocks/s",
        x: Axis {
            label: "bytes of a block",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value), Chart::log(Metric::P50)],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let largest = |verb: &str, system: System| {
        let all = results.spreads(&series(verb, &system), Metric::Value);
        all.last().map(|l| l.1)
    };
    let writes = series("write", &System::one(Fsync));
    vec![
        Finding::ratio(
            results.unit,
            "Random writes of the largest block size, fsync, vs ext4 with fsync",
            NO_FIGURE,
            (
                largest("write", System::one(Fsync)),
                largest("write", System::Ext4 { fsync: true }),
            ),
        )
        .of(
            &writes,
            results.spreads(&writes, Metric::Value).last().map(|l| l.0),
        ),
    ]
}
