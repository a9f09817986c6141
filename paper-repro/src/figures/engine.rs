//! One partition without sockets and SQL text, by the program `kernel-db/benches/engine.rs`.

use std::process::Command;

use bench::peers::NotInstalled;
use serde::Deserialize;

use super::{FURTHER, Figure, Plan, chart, runs};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Systems;

pub const FIGURE: Figure = Figure {
    name: "engine",
    title: "Scheduling in one partition's engine",
    claim: "A partition schedules 25,000 tasks/s with a sub-millisecond tail, and 50,000 with a \
            sub-millisecond median (CIDR).",
    papers: "VoltDB, with a core for each partition; no replicas and no log.",
    differ: "The paper's rates include a network, and these a disk. The log writer and the apply \
             thread use further cores.",
    plan,
    view: |data| chart::swept(data, "calls in flight", &[]),
    ..FURTHER
};

/// The program's line of JSON.
#[derive(Deserialize)]
struct Report {
    tasks: u64,
    seconds: f64,
    /// Before and after.
    fdatasync_p50_us: (u64, u64),
}

fn plan(scale: Scale) -> Plan {
    let duration = runs::duration(scale, 3000);
    let point = |in_flight: u32| {
        let action = move |systems: &mut Systems| {
            let missing = || NotInstalled("the benchmark `engine` is not built".into());
            let mut command = Command::new(systems.programs().engine.as_ref().ok_or_else(missing)?);
            command.arg("--json").arg(systems.folder());
            command.args([duration.as_secs_f64().to_string(), in_flight.to_string()]);
            let report: Report = serde_json::from_str(&runs::output(&mut command)?)?;
            let rate = (in_flight.into(), report.tasks as f64 / report.seconds);
            let mut outcome = runs::outcome(report.tasks, [rate], "");
            outcome.rows[0].fdatasync = Some(report.fdatasync_p50_us);
            Ok(outcome)
        };
        let point = Point::new("one partition, fsync", in_flight.into(), Box::new(action));
        runs::planned(point, duration, 1500)
    };
    let ours = "One replica calls the installed sched_fifo directly, and syncs before each reply. \
                The program then reopens the data and counts the rows.";
    Plan::new(ours, [64, 512].map(point).into(), 0)
}
