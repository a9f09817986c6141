//! Figure 10: random reads and writes of small blocks, against ext4.
//!
//! The checks compare the calls of the paper's artifact on both sides ([`Calls::Paper`]).
//! No check may pass because ext4 slows down. Writes are therefore divided by ext4's fastest run.
//! The pair that syncs has no check, because ext4 needs a sync for each file. Nor has the paper's
//! remark that reads are less far behind across 20 files: ext4's 20 opens alone would make it true.

use bench::files::{Calls, Layout, MIX, Shape};

use super::data::{Data, bars};
use super::view::Bound::AtLeast;
use super::view::{NEARLY, cell, ranged, times};
use super::{Check, Figure, Part, Plan, Table, View, floor, runs};
use crate::plot::Panel;
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::{Fsync, Memory};
use crate::systems::System;

pub const DBOS: &str = "DBOS";
pub const EXT4: &str = "ext4, fstream";
pub const DBOS_BUFFERS: &str = "DBOS, 20 buffers";
const EXT4_POSITIONED: &str = "ext4, pread and pwrite";
pub const BARE: &str = "floor: a bare server with a log";
const DBOS_SYNCED: &str = "DBOS, fsync";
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
    part: Part::Paper("Figure 10"),
    title: "Files, random blocks",
    claim: "Writes match or exceed ext4, the local file system. Reads are well behind, less so \
            across 20 files.",
    papers: "Each of 40 users has 100 files of 128 blocks of 2 KB. An operation reads or writes 20 \
             random blocks of one file, or one block in each of 20 files. As in the paper, the \
             checks let neither DBOS nor ext4 sync.",
    why: "The paper explains its result by ext4's global locks on 40 cores, which a few cores \
          cannot show. This node also writes each block to the disk.",
    differ: "Reads have no check. Across 20 files, ext4 must open each file, while DBOS runs one \
             transaction. A check would then measure that handicap, and not the speed of DBOS. A \
             faithful repetition needs a machine with 40 cores.",
    unit: "operations of 20 blocks/s",
    profiled: None,
    optional: false,
    is_durable: false,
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
            (DBOS, System::Cached(Memory), Calls::Paper),
            (EXT4, System::Ext4 { fsync: false }, Calls::Paper),
            (EXT4_POSITIONED, System::Ext4 { fsync: false }, Calls::Usual),
        ];
        let writes = matches!(shape, Shape::Write1x20 | Shape::Write20x1);
        if writes {
            sides.push((DBOS_BUFFERS, System::Cached(Memory), Calls::Usual));
        }
        if writes && scale != Scale::Default {
            sides.push((DBOS_SYNCED, System::Cached(Fsync), Calls::Usual));
            sides.push((EXT4_SYNCED, System::Ext4 { fsync: true }, Calls::Usual));
        }
        for (series, system, calls) in sides {
            let load = |shape| {
                runs::load(
                    system.clone(),
                    runs::files_by(calls, shape, layout),
                    clients,
                    duration,
                )
            };
            let point = runs::settled(scale, runs::point(series, x, load(shape), 900));
            let point = runs::on_loaded(scale, load(Shape::Read1x20), point);
            let is_detail = series == DBOS_BUFFERS || (series == EXT4_POSITIONED && !writes);
            points.push(runs::alone(point).labelled(label).detail_if(is_detail));
        }
        if writes {
            let kind = runs::files_by(Calls::Paper, shape, layout);
            let load = runs::load(System::Floor, kind, clients, duration);
            let point = runs::settled(scale, runs::point(BARE, x, load, 200));
            points.push(runs::alone(point).labelled(label));
        }
    }
    let ours = format!(
        "{clients} clients and users, each with {} files of {} blocks of 2 KB. One node runs an \
         operation as one transaction, without the client's cache. Its caches are larger than the \
         data, and it keeps no old versions. As in the paper's artifact, a write sends one \
         buffer for its 20 blocks, and ext4 gets the system calls of C++'s `fstream`: an open per \
         file, and a seek and a read or write per block, in its page cache. Two further series \
         have a buffer per block, and a pread or pwrite per block. A run lasts {} s. It starts after dirty pages are written and the node has settled, and \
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
    for (ours, theirs, case) in [
        (DBOS, EXT4, "the paper's calls"),
        (DBOS_BUFFERS, EXT4_POSITIONED, "20 buffers; pwrite"),
        (DBOS_SYNCED, EXT4_SYNCED, "the same, and both sync"),
    ] {
        for (x, (label, _)) in (0..).map(f64::from).zip(SHAPES) {
            let Some(paired) = data.paired((ours, x), (theirs, x)) else {
                continue;
            };
            let iops = |rate: Spread| cell(Some(rate.times(MIX as f64)));
            rows.push(vec![
                label.into(),
                case.into(),
                iops(paired.ours),
                iops(paired.theirs),
                ranged(paired.ratio, "×"),
            ]);
        }
    }
    let head = vec!["Operation", "Case", "DBOS, IOPS", "ext4, IOPS", "Ratio"];
    Table { head, rows }
}

/// What this machine allows for writes, if the bare server was measured.
fn write_floor(data: &Data<'_>) -> Option<String> {
    let rates = |x| {
        Some(floor::Rates {
            floor: data.value((BARE, x))?.median,
            needed: data.value((EXT4, x))?.max * NEARLY,
            ours: data.value((DBOS, x))?.median,
        })
    };
    let ratio = |x| times(data.ratio((BARE, x), (EXT4, x)));
    Some(format!(
        " On these {} cores, a bare server that only logs each write reaches {} and {} ext4's \
         rate. {} {}",
        data.cores,
        ratio(1.0)?,
        ratio(3.0)?,
        rates(1.0)?.sentence("A write to one file"),
        rates(3.0)?.sentence("A write to 20 files"),
    ))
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
    let usual = |x| times(data.ratio((DBOS_BUFFERS, x), (EXT4_POSITIONED, x)));
    let usual = usual(1.0).zip(usual(3.0)).map(|(one, many)| {
        format!(" Writes of 20 buffers run at {one} and {many} the rate of `pwrite`.")
    });
    let summary = || {
        Some(format!(
            "With the paper's calls, writes run at {} ext4's rate in one file, and {} across 20 \
             files. Reads run at {} and {}.{} The checks divide by ext4's fastest run, so their \
             ratios are lower.{}",
            ratio(1.0)?,
            ratio(3.0)?,
            ratio(0.0)?,
            ratio(2.0)?,
            usual.unwrap_or_default(),
            write_floor(data).unwrap_or_default(),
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
