//! The table, the summary, the headline and the plot of `everyday`.

use super::{ALONE, DBOS, REPLICATED, SPREAD, programs};
use crate::figures::data::{Data, lowest};
use crate::figures::view::{cell, span};
use crate::figures::{Table, View, chart, ranged};
use crate::plot::Panel;
use crate::record::{Metric, Spread};

const LOADS_PER_PANEL: usize = 4;
const PEERS: [&str; 2] = [REPLICATED, ALONE];

/// The peer's time divided by ours.
fn speed(data: &Data<'_>, ours: &str, peer: &str, x: f64) -> Option<Spread> {
    data.ratio((peer, x), (ours, x))
}

/// The range of the loads' speeds against one peer, and the worst load.
pub(super) fn range(loads: &[(Spread, &str)], peer: &str) -> Option<String> {
    let speeds = loads.iter().map(|(speed, _)| Some(*speed));
    let worst = lowest(speeds.clone())?;
    let (_, label) = loads.iter().find(|(speed, _)| *speed == worst)?;
    Some(format!(
        "{} the speed of {peer} (worst: “{label}”)",
        span(speeds)?
    ))
}

/// The range of one of our series against each peer.
fn sentences(data: &Data<'_>, ours: &str) -> Option<String> {
    let labels = data.labels();
    let against = |peer| {
        let loads: Vec<(Spread, &str)> = labels
            .iter()
            .filter_map(|(x, label)| Some((speed(data, ours, peer, *x)?, label.as_str())))
            .collect();
        range(&loads, peer)
    };
    let ranges: Vec<String> = PEERS.into_iter().filter_map(against).collect();
    (!ranges.is_empty()).then(|| format!("run at {}.", ranges.join(", and ")))
}

fn table(data: &Data<'_>) -> Table {
    let mut rows = Vec::new();
    for (x, label) in data.labels() {
        for peer in PEERS {
            let Some(theirs) = data.value((peer, x)) else {
                continue;
            };
            let mut row = vec![label.clone(), peer.into(), cell(Some(theirs))];
            for ours in [DBOS, SPREAD] {
                let speed = speed(data, ours, peer, x);
                row.push(cell(data.value((ours, x))));
                row.push(speed.map_or("–".into(), |speed| ranged(speed, "×")));
            }
            rows.push(row);
        }
    }
    let head = vec![
        "Operation",
        "Peer",
        "Peer, ms",
        "DBOS, ms",
        "Speed",
        "Spread tables, ms",
        "Their speed",
    ];
    Table { head, rows }
}

fn panels(data: &Data<'_>) -> Vec<Panel> {
    let labels = data.labels().into_iter();
    let names: Vec<String> = labels.map(|(_, name)| name.replace(", ", "\n")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    chart::panel(data, &names, Metric::Value, "ms per operation").split(LOADS_PER_PANEL)
}

pub fn view(data: &Data<'_>) -> View {
    let headline = sentences(data, DBOS);
    let headline = headline.map(|text| format!("In a new database, everyday operations {text}"));
    let spread = sentences(data, SPREAD).map(|text| format!(" On spread tables, they {text}"));
    let others = programs::view::sentences(data).map(|text| format!(" {text}"));
    let summary = headline.clone();
    View {
        summary: summary
            .map(|text| text + &spread.unwrap_or_default() + &others.unwrap_or_default()),
        headline,
        panels: panels(data),
        table: Some(table(data)),
        further_tables: programs::view::tables(data),
        ..View::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn the_headline_has_the_default_layout_and_the_worst_load_against_each_peer() {
        let runs = [
            (DBOS, 0.0, "INSERT", 1.0),
            (SPREAD, 0.0, "INSERT", 10.0),
            (REPLICATED, 0.0, "INSERT", 0.4),
            (ALONE, 0.0, "INSERT", 0.5),
            (DBOS, 1.0, "restart", 400.0),
            (REPLICATED, 1.0, "restart", 200.0),
            (ALONE, 1.0, "restart", 100.0),
        ];
        let records = runs.map(|(series, x, label, ms)| {
            let mut run = record(series, x, 1, ms, 1);
            run.label = label.into();
            run
        });
        let results = &results(records.into());
        let view = view(&Data { results, cores: 2 });
        assert_eq!(
            view.headline.unwrap(),
            "In a new database, everyday operations run at 0.40 to 0.50 × the speed of PostgreSQL \
             with two standbys (worst: “INSERT”), and 0.25 to 0.50 × the speed of PostgreSQL alone \
             (worst: “restart”)."
        );
        let spread = "0.050 × the speed of PostgreSQL alone (worst: “INSERT”).";
        assert!(view.summary.unwrap().ends_with(spread));
        let rows = view.table.unwrap().rows;
        assert_eq!(rows[0][2..], ["0.40", "1", "0.40 ×", "10", "0.040 ×"]);
        assert_eq!(rows[3][2..], ["100", "400", "0.25 ×", "–", "–"]);
    }
}
