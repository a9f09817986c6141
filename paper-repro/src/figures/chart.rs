//! The view of a figure that only plots its series, and divides some of them by others.

use super::data::{Data, bars, highest, lowest};
use super::view::{Table, View, number, ranged, rounded};
use crate::plan::BASE;
use crate::plot::{Panel, XAxis};
use crate::record::{Metric, Spread};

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

/// One median with its range, or the lowest and the highest of several.
fn span(all: &[Spread], unit: &str) -> Option<String> {
    if let [one] = all {
        return Some(ranged(*one, unit));
    }
    let all = || all.iter().copied().map(Some);
    let [low, high] = [lowest(all())?, highest(all())?].map(|end| rounded(end.median));
    Some(format!("{low} to {high} {unit}"))
}

fn view(data: &Data<'_>, panels: Vec<Panel>, labels: &[(f64, String)], pairs: &[Pair<'_>]) -> View {
    let first = data.results.series().into_iter().find_map(|series| {
        let values = labels.iter().filter_map(|(x, _)| data.value((series, *x)));
        let values = span(&values.collect::<Vec<_>>(), data.results.unit)?;
        Some(format!("{series}: {values}."))
    });
    let compared = pairs.iter().filter_map(|[ours, theirs]| {
        let ratios = labels
            .iter()
            .filter_map(|(x, _)| data.ratio((ours, *x), (theirs, *x)));
        let ratios = span(&ratios.collect::<Vec<_>>(), "×")?;
        Some(format!(
            " “{ours}” runs at {ratios} the rate of “{theirs}”."
        ))
    });
    View {
        summary: first.map(|first| first + &compared.collect::<String>()),
        panels,
        table: ratios(data, labels, pairs),
        ..View::default()
    }
}

/// The ratio of each pair at each label. `None` if no pair was measured.
fn ratios(data: &Data<'_>, labels: &[(f64, String)], pairs: &[Pair<'_>]) -> Option<Table> {
    let mut rows = Vec::new();
    for [ours, theirs] in pairs {
        for (x, label) in labels {
            let Some(paired) = data.paired((ours, *x), (theirs, *x)) else {
                continue;
            };
            let [a, b] = [paired.ours, paired.theirs].map(|value| rounded(value.median));
            let names = [*ours, *theirs, label.as_str()].map(|name| name.replace('\n', " "));
            rows.push(
                [
                    &names[..],
                    &[ranged(paired.ratio, "×"), format!("{a} vs {b}")],
                ]
                .concat(),
            );
        }
    }
    let head = vec!["Series", "Divided by", "Case", "Ratio", "Medians"];
    (!rows.is_empty()).then_some(Table { head, rows })
}

/// Each series of DBOS divided by the same series on the base binary, if there is one.
pub fn against_base(data: &Data<'_>) -> Option<Table> {
    let series = data.results.series().into_iter();
    let pairs: Vec<Pair<'_>> = series
        .filter_map(|base| Some([base.strip_suffix(BASE)?, base]))
        .collect();
    ratios(data, &data.labels(), &pairs)
}
