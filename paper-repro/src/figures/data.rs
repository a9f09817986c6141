//! The records of one figure: medians, ratios of pairs, and series to plot.

use super::view::Paired;
use crate::plot::{Panel, Series, XAxis};
use crate::record::{Metric, Results, Spread};

/// A series and an x.
pub type At<'a> = (&'a str, f64);

pub struct Data<'a> {
    pub results: &'a Results,
    /// Of the machine that was measured.
    pub cores: usize,
}

impl Data<'_> {
    pub fn get(&self, (series, x): At<'_>, metric: Metric) -> Option<Spread> {
        self.results.at(series, x, metric)
    }

    pub fn value(&self, at: At<'_>) -> Option<Spread> {
        self.get(at, Metric::Value)
    }

    /// Each x that has rows, in order. Its label is that of its point if the point gives one row.
    pub fn labels(&self) -> Vec<(f64, String)> {
        let mut labels = Vec::new();
        for record in &self.results.records {
            match &record.rows[..] {
                [row] => labels.push((row.x, record.label.clone())),
                rows => labels.extend(
                    rows.iter()
                        .map(|row| (row.x, format!("x = {}", super::number(row.x)))),
                ),
            }
        }
        labels.sort_by(|a, b| a.0.total_cmp(&b.0));
        labels.dedup_by_key(|(x, _)| *x);
        labels
    }

    /// Each repeat with its value.
    fn runs(&self, (series, x): At<'_>, metric: Metric) -> Vec<(u32, f64)> {
        let records = self.results.counting(series).into_iter();
        let runs = records.filter_map(|record| {
            let row = record.rows.iter().find(|row| row.x == x)?;
            Some((record.repeat, metric.of(row)?))
        });
        runs.collect()
    }

    /// Divides each run of `a` by the run of `b` in the same repeat.
    pub fn ratio_of(&self, metric: Metric, a: At<'_>, b: At<'_>) -> Option<Spread> {
        let divisors = self.runs(b, metric);
        let ratios = self.runs(a, metric).into_iter().filter_map(|(repeat, a)| {
            let (_, b) = divisors.iter().find(|(other, _)| *other == repeat)?;
            (*b > 0.0).then(|| a / b)
        });
        Spread::of(ratios.collect())
    }

    pub fn ratio(&self, a: At<'_>, b: At<'_>) -> Option<Spread> {
        self.ratio_of(Metric::Value, a, b)
    }

    pub fn paired(&self, ours: At<'_>, theirs: At<'_>) -> Option<Paired> {
        Some(Paired {
            ours: self.value(ours)?,
            theirs: self.value(theirs)?,
            ratio: self.ratio(ours, theirs)?,
        })
    }

    /// Where a series has its highest median.
    pub fn best<'s>(&self, series: &'s str) -> Option<At<'s>> {
        let (x, _) = self.results.best_at(series, Metric::Value)?;
        Some((series, x))
    }

    /// A series with each value multiplied by `factor` of its x.
    pub fn scaled(&self, name: &str, metric: Metric, factor: impl Fn(f64) -> f64) -> Series {
        let points = self.results.spreads(name, metric).into_iter();
        Series {
            name: name.into(),
            points: points.map(|(x, y)| (x, y.times(factor(x)))).collect(),
        }
    }

    /// All series that have values.
    pub fn all(&self, metric: Metric, factor: impl Fn(f64) -> f64) -> Vec<Series> {
        let names = self.results.series().into_iter();
        let all = names.map(|name| self.scaled(name, metric, &factor));
        all.filter(|series| !series.points.is_empty()).collect()
    }

    /// Every series, with its values as measured.
    pub fn values(&self) -> Vec<Series> {
        self.all(Metric::Value, |_| 1.0)
    }
}

/// The one with the lowest median. `None` if any is missing.
pub fn lowest(all: impl IntoIterator<Item = Option<Spread>>) -> Option<Spread> {
    let all: Vec<Spread> = all.into_iter().collect::<Option<_>>()?;
    all.into_iter().min_by(|a, b| a.median.total_cmp(&b.median))
}

/// The one with the highest median. `None` if any is missing.
pub fn highest(all: impl IntoIterator<Item = Option<Spread>>) -> Option<Spread> {
    let all: Vec<Spread> = all.into_iter().collect::<Option<_>>()?;
    all.into_iter().max_by(|a, b| a.median.total_cmp(&b.median))
}

/// A panel of bars on a linear axis.
pub fn bars(categories: &[&str], y_label: &'static str, series: Vec<Series>) -> Panel {
    Panel {
        title: "",
        x_label: "",
        x: XAxis::Categories(categories.iter().map(|name| name.to_string()).collect()),
        y_label,
        log_y: false,
        series,
        marks: Vec::new(),
    }
}

/// A panel of lines over the values `ticks` of a sweep, which are spaced logarithmically.
pub fn lines(
    (x_label, ticks): (&'static str, &[u32]),
    y_label: &'static str,
    series: Vec<Series>,
) -> Panel {
    let tick = |x: &u32| (f64::from(*x), super::number(f64::from(*x)));
    Panel {
        x_label,
        x: XAxis::Ticks(ticks.iter().map(tick).collect()),
        ..bars(&[], y_label, series)
    }
}
