//! Figure 10: random reads and writes of small blocks, against ext4.
//!
//! No check may pass because ext4 slows down. Writes are therefore divided by ext4's fastest run.
//! The pair that syncs has no check, because ext4 needs a sync for each file. Nor has the paper's
//! remark that reads are less far behind across 20 files: ext4's 20 opens alone would make it true.

use bench::files::{Layout, MIX, Shape};

use super::data::{Data, bars};
use super::view::Bound::AtLeast;
use super::view::{NEARLY, cell, ranged, times};
use super::{Check, Figure, Part, Plan, Table, View, runs};
use crate::plot::Panel;
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

pub const DBOS: &str = "DBOS";
pub const EXT4: &str = "ext4";
pub const DBOS_SYNCED: &str = "DBOS, fsync";
const EXT4_SYNCED: &str = "ext4, fsync";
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
    title: "Files, random blocks",
    claim: "Writes match or exceed ext4, the local file system. Reads are well behind, less so \
            across 20 files.",
    papers: "Each of 40 users has 100 files of 128 blocks of 2 KB. An operation reads or writes 20 \
             random blocks of one file, or one block in each of 20 files. As in the paper, the \
             checks let neither DBOS nor ext4 sync.",
    why: "The paper's database has 40 cores and keeps its rows only in memory, while this node \
          shares its cores with the clients and also writes each block to the disk.",
    differ: "Reads and synced writes have no check. Across 20 files, ext4 must open or sync each \
             file, while DBOS runs one transaction. A check would then measure that handicap, and \
             not the speed of DBOS.",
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
    let (clients, duration) = (layout.users as u32, runs::duration(scale, 2000));
    let mut points = Vec::new();
    for (x, (label, shape)) in (0..).map(f64::from).zip(SHAPES) {
        let mut sides = vec![
            (DBOS, System::Cached(Memory)),
            (EXT4, System::Ext4 { fsync: false }),
        ];
        if matches!(shape, Shape::Write1x20 | Shape::Write20x1) {
            sides.push((DBOS_SYNCED, System::Cached(Fsync)));
            sides.push((EXT4_SYNCED, System::Ext4 { fsync: true }));
        }
        for (series, system) in sides {
            let load = |shape| {
                runs::load(
                    system.clone(),
                    runs::files(shape, layout),
                    clients,
                    duration,
                )
            };
            let point = runs::settled(scale, runs::point(series, x, load(shape), 900));
            let point = runs::on_loaded(scale, load(Shape::Read1x20), point);
            points.push(runs::alone(point).labelled(label));
        }
    }
    let ours = format!(
        "{clients} clients and users, each with {} files of {} blocks of 2 KB. One node runs an \
         operation as one transaction, without the client's cache. Its caches are larger than the \
         data, and it keeps no old versions. ext4 gets an open per file and a pread or pwrite per \
         block, in its page cache. With fsync, the node syncs each transaction and ext4 each file. \
         A run lasts {} s. It starts after dirty pages are written and the node has settled, and \
         the other nodes are paused.",
        layout.files,
        layout.blocks,
        duration.as_secs_f64()
    );
    Plan::new(ours, points, 40)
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
        log_y: true,
        ..bars(&["read", "write"], "IOPS, blocks/s", series)
    }
}

fn table(data: &Data<'_>) -> Table {
    let mut rows = Vec::new();
    for (ours, theirs, sync) in [(DBOS, EXT4, "neither"), (DBOS_SYNCED, EXT4_SYNCED, "both")] {
        for (x, (label, _)) in (0..).map(f64::from).zip(SHAPES) {
            let Some(paired) = data.paired((ours, x), (theirs, x)) else {
                continue;
            };
            let iops = |rate: Spread| cell(Some(rate.times(MIX as f64)));
            rows.push(vec![
                label.into(),
                sync.into(),
                iops(paired.ours),
                iops(paired.theirs),
                ranged(paired.ratio, "×"),
            ]);
        }
    }
    let head = vec!["Operation", "Syncs", "DBOS, IOPS", "ext4, IOPS", "Ratio"];
    Table { head, rows }
}

fn view(data: &Data<'_>) -> View {
    let writes = |quantity, x| {
        let fastest = data.value((EXT4, x)).map(|theirs| theirs.max);
        let rates = data.value((DBOS, x)).zip(fastest);
        let ratio = rates.map(|(ours, fastest)| ours.times(fastest.recip()));
        Check::ratio(
            "Writes match or exceed ext4",
            quantity,
            AtLeast(NEARLY),
            ratio,
        )
    };
    let ratio = |x| times(data.ratio((DBOS, x), (EXT4, x)));
    let synced = |x| times(data.ratio((DBOS_SYNCED, x), (EXT4_SYNCED, x)));
    let summary = || {
        Some(format!(
            "Writes run at {} ext4's rate in one file, and {} across 20 files. Reads run at {} and \
             {}. If both sides sync, writes run at {} and {}. The checks divide by ext4's fastest \
             run, so their ratios are lower.",
            ratio(1.0)?,
            ratio(3.0)?,
            ratio(0.0)?,
            ratio(2.0)?,
            synced(1.0)?,
            synced(3.0)?,
        ))
    };
    View {
        summary: summary(),
        panels: vec![
            panel(data, "(a) 20 blocks of one file", 0.0),
            panel(data, "(b) One block of each of 20 files", 2.0),
        ],
        checks: vec![
            writes("write IOPS ÷ ext4's fastest run, one file", 1.0),
            writes("write IOPS ÷ ext4's fastest run, 20 files", 3.0),
        ],
        table: Some(table(data)),
        ..View::default()
    }
}
