//! The mounted file system, against another FUSE file system and against ext4.

use bench::files::{Layout, Shape};

use super::data::{Data, lowest};
use super::view::span;
use super::{BEYOND, Figure, Plan, View, chart, runs};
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
    title: "The mounted file system, against ext4 and bindfs",
    differ: "bindfs passes every call through FUSE to ext4, so it shows what FUSE alone costs. It \
             cannot sync a directory, so it has no durable create. Reads may come from the page \
             cache.",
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
    let of_ext4 = |x: usize| data.ratio((UP, x as f64), (EXT4, x as f64));
    let headline = || {
        let all = (0..SHAPES.len()).map(of_ext4);
        let worst = lowest(all.clone());
        let (label, _) = SHAPES[all.clone().position(|ratio| ratio == worst)?];
        Some(format!(
            "The mount reads, writes and creates at {} ext4's rate. The worst case is “{label}”.",
            span(all)?
        ))
    };
    let pairs = [[UP, EXT4], [DBOS, EXT4], [WRITE_BACK, EXT4], [DBOS, BINDFS]];
    View {
        headline: headline(),
        ..chart::cases(data, &pairs)
    }
}
