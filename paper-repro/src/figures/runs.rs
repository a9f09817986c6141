//! Builds the points of the figures, each with its planned time.

use std::ffi::{OsStr, OsString};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use bench::files::{Calls, Layout, Shape};
use bench::sched::{Policy, Spec};
use bench::{Kind, Latency, Processors, Target};
use dbos_client::{Parameters, Transport};
use serde::Deserialize;

use crate::action::{Load, Outcome};
use crate::plan::Point;
use crate::quiet;
use crate::record::Row;
use crate::scale::Scale;
use crate::systems::{System, Systems};

/// Names of series.
pub const ONE: &str = "DBOS, fsync";
pub const MEMORY: &str = "DBOS, memory";
pub const THREE: &str = "DBOS, three replicas, fsync";
pub const POSTGRES: &str = "PostgreSQL, fsync";
pub const CONNECTIONS: u32 = 4;
/// What every run takes beside its load: the wait for a quiet machine and two probes of the disk.
const OVERHEAD: Duration = Duration::from_millis(300);
/// The longest waits for background work: after a system's data is loaded, and before a run.
pub const SETTLE_LOADED: Duration = Duration::from_secs(15);
const SETTLE_RUN: Duration = Duration::from_secs(3);

/// The measured time of a run that takes `default_ms` at the default scale.
pub fn duration(scale: Scale, default_ms: u64) -> Duration {
    match scale {
        Scale::Smoke => Duration::from_millis(200),
        Scale::Default => Duration::from_millis(default_ms),
        Scale::Full => Duration::from_millis(default_ms * 5),
    }
}

/// The measured time of one `dbos bench` command.
pub fn command_duration(scale: Scale) -> Duration {
    Duration::from_secs(scale.pick(&[1], &[5], &[10])[0])
}

/// A closed loop.
pub fn load(system: System, kind: Kind, in_flight: u32, duration: Duration) -> Load {
    Load {
        system,
        kind,
        connections: CONNECTIONS,
        in_flight,
        rate: None,
        duration,
    }
}

pub fn files(shape: Shape, layout: Layout) -> Kind {
    files_by(Calls::Usual, shape, layout)
}

pub fn files_by(calls: Calls, shape: Shape, layout: Layout) -> Kind {
    Kind::Fs {
        shape,
        layout,
        calls,
        cache_bytes: 0,
    }
}

/// `extra_ms` is the planned time for the run's own setup, check and cleanup.
pub fn point(series: &str, x: f64, load: Load, extra_ms: u64) -> Point {
    let time = load.duration.mul_f64(1.2);
    let point = Point {
        load: Some(load.clone()),
        ..Point::new(series, x, load.action(x))
    };
    planned(point, time, extra_ms)
}

pub fn planned(point: Point, measured: Duration, extra_ms: u64) -> Point {
    point.lasting(measured + OVERHEAD + Duration::from_millis(extra_ms))
}

/// Moves a scheduling load to keys that no run has used. Its rows stay, because deleting them
/// takes longer than making them.
pub fn on_new_keys(load: &Load) -> Load {
    static NEXT: AtomicI32 = AtomicI32::new(1_100_000_000);
    let mut load = load.clone();
    if let Kind::Sched(spec) = &mut load.kind {
        *spec = Spec {
            first_key: NEXT.fetch_add(spec.keys, Ordering::SeqCst),
            rows_stay: true,
            ..*spec
        };
    }
    load
}

/// A point whose runs schedule tasks, each on new keys.
pub fn scheduling(series: &str, x: f64, load: Load, extra_ms: u64) -> Point {
    let point = point(series, x, load.clone(), extra_ms);
    Point {
        action: Box::new(move |systems| on_new_keys(&load).action(x)(systems)),
        ..point
    }
}

/// Gives the system of the point's load the machine to itself.
pub fn alone(point: Point) -> Point {
    let alone = point.load.as_ref().map(|load| load.system.clone());
    Point { alone, ..point }
}

/// A smoke test measures nothing, so it does not wait.
pub fn settle(scale: Scale, systems: &Systems, longest: Duration) -> anyhow::Result<()> {
    if scale != Scale::Smoke {
        quiet::settle(systems.folder(), longest)?;
    }
    Ok(())
}

/// Starts each run without dirty pages, and after the system's background work.
pub fn settled(scale: Scale, point: Point) -> Point {
    let action = point.action;
    Point {
        action: Box::new(move |systems| {
            settle(scale, systems, SETTLE_RUN)?;
            action(systems)
        }),
        ..point
    }
}

/// Before a system's first run, a moment of `loader` makes the retained files. The system then
/// settles, and its links get their limit.
pub fn on_loaded(scale: Scale, mut loader: Load, point: Point) -> Point {
    loader.duration = Duration::from_millis(10);
    let action = point.action;
    Point {
        action: Box::new(move |systems| {
            systems.prepare_once(&loader.system, |systems| {
                let (_, errors) = loader.run(systems, &OnceLock::new())?;
                ensure!(
                    errors.is_empty(),
                    "loading the files: {}",
                    errors.join("; ")
                );
                settle(scale, systems, SETTLE_LOADED)?;
                systems.shape_links(&loader.system)
            })?;
            action(systems)
        }),
        ..point
    }
}

/// Makes the point's clients use one transport, in place of the best that the server has.
pub fn over(transport: Transport, point: Point) -> Point {
    let action = point.action;
    Point {
        action: Box::new(move |systems| {
            let before = Transport::selected()?;
            transport.select();
            let outcome = action(systems);
            before.select();
            outcome
        }),
        ..point
    }
}

/// The result of a run that has no latencies. `values` has an x and a value for each row.
pub fn outcome(count: u64, values: impl IntoIterator<Item = (f64, f64)>, version: &str) -> Outcome {
    let row = |(x, value)| Row {
        x,
        count,
        value,
        ..Row::default()
    };
    Outcome {
        rows: values.into_iter().map(row).collect(),
        version: version.into(),
        latency: None,
        errors: Vec::new(),
    }
}

/// Runs a program that must succeed, and returns its standard output.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("cannot start {program}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "{program}: {}: {}",
        output.status,
        stderr.trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a command that prints the JSON of `dbos bench`. The command fails if an operation does.
pub fn bench(command: &mut Command, x: f64) -> anyhow::Result<Outcome> {
    #[derive(Deserialize)]
    struct Report {
        target_version: String,
        duration_s: f64,
        throughput_per_s: f64,
        latency_us: Latency,
        processors: Option<Processors>,
    }
    let report: Report = serde_json::from_str(&output(command)?)?;
    let count = (report.throughput_per_s * report.duration_s).round() as u64;
    let mut outcome = outcome(
        count,
        [(x, report.throughput_per_s)],
        &report.target_version,
    );
    outcome.rows[0].latency = Some(report.latency_us);
    outcome.rows[0].processors = report.processors;
    Ok(outcome)
}

/// FIFO scheduling with the benchmark's default keys and workers.
pub fn fifo() -> Kind {
    Kind::Sched(Spec::new(Policy::Fifo))
}

/// A login to a local server over TCP. Other languages do not read a socket's folder as a URL's host.
pub struct TcpLogin {
    /// It lacks the password, because other users can read a program's arguments.
    pub url: String,
    password: Option<OsString>,
}

impl TcpLogin {
    pub fn of(target: &mut Target) -> anyhow::Result<Self> {
        let url = match target.private_servers().first() {
            Some(postgres) => postgres.url(),
            None => target.urls.concat(),
        };
        let mut parameters = Parameters::parse(&url)?;
        parameters.set("host", "127.0.0.1");
        Ok(Self {
            url: dbos_client::without_password(&parameters.to_string()),
            password: parameters.get("password").map(OsString::from),
        })
    }

    /// A command with the password in its environment.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        if let Some(password) = &self.password {
            command.env("PGPASSWORD", password);
        }
        command
    }
}
