//! The mount against distributed file systems. `bench/mount/run.py` runs each turn.

use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use bench::peers::NotInstalled;
use serde_json::Value;

use super::data::Data;
use super::{FURTHER, Figure, Plan, View, chart, number, runs};
use crate::plan::Point;
use crate::record::Metric;
use crate::scale::Scale;
use crate::systems::Systems;

const DRIVER: &str = "bench/mount/run.py";
/// Each series with the driver's name for its system.
const SYSTEMS: [(&str, &str); 5] = [
    ("DBOS mount", "dbos"),
    ("MooseFS", "moosefs"),
    ("MooseFS, no sync", "moosefs-unsynced"),
    ("SeaweedFS", "seaweedfs"),
    ("local file system", "local"),
];
/// Each label with the driver's name for its measure. Seven count files, and three count MiB.
const MEASURES: [(&str, &str); 10] = [
    ("create", "create 4 KiB, files/s"),
    ("stat", "stat, files/s"),
    ("rename", "rename, files/s"),
    ("delete", "delete, files/s"),
    ("create,\nfsync", "create and fsync, files/s"),
    ("unpack", "unpack, files/s"),
    ("cached\nread", "cached read of 4 KiB, files/s"),
    ("large write", "write and fsync, MiB/s"),
    ("large cold read", "cold read, MiB/s"),
    ("large cached read", "cached read, MiB/s"),
];
const DIRECTORY_CASES: [&str; 4] = [
    "lookup,\nsmaller",
    "lookup,\nlarger",
    "create,\nsmaller",
    "create,\nlarger",
];

pub const PEERS: Figure = Figure {
    name: "mount-peers",
    title: "The mount against MooseFS and SeaweedFS",
    differ: "Each system has one server and one copy of the data. SeaweedFS does not sync names.",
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

/// Runs one turn of `system` on new servers, and returns the driver's JSON.
fn turn(systems: &Systems, scale: Scale, system: &str, arguments: &str) -> anyhow::Result<Value> {
    let programs = systems.programs();
    let mut command = Command::new("python3");
    command.arg("-B").arg(programs.repository.join(DRIVER));
    command.arg("--dbos").arg(&programs.dbos);
    command.arg("--scratch").arg(systems.folder());
    command.args(["--json", "--pairs", "1", "--systems", system]);
    let sizes = scale.one_of("--files 20 --tree-files 50 --mib 2 --cached-mib 2", "");
    command
        .args(sizes.split_whitespace())
        .args(arguments.split(' '));
    let output = runs::output(&mut command).map_err(|error| {
        let text = error.to_string();
        let lacks = ["run it as root", "mount-tools.sh peers"].map(|hint| text.ends_with(hint));
        if lacks.contains(&true) {
            NotInstalled(text).into()
        } else {
            error
        }
    })?;
    Ok(serde_json::from_str(&output)?)
}

fn rate(samples: &Value, measure: &str, side: &str) -> anyhow::Result<f64> {
    let rate = samples[measure][side][0].as_f64();
    rate.with_context(|| format!("{DRIVER} did not report {measure:?} for {side}"))
}

fn plan_peers(scale: Scale) -> Plan {
    let points = SYSTEMS.map(|(series, system)| {
        let action = move |systems: &mut Systems| {
            let samples = turn(
                systems,
                scale,
                system,
                "--rows small unpack cached sequential",
            )?;
            let rates = MEASURES
                .iter()
                .map(|(_, measure)| rate(&samples["systems"], measure, system));
            let rates = rates.collect::<anyhow::Result<Vec<f64>>>()?;
            Ok(runs::outcome(1, (0..).map(f64::from).zip(rates), ""))
        };
        Point::new(series, 0.0, Box::new(action)).lasting(Duration::from_secs(50))
    });
    let ours = "The workloads of `make bench-mount`: one thread works on 2,000 files of 4 KiB, \
                unpacks a source tree, and writes and reads a file of 1 GiB. Each turn has new \
                servers in private namespaces, which needs root.";
    Plan::new(ours, points.into(), 0)
}

fn view_peers(data: &Data<'_>) -> View {
    let names = MEASURES.map(|(label, _)| label);
    let pairs: Vec<_> = SYSTEMS[1..]
        .iter()
        .map(|(peer, _)| [SYSTEMS[0].0, *peer])
        .collect();
    let mut panels = chart::panel(data, &names, Metric::Value, "files/s").split(7);
    panels[1].y_label = "MiB/s";
    View {
        panels,
        ..chart::rows(data, &names, &pairs)
    }
}

fn plan_directory(scale: Scale) -> Plan {
    let entries: u32 = scale.one_of(200, 1_000_000);
    let action = move |systems: &mut Systems| {
        let samples = turn(
            systems,
            scale,
            "dbos",
            &format!("--rows directory --entries {entries}"),
        )?;
        let mut rates = Vec::new();
        for measure in ["dbos: lookup, files/s", "dbos: create, files/s"] {
            for size in [entries / 10, entries] {
                let side = format!("{} entries", number(size.into()));
                rates.push(rate(&samples["directories"], measure, &side)?);
            }
        }
        Ok(runs::outcome(1, (0..).map(f64::from).zip(rates), ""))
    };
    let point = Point::new(SYSTEMS[0].0, 0.0, Box::new(action));
    let ours = format!(
        "A new mount looks up random entries, and creates entries between them. The larger \
         directory has {} entries, and the smaller a tenth. Each has its own node.",
        number(entries.into())
    );
    Plan::new(ours, vec![point.lasting(Duration::from_secs(120))], 0)
}
