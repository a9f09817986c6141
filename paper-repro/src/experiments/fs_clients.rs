//! Many users at the same time: the artifact's multi-user loads.

use bench::files::{Layout, Shape};

use super::files::{durable, layout, load, readers, series, systems};
use super::{Axis, AxisKind, Chart, Experiment, Finding, NO_FIGURE, Point};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

pub fn experiment(scale: Scale) -> Experiment {
    let clients = scale.pick(&[8], &[1, 8, 32], &[1, 4, 16, 40, 80, 160]);
    let mut points = Vec::new();
    for count in &clients {
        let fuse = |fsync| System::Bindfs { fsync };
        let (writers, readers) = match scale.has_all(&clients, count) {
            true => (
                systems().into_iter().chain([fuse(true)]).collect(),
                readers().into_iter().chain([fuse(false)]).collect(),
            ),
            false => (durable().to_vec(), Vec::new()),
        };
        for (verb, shape, systems) in [
            ("write", Shape::Write, writers),
            ("read", Shape::Read, readers),
        ] {
            for system in systems {
                let name = series(verb, &system);
                let load = load(scale, system, shape, None, *count);
                points.push(Point::load(name, f64::from(*count), load));
            }
        }
    }
    let Layout {
        users,
        files,
        blocks,
        ..
    } = layout(scale, Shape::Write, None);
    Experiment {
        name: "fs-clients",
        title: "Random 4 KiB blocks by the number of clients",
        claim: "There is no global lock, so writes scale with the number of users.",
        papers: "40 users, one client each, synchronous and asynchronous.",
        ours: format!(
            "{clients:?} clients, {users} users with {files} files of {blocks} blocks of 4 KiB. \
             bindfs, a FUSE file system on ext4, also writes with fdatasync. Except at full \
             scale, the inner points of the sweep measure only durable writes."
        ),
        differ: "Clients and servers share the cores. Files are smaller than the papers' (100 per \
                 user, of 128 blocks of 2 KB) at every scale, because filling those before each \
                 run would take hours.",
        unit: "blocks/s",
        x: Axis {
            label: "clients",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value), Chart::log(Metric::P50)],
        points,
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let most = |verb: &str, system: System| {
        let all = results.spreads(&series(verb, &system), Metric::Value);
        all.last().map(|l| l.1)
    };
    let writes = series("write", &System::one(Fsync));
    let ours = || most("write", System::one(Fsync));
    vec![
        Finding::ratio(
            results.unit,
            "Random 4 KiB writes, most clients, fsync, vs ext4 with fsync",
            NO_FIGURE,
            (ours(), most("write", System::Ext4 { fsync: true })),
        )
        .of(
            &writes,
            results.spreads(&writes, Metric::Value).last().map(|l| l.0),
        ),
        Finding::ratio(
            results.unit,
            "Random 4 KiB writes, most clients, fsync, vs bindfs (FUSE) with fsync",
            NO_FIGURE,
            (ours(), most("write", System::Bindfs { fsync: true })),
        ),
    ]
}
