//! Workflows through the unmodified library DBOS Transact for Go, beside PostgreSQL.

use std::time::Duration;

use anyhow::Context;
use bench::peers::NotInstalled;

use super::runs::{self, ONE, POSTGRES, TcpLogin};
use super::{FURTHER, Figure, Plan, chart};
use crate::action::{Outcome, block_on};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::{System, Systems};

pub const FIGURE: Figure = Figure {
    name: "workflows-go",
    title: "Workflows through the Go library, against PostgreSQL",
    differ: "The library shares the processors with the server.",
    unit: "workflows/s",
    optional: true,
    plan,
    view: |data| chart::cases(data, &[[ONE, POSTGRES]]),
    ..FURTHER
};

/// Runs `bench/transact/rate.go`, which checks the stored rows itself.
fn run(systems: &mut Systems, system: &System, duration: Duration) -> anyhow::Result<Outcome> {
    let program = systems.programs().built.join("../clients/transact/go/rate");
    if !program.exists() {
        return Err(NotInstalled("no Go program: run `make setup-transact`".into()).into());
    }
    let target = systems.target_mut(system)?;
    let login = TcpLogin::of(target)?;
    let version = block_on(target.version())??;
    let milliseconds = format!("{}ms", duration.as_millis());
    let printed = runs::output(login.command(program).args([&login.url, &milliseconds]))?;
    let (count, seconds) = printed.trim().split_once(' ').context("no result")?;
    let count: u64 = count.parse()?;
    let rate = count as f64 / seconds.parse::<f64>()?;
    Ok(runs::outcome(count, [(0.0, rate)], &version))
}

fn plan(scale: Scale) -> Plan {
    let duration = runs::duration(scale, 5000);
    let mut points = Vec::new();
    for (series, system) in [(ONE, System::one(Fsync)), (POSTGRES, System::Postgres)] {
        let action = move |systems: &mut Systems| run(systems, &system, duration);
        let point = Point::new(series, 0.0, Box::new(action)).labelled("three steps");
        points.push(runs::planned(point, duration, 3000));
    }
    let ours = "32 callers run workflows of three steps in a new schema, over TCP. Both servers \
                sync each commit.";
    Plan::new(ours, points, 30)
}
