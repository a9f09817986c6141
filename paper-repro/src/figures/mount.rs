//! The mounted file system, against another FUSE file system and against ext4.

use bench::files::{Layout, Shape};

use super::data::{Data, bars};
use super::view::times;
use super::{BEYOND, Figure, Plan, View, runs};
use crate::plot::Panel;
use crate::scale::Scale;
use crate::systems::{Mount, System};

pub const DBOS: &str = "DBOS mount";
pub const WRITE_BACK: &str = "DBOS mount, write-back";
pub const UP: &str = "DBOS mount, default cluster";
const BINDFS: &str = "bindfs (FUSE over ext4)";
const EXT4: &str = "ext4";
const THREADS: u32 = 4;
/// A shape's index is its x.
const SHAPES: [(&str, Shape); 4] = [
    ("create", Shape::Create),
    ("write 4 KiB", Shape::Write),
    ("read 4 KiB", Shape::Read),
    ("write 1 MiB", Shape::SeqWrite),
];

pub const FIGURE: Figure = Figure {
    name: "mount",
    title: "The mount",
    differ: "bindfs cannot sync a directory, so it has no durable create. Reads may come from the \
             page cache. The figure `mount-peers` compares with MooseFS and SeaweedFS.",
    unit: "operations/s",
    optional: true,
    plan,
    view,
    ..BEYOND
};

fn plan(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, (label, shape)) in (0..).map(f64::from).zip(SHAPES) {
        let mut layout = Layout::of(shape, None);
        (layout.users, layout.blocks) = (layout.users.min(4), layout.blocks.min(4));
        let sides = [
            (DBOS, System::Mount(Mount::OneNode), 300),
            (WRITE_BACK, System::Mount(Mount::WriteBack), 300),
            (UP, System::Mount(Mount::Up), 700),
            (BINDFS, System::Bindfs { fsync: true }, 0),
            (EXT4, System::Ext4 { fsync: true }, 0),
        ];
        for (series, system, extra_ms) in sides {
            if (series, shape) != (BINDFS, Shape::Create) {
                let kind = runs::files(shape, layout);
                let load = runs::load(system, kind, THREADS, runs::duration(scale, 400));
                points.push(runs::point(series, x, load, extra_ms).labelled(label));
            }
        }
    }
    let ours = format!(
        "{THREADS} threads use system calls on `dbos fs mount` of one node with fsync, without \
         and with `--write-back`. The default cluster is that of `dbos up`: three nodes on this \
         machine, three replicas, and capture of provenance. Each operation opens and closes its \
         file, and each change is synced."
    );
    Plan::new(ours, points, 10)
}

fn view(data: &Data<'_>) -> View {
    let ratio = |x, peer| times(data.ratio((DBOS, x), (peer, x)));
    let summary = || {
        Some(format!(
            "The mount creates files at {} ext4. Against bindfs it writes 4 KiB at {}, reads 4 \
             KiB at {} and writes 1 MiB at {}.",
            ratio(0.0, EXT4)?,
            ratio(1.0, BINDFS)?,
            ratio(2.0, BINDFS)?,
            ratio(3.0, BINDFS)?,
        ))
    };
    let others = [
        (WRITE_BACK, "With write-back"),
        (UP, "On the default cluster"),
    ];
    let others = others.into_iter().filter_map(|(series, setup)| {
        let ratio = times(data.ratio((series, 0.0), (EXT4, 0.0)))?;
        Some(format!(" {setup}, it creates files at {ratio} ext4."))
    });
    let others: String = others.collect();
    let series = data.values();
    View {
        summary: summary().map(|summary| summary + &others),
        headline: ratio(0.0, EXT4).map(|ratio| {
            format!("The mounted file system creates and syncs files at {ratio} ext4's rate.")
        }),
        panels: vec![Panel {
            log_y: true,
            ..bars(&SHAPES.map(|(label, _)| label), "operations/s", series)
        }],
        ..View::default()
    }
}
