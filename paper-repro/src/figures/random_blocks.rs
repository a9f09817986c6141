//! Figure 10: random reads and writes of small blocks, against ext4.

use bench::files::{Layout, MIX, Shape};

use super::data::{Data, bars};
use super::view::Bound::AtLeast;
use super::view::{NEARLY, times};
use super::{Check, Figure, Part, Plan, View, runs};
use crate::plot::Panel;
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::System;

const DBOS: &str = "DBOS";
const EXT4: &str = "ext4";
/// A shape's index is its x.
const SHAPES: [(&str, Shape); 4] = [
    ("read, one file", Shape::Read1x20),
    ("write, one file", Shape::Write1x20),
    ("read, 20 files", Shape::Read20x1),
    ("write, 20 files", Shape::Write20x1),
];

pub const FIGURE: Figure = Figure {
    name: "figure-10",
    aliases: &["fs-mixes"],
    part: Part::Paper("Figure 10"),
    title: "Random I/O",
    claim: "Writes match or exceed ext4. Reads are well behind, less so across 20 files.",
    papers: "40 users, each with 100 files of 128 blocks of 2 KB. An operation covers 20 random \
             blocks of one file, or one block in each of 20 files. Neither side syncs.",
    differ: "The paper's database has 40 cores per host and keeps its rows only in memory. This \
             node also writes its log and its tables to the disk, on the cores that it shares with \
             the clients.",
    unit: "operations of 20 blocks/s",
    profiled: None,
    optional: false,
    plan,
    view,
};

fn plan(scale: Scale) -> Plan {
    let mut layout = Layout::of_papers(Shape::Read1x20);
    layout.retained = true;
    if scale == Scale::Smoke {
        (layout.users, layout.files, layout.blocks) = (4, 20, 20);
    }
    let (clients, duration) = (layout.users as u32, runs::duration(scale, 600));
    let mut points = Vec::new();
    for (x, (label, shape)) in (0..).map(f64::from).zip(SHAPES) {
        for (series, system) in [
            (DBOS, System::one(Memory)),
            (EXT4, System::Ext4 { fsync: false }),
        ] {
            let load = runs::load(system, runs::files(shape, layout), clients, duration);
            points.push(runs::point(series, x, load, 400).labelled(label));
        }
    }
    let ours = format!(
        "{clients} clients and users, each with {} files of {} blocks of 2 KB. One node with \
         memory durability runs an operation as one transaction, without the client's cache. \
         ext4 gets an open per file and a pread or pwrite per block, in its page cache.",
        layout.files, layout.blocks
    );
    Plan::new(ours, points, 35)
}

/// The read at `first` and the write after it.
fn panel(data: &Data<'_>, title: &'static str, first: f64) -> Panel {
    let mut series = data.all(Metric::Value, |_| MIX as f64);
    for series in &mut series {
        series.points.iter_mut().for_each(|(x, _)| *x -= first);
        series.points.retain(|(x, _)| (0.0..=1.0).contains(x));
    }
    Panel {
        title,
        ..bars(&["read", "write"], "IOPS, blocks/s", series)
    }
}

fn view(data: &Data<'_>) -> View {
    let [read_one, write_one, read_many, write_many] =
        [0.0, 1.0, 2.0, 3.0].map(|x| data.ratio((DBOS, x), (EXT4, x)));
    let narrowing = read_many.zip(read_one);
    let narrowing = narrowing.map(|(many, one)| Spread::exactly(many.median / one.median));
    let writes = |quantity, ratio| {
        Check::ratio(
            "Writes match or exceed ext4",
            quantity,
            AtLeast(NEARLY),
            ratio,
        )
    };
    let summary = || {
        Some(format!(
            "Writes run at {} ext4 in one file and {} across 20; reads at {} and {}.",
            times(write_one)?,
            times(write_many)?,
            times(read_one)?,
            times(read_many)?,
        ))
    };
    View {
        summary: summary(),
        panels: vec![
            panel(data, "(a) 20 blocks of one file", 0.0),
            panel(data, "(b) One block of each of 20 files", 2.0),
        ],
        checks: vec![
            writes("write IOPS ÷ ext4's, one file", write_one),
            writes("write IOPS ÷ ext4's, 20 files", write_many),
            Check::ratio(
                "Reads are less far behind across 20 files",
                "read ratio to ext4 in (b) ÷ that in (a)",
                AtLeast(1.0),
                narrowing,
            ),
        ],
        ..View::default()
    }
}
