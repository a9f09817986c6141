//! Ordinary programs on a mount, and short commands. `bench/mount/everyday.py` runs them.
//!
//! Each system has one such driver, which keeps its servers running from one repeat to the next.

pub mod view;

use bench::peers::NotInstalled;
use serde::Deserialize;

use crate::action::Outcome;
use crate::everyday::loads;
use crate::figures::runs;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Systems;
use crate::systems::driver::Driven;

/// The loads of SQL and the restart come before.
const FIRST_X: usize = loads::ALL.len() + 1;
/// Names of a run's measures, each for one operation.
const LOG_ENTRIES: &str = "log entries";
const JOB_MS: &str = "ms of the whole job";

/// A series.
#[derive(Clone, Copy)]
struct Side {
    series: &'static str,
    /// The driver's name for the system.
    system: &'static str,
    /// Goes before the load's name in a request.
    prefix: &'static str,
}

const MOUNT: Side = side("DBOS mount", "dbos-up");
const WRITE_BACK: Side = Side {
    prefix: "write-back ",
    ..side("DBOS mount, write-back", "dbos-up")
};
const ATOMIC: Side = Side {
    prefix: "atomic ",
    ..side("DBOS mount, atomic task", "dbos-up")
};
const COMMANDS: Side = side("DBOS commands", "dbos-up");
const LOCAL: Side = side("local file system", "local");
const BINDFS: Side = side("bindfs", "bindfs");
const MOOSEFS: Side = side("MooseFS, content not synced", "moosefs");
const PROCESS: Side = side("local process", "local");

const fn side(series: &'static str, system: &'static str) -> Side {
    Side {
        series,
        system,
        prefix: "",
    }
}

struct Load {
    label: &'static str,
    /// The driver's name for it.
    name: &'static str,
    sides: &'static [Side],
}

const fn load(label: &'static str, name: &'static str, sides: &'static [Side]) -> Load {
    Load { label, name, sides }
}

const CREATING: &[Side] = &[MOUNT, WRITE_BACK, ATOMIC, LOCAL, BINDFS, MOOSEFS];
const REMOVING: &[Side] = &[MOUNT, WRITE_BACK, LOCAL, BINDFS, MOOSEFS];
const MOUNTS: &[Side] = &[MOUNT, LOCAL, BINDFS, MOOSEFS];
const SANDBOXED_ARRAY: Load = load("task of an array, sandboxed", "sandbox-array", &[COMMANDS]);
const ATOMIC_ARRAY: Load = load("task of an array, atomic", "atomic-array", &[COMMANDS]);
const LOADS: [Load; 12] = [
    load("tar x", "tar", CREATING),
    load("git clone", "clone", CREATING),
    load("rm -r", "remove", REMOVING),
    load("SQLite commit", "sqlite", MOUNTS),
    load("open, read 4 KiB, close", "read", MOUNTS),
    load("first grep -r", "grep", MOUNTS),
    load("dbos run -- true", "run", &[COMMANDS, PROCESS]),
    load("dbos run, --sandbox", "sandbox", &[COMMANDS]),
    load("dbos fs cat", "cat", &[COMMANDS, PROCESS]),
    load("executor, first call", "executor", &[COMMANDS, PROCESS]),
    SANDBOXED_ARRAY,
    ATOMIC_ARRAY,
];

/// Each load with its x.
fn numbered() -> impl Iterator<Item = (f64, &'static Load)> {
    (FIRST_X..).map(|x| x as f64).zip(&LOADS)
}

struct Size {
    files: u32,
    commits: u32,
    calls: u32,
    tasks: u32,
}

fn size(scale: Scale) -> Size {
    let pick = |smoke, default, full| scale.pick(&[smoke], &[default], &[full])[0];
    Size {
        files: pick(20, 300, 2000),
        commits: pick(3, 40, 400),
        calls: pick(1, 10, 50),
        tasks: pick(2, 50, 500),
    }
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Response {
    Missing { missing: String },
    Timed(Timed),
}

#[derive(Deserialize)]
struct Timed {
    operations: u32,
    seconds: f64,
    log_entries: Option<f64>,
    job_seconds: Option<f64>,
}

fn run(
    systems: &mut Systems,
    scale: Scale,
    side: Side,
    load: &Load,
    x: f64,
) -> anyhow::Result<Outcome> {
    let size = size(scale);
    let driven = Driven {
        program: "everyday.py",
        arguments: vec![
            side.system.into(),
            format!("--files={}", size.files),
            format!("--commits={}", size.commits),
            format!("--calls={}", size.calls),
            format!("--tasks={}", size.tasks),
        ],
    };
    let response = systems.request(&driven, &format!("{}{}", side.prefix, load.name))?;
    let timed = match serde_json::from_str(&response)? {
        Response::Missing { missing } => return Err(NotInstalled(missing).into()),
        Response::Timed(timed) => timed,
    };
    let operations = f64::from(timed.operations);
    let ms = timed.seconds * 1e3 / operations;
    let mut outcome = runs::outcome(timed.operations.into(), [(x, ms)], "");
    let totals = [
        (LOG_ENTRIES, timed.log_entries),
        (JOB_MS, timed.job_seconds.map(|seconds| seconds * 1e3)),
    ];
    for (name, total) in totals {
        let measure = total.map(|total| (name.into(), total / operations));
        outcome.rows[0].measures.extend(measure);
    }
    Ok(outcome)
}

pub fn points(scale: Scale) -> Vec<Point> {
    let measured = runs::duration(scale, 400);
    let mut points = Vec::new();
    for (x, load) in numbered() {
        for &side in load.sides {
            let action = move |systems: &mut Systems| run(systems, scale, side, load, x);
            let point = Point::new(side.series, x, Box::new(action)).labelled(load.label);
            points.push(runs::planned(point, measured, 50));
        }
    }
    points
}

/// Describes the loads.
pub fn setup(scale: Scale) -> String {
    let size = size(scale);
    format!(
        "`tar`, `git`, `rm` and `grep` work on a source tree of {} files, and their time is for \
         one file. `grep` runs on a new mount, and every system's servers have the files in \
         memory. An array has {} tasks.",
        size.files, size.tasks
    )
}
