//! Which functions take the nodes' time: one more run of a point under `perf`. The rate of that
//! run is not recorded.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};

use crate::action::Load;
use crate::experiments::{Experiment, Point};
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

impl Profile {
    fn is_of(&self, experiment: &str, series: &str, x: f64) -> bool {
        self.experiment == experiment && self.series == series && self.x == x
    }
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

fn of<'a>(profiles: &'a [Profile], experiment: &str, at: &(String, f64)) -> Option<&'a Profile> {
    let mut all = profiles.iter();
    all.find(|profile| profile.is_of(experiment, &at.0, at.1))
}

/// Takes those of `points` that are missing.
pub fn take(
    points: &[(&Experiment, (String, f64))],
    extent: Extent,
    systems: &mut Systems,
    out: &Path,
) -> anyhow::Result<()> {
    let mut profiles = read(out);
    for (experiment, at) in points {
        if extent.is_over() || of(&profiles, experiment.name, at).is_some() {
            continue;
        }
        let (series, x) = at;
        let mut all = experiment.points.iter();
        let point = all.find(|point| point.series == *series && point.x == *x);
        let Some(point) = point.filter(|p| p.load.is_some() || p.program.is_some()) else {
            continue;
        };
        eprintln!("{}: profiling {series} at {x}", experiment.name);
        let functions = functions(point, systems, out).map_err(|error| format!("{error:#}"));
        profiles.push(Profile {
            experiment: experiment.name.into(),
            series: series.clone(),
            x: *x,
            functions,
        });
        write(out, &profiles)?;
    }
    Ok(())
}

/// Runs the point once more under `perf`.
fn functions(point: &Point, systems: &mut Systems, out: &Path) -> anyhow::Result<Vec<Function>> {
    let found = Command::new("perf").arg("--version").output();
    if !found.is_ok_and(|output| output.status.success()) {
        bail!("perf is not installed");
    }
    let data = out.join("perf.data");
    match (&point.load, &point.program) {
        (Some(load), _) => record_nodes(load.clone(), systems, &data)?,
        (None, Some(program)) => {
            let program = program(systems)?;
            let mut command = recorder(&data);
            command.arg("--").arg(program.get_program());
            perf(command.args(program.get_args()))?;
        }
        (None, None) => bail!("there is nothing to run"),
    }
    let functions = reported(&data);
    std::fs::remove_file(&data)?;
    functions
}

/// Runs the load, and looks at the nodes when it has begun.
fn record_nodes(load: Load, systems: &mut Systems, data: &Path) -> anyhow::Result<()> {
    let nodes = systems.cluster(&load.system)?.pids()?;
    let load = Load {
        duration: LOAD,
        ..load
    };
    let (began, over) = (OnceLock::new(), AtomicBool::new(false));
    let (ran, recorded) = std::thread::scope(|scope| {
        let recorder = scope.spawn(|| {
            while began.get().is_none() {
                if over.load(Ordering::SeqCst) {
                    bail!("the load ended before profiling started");
                }
                std::thread::sleep(Duration::from_millis(5));
            }
            record(&nodes, data)
        });
        let ran = load.run(systems, &began);
        over.store(true, Ordering::SeqCst);
        (ran, recorder.join())
    });
    ran?;
    recorded.map_err(|_| anyhow::anyhow!("the profiling thread panicked"))?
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

fn recorder(data: &Path) -> Command {
    let mut command = Command::new("perf");
    command.args(["record", "-e", "cpu-clock", "-F", SAMPLES, "-o"]);
    command.arg(data);
    command
}

fn record(nodes: &[u32], data: &Path) -> anyhow::Result<()> {
    let nodes: Vec<String> = nodes.iter().map(u32::to_string).collect();
    let mut command = recorder(data);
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
        let at = ("a".to_string(), 1.0);
        assert!(of(&left, "one", &at).is_none() && of(&left, "two", &at).is_some());
    }
}
