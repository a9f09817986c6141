//! Which functions take the nodes' time: one more run of a point under `perf`. The rate of that
//! run is not recorded.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};

use crate::action::Load;
use crate::plan::Experiment;
use crate::runner::Extent;
use crate::systems::Systems;

pub const FILE: &str = "profiles.json";
/// Samples a second of each processor that a node is on.
const SAMPLES: &str = "997";
/// The load is longer: it says that it has begun a second late.
const SAMPLED: Duration = Duration::from_millis(1500);
const LOAD: Duration = Duration::from_secs(3);
/// Functions that are kept of a profile.
const KEPT: usize = 12;

/// Time of the nodes' processes in a function itself, without what it calls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Function {
    pub percent: f64,
    pub thread: String,
    pub name: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Profile {
    pub experiment: String,
    pub series: String,
    pub x: f64,
    /// Those with most time first; or why there are none.
    pub functions: Result<Vec<Function>, String>,
}

/// The profiles of a results folder.
pub fn read(out: &Path) -> Vec<Profile> {
    let text = std::fs::read_to_string(out.join(FILE)).ok();
    text.and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default()
}

fn write(out: &Path, profiles: &[Profile]) -> anyhow::Result<()> {
    std::fs::write(out.join(FILE), serde_json::to_string_pretty(profiles)?)?;
    Ok(())
}

/// Profiles of experiments that are measured again say nothing any more.
pub fn forget(out: &Path, again: impl Fn(&str) -> bool) -> anyhow::Result<()> {
    let mut profiles = read(out);
    let before = profiles.len();
    profiles.retain(|profile| !again(&profile.experiment));
    match profiles.len() == before {
        true => Ok(()),
        false => write(out, &profiles),
    }
}

/// Takes the missing profiles of `experiments`.
pub fn take(
    experiments: &[&Experiment],
    extent: Extent,
    systems: &mut Systems,
    out: &Path,
) -> anyhow::Result<()> {
    let mut profiles = read(out);
    for experiment in experiments {
        let (name, profiled) = (experiment.name(), experiment.figure.profiled);
        if extent.is_over() || profiles.iter().any(|profile| profile.experiment == name) {
            continue;
        }
        let mut points = experiment.points.iter();
        let point = points.find(|point| profiled == Some((&point.series, point.x)));
        let Some((point, load)) = point.and_then(|point| Some((point, point.load.as_ref()?)))
        else {
            continue;
        };
        eprintln!("{name}: profiling {} at {}", point.series, point.x);
        profiles.push(Profile {
            experiment: name.into(),
            series: point.series.clone(),
            x: point.x,
            functions: functions(load, systems, out).map_err(|error| format!("{error:#}")),
        });
        write(out, &profiles)?;
    }
    Ok(())
}

/// Runs the load once more, while `perf` samples the nodes.
fn functions(load: &Load, systems: &mut Systems, out: &Path) -> anyhow::Result<Vec<Function>> {
    let found = Command::new("perf").arg("--version").output();
    if !found.is_ok_and(|output| output.status.success()) {
        bail!("perf is not installed");
    }
    let (data, nodes) = (
        out.join("perf.data"),
        systems.cluster(&load.system)?.pids()?,
    );
    let load = Load {
        duration: LOAD,
        ..load.clone()
    };
    load.run_beside(systems, |_, _| record(&nodes, &data))?;
    let functions = reported(&data);
    std::fs::remove_file(&data)?;
    functions
}

/// The functions with most samples.
fn reported(data: &Path) -> anyhow::Result<Vec<Function>> {
    let flags = [
        "--stdio",
        "--no-children",
        "--sort",
        "comm,symbol",
        "-g",
        "none",
        "-t",
        "\t",
    ];
    let told = perf(
        Command::new("perf")
            .arg("report")
            .arg("-i")
            .arg(data)
            .args(flags),
    )?;
    let mut functions = listed(&told);
    functions.truncate(KEPT);
    anyhow::ensure!(!functions.is_empty(), "perf recorded no samples");
    Ok(functions)
}

fn record(nodes: &[u32], data: &Path) -> anyhow::Result<()> {
    let nodes: Vec<String> = nodes.iter().map(u32::to_string).collect();
    let mut command = Command::new("perf");
    command
        .args(["record", "-e", "cpu-clock", "-F", SAMPLES, "-o"])
        .arg(data);
    command.args(["-p", &nodes.join(","), "--", "sleep"]);
    command.arg(SAMPLED.as_secs_f64().to_string());
    perf(&mut command).map(drop)
}

fn perf(command: &mut Command) -> anyhow::Result<String> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .context("starting perf")?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        let last = said.lines().rfind(|line| !line.trim().is_empty());
        bail!("perf: {}", last.unwrap_or("failed"));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The lines of `perf report`: share, thread, symbol.
fn listed(report: &str) -> Vec<Function> {
    let lines = report.lines().filter(|line| !line.starts_with('#'));
    let function = |line: &str| {
        let mut fields = line.split('\t').map(str::trim);
        let percent = fields.next()?.strip_suffix('%')?.parse().ok()?;
        let (thread, symbol) = (fields.next()?, fields.next()?);
        // `[.]` and `[k]` say whose the function is.
        let (place, name) = symbol.split_once(' ').unwrap_or(("", symbol));
        let kernel = if place == "[k]" { " (Linux)" } else { "" };
        Some(Function {
            percent,
            thread: thread.into(),
            name: format!("{}{kernel}", short(name.trim())),
        })
    };
    lines.filter_map(function).collect()
}

/// Without the hash that a compiler adds.
fn short(name: &str) -> &str {
    match name.rsplit_once("::h") {
        Some((path, hash)) if hash.len() == 16 && hash.bytes().all(|b| b.is_ascii_hexdigit()) => {
            path
        }
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_are_read_from_what_perf_reports() {
        let report = "# Samples: 496  of event 'cpu-clock'\n#\n# Overhead\tCommand\tSymbol\n\
            \u{20}12.50%\tcore-0         \t[.] kernel_db::sql::run::h0123456789abcdef   \t-      -\n\
            \u{20} 1.81%\tlog-writer     \t[k] finish_task_switch\n\n";
        let function = |percent, thread: &str, name: &str| Function {
            percent,
            thread: thread.into(),
            name: name.into(),
        };
        assert_eq!(
            listed(report),
            [
                function(12.5, "core-0", "kernel_db::sql::run"),
                function(1.81, "log-writer", "finish_task_switch (Linux)"),
            ]
        );
    }

    #[test]
    fn profiles_are_kept_until_their_experiment_is_measured_again() {
        let folder = tempfile::tempdir().unwrap();
        let profile = |experiment: &str| Profile {
            experiment: experiment.into(),
            series: "a".into(),
            x: 1.0,
            functions: Err("perf is not installed".into()),
        };
        write(folder.path(), &[profile("one"), profile("two")]).unwrap();
        forget(folder.path(), |name| name == "one").unwrap();
        let left = read(folder.path());
        let names: Vec<&str> = left.iter().map(|of| of.experiment.as_str()).collect();
        assert_eq!(names, ["two"]);
    }
}
