//! Throughput while nodes are killed and restarted.

use std::time::Duration;

use super::data::{Data, bars};
use super::{Figure, Part, Plan, View, ranged, runs};
use crate::experiments::{Point, recovery};
use crate::plot::panel::{Mark, Panel, Series, XAxis};
use crate::record::{Record, Spread};
use crate::scale::Scale;

const SERIES: &str = "DBOS, three replicas, fsync";
/// At every scale. An election and a restart take seconds.
const LENGTH: Duration = Duration::from_secs(10);

pub const FIGURE: Figure = Figure {
    name: "failover",
    part: Part::Beyond,
    title: "Failover",
    claim: "",
    papers: "",
    differ: "A killed process closes its sockets at once. A machine that loses power does not.",
    unit: "tasks/s",
    profiled: None,
    plan,
    view,
};

fn plan(_: Scale) -> Plan {
    let point = Point::new(SERIES, 0.0, recovery::action(LENGTH));
    Plan {
        ours: "Three replicated nodes with fsync schedule tasks with 64 calls in flight. Node 1 \
               and then node 2 are killed with SIGKILL and restarted. A run fails unless every \
               acknowledged task is in the tables. The plot shows the run with the median pause."
            .into(),
        points: vec![runs::planned(point, LENGTH.mul_f64(1.2), 1500)],
        setup_s: 3,
    }
}

fn view(data: &Data<'_>) -> View {
    let pause = |record: &Record| recovery::longest_gap(&record.rows);
    let mut records = data.results.counting(SERIES);
    records.sort_by(|a, b| pause(a).total_cmp(&pause(b)));
    let rows = records
        .get(records.len() / 2)
        .map_or(&[][..], |run| &run.rows);
    // The last step is incomplete.
    let rows = rows[..rows.len().saturating_sub(1)].iter();
    let series = Series {
        name: SERIES.into(),
        points: rows
            .map(|row| (row.x, Spread::exactly(row.value)))
            .collect(),
    };
    let event = |(verb, node, share): (&str, u16, f64)| {
        Mark::Event(LENGTH.as_secs_f64() * share, format!("{verb} {node}"))
    };
    let attempts = data.results.before.iter().chain(&data.results.records);
    let outcome = match attempts.filter_map(Record::fault).count() {
        0 => "No call failed, and no acknowledged task was lost.".to_string(),
        failed => format!("Runs with errors or lost tasks: {failed}."),
    };
    let pauses = Spread::of(records.iter().map(|record| pause(record)).collect());
    View {
        summary: pauses.map(|pauses| {
            format!(
                "The longest pause in acknowledgements is {}. {outcome}",
                ranged(pauses, "s")
            )
        }),
        panels: vec![Panel {
            x_label: "seconds",
            x: XAxis::Linear,
            marks: recovery::PLAN.map(event).into(),
            ..bars(&[], "tasks/s", vec![series])
        }],
        ..View::default()
    }
}
