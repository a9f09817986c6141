//! The dashboard in Chromium, on a cluster with a million jobs and a million files.

use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use bench::peers::NotInstalled;
use serde_json::Value;

use super::data::Data;
use super::{FURTHER, Figure, Plan, View, chart, costs, runs};
use crate::action::Outcome;
use crate::plan::Point;
use crate::programs;
use crate::record::Metric;
use crate::scale::Scale;
use crate::systems::{Cluster, System, Systems};

const DBOS: &str = "DBOS dashboard";
const OPEN: &str = "DBOS dashboard, Cluster page open";
const CLOSED: &str = "DBOS dashboard, no page open";
const FILL: &str = include_str!("dashboard.sql");
const DRIVER: &str = "services/dashboard/tests/speed.cjs";
/// Each page's name and address. A page's index is its x.
const PAGES: [(&str, &str); 14] = [
    ("cluster", "cluster"),
    ("activity", "activity"),
    ("jobs", "jobs"),
    ("failed\njobs", "jobs?state=failed"),
    ("job by\nname", "jobs?name=absent"),
    ("one job", "job?id=500"),
    ("workers", "workers"),
    ("services", "services"),
    ("files", "files"),
    ("root\ndirectory", "files?user=dbos"),
    ("1,000\nfiles", "files?user=dbos&path=/d0"),
    ("queues", "queues"),
    ("SQL", "sql"),
    ("workflows", "workflows"),
];

pub const PAGE_TIMES: Figure = Figure {
    name: "dashboard",
    title: "The dashboard's pages",
    unit: "ms",
    optional: true,
    plan: plan_pages,
    view: view_pages,
    ..FURTHER
};

pub const OPEN_PAGE: Figure = Figure {
    name: "dashboard-cost",
    title: "An open dashboard page",
    differ: "The cost includes the browser's own work.",
    optional: true,
    plan: plan_open_page,
    view: |data| chart::cost(data, &[[OPEN, CLOSED]]),
    ..costs::COST
};

/// Starts the default `dbos up` and fills it. Returns it with the command `speed.cjs MODE`, and
/// with the dashboard's URL.
fn start(
    systems: &mut Systems,
    scale: Scale,
    mode: &str,
) -> anyhow::Result<(Cluster, Command, String)> {
    let programs = systems.programs();
    let installed = programs.built.join("../clients/node/node_modules");
    let modules = std::env::var_os("NODE_PATH").map_or(installed, Into::into);
    let chromium = std::env::var("DBOS_CHROMIUM").unwrap_or("chromium".into());
    let chromium =
        programs::find(&chromium, None).filter(|_| modules.join("playwright-core").exists());
    let missing =
        || NotInstalled("Chromium or Playwright is missing: run `make setup-long`".into());
    let mut driver = Command::new("node");
    driver
        .env("NODE_PATH", modules)
        .arg(programs.repository.join(DRIVER));
    driver.arg(mode).arg(chromium.ok_or_else(missing)?);

    let (batches, batch) = scale.one_of((1, 1000), (20, 50_000));
    let cluster = systems.prepared(&System::own("dashboard", 3), |_, cluster| {
        cluster.run(&["up"], &[])?;
        for first in (0..batches).map(|number| number * batch + 1) {
            let sql = FILL.replace(":first", &first.to_string());
            let sql = sql.replace(":last", &(first + batch - 1).to_string());
            for statement in sql.split_terminator(";\n") {
                cluster.sql(statement)?;
            }
        }
        Ok(())
    })?;
    let up: Value = serde_json::from_str(&cluster.run(&["up"], &["--json"])?)?;
    let url = up["dashboard"]
        .as_str()
        .context("`dbos up` has started no dashboard")?;
    Ok((cluster, driver, url.into()))
}

fn pages(systems: &mut Systems, scale: Scale) -> anyhow::Result<Outcome> {
    let (_, mut driver, url) = start(systems, scale, "pages")?;
    driver.arg(url).args(PAGES.map(|(_, address)| address));
    let times_ms: Vec<f64> = serde_json::from_str(&runs::output(&mut driver)?)?;
    Ok(runs::outcome(1, (0..).map(f64::from).zip(times_ms), ""))
}

fn plan_pages(scale: Scale) -> Plan {
    let point = Point::new(DBOS, 0.0, Box::new(move |systems| pages(systems, scale)));
    let ours = "The time until every panel of a page shows its data, on the default `dbos up`. One \
                pool has a million jobs of one task, and one user a million files.";
    Plan::new(ours, vec![point.lasting(Duration::from_secs(12))], 300)
}

fn view_pages(data: &Data<'_>) -> View {
    let names = PAGES.map(|(name, _)| name);
    let panel = chart::panel(data, &names, Metric::Value, "ms");
    View {
        panels: panel.split(names.len() / 2),
        ..chart::rows(data, &names, &[])
    }
}

fn beside_page(systems: &mut Systems, scale: Scale, open: bool) -> anyhow::Result<Outcome> {
    let (cluster, mut driver, url) = start(systems, scale, "beside")?;
    let bench = cluster.bench("sched", runs::command_duration(scale));
    driver.arg(if open { url.as_str() } else { "about:blank" });
    driver.arg(bench.get_program()).args(bench.get_args());
    driver.envs(
        bench
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    runs::bench(&mut driver, 0.0)
}

fn plan_open_page(scale: Scale) -> Plan {
    let points = [(CLOSED, false), (OPEN, true)].map(|(series, open)| {
        let action = Box::new(move |systems: &mut Systems| beside_page(systems, scale, open));
        let point = Point::new(series, 0.0, action).labelled("FIFO scheduling");
        runs::planned(point, runs::command_duration(scale), 8000)
    });
    let ours = "`dbos bench sched` on the default `dbos up` with a million jobs and a million \
                files, while Chromium shows the Cluster page or an empty one.";
    Plan::new(ours, points.into(), 300)
}
