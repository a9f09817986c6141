//! The ten provenance queries on the archive and on PostgreSQL, by `dbos history bench`.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use bench::peers::NotInstalled;
use serde_json::Value;

use super::data::{Data, bars};
use super::view::{cell, number};
use super::{FURTHER, Figure, Plan, Table, View, ranged, runs};
use crate::action::Outcome;
use crate::plan::Point;
use crate::plot::{Panel, Series};
use crate::programs;
use crate::record::Spread;
use crate::scale::Scale;
use crate::systems::Systems;

const SERIES: &str = "archive and PostgreSQL";
/// The lines of the command's output.
const QUERIES: [&str; 11] = [
    "writers",
    "conversations",
    "reachable",
    "downstream",
    "upstream",
    "changes",
    "leak",
    "ranking",
    "check_rights",
    "made_by",
    "geometric mean",
];
/// The fields of a line. Each is one row of the record.
const FIELDS: [&str; 5] = [
    "history_ms",
    "postgres_ms",
    "ratio",
    "ratio_min",
    "ratio_max",
];
const PAIRS: usize = 5;

pub const FIGURE: Figure = Figure {
    name: "history-queries",
    title: "Provenance queries on the archive",
    differ: "Loading takes minutes, so the command runs once and alternates the systems itself. \
             Caches are warm after the first pair.",
    unit: "x = 5 × query + field: archive ms; PostgreSQL ms; ratio; lowest ratio; highest ratio",
    optional: true,
    plan,
    view,
    ..FURTHER
};

fn run(systems: &Systems, events: u32) -> anyhow::Result<Outcome> {
    let program = programs::find("dbos-history", Some(systems.programs().built.clone()));
    let missing = || NotInstalled("dbos-history is not built: run `make history`".into());
    let mut command = Command::new(program.ok_or_else(missing)?);
    command.args(["bench", "--json", "--events", &events.to_string()]);
    let output = runs::output(command.args(["--pairs", &PAIRS.to_string()]))?;
    ensure!(
        output.lines().count() == QUERIES.len(),
        "unexpected output: {output}"
    );
    let mut values = Vec::new();
    for (line, query) in output.lines().zip(QUERIES) {
        ensure!(line.contains(query), "expected the query {query}: {line}");
        let fields: Value = serde_json::from_str(line)?;
        for name in FIELDS {
            values.push(
                fields[name]
                    .as_f64()
                    .with_context(|| format!("no {name}: {line}"))?,
            );
        }
    }
    Ok(runs::outcome(
        events.into(),
        (0..).map(f64::from).zip(values),
        "",
    ))
}

fn plan(scale: Scale) -> Plan {
    let events = scale.one_of(10_000, 10_000_000);
    let point = Point::new(SERIES, 0.0, Box::new(move |systems| run(systems, events)));
    let ours = format!(
        "`dbos history bench` over {} generated events, in {PAIRS} pairs. PostgreSQL has the same \
         rows with indexes, and both must give the same answers.",
        number(events.into())
    );
    Plan::new(
        ours,
        vec![point.once().lasting(Duration::from_secs(900))],
        0,
    )
}

fn view(data: &Data<'_>) -> View {
    let field =
        |query: usize, field: usize| data.value((SERIES, (query * FIELDS.len() + field) as f64));
    let ratio = |query| {
        Some(Spread {
            median: field(query, 2)?.median,
            min: field(query, 3)?.median,
            max: field(query, 4)?.median,
            runs: PAIRS,
        })
    };
    let row = |(query, name): (usize, &str)| {
        let ratio = ranged(ratio(query)?, "×");
        Some(vec![
            name.into(),
            cell(field(query, 0)),
            cell(field(query, 1)),
            ratio,
        ])
    };
    let series = [(0, "DBOS archive"), (1, "PostgreSQL")].map(|(of, name)| Series {
        name: name.into(),
        points: (0..QUERIES.len())
            .filter_map(|query| Some((query as f64, field(query, of)?)))
            .collect(),
    });
    let panel = Panel {
        log_y: true,
        ..bars(&QUERIES, "ms", series.into())
    };
    View {
        summary: ratio(QUERIES.len() - 1).map(|mean| {
            format!(
                "The queries run at {} PostgreSQL's speed, by their geometric mean.",
                ranged(mean, "×")
            )
        }),
        panels: panel.split(4),
        table: Some(Table {
            head: vec![
                "Query",
                "Archive, ms",
                "PostgreSQL, ms",
                "Speed against PostgreSQL",
            ],
            rows: QUERIES.into_iter().enumerate().filter_map(row).collect(),
        }),
        ..View::default()
    }
}
