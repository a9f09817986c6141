//! TPC-H and the cookbook's questions, against PostgreSQL and DuckDB.
//!
//! A run executes all queries of one workload on one system, and gives a row for each query and
//! one for their geometric mean. The systems share the workload's files and expected answers.

use std::cell::OnceCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use bench::analytics::{Options, QUESTIONS, Report, Workload};

use super::data::{Data, bars, lowest};
use super::view::{pair, times};
use super::{BEYOND, Figure, Part, Plan, Table, View, number, ranged, runs};
use crate::action::{Outcome, block_on};
use crate::plan::Point;
use crate::plot::Panel;
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::{System, Systems};

pub const DBOS: &str = "DBOS";
pub const POSTGRES: &str = "PostgreSQL";
pub const DUCKDB: &str = "DuckDB";
const PEERS: [&str; 2] = [POSTGRES, DUCKDB];
/// PostgreSQL has no such limit. The default of 30 s can end a `CREATE INDEX` on a busy machine.
const STATEMENT_TIMEOUT_MS: u32 = 600_000;
/// A query's first execution after the load. The later runs of a figure find the caches warm.
pub const FIRST: &str = "first_ms";
const TPCH_QUERIES: usize = 22;
/// Categories of one panel, at most.
const PANEL_SIZE: usize = 12;
/// The rows of a run of [`LOAD`].
const STEPS: [&str; 4] = ["COPY", "CREATE\nINDEX", "first\npass", "next\npass"];
const CREDIT: &str = "The workload is derived from TPC-H, a benchmark of the Transaction \
    Processing Performance Council. Its data and queries come from DuckDB's extension tpch, and its \
    times are not comparable with published TPC-H results.";
const SETUP: &str = "One durable node and PostgreSQL have the same primary keys and indexes, and \
    PostgreSQL is analyzed. Every answer is compared with DuckDB's.";

pub const FIGURE: Figure = Figure {
    name: "analytics",
    title: "Analytics, against PostgreSQL and DuckDB",
    differ: "One client runs one query at a time, and each system may use every core. DuckDB runs \
             inside its client, and has no indexes.",
    unit: "ms",
    plan,
    view: |data| view(data, &[Suite::Tpch(0.1), Suite::Cookbook]),
    ..BEYOND
};

pub const SCALE_1: Figure = Figure {
    name: "analytics-scale-1",
    part: Part::Further,
    title: "TPC-H at scale 1",
    plan: plan_scale_1,
    view: |data| view(data, &[Suite::Tpch(1.0)]),
    ..FIGURE
};

pub const LOAD: Figure = Figure {
    name: "analytics-load",
    part: Part::Further,
    title: "Loading TPC-H, and its first queries",
    differ: "The first pass finds the tables in Linux's page cache, but not in the column cache.",
    unit: "s",
    plan: plan_load,
    view: view_load,
    ..FIGURE
};

#[derive(Clone, Copy)]
enum Suite {
    /// At this scale factor.
    Tpch(f64),
    Cookbook,
}

impl Suite {
    /// The x of its first query.
    fn x(self) -> f64 {
        match self {
            Self::Tpch(_) => 0.0,
            Self::Cookbook => 2.0 * PANEL_SIZE as f64,
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Tpch(_) => "TPC-H",
            Self::Cookbook => "Cookbook",
        }
    }

    fn title(self) -> String {
        match self {
            Self::Tpch(scale) => format!("TPC-H at scale {scale}"),
            Self::Cookbook => "The cookbook's questions over a million jobs and files".into(),
        }
    }

    fn queries(self) -> Vec<String> {
        match self {
            Self::Tpch(_) => (1..=TPCH_QUERIES).map(|at| format!("Q{at}")).collect(),
            Self::Cookbook => QUESTIONS.map(|(_, name, _)| name.into()).into(),
        }
    }

    /// TPC-H runs in a new database, as a user's tables would. The cookbook's tables are copies of
    /// the services' tables, so they stay in the database `dbos`, which is spread.
    fn node(self) -> System {
        match self {
            Self::Tpch(_) => System::NewDatabase,
            Self::Cookbook => System::own("analytics", 1),
        }
    }

    /// The x of its geometric mean.
    fn mean(self) -> f64 {
        self.x() + self.queries().len() as f64
    }
}

fn jobs(scale: Scale) -> u32 {
    scale.one_of(2000, 1_000_000)
}

/// A suite's workload, which the first run that needs it generates.
struct Shared {
    suite: Suite,
    scale: Scale,
    workload: OnceCell<Workload>,
}

impl Shared {
    fn new(suite: Suite, scale: Scale) -> Rc<Self> {
        Rc::new(Self {
            suite,
            scale,
            workload: OnceCell::new(),
        })
    }

    fn workload(&self, python: PathBuf) -> anyhow::Result<&Workload> {
        if let Some(workload) = self.workload.get() {
            return Ok(workload);
        }
        let workload = match self.suite {
            Suite::Tpch(factor) => {
                let factor = self.scale.one_of(0.01, factor);
                block_on(Workload::tpch(factor, &python, &|_| ()))??
            }
            Suite::Cookbook => block_on(Workload::cookbook(jobs(self.scale), &python, &|_| ()))??,
        };
        Ok(self.workload.get_or_init(|| workload))
    }

    /// Runs each query twice, and fast ones more often. The system's first run loads the tables.
    fn run(&self, systems: &mut Systems, system: &System, reload: bool) -> anyhow::Result<Report> {
        let workload = self.workload(systems.programs().duckdb())?;
        let options = Options {
            duration: runs::duration(self.scale, 1000),
            runs_min: 1,
            reload,
        };
        if *system == self.suite.node() {
            systems.prepared(system, |_, cluster| {
                cluster.set("statement_timeout_ms", STATEMENT_TIMEOUT_MS)
            })?;
        }
        let target = systems.target(system)?;
        block_on(bench::analytics::run(
            target,
            &[],
            workload,
            options,
            &|_| (),
        ))?
    }

    fn queries(&self, systems: &mut Systems, system: &System) -> anyhow::Result<Outcome> {
        let report = self.run(systems, system, false)?;
        let has_loaded = report.load.load_s > 0.0;
        if has_loaded {
            // The next system must not share the processors with this one's compactions.
            runs::settle(self.scale, systems, runs::SETTLE_LOADED)?;
        }
        let medians = report.queries.iter().map(|query| query.median_ms);
        let xs = (0..).map(|at| self.suite.x() + f64::from(at));
        let values = xs.zip(medians.chain([report.geometric_mean_ms]));
        let mut outcome = runs::outcome(report.rows.into(), values, &report.target_version);
        if has_loaded {
            let firsts = report.queries.iter().map(|query| query.first_ms);
            let firsts = firsts.chain([report.first_geometric_mean_ms]);
            for (row, ms) in outcome.rows.iter_mut().zip(firsts) {
                row.measures = vec![(FIRST.into(), ms)];
            }
        }
        Ok(outcome)
    }

    fn load(&self, systems: &mut Systems, system: &System) -> anyhow::Result<Outcome> {
        let report = self.run(systems, system, true);
        // Each load gets a new system, and leaves no background work to the next.
        systems.stop(system);
        let report = report?;
        let queries = || report.queries.iter();
        let seconds = [
            report.load.copy_s,
            report.load.index_s,
            Some(queries().map(|query| query.first_ms / 1e3).sum()),
            Some(queries().map(|query| query.median_ms / 1e3).sum()),
        ];
        let values = (0..).map(f64::from).zip(seconds);
        let values = values.filter_map(|(x, seconds)| Some((x, seconds?)));
        Ok(runs::outcome(
            report.rows.into(),
            values,
            &report.target_version,
        ))
    }
}

/// A point for each system. `seconds` has the planned time of a run on each.
fn points(suite: Suite, scale: Scale, seconds: [u64; 3]) -> Vec<Point> {
    let shared = Shared::new(suite, scale);
    let systems = [
        (DBOS, suite.node()),
        (POSTGRES, System::Postgres),
        (DUCKDB, System::Duckdb),
    ];
    let point = |((series, system), seconds)| {
        let shared = shared.clone();
        let action = move |systems: &mut Systems| shared.queries(systems, &system);
        let point = Point::new(series, suite.x(), Box::new(action)).labelled(suite.label());
        runs::planned(point, Duration::from_secs(seconds), 0)
    };
    systems.into_iter().zip(seconds).map(point).collect()
}

fn plan(scale: Scale) -> Plan {
    let ours = format!(
        "The 22 queries of TPC-H at scale {}, and {} questions of the cookbook over {} jobs and as \
         many files. {SETUP} A run executes each query once to warm the caches, and takes the \
         median of the later executions. {CREDIT}",
        scale.one_of(0.01, 0.1),
        QUESTIONS.len(),
        number(jobs(scale).into())
    );
    let mut all = points(Suite::Tpch(0.1), scale, [2, 5, 2]);
    all.extend(points(Suite::Cookbook, scale, [8, 7, 2]));
    Plan::new(ours, all, 150)
}

fn plan_scale_1(scale: Scale) -> Plan {
    let ours = format!(
        "The 22 queries of TPC-H at scale {}, as in the figure `analytics`. {SETUP} {CREDIT}",
        scale.one_of(0.01, 1.0)
    );
    Plan::new(ours, points(Suite::Tpch(1.0), scale, [12, 50, 5]), 360)
}

fn plan_load(scale: Scale) -> Plan {
    let shared = Shared::new(Suite::Tpch(0.1), scale);
    let point = |(series, system, seconds)| {
        let shared = shared.clone();
        let action = move |systems: &mut Systems| shared.load(systems, &system);
        Point::new(series, 0.0, Box::new(action)).lasting(Duration::from_secs(seconds))
    };
    let systems = [
        (DBOS, shared.suite.node(), 25),
        (POSTGRES, System::Postgres, 12),
    ];
    let ours = format!(
        "Each run starts a new server. It loads the eight tables of TPC-H at scale {} from CSV \
         files, with their primary keys, and creates seven indexes. It then executes each of the 22 \
         queries at least twice. A pass is the sum of their times. {CREDIT}",
        scale.one_of(0.01, 0.1)
    );
    Plan::new(ours, systems.map(point).into(), 5)
}

/// The peer's time divided by that of DBOS.
fn speed(data: &Data<'_>, peer: &str, x: f64) -> Option<Spread> {
    data.ratio((peer, x), (DBOS, x))
}

fn panels(data: &Data<'_>, suite: Suite) -> Vec<Panel> {
    let mut names = Vec::from_iter(
        suite
            .queries()
            .iter()
            .map(|name| name.replacen('-', "\n", 1)),
    );
    names.push("geom.\nmean".into());
    let mut series = data.all(Metric::Value, |_| 1.0);
    for series in &mut series {
        series
            .points
            .retain(|(x, _)| (suite.x()..=suite.mean()).contains(x));
        series.points.iter_mut().for_each(|(x, _)| *x -= suite.x());
    }
    let panel = Panel {
        title: suite.label(),
        log_y: true,
        ..bars(
            &Vec::from_iter(names.iter().map(String::as_str)),
            "ms",
            series,
        )
    };
    panel.split(PANEL_SIZE)
}

fn table(data: &Data<'_>, suites: &[Suite]) -> Table {
    let mut rows = Vec::new();
    for suite in suites {
        let mean = format!("{}, geometric mean", suite.label());
        for (at, name) in suite.queries().into_iter().chain([mean]).enumerate() {
            let x = suite.x() + at as f64;
            let mut row = vec![name];
            row.extend([DBOS, POSTGRES, DUCKDB].map(|series| {
                let first = data.get((series, x), Metric::Named(FIRST));
                pair(data.value((series, x)), first)
            }));
            row.extend(
                PEERS.map(|peer| {
                    speed(data, peer, x).map_or("–".into(), |ratio| ranged(ratio, "×"))
                }),
            );
            rows.push(row);
        }
    }
    let head = vec![
        "Query",
        "DBOS, ms",
        "PostgreSQL, ms",
        "DuckDB, ms",
        "Speed against PostgreSQL",
        "Speed against DuckDB",
    ];
    Table { head, rows }
}

fn sentence(data: &Data<'_>, suite: Suite) -> Option<String> {
    let queries = (0..suite.queries().len()).map(|at| suite.x() + at as f64);
    Some(format!(
        "{}: {} PostgreSQL's speed and {} DuckDB's. The worst query runs at {} PostgreSQL's.",
        suite.title(),
        times(speed(data, POSTGRES, suite.mean()))?,
        times(speed(data, DUCKDB, suite.mean()))?,
        times(lowest(queries.map(|x| speed(data, POSTGRES, x))))?,
    ))
}

fn first_executions(data: &Data<'_>, suites: &[Suite]) -> Option<String> {
    let mut text = String::from(
        "The times in parentheses are those of each query's first execution after the load, \
         so each is one sample.",
    );
    for suite in suites {
        let x = suite.mean();
        let speed = |peer| times(data.ratio_of(Metric::Named(FIRST), (peer, x), (DBOS, x)));
        text += &format!(
            " {}: they run at {} PostgreSQL's speed and {} DuckDB's.",
            suite.label(),
            speed(POSTGRES)?,
            speed(DUCKDB)?
        );
    }
    Some(text)
}

fn view(data: &Data<'_>, suites: &[Suite]) -> View {
    let sentences: Option<Vec<String>> =
        suites.iter().map(|suite| sentence(data, *suite)).collect();
    let summary = sentences.map(|mut sentences| {
        sentences.extend(first_executions(data, suites));
        sentences.join(" ")
    });
    View {
        summary,
        panels: suites
            .iter()
            .flat_map(|suite| panels(data, *suite))
            .collect(),
        table: Some(table(data, suites)),
        ..View::default()
    }
}

fn view_load(data: &Data<'_>) -> View {
    let step = |(x, name): (f64, &str)| {
        let ratio = ranged(speed(data, POSTGRES, x)?, "×");
        Some(format!("{} {ratio}", name.replace('\n', " ")))
    };
    let steps: Option<Vec<String>> = (0..).map(f64::from).zip(STEPS).map(step).collect();
    View {
        summary: steps.map(|steps| format!("Speed against PostgreSQL: {}.", steps.join(", "))),
        panels: vec![bars(&STEPS, "s", data.values())],
        ..View::default()
    }
}
