//! Ordinary transactions: pgbench's built-in workload, beside PostgreSQL.

use anyhow::ensure;
use dbos_client::{Client, first_field};

use super::runs::{self, ONE, POSTGRES};
use super::{FURTHER, Figure, Plan, chart};
use crate::action::{Outcome, block_on};
use crate::pgbench;
use crate::plan::Point;
use crate::quiet::Quiet;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::{System, Systems};

const CLIENTS: u32 = 8;
/// A protocol's index is its x.
const PROTOCOLS: [&str; 2] = ["simple", "prepared"];
const HAS_TABLES: &str = "SELECT count(*) FROM pg_class WHERE relname = 'pgbench_history'";
const COMMITTED: &str = "SELECT count(*) FROM pgbench_history";
const IMBALANCE: &str = "SELECT (SELECT sum(bbalance) FROM pgbench_branches) - sum(delta) \
    FROM pgbench_history";

pub const FIGURE: Figure = Figure {
    name: "tpcb",
    title: "pgbench's transactions, against PostgreSQL",
    unit: "transactions/s",
    plan,
    view: |data| chart::cases(data, &[[ONE, POSTGRES]]),
    ..FURTHER
};

fn integer(url: &str, sql: &str) -> anyhow::Result<i64> {
    block_on(async {
        let client = Client::connect(&url.parse()?).await?;
        Ok(first_field(&client.read_all(sql, &[]).await?)?)
    })?
}

fn branches(scale: Scale) -> i64 {
    scale.one_of(1, 10)
}

fn run(systems: &mut Systems, system: &System, x: f64, scale: Scale) -> anyhow::Result<Outcome> {
    let target = systems.target(system)?;
    let (url, version) = (target.urls.concat(), block_on(target.version())??);
    if integer(&url, HAS_TABLES)? == 0 {
        pgbench::initialise(&url, &format!("--scale={}", branches(scale)))?;
        Quiet::new().wait();
    }
    let before = integer(&url, COMMITTED)?;
    let flags = [
        format!("--client={CLIENTS}"),
        "--jobs=2".into(),
        format!("--time={}", runs::command_duration(scale).as_secs()),
    ];
    let socket = pgbench::socket_url(system, &url);
    let text = pgbench::built_in(&socket, PROTOCOLS[x as usize], &flags)?;
    let processed = pgbench::reported(&text, "actually processed: ")? as i64;
    let committed = integer(&url, COMMITTED)? - before;
    ensure!(
        committed == processed,
        "{committed} transactions are there, {processed} were acknowledged"
    );
    let imbalance = integer(&url, IMBALANCE)?;
    ensure!(imbalance == 0, "the balances are off by {imbalance}");
    let value = (x, pgbench::reported(&text, "tps = ")?);
    Ok(runs::outcome(processed as u64, [value], &version))
}

fn plan(scale: Scale) -> Plan {
    let duration = runs::command_duration(scale);
    let mut points = Vec::new();
    for (x, protocol) in (0..).map(f64::from).zip(PROTOCOLS) {
        for (series, system) in [(ONE, System::one(Fsync)), (POSTGRES, System::Postgres)] {
            let alone = Some(system.clone());
            let action = move |systems: &mut Systems| run(systems, &system, x, scale);
            let point = Point {
                alone,
                ..Point::new(series, x, Box::new(action)).labelled(protocol)
            };
            points.push(runs::planned(point, duration, 2000));
        }
    }
    let ours = format!(
        "{CLIENTS} clients run the TPC-B-like transaction at scale {} for {} s, over Unix sockets. \
         Both servers run it at READ COMMITTED. The cases are pgbench's query modes. The history \
         and the branches' balances are checked afterwards.",
        branches(scale),
        duration.as_secs()
    );
    Plan::new(ours, points, 30)
}
