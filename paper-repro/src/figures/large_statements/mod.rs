//! Large statements beside small ones: how long each takes, and how long other rows must wait.
//!
//! The x of a compared operation is its size plus its index. The rename and the peek come last.

mod peek;
mod probes;
mod view;

use std::time::Duration;

use anyhow::Context;

use self::probes::Observed;
use super::runs::{self, POSTGRES};
use super::{BEYOND, Figure, Plan, number};
use crate::action::{Outcome, block_on};
use crate::bulk::operations::{self, COMPARED, RENAME};
use crate::bulk::{Operation, Psql};
use crate::pgbench;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{Cluster, System, Systems};

const DBOS: &str = "DBOS";
/// Every size is a multiple of this.
const SIZE_STEP: u32 = 1000;
const RENAME_X: f64 = 1e9;
const PEEK_X: f64 = RENAME_X + 1.0;
/// One run of all operations takes minutes.
const RUNS: u32 = 3;
/// A larger size has one repeat, because its runs take minutes.
const REPEATED_ROWS_MAX: u32 = 200_000;
const PLANNED_PER_ROW: Duration = Duration::from_micros(12);
const SETTLE: Duration = Duration::from_secs(3);

pub const FIGURE: Figure = Figure {
    name: "large-statements",
    title: "Large statements beside small ones",
    differ: "Here a ratio is DBOS's time divided by PostgreSQL's, so lower is better. Both times \
             include the start of psql. DBOS writes three replicas on the same cores and disk, \
             and PostgreSQL one copy. Each server has its default isolation level: SERIALIZABLE \
             for DBOS, and READ COMMITTED for PostgreSQL.",
    unit: "s",
    is_durable: true,
    plan,
    view: view::view,
    ..BEYOND
};

fn default_up() -> System {
    System::own("large", 3)
}

fn started(systems: &mut Systems) -> anyhow::Result<Cluster> {
    systems.prepared(&default_up(), |_, new| new.run(&["up"], &[]).map(drop))
}

/// One operation at one size on one system.
struct Case {
    system: System,
    operation: Operation,
    rows: u32,
    x: f64,
    scale: Scale,
}

impl Case {
    fn point(self, series: &str) -> Point {
        let label = format!("{}, {}", self.operation.label, number(self.rows.into()));
        let planned = PLANNED_PER_ROW * self.rows;
        let x = self.x;
        // A statement that has failed with an unknown outcome may still hold its locks.
        let action = move |systems: &mut Systems| {
            self.run(systems)
                .inspect_err(|_| systems.stop(&self.system))
        };
        let point = Point::new(series, x, Box::new(action)).labelled(label);
        runs::planned(point, planned, 1000)
    }

    fn run(&self, systems: &mut Systems) -> anyhow::Result<Outcome> {
        let is_dbos = self.system != System::Postgres;
        let cluster = is_dbos.then(|| started(systems)).transpose()?;
        let target = systems.target(&self.system)?;
        let url = target.urls.first().context("no URL")?.clone();
        let version = block_on(target.version())??;
        let psql = Psql {
            url: pgbench::socket_url(&self.system, &url),
            folder: systems.folder().into(),
            rows: self.rows,
        };
        psql.set_up(&self.operation)?;
        runs::settle(self.scale, systems, SETTLE)?;
        let observed = self.observe(&psql, &url, cluster.as_ref())?;
        psql.check(&self.operation)?;
        let mut outcome = runs::outcome(self.rows.into(), [(self.x, observed.seconds)], &version);
        outcome.rows[0].measures = observed.measures(self.rows);
        outcome.errors = observed.errors();
        outcome.rows[0].errors = outcome.errors.len() as u64;
        outcome.errors.dedup();
        Ok(outcome)
    }

    fn observe(
        &self,
        psql: &Psql,
        url: &str,
        cluster: Option<&Cluster>,
    ) -> anyhow::Result<Observed> {
        let operation = &self.operation;
        if self.x == RENAME_X {
            // The command adds the client's timeouts and retries to the procedure.
            let mover = cluster.context("only a cluster has files")?.clone();
            let arguments = ["--user", "mover", "/a", "/b"];
            let work = move || mover.run(&["fs", "mv"], &arguments).map(drop);
            return block_on(probes::beside(work, operation, url, cluster))?;
        }
        let work = {
            let psql = psql.clone();
            let operation = *operation;
            move || psql.run(&operation)
        };
        let observed = block_on(probes::beside(work, operation, url, cluster))??;
        if let Some(writes) = observed.certain_writes() {
            psql.expect_true(&operations::has_probe_writes(writes))?;
        }
        Ok(observed)
    }
}

fn plan(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for size in scale.pick(&[5000], &[200_000], &[200_000, 2_000_000]) {
        for (index, operation) in (0..).zip(COMPARED) {
            for (series, system) in [(DBOS, default_up()), (POSTGRES, System::Postgres)] {
                let case = Case {
                    system,
                    operation,
                    rows: size / operation.divisor,
                    x: f64::from(size + index),
                    scale,
                };
                let runs = if size > REPEATED_ROWS_MAX { 1 } else { RUNS };
                points.push(case.point(series).at_most(runs));
            }
        }
    }
    let rename = Case {
        system: default_up(),
        operation: RENAME,
        rows: scale.one_of(5000, 100_000),
        x: RENAME_X,
        scale,
    };
    points.extend([rename.point(DBOS).at_most(RUNS), peek::point(scale)]);
    let ours = "psql runs each statement on rows of about 100 bytes, on the default `dbos up` and \
                on PostgreSQL. Both sync each commit. Meanwhile, one probe reads and one updates \
                other rows of the same table every 10 ms. Beside `dbos fs mv` of a directory, \
                they read and write another user's files. `dbos queue peek --limit 1` is divided \
                by its time on a thousand messages. Every result is checked. The peek and the \
                size of 2,000,000 rows run once, and the others at most three times.";
    Plan::new(ours, points, 30)
}
