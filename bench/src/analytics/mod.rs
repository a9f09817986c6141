//! Analytical queries, one at a time on one connection to each system.
//!
//! A [`Workload`] has the data, the queries and their expected answers: five simple queries
//! ([`orders`]), TPC-H ([`tpch`]) or the cookbook's questions ([`cookbook`]). [`run`] loads it into a
//! target and its peers, and times each query on them in turn. Every result is checked. The tables
//! stay in a schema of their own, and a later run of the same size reuses them.

mod answers;
mod cookbook;
mod expected;
mod generated;
mod orders;
mod report;
mod session;
mod tpch;
mod workload;

use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};

pub use self::cookbook::QUESTIONS;
use self::report::geometric_mean;
pub use self::report::{Load, Report, Timing};
use self::session::Session;
pub use self::tpch::SCALES;
use self::workload::Query;
pub use self::workload::{Shape, Workload};
use crate::{Progress, Target};

/// The join must stay within a node's default `read_rows_max`.
pub const ROWS_MAX: u32 = 50_000_000;

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The time for all queries together, unless `runs_min` takes longer.
    pub duration: Duration,
    /// Runs of each query after its first. 0 counts as 1.
    pub runs_min: usize,
    /// Loads the tables even if an earlier run has left them.
    pub reload: bool,
}

/// One of the systems of a run.
struct System<'a> {
    target: &'a Target,
    session: Session,
    load: Load,
    timings: Vec<Timing>,
}

/// Measures `workload` on `target` and on its `peers`. A wrong result is an error.
pub async fn run(
    target: &Target,
    peers: &[Target],
    workload: &Workload,
    options: Options,
    progress: Progress<'_>,
) -> anyhow::Result<Report> {
    // Connect to all first, so that a missing peer is reported before a long load.
    let mut systems = Vec::new();
    for target in [target].into_iter().chain(peers) {
        systems.push(System {
            target,
            session: Session::open(target).await?,
            load: Load::default(),
            timings: Vec::new(),
        });
    }
    for system in &mut systems {
        let name = &system.target.name;
        let show = |line| progress(format!("{name}: {line}"));
        let load = workload.prepare(&mut system.session, options.reload, &show);
        system.load = load
            .await
            .with_context(|| format!("cannot load the tables on {name}"))?;
    }
    for query in &workload.queries {
        time(&mut systems, workload, query, options, progress).await?;
    }
    let mut reports = Vec::new();
    for system in systems {
        reports.push(system.finish(workload).await?);
    }
    Ok(Report {
        peers: reports.split_off(1),
        ..reports.remove(0)
    })
}

/// Runs one query in rounds over all systems. Every other round reverses their order.
async fn time(
    systems: &mut [System<'_>],
    workload: &Workload,
    query: &Query,
    options: Options,
    progress: Progress<'_>,
) -> anyhow::Result<()> {
    let end = Instant::now() + options.duration / workload.queries.len() as u32;
    let mut times_ms = vec![Vec::new(); systems.len()];
    let mut order = Vec::from_iter(0..systems.len());
    let mut round = 0;
    while round <= options.runs_min.max(1) || Instant::now() < end {
        round += 1;
        for &at in &order {
            let (system, name) = (&mut systems[at], &query.name);
            let doing = format!("{}: query {name}", system.target.name);
            progress(format!("{doing}, run {round}"));
            times_ms[at].push(system.run(workload, query).await.context(doing)?);
        }
        order.reverse();
    }
    for (system, times_ms) in systems.iter_mut().zip(times_ms) {
        system.timings.push(Timing::new(&query.name, times_ms));
    }
    Ok(())
}

impl System<'_> {
    /// Checks the query's result, and returns its milliseconds.
    async fn run(&mut self, workload: &Workload, query: &Query) -> anyhow::Result<f64> {
        let sql = if self.session.is_duckdb() {
            &query.duckdb_sql
        } else {
            &query.sql
        };
        let answer = self.session.run(sql).await?;
        answers::check(&query.normalized(answer.rows), &query.expected).map_err(|error| {
            let schema = workload.shape.schema();
            anyhow!("{error}. If the tables were changed, drop the schema {schema}")
        })?;
        Ok(answer.ms)
    }

    async fn finish(self, workload: &Workload) -> anyhow::Result<Report> {
        let report = Report {
            bench: "analytics",
            shape: workload.shape.name(),
            target: self.target.name.clone(),
            target_version: self.session.version().into(),
            rows: workload.rows,
            scale: workload.scale,
            credit: (workload.shape == Shape::Tpch).then_some(tpch::CREDIT),
            load: self.load,
            geometric_mean_ms: geometric_mean(&self.timings, |query| query.median_ms),
            first_geometric_mean_ms: geometric_mean(&self.timings, |query| query.first_ms),
            queries: self.timings,
            peers: Vec::new(),
        };
        self.session.close().await?;
        Ok(report)
    }
}
