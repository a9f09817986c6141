//! What users do every day, on the default `dbos up`: the time of one operation, beside its peers.
//!
//! A load's index is its x. The loads of SQL come first, and have PostgreSQL as their peer. The
//! loads of [`programs`] follow, with peers of their own. The view divides a peer's time by ours.

mod programs;
mod restart;
mod view;

use std::time::{Duration, Instant};

use anyhow::ensure;
use bench::peers::NotInstalled;

use super::{BEYOND, Figure, Plan, runs};
use crate::action::{Outcome, block_on};
use crate::everyday::{Database, Layout, Load, Size, Timed, loads};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{STANDBYS, System, Systems};

const DBOS: &str = "DBOS";
const SPREAD: &str = "DBOS, spread tables";
const REPLICATED: &str = "PostgreSQL with two standbys";
const ALONE: &str = "PostgreSQL alone";
/// The longest wait for the background work of a setup.
const SETTLE: Duration = Duration::from_secs(2);
const STANDBY_TIMEOUT: Duration = Duration::from_secs(60);

pub const FIGURE: Figure = Figure {
    name: "everyday",
    title: "Everyday statements, files and commands",
    differ: "All replicas share the cores and the disk. PostgreSQL alone syncs one copy of each \
             commit, where the others sync at least two. Both servers run pgbench's transaction at \
             READ COMMITTED. The other loads have each server's default, which is SERIALIZABLE for \
             DBOS. No peer of the mount is as durable: ext4 and bindfs sync only what SQLite asks \
             for, and have one copy. MooseFS has one copy too. It syncs names before it responds, \
             but content only afterwards. With `--write-back`, DBOS is as durable as ext4.",
    unit: "ms",
    is_durable: true,
    plan,
    view: view::view,
    ..BEYOND
};

/// A series of the loads of SQL.
#[derive(Clone)]
struct Side {
    series: &'static str,
    system: System,
    layout: Layout,
}

fn default_up() -> System {
    System::own("everyday", 3)
}

fn sides() -> [Side; 4] {
    let side = |series, system, layout| Side {
        series,
        system,
        layout,
    };
    [
        side(DBOS, default_up(), Layout::Default),
        side(SPREAD, default_up(), Layout::Spread),
        side(REPLICATED, System::ReplicatedPostgres, Layout::Default),
        side(ALONE, System::Postgres, Layout::Default),
    ]
}

fn size(scale: Scale) -> Size {
    Size {
        transactions: 20,
        branches: scale.pick(&[1], &[8], &[10])[0],
        initialised_branches: scale.pick(&[1], &[1], &[2])[0],
        items: scale.one_of(5, 200),
        migrations: scale.pick(&[3], &[40], &[100])[0],
    }
}

impl Side {
    /// Starts the system if it is not up, and opens its initial database.
    fn start(&self, systems: &mut Systems) -> anyhow::Result<Database> {
        if self.system == default_up() {
            systems.prepared(&self.system, |_, new| new.run(&["up"], &[]).map(drop))?;
        }
        let initial = Database::initial(systems, &self.system)?;
        if self.system == System::ReplicatedPostgres {
            await_standbys(&initial)?;
        }
        Ok(initial)
    }

    /// A point whose value is the milliseconds of one operation of `run`.
    fn point(
        &self,
        x: f64,
        run: impl Fn(&Self, &mut Systems) -> anyhow::Result<Timed> + 'static,
    ) -> Point {
        let side = self.clone();
        let action = move |systems: &mut Systems| -> anyhow::Result<Outcome> {
            let timed = run(&side, systems).inspect_err(|error| {
                // A failed run may leave half of its tables.
                if !error.is::<NotInstalled>() {
                    systems.stop(&side.system);
                }
            })?;
            let version = block_on(systems.target(&side.system)?.version())??;
            let ms = timed.seconds * 1e3 / timed.operations as f64;
            Ok(runs::outcome(timed.operations, [(x, ms)], &version))
        };
        Point::new(self.series, x, Box::new(action))
    }
}

/// Waits until every standby streams the log, and can confirm a commit.
fn await_standbys(primary: &Database) -> anyhow::Result<()> {
    let query = "SELECT count(*) FROM pg_stat_replication \
                 WHERE state = 'streaming' AND sync_state = 'quorum'";
    let start = Instant::now();
    while primary.number(query)? < u64::from(STANDBYS) {
        ensure!(
            start.elapsed() < STANDBY_TIMEOUT,
            "a standby does not stream the log"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

fn run(load: &Load, side: &Side, systems: &mut Systems, scale: Scale) -> anyhow::Result<Timed> {
    let mut size = size(scale);
    size.transactions = scale.pick(
        &[size.transactions],
        &[load.transactions],
        &[15 * load.transactions],
    )[0];
    let initial = side.start(systems)?;
    let start = Instant::now();
    let database = load.prepare(&initial, side.layout, size)?;
    // Only a setup that loads tables takes so long, and leaves background work.
    if start.elapsed() > Duration::from_millis(500) {
        runs::settle(scale, systems, SETTLE)?;
    }
    let timed = load.checked(&database, || load.run(&database, size))?;
    load.finish(&initial, database)?;
    Ok(timed)
}

fn plan(scale: Scale) -> Plan {
    let duration = runs::duration(scale, 350);
    let mut points = Vec::new();
    for (x, load) in (0..).map(f64::from).zip(loads::ALL) {
        for side in sides() {
            let point = side.point(x, move |side, systems| run(&load, side, systems, scale));
            let measured = if load.is_repeated() {
                duration
            } else {
                Duration::from_millis(700)
            };
            points.push(runs::planned(point.labelled(load.label), measured, 100));
        }
    }
    points.extend(restart::points(loads::ALL.len() as f64, size(scale)));
    points.extend(programs::points(scale));
    let size = size(scale);
    let ours = format!(
        "The default `dbos up` has three replicas. The loads run in a new database, and again in one \
         whose tables are spread over all partitions. PostgreSQL runs alone, and with two standbys \
         under `synchronous_standby_names = 'ANY 1 (*)'`. Every server syncs its log. Clients send \
         simple queries over Unix sockets. pgbench has the scale {}, and `pgbench -i` the scale {}. \
         The query of `pg_attribute` finds one of {} tables. A temporary table is created and \
         dropped. Each of {} migrations has four statements. A restart lasts from `dbos up`, or \
         from the start of `postgres`, until the first commit. {} Every result is checked.",
        size.branches,
        size.initialised_branches,
        size.items,
        size.migrations,
        programs::setup(scale)
    );
    Plan::new(ours, points, 50)
}
