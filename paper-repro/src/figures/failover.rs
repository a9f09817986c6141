//! Throughput while nodes are killed and restarted.

use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use bench::load::TIMELINE_STEP;

use super::data::{Data, bars};
use super::{BEYOND, Figure, Plan, View, ranged, rounded, runs};
use crate::action::Outcome;
use crate::plan::Point;
use crate::plot::{Mark, Panel, Series, XAxis};
use crate::record::{Record, Row, Spread};
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::{System, Systems};

const SERIES: &str = "DBOS, three replicas, fsync";
/// At every scale. An election and a restart take seconds.
const LENGTH: Duration = Duration::from_secs(10);
/// Verb, node, and when, as a share of the run.
const EVENTS: [(&str, u16, f64); 4] = [
    ("kill", 1, 0.2),
    ("restart", 1, 0.4),
    ("kill", 2, 0.6),
    ("restart", 2, 0.8),
];

pub const FIGURE: Figure = Figure {
    name: "failover",
    title: "Failover",
    differ: "A killed process closes its sockets at once. A machine that loses power does not.",
    unit: "tasks/s",
    plan,
    view,
    ..BEYOND
};

fn run(systems: &mut Systems) -> anyhow::Result<Outcome> {
    let cluster = systems.cluster(&System::three(Fsync))?;
    let load = runs::load(System::three(Fsync), runs::fifo(), 64, LENGTH);
    let disturb = |start: Instant, _: &AtomicBool| {
        EVENTS.into_iter().try_for_each(|(verb, node, share)| {
            std::thread::sleep(LENGTH.mul_f64(share).saturating_sub(start.elapsed()));
            cluster.node(verb, node)
        })
    };
    let (run, errors, ()) = runs::on_new_keys(&load).run_beside(systems, disturb)?;
    let step = TIMELINE_STEP.as_secs_f64();
    let rows = run.timeline.iter().enumerate().map(|(at, count)| Row {
        x: (at as f64 * step * 10.0).round() / 10.0,
        count: *count,
        errors: if at == 0 { run.report.errors } else { 0 },
        value: *count as f64 / step,
        ..Row::default()
    });
    let rows = rows.collect();
    Ok(Outcome::of_run(run, rows, errors))
}

/// The longest time in which no call was acknowledged, in seconds.
fn longest_gap(rows: &[Row]) -> f64 {
    let steps = rows.split(|row| row.count > 0).map(<[Row]>::len).max();
    steps.unwrap_or(0) as f64 * TIMELINE_STEP.as_secs_f64()
}

fn plan(_: Scale) -> Plan {
    let point = Point::new(SERIES, 0.0, Box::new(run));
    let ours = "Three replicated nodes with fsync schedule tasks with 64 calls in flight. Node 1 \
        and then node 2 are killed with SIGKILL and restarted. A run fails unless every \
        acknowledged task is in the tables. The plot shows the run with the median pause.";
    let points = vec![runs::planned(point, LENGTH.mul_f64(1.2), 1500)];
    Plan::new(ours, points, 3)
}

fn view(data: &Data<'_>) -> View {
    let pause = |record: &Record| longest_gap(&record.rows);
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
        headline: pauses.map(|pauses| {
            format!(
                "Killing one of three nodes pauses commits for {} to {} s.",
                rounded(pauses.min),
                rounded(pauses.max)
            )
        }),
        panels: vec![Panel {
            x_label: "seconds",
            x: XAxis::Linear,
            marks: EVENTS.map(event).into(),
            ..bars(&[], "tasks/s", vec![series])
        }],
        ..View::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Status;
    use crate::record::tests::{record, results};

    #[test]
    fn a_run_that_lost_tasks_counts_though_it_was_repeated() {
        let mut all = results(vec![record(SERIES, 0.0, 1, 5.0, 1)]);
        let summary = |results: &_| view(&Data { results, cores: 2 }).summary.unwrap();
        assert!(summary(&all).ends_with("no acknowledged task was lost."));
        all.before = vec![record(SERIES, 0.0, 1, 5.0, 1)];
        all.before[0].status = Status::Failed("2 tasks are there, 3 were acknowledged".into());
        assert!(summary(&all).ends_with("lost tasks: 1."));
    }

    #[test]
    fn the_longest_gap_is_found() {
        let row = |count| Row {
            count,
            ..Row::default()
        };
        let rows: Vec<Row> = [3, 0, 0, 5, 0, 0, 0, 1].map(row).into();
        assert!((longest_gap(&rows) - 0.3).abs() < 1e-9);
        assert_eq!(longest_gap(&rows[..1]), 0.0);
    }
}
