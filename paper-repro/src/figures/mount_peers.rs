//! The mount against distributed file systems. `bench/mount/run.py` runs each turn.

use std::time::Duration;

use anyhow::Context;
use serde_json::Value;

use super::data::Data;
use super::mount::{DBOS, UP, WRITE_BACK};
use super::view::{cell, ranged};
use super::{FURTHER, Figure, Plan, Table, View, chart, number, runs};
use crate::plan::Point;
use crate::record::Metric;
use crate::scale::Scale;
use crate::systems::{Systems, driver};

const DRIVER: &str = "run.py";
pub const MOOSEFS: &str = "MooseFS";
const UNSYNCED: &str = "MooseFS, no sync";
pub const SEAWEEDFS: &str = "SeaweedFS";
const LOCAL: &str = "local file system";
/// Each series with the driver's name for its system, and the planned seconds of a turn.
const SYSTEMS: [(&str, &str, u64); 7] = [
    (DBOS, "dbos", 25),
    (WRITE_BACK, "dbos-write-back", 20),
    (UP, "dbos-up", 60),
    (MOOSEFS, "moosefs", 35),
    (UNSYNCED, "moosefs-unsynced", 25),
    (SEAWEEDFS, "seaweedfs", 60),
    (LOCAL, "local", 4),
];

/// Each label with the driver's name for its measure. The measures in MiB come last.
const MEASURES: [(&str, &str); 12] = [
    ("create", "create 4 KiB, files/s"),
    ("stat", "stat, files/s"),
    ("rename", "rename, files/s"),
    ("delete", "delete, files/s"),
    ("create,\nfsync", "create and fsync, files/s"),
    ("unpack", "unpack, files/s"),
    ("cached\nstat", "cached stat, files/s"),
    ("git\nstatus", "git status, files/s"),
    ("cached\nread", "cached read of 4 KiB, files/s"),
    ("large write", "write and fsync, MiB/s"),
    ("large cold read", "cold read, MiB/s"),
    ("large cached read", "cached read, MiB/s"),
];
/// The measures whose content DBOS and the local file system have synced when fsync returns.
const SYNCED_CONTENT: [&str; 2] = ["create and fsync, files/s", "write and fsync, MiB/s"];
const MEASURES_PER_PANEL: usize = 3;
const DIRECTORY_CASES: [&str; 4] = [
    "lookup,\nsmaller",
    "lookup,\nlarger",
    "create,\nsmaller",
    "create,\nlarger",
];

pub const PEERS: Figure = Figure {
    name: "mount-peers",
    title: "The mount against MooseFS and SeaweedFS",
    differ: "Each system has one server and one copy of the data, except the default cluster of \
             `dbos up`, which has three and captures provenance. MooseFS syncs names before it \
             responds, but content only afterwards, so its writes with fsync are not durable. The \
             local file system is their peer. SeaweedFS does not sync names, and write-back syncs \
             them at fsync. The peers' caches may be a second stale.",
    unit: "files/s or MiB/s",
    optional: true,
    plan: plan_peers,
    view: view_peers,
    ..FURTHER
};

pub const DIRECTORY: Figure = Figure {
    name: "mount-directory",
    title: "The mount in large directories",
    unit: "files/s",
    optional: true,
    plan: plan_directory,
    view: |data| chart::rows(data, &DIRECTORY_CASES, &[]),
    ..FURTHER
};

/// Files of each small operation, files of the tree, MiB of the large file and of the cached one.
fn sizes(scale: Scale) -> [u32; 4] {
    match scale {
        Scale::Smoke => [20, 50, 2, 2],
        Scale::Default => [3000, 1000, 128, 16],
        Scale::Full => [5000, 5000, 1024, 64],
    }
}

/// Runs one turn of `system` on new servers, and returns the driver's JSON.
fn turn(systems: &Systems, system: &str, arguments: &str) -> anyhow::Result<Value> {
    let mut command = systems.driver(DRIVER);
    command.args(["--json", "--pairs", "1", "--systems", system]);
    command.args(arguments.split(' '));
    Ok(serde_json::from_str(&driver::output(&mut command)?)?)
}

fn rate(samples: &Value, measure: &str, side: &str) -> anyhow::Result<f64> {
    let rate = samples[measure][side][0].as_f64();
    rate.with_context(|| format!("{DRIVER} did not report {measure:?} for {side}"))
}

fn plan_peers(scale: Scale) -> Plan {
    let [files, tree_files, mib, cached_mib] = sizes(scale);
    let points = SYSTEMS.map(|(series, system, seconds)| {
        let action = move |systems: &mut Systems| {
            let arguments = format!(
                "--files {files} --tree-files {tree_files} --mib {mib} --cached-mib {cached_mib} \
                 --rows small unpack git cached sequential"
            );
            let samples = turn(systems, system, &arguments)?;
            let rates = MEASURES
                .iter()
                .map(|(_, measure)| rate(&samples["systems"], measure, system));
            let rates = rates.collect::<anyhow::Result<Vec<f64>>>()?;
            Ok(runs::outcome(1, (0..).map(f64::from).zip(rates), ""))
        };
        let seconds = if scale == Scale::Full { 100 } else { seconds };
        Point::new(series, 0.0, Box::new(action)).lasting(Duration::from_secs(seconds))
    });
    let ours = format!(
        "The workloads of `make bench-mount`: one thread works on {} files of 4 KiB, unpacks a \
         tree of {} files with `tar x`, runs `git status` in it, and writes and reads a file of {} \
         MiB. Each turn has new servers in private namespaces, which needs root.",
        number(files.into()),
        number(tree_files.into()),
        number(mib.into())
    );
    Plan::new(ours, points.into(), 0)
}

/// The peer with the higher median at `x`, of those that were measured.
fn faster_peer(data: &Data<'_>, x: f64) -> &'static str {
    let median = |peer| data.value((peer, x)).map(|rate| rate.median);
    if median(SEAWEEDFS) > median(MOOSEFS) {
        SEAWEEDFS
    } else {
        MOOSEFS
    }
}

/// Each kind of mount divided by the peers.
fn ratios(data: &Data<'_>) -> Table {
    let mut rows = Vec::new();
    for (x, (_, measure)) in (0..).map(f64::from).zip(MEASURES) {
        for peer in [faster_peer(data, x), UNSYNCED, LOCAL] {
            let Some(rate) = data.value((peer, x)) else {
                continue;
            };
            let name = if peer == MOOSEFS && SYNCED_CONTENT.contains(&measure) {
                format!("{peer}, not durable")
            } else {
                peer.into()
            };
            let mut row = vec![measure.into(), name, cell(Some(rate))];
            row.extend([DBOS, WRITE_BACK, UP].map(|ours| {
                let ratio = data.ratio((ours, x), (peer, x));
                ratio.map_or("–".into(), |ratio| ranged(ratio, "×"))
            }));
            rows.push(row);
        }
    }
    let head = vec!["Measure", "Divided by", "Its rate", DBOS, WRITE_BACK, UP];
    Table { head, rows }
}

fn view_peers(data: &Data<'_>) -> View {
    let names = MEASURES.map(|(label, ..)| label);
    let mut panels = chart::panel(data, &names, Metric::Value, "files/s").split(MEASURES_PER_PANEL);
    if let Some(large) = panels.last_mut() {
        large.y_label = "MiB/s";
    }
    View {
        panels,
        table: Some(ratios(data)),
        ..View::default()
    }
}

fn plan_directory(scale: Scale) -> Plan {
    let entries: u32 = scale.one_of(200, 1_000_000);
    let action = move |systems: &mut Systems| {
        let files = scale.one_of(20, 2000);
        let arguments = format!("--files {files} --entries {entries} --rows directory");
        let samples = turn(systems, "dbos", &arguments)?;
        let mut rates = Vec::new();
        for measure in ["dbos: lookup, files/s", "dbos: create, files/s"] {
            for size in [entries / 10, entries] {
                let side = format!("{} entries", number(size.into()));
                rates.push(rate(&samples["directories"], measure, &side)?);
            }
        }
        Ok(runs::outcome(1, (0..).map(f64::from).zip(rates), ""))
    };
    let point = Point::new(DBOS, 0.0, Box::new(action));
    let ours = format!(
        "A new mount looks up random entries, and creates entries between them. The larger \
         directory has {} entries, and the smaller a tenth. Each has its own node.",
        number(entries.into())
    );
    Plan::new(ours, vec![point.lasting(Duration::from_secs(120))], 0)
}
