//! Five everyday queries over a large table, against PostgreSQL and against a larger table.

use std::time::Duration;

use anyhow::Context;
use bench::analytics::{Options, Workload};

use super::data::Data;
use super::{FURTHER, Figure, Plan, View, chart, number, runs};
use crate::action::{Action, block_on};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const DBOS: &str = "DBOS";
const POSTGRES: &str = "PostgreSQL";
const SMALL: &str = "DBOS, base table";
const LARGE: &str = "DBOS, ten times the rows";
/// A query's index is the x of its row. The geometric mean follows them.
const QUERIES: [&str; 5] = ["count", "group-by", "join", "top-10", "window"];

pub const FIGURE: Figure = Figure {
    name: "analytics-orders",
    title: "Five queries over one large table",
    differ: "One client runs one query at a time, and both servers may use every core.",
    unit: "million rows/s",
    plan,
    view: |data| view(data, [DBOS, POSTGRES]),
    ..FURTHER
};

pub const GROWTH: Figure = Figure {
    name: "analytics-growth",
    title: "The five queries on ten times the rows",
    differ: "Loading the larger table takes minutes, so this is one pair of runs, not five.",
    plan: plan_growth,
    view: |data| view(data, [LARGE, SMALL]),
    ..FIGURE
};

fn rows(scale: Scale) -> u32 {
    match scale {
        Scale::Smoke => 2000,
        Scale::Default | Scale::Full => 1_000_000,
    }
}

/// Runs all queries. The first run loads the tables.
fn queries(system: System, rows: u32, duration: Duration) -> Action {
    Box::new(move |systems| {
        let target = systems.target(&system)?;
        let workload = block_on(Workload::orders(rows, &|_| ()))??;
        let options = Options {
            duration,
            runs_min: 3,
            reload: false,
        };
        let report = block_on(bench::analytics::run(
            target,
            &[],
            &workload,
            options,
            &|_| (),
        ))??;
        let mut times_ms = Vec::new();
        for name in QUERIES {
            let query = report.queries.iter().find(|query| query.name == name);
            times_ms.push(query.with_context(|| format!("no query {name}"))?.median_ms);
        }
        times_ms.push(report.geometric_mean_ms);
        let rates = times_ms.iter().map(|ms| f64::from(rows) / ms / 1e3);
        let values = (0..).map(f64::from).zip(rates);
        Ok(runs::outcome(rows.into(), values, &report.target_version))
    })
}

fn plan(scale: Scale) -> Plan {
    let point = |(series, system)| {
        let action = queries(system, rows(scale), runs::duration(scale, 1000));
        runs::planned(Point::new(series, 0.0, action), Duration::from_secs(4), 0)
    };
    let ours = format!(
        "The queries of `dbos bench analytics` over {} rows, on one node and on PostgreSQL. A \
         run takes the median of at least three executions of each, and checks every answer.",
        number(rows(scale).into())
    );
    let points = [(DBOS, System::one(Fsync)), (POSTGRES, System::Postgres)].map(point);
    Plan::new(ours, points.into(), 20)
}

fn plan_growth(scale: Scale) -> Plan {
    let point = |(series, rows, seconds)| {
        let action = queries(System::one(Fsync), rows, runs::duration(scale, 1000));
        runs::planned(
            Point::new(series, 0.0, action).once(),
            Duration::from_secs(seconds),
            0,
        )
    };
    let (small, large) = (rows(scale), rows(scale) * 10);
    let ours = format!(
        "The queries of `dbos bench analytics` on one node, over {} rows and then over {}. Equal rates per row mean \
         linear growth.",
        number(small.into()),
        number(large.into())
    );
    let points = [(SMALL, small, 14), (LARGE, large, 130)].map(point);
    Plan::new(ours, points.into(), 3)
}

fn view(data: &Data<'_>, pair: chart::Pair<'_>) -> View {
    let names = [&QUERIES[..], &["geometric\nmean"]].concat();
    chart::rows(data, &names, &[pair])
}
