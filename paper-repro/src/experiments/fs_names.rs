//! Files created, and deleted: P1 table 1.

use bench::files::Shape;

use super::files::{layout, load, systems};
use super::{Axis, AxisKind, Chart, Experiment, Finding, Point, papers, show};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

const MANY: f64 = 16.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Which {
    Create,
    Delete,
}

pub fn experiment(scale: Scale, which: Which) -> Experiment {
    let clients = scale.pick(&[4], &[1, 16], &[1, 4, 16, 40]);
    let shape = match which {
        Which::Create => Shape::Create,
        Which::Delete => Shape::Delete,
    };
    let mut points = Vec::new();
    for count in &clients {
        // Its names cannot be made durable.
        let fuse = System::Bindfs { fsync: false };
        for system in systems().into_iter().chain([fuse]) {
            let name = system.name();
            let load = load(scale, system, shape, None, *count);
            points.push(Point::load(name, f64::from(*count), load));
        }
    }
    let latency = match which {
        Which::Create => Chart::log(Metric::P50)
            .with(papers::level(
                "papers: 67 µs, volatile",
                papers::CREATE_US.0,
            ))
            .with(papers::level(
                "papers: ext4 by touch, 657 µs",
                papers::CREATE_US.1,
            )),
        Which::Delete => Chart::log(Metric::P50),
    };
    Experiment {
        name: match which {
            Which::Create => "fs-create",
            Which::Delete => "fs-delete",
        },
        title: match which {
            Which::Create => "Creating files",
            Which::Delete => "Deleting files",
        },
        claim: "Create and delete are about ten times as fast as on ext4. A create takes 67.48 µs \
                against 656.78 µs (PVLDB, Table 1).",
        papers: "40 clients, one user each. On ext4, 40 shells run touch and rm 10,000 times, \
                 which starts a process each time. Nothing is durable.",
        ours: format!(
            "{clients:?} clients, {} users. ext4 uses system calls (open with O_CREAT|O_EXCL and \
             close; unlink), with and without an fsync of the file and its directory. bindfs, a \
             FUSE file system on ext4, runs only without fsync, because it does not pass on the \
             fsync of a directory.",
            layout(scale, shape, None).users
        ),
        differ: "ext4 is driven by system calls, which is much faster than starting a process per \
                 file. Both sides have the same durability. A new file gets both fsyncs, as the \
                 Linux manual requires; ext4 would keep an empty file with the directory's fsync \
                 alone, and be faster. Except at full scale there are fewer users, so files are \
                 in fewer partitions.",
        unit: "files/s",
        x: Axis {
            label: "clients",
            kind: AxisKind::Log,
        },
        charts: vec![Chart::log(Metric::Value), latency],
        points,
        conclude: match which {
            Which::Create => |results| conclude(results, Which::Create),
            Which::Delete => |results| conclude(results, Which::Delete),
        },
    }
}

fn conclude(results: &Results, which: Which) -> Vec<Finding> {
    let verb = match which {
        Which::Create => "creation",
        Which::Delete => "deletion",
    };
    let at = |system: &System| results.at(&system.name(), MANY, Metric::Value);
    let against_ext4 = |ours: System, fsync, sides: &str| {
        let what = format!("File {verb}, 16 clients, {sides}");
        let pair = (at(&ours), at(&System::Ext4 { fsync }));
        Finding::ratio(results.unit, &what, "about 10 ×", pair).of(&ours.name(), Some(MANY))
    };
    let durable = against_ext4(System::one(Fsync), true, "fsync, vs ext4 with fsync");
    let volatile = against_ext4(System::one(Memory), false, "memory, vs ext4 without fsync");
    if which == Which::Delete {
        return vec![durable, volatile];
    }
    let alone = results.at(&System::one(Memory).name(), 1.0, Metric::P50);
    vec![
        durable.headline("Durable file creation, vs ext4"),
        volatile,
        Finding::new(
            "Median latency of file creation, one client, memory",
            "67.48 µs (mean)",
            alone.map(|p50| format!("{} µs", show(p50))),
        ),
    ]
}
