//! FIFO scheduling through pgbench, which has one call in flight on each connection.

use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, ensure};
use bench::Kind;
use bench::sched::Spec;
use dbos_client::{Client, first_field};

use super::data::Data;
use super::view::ranged;
use super::{BEYOND, Figure, Plan, View, chart, runs};
use crate::action::{Outcome, block_on};
use crate::pgbench::{self, reported};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::{System, Systems};

const DBOS: &str = "DBOS, fsync";
const POSTGRES: &str = "PostgreSQL, fsync";
const CLIENTS: [u32; 3] = [8, 32, 128];
/// Above the ids of the tasks that register the workers.
const FIRST_TASK: i64 = 1 << 40;
const SCRIPT: &str = "\\set key random(:first_key, :last_key)\n\
    \\set n :n + 1024\n\\set id :n + :client_id\nSELECT sched_fifo(:key, :id);\n";
const COUNT: &str = "SELECT count(*) FROM task WHERE p_key = $1 AND task_id >= $2";

pub const FIGURE: Figure = Figure {
    name: "pgbench",
    title: "Scheduling through pgbench",
    differ: "pgbench neither pipelines calls nor knows which event loop owns a key.",
    unit: "tasks/s",
    plan,
    view,
    ..BEYOND
};

/// Installs the scheduler and registers workers on new keys, by a very short benchmark.
fn prepare(systems: &mut Systems, system: &System) -> anyhow::Result<(Spec, String)> {
    let load = runs::load(system.clone(), runs::fifo(), 1, Duration::from_millis(10));
    let load = runs::on_new_keys(&load);
    let (run, errors) = load.run(systems, &OnceLock::new())?;
    ensure!(errors.is_empty(), "{}", errors.join("; "));
    match load.kind {
        Kind::Sched(spec) => Ok((spec, run.report.target_version)),
        other => anyhow::bail!("{other:?} does not schedule tasks"),
    }
}

async fn stored(url: &str, spec: Spec) -> anyhow::Result<i64> {
    let client = Client::connect_with(&url.parse()?, dbos_client::Options::default()).await?;
    let mut tasks = 0;
    for key in spec.first_key..spec.first_key + spec.keys {
        tasks += first_field::<i64>(&client.read_all(COUNT, &[&key, &FIRST_TASK]).await?)?;
    }
    Ok(tasks)
}

fn run(
    systems: &mut Systems,
    system: &System,
    clients: u32,
    seconds: u64,
) -> anyhow::Result<Outcome> {
    let mut command = pgbench::command()?;
    let (spec, version) = prepare(systems, system)?;
    let url = systems
        .target(system)?
        .urls
        .first()
        .context("no URL")?
        .clone();
    let script = systems.folder().join("fifo.pgbench");
    std::fs::write(&script, SCRIPT)?;
    command
        .args(["-n", "-M", "prepared", "-j", "2", "-f"])
        .arg(&script);
    command.args(["-c", &clients.to_string(), "-T", &seconds.to_string()]);
    command.args(["-D", &format!("first_key={}", spec.first_key)]);
    command.args([
        "-D",
        &format!("last_key={}", spec.first_key + spec.keys - 1),
    ]);
    command.args([
        "-D",
        &format!("n={FIRST_TASK}"),
        &pgbench::socket_url(system, &url),
    ]);
    let text = runs::output(&mut command)?;
    let processed = reported(&text, "actually processed: ")? as i64;
    let stored = block_on(stored(&url, spec))??;
    ensure!(
        stored == processed,
        "{stored} tasks are there, {processed} were acknowledged"
    );
    let value = (f64::from(clients), reported(&text, "tps = ")?);
    Ok(runs::outcome(processed as u64, [value], &version))
}

fn plan(scale: Scale) -> Plan {
    let seconds = runs::duration(scale, 1000).as_secs().max(1);
    let mut points = Vec::new();
    for clients in CLIENTS {
        for (series, system) in [(DBOS, System::one(Fsync)), (POSTGRES, System::Postgres)] {
            let action = move |systems: &mut Systems| run(systems, &system, clients, seconds);
            let point = Point::new(series, f64::from(clients), Box::new(action));
            points.push(runs::planned(point, Duration::from_secs(seconds), 500));
        }
    }
    let ours = format!(
        "pgbench calls sched_fifo as a prepared statement, for {seconds} s on each of \
         8, 32 and 128 connections over Unix sockets. The tables must have every task that it reports."
    );
    Plan::new(ours, points, 4)
}

fn view(data: &Data<'_>) -> View {
    let best = data.best(DBOS).zip(data.best(POSTGRES));
    let summary = || {
        let (ours, theirs) = best?;
        let ratio = ranged(data.ratio(ours, theirs)?, "×");
        Some(format!(
            "DBOS with {} clients runs at {ratio} PostgreSQL with {}.",
            ours.1, theirs.1
        ))
    };
    View {
        summary: summary(),
        ..chart::swept(data, "clients", &[[DBOS, POSTGRES]])
    }
}
