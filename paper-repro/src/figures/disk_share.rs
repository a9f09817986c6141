//! The share of the disk's bandwidth that durable writes of parallel files reach.

use bench::Kind;
use bench::files::{Calls, Layout, Shape};

use super::{BEYOND, Figure, Plan, chart, runs};
use crate::plan::Point;
use crate::probe::{self, Writes};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const WRITE: &str = "DBOS, write";
const APPENDS: &str = "disk, a sync for each MiB";
const PASSES: &str = "disk, a sync for each 16 MiB";
const WRITERS: u32 = 4;

pub const FIGURE: Figure = Figure {
    name: "disk-share",
    title: "Parallel writes against the disk",
    unit: "MiB/s",
    profiled: Some((WRITE, WRITERS as f64)),
    plan,
    view: |data| chart::swept(data, "writers", &[[WRITE, APPENDS], [WRITE, PASSES]]),
    ..BEYOND
};

/// Writes of one block of a MiB, each straight to its partition.
pub fn large_writes() -> Kind {
    let mut layout = Layout::of(Shape::SeqWrite, None);
    layout.retained = true;
    runs::files_by(Calls::Paper, Shape::SeqWrite, layout)
}

fn plan(scale: Scale) -> Plan {
    let (x, duration) = (f64::from(WRITERS), runs::duration(scale, 1500));
    let load = runs::load(System::one(Fsync), large_writes(), WRITERS, duration);
    let disk = |series, writes| {
        let point = Point::new(series, x, probe::disk(x, writes, duration));
        runs::planned(point, duration, 0)
    };
    let ours = format!(
        "{WRITERS} clients each write a parallel file of 16 blocks of 1 MiB, again and again, on \
         one node with fsync. A block goes straight to its partition, and a second transaction \
         records it. In one probe, as many threads append to files on the same disk, and \
         sync each MiB as the node does. In the other, they overwrite files of 16 MiB, and sync \
         after each pass."
    );
    let points = vec![
        runs::point(WRITE, x, load, 700),
        disk(APPENDS, Writes::Appends),
        disk(PASSES, Writes::Passes),
    ];
    Plan::new(ours, points, 3)
}
