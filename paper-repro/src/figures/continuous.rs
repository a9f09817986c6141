//! What a continuous backup and the background check cost together.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::Value;

use super::costs::{COST, WITH, WITHOUT, warm_up, with_ballast};
use super::{Figure, Plan, runs};
use crate::action::Outcome;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Systems;

const FIRST_BACKUP_TIMEOUT: Duration = Duration::from_secs(120);
const LAG_MAX_S: f64 = 10.0;

pub const FIGURE: Figure = Figure {
    name: "continuous-cost",
    title: "A continuous backup and the background check",
    differ: "The backup shares the disk with the node, and is killed when the load ends. A run \
             fails if it was more than ten seconds behind.",
    plan,
    ..COST
};

fn duration(scale: Scale) -> Duration {
    runs::command_duration(scale) * 3
}

fn measure(systems: &mut Systems, scale: Scale, is_on: bool) -> anyhow::Result<Outcome> {
    // No run inherits the rows or the subscription of another.
    systems.stop_all();
    let cluster = with_ballast(systems, "continuous", scale.one_of(20_000, 200_000))?;
    cluster.set("scrub_pause_s", if is_on { 1 } else { 86_400 })?;
    let load = || {
        warm_up(&cluster)?;
        runs::bench(
            &mut cluster.bench("sched --keep-rows", duration(scale)),
            0.0,
        )
    };
    if !is_on {
        return load();
    }
    let folder = systems.folder().join("continuous-backup");
    let (store, started) = (&*folder.to_string_lossy(), Instant::now());
    let _ = std::fs::remove_dir_all(&folder);
    let backup = cluster.spawn(&["backup", "create", store, "--continuous", "--pace", "100"])?;
    while !folder.join("000001.manifest").exists() {
        ensure!(
            started.elapsed() < FIRST_BACKUP_TIMEOUT,
            "the first backup has not ended"
        );
        std::thread::sleep(Duration::from_millis(100));
    }
    let outcome = load();
    drop(backup);
    let killed = cluster.sql("SELECT extract(epoch FROM now())::float8 AS s")?["s"].clone();
    let verified = Command::new(&systems.programs().dbos)
        .args(["backup", "verify", store, "--number", "1", "--json"])
        .output()?;
    let verified: Value =
        serde_json::from_slice(&verified.stdout).context("the backup is damaged")?;
    let covered = verified["covers_to"].as_str().unwrap_or_default();
    let lag =
        format!("SELECT {killed} - extract(epoch FROM '{covered}'::timestamptz)::float8 AS s");
    let lag_s = cluster.sql(&lag)?["s"]
        .as_f64()
        .context("the lag is no number")?;
    ensure!(lag_s <= LAG_MAX_S, "the backup was {lag_s:.1} s behind");
    std::fs::remove_dir_all(&folder)?;
    outcome
}

fn plan(scale: Scale) -> Plan {
    let points = [(WITHOUT, false), (WITH, true)].map(|(series, is_on)| {
        let action = move |systems: &mut Systems| measure(systems, scale, is_on);
        let point = Point::new(series, 0.0, Box::new(action)).labelled("FIFO scheduling");
        runs::planned(point, duration(scale), 12_000)
    });
    let ours = "`dbos bench sched` on a new durable node that also stores 200,000 rows, alone, and while \
                a continuous backup writes to a directory and the check reads at its default rate.";
    Plan::new(ours, points.into(), 10)
}
