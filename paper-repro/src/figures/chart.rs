//! The view of a figure that only plots its series, and divides some of them by others.

use super::data::{Data, bars, highest, lowest};
use super::view::{Table, View, number, ranged};
use crate::plan::BASE;
use crate::plot::{Panel, XAxis};
use crate::record::Metric;

/// Values that span more than this factor get a logarithmic axis.
const LINEAR_SPAN_MAX: f64 = 50.0;

/// A series, and the series that it is divided by.
pub type Pair<'a> = [&'a str; 2];

/// Lines over the x of the points. A load that has latencies also gets a panel of its p99.
pub fn swept(data: &Data<'_>, x_label: &'static str, pairs: &[Pair<'_>]) -> View {
    let tick = |(x, _): (f64, String)| (x, number(x));
    let axis = XAxis::Ticks(data.labels().into_iter().map(tick).collect());
    let metrics = [
        (Metric::Value, data.results.unit),
        (Metric::P99, "p99 latency, µs"),
    ];
    let panels = metrics.map(|(metric, unit)| Panel {
        x_label,
        x: axis.clone(),
        ..panel(data, &[], metric, unit)
    });
    let panels = panels.into_iter().filter(|panel| !panel.series.is_empty());
    view(data, panels.collect(), &data.labels(), pairs)
}

/// Bars over the labels of the points. A point's x is the index of its label.
pub fn cases(data: &Data<'_>, pairs: &[Pair<'_>]) -> View {
    let labels = data.labels();
    let names: Vec<&str> = labels.iter().map(|(_, label)| label.as_str()).collect();
    rows(data, &names, pairs)
}

/// Bars over `names`, for runs that give one row for each name.
pub fn rows(data: &Data<'_>, names: &[&str], pairs: &[Pair<'_>]) -> View {
    let labels = (0..)
        .map(f64::from)
        .zip(names.iter().map(|name| name.to_string()));
    let panel = panel(data, names, Metric::Value, data.results.unit);
    view(data, vec![panel], &labels.collect::<Vec<_>>(), pairs)
}

pub fn panel(data: &Data<'_>, names: &[&str], metric: Metric, unit: &'static str) -> Panel {
    let series = data.all(metric, |_| 1.0);
    let values = || series.iter().flat_map(|s| &s.points).map(|(_, y)| Some(*y));
    let ends = lowest(values()).zip(highest(values()));
    let log_y = ends.is_some_and(|(low, high)| high.median > low.median * LINEAR_SPAN_MAX);
    Panel {
        log_y,
        ..bars(names, unit, series)
    }
}

/// The table has the ratios of `pairs`, or the values if there are no pairs.
fn view(data: &Data<'_>, panels: Vec<Panel>, labels: &[(f64, String)], pairs: &[Pair<'_>]) -> View {
    let table = if pairs.is_empty() {
        values(data, labels)
    } else {
        ratios(data, labels, pairs, data.results.unit)
    };
    View {
        panels,
        table: Some(table),
        ..View::default()
    }
}

fn values(data: &Data<'_>, labels: &[(f64, String)]) -> Table {
    let mut rows = Vec::new();
    for series in data.results.series() {
        for (x, label) in labels {
            if let Some(value) = data.value((series, *x)) {
                rows.push(vec![series.into(), label.clone(), ranged(value, "")]);
            }
        }
    }
    let head = vec!["Series", "Case", data.results.unit];
    Table { head, rows }
}

/// The ratio of each pair at each label. `medians` heads the column with both medians.
fn ratios(
    data: &Data<'_>,
    labels: &[(f64, String)],
    pairs: &[Pair<'_>],
    medians: &'static str,
) -> Table {
    let mut rows = Vec::new();
    for &[ours, theirs] in pairs {
        for (x, label) in labels {
            if let Some(paired) = data.paired((ours, *x), (theirs, *x)) {
                let ratio = ranged(paired.ratio, "×");
                rows.push(vec![
                    ours.into(),
                    theirs.into(),
                    label.clone(),
                    ratio,
                    paired.medians(),
                ]);
            }
        }
    }
    let head = vec!["Series", "Divided by", "Case", "Ratio", medians];
    Table { head, rows }
}

/// A feature's rows in the table of costs: the load, the ratio and both medians. Each pair is a
/// series with the feature and the series without it.
pub fn cost(data: &Data<'_>, pairs: &[Pair<'_>]) -> View {
    let mut rows = Vec::new();
    for &[with, without] in pairs {
        for (x, mut load) in data.labels() {
            if pairs.len() > 1 {
                load += with.trim_start_matches("DBOS");
            }
            if let Some(paired) = data.paired((with, x), (without, x)) {
                let medians = format!("{} {}", paired.medians(), data.results.unit);
                rows.push(vec![load, ranged(paired.ratio, "×"), medians]);
            }
        }
    }
    let head = Vec::new();
    View {
        table: Some(Table { head, rows }),
        ..View::default()
    }
}

/// Each series of DBOS divided by the same series on the base binary, if there is one.
pub fn against_base(data: &Data<'_>) -> Option<Table> {
    let series = data.results.series().into_iter();
    let pairs: Vec<Pair<'_>> = series
        .filter_map(|base| Some([base.strip_suffix(BASE)?, base]))
        .collect();
    let table = ratios(data, &data.labels(), &pairs, "Medians");
    (!table.rows.is_empty()).then_some(table)
}
