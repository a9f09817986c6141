//! The type of an experiment, and the sweeps: experiments that run with `FULL=1` or by name. The
//! default report consists of the [`crate::figures`].
//!
//! An experiment is data: points to run, charts to draw, published values to draw beside them, and a function that says
//! what its results mean. The papers' numbers are in [`papers`].

pub mod code_size;
mod engine;
mod fifo;
mod files;
mod fs_aggregate;
mod fs_clients;
mod fs_mixes;
mod fs_names;
mod fs_parallel;
mod fs_sizes;
mod ipc_all_to_all;
mod ipc_batch;
mod ipc_fan_out;
mod ipc_pairs;
mod ipc_ping_pong;
mod ipc_sizes;
mod memory;
mod messages;
pub mod papers;
mod reads;
pub mod recovery;
mod sched_deaths;
mod sched_load;
mod sched_multi;
mod sched_partitions;
mod sched_scan;
mod sched_schedulers;
mod sched_table;
mod sched_tasks;
mod shares;
mod tasks;
mod transfers;
mod transfers_few;

use std::process::Command;
use std::time::Duration;

use crate::action::{Action, Load};
use crate::record::{Metric, Results, Spread};
use crate::scale::Scale;
use crate::systems::Systems;

pub struct Experiment {
    /// Of its files, and for ONLY=.
    pub name: &'static str,
    pub title: &'static str,
    /// What the papers report.
    pub claim: &'static str,
    pub papers: &'static str,
    pub ours: String,
    pub differ: &'static str,
    /// What `value` counts.
    pub unit: &'static str,
    pub x: Axis,
    pub charts: Vec<Chart>,
    pub points: Vec<Point>,
    pub conclude: fn(&Results) -> Vec<Finding>,
}

impl Experiment {
    /// A figure has a fixed number of runs, and every run counts.
    pub fn is_figure(&self) -> bool {
        crate::figures::find(self.name).is_some()
    }

    /// What happens over seconds, in place of what one number tells.
    pub fn is_time_line(&self) -> bool {
        self.charts.iter().any(|chart| chart.each_repeat)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AxisKind {
    Linear,
    Log,
    /// x numbers the points' labels.
    Category,
}

pub struct Axis {
    pub label: &'static str,
    pub kind: AxisKind,
}

pub struct Chart {
    pub metric: Metric,
    pub log: bool,
    pub published: Vec<Published>,
    /// A line for each repeat instead of medians with their spread: time lines.
    pub each_repeat: bool,
    /// Moments on a time line.
    pub events: Vec<(f64, String)>,
}

impl Chart {
    pub fn new(metric: Metric) -> Self {
        Self {
            metric,
            log: false,
            published: Vec::new(),
            each_repeat: false,
            events: Vec::new(),
        }
    }

    pub fn log(metric: Metric) -> Self {
        Self {
            log: true,
            ..Self::new(metric)
        }
    }

    pub fn with(mut self, published: Published) -> Self {
        self.published.push(published);
        self
    }
}

/// A value of the papers, drawn as theirs.
pub struct Published {
    pub label: &'static str,
    pub shape: PublishedShape,
}

pub enum PublishedShape {
    Level(f64),
    At(f64, f64),
    /// So many times (from, to) the medians of one of our series: the papers gave a ratio to it.
    TimesOf(String, f64, f64),
    /// The same of one point: so many times the median at `of`, drawn at `at`.
    TimesAt {
        series: String,
        of: f64,
        at: f64,
        times: f64,
    },
}

/// Makes the command, which has its files in the systems' folder.
pub type Program = Box<dyn Fn(&Systems) -> anyhow::Result<Command>>;

pub struct Point {
    pub series: String,
    pub x: f64,
    pub label: String,
    pub action: Action,
    /// What the action offers, if it is a load.
    pub load: Option<Load>,
    /// What it runs, if that is a program of its own.
    pub program: Option<Program>,
    /// Run once, however many repeats there are: it takes minutes.
    pub once: bool,
    /// How long a run takes, roughly, for the time left that is shown.
    pub seconds: u64,
    /// The same, not rounded.
    pub planned: Duration,
}

impl Point {
    pub fn load(series: impl Into<String>, x: f64, load: Load) -> Self {
        let time = load.duration.mul_f64(1.3);
        Self {
            load: Some(load.clone()),
            ..Self::new(series, x, load.action(x)).lasting(time)
        }
    }

    pub fn new(series: impl Into<String>, x: f64, action: Action) -> Self {
        Self {
            series: series.into(),
            x,
            label: x.to_string(),
            action,
            load: None,
            program: None,
            once: false,
            seconds: 1,
            planned: Duration::from_secs(1),
        }
    }

    pub fn once(self) -> Self {
        Self { once: true, ..self }
    }

    pub fn lasting(self, time: Duration) -> Self {
        let seconds = time.as_secs().max(1);
        Self {
            seconds,
            planned: time,
            ..self
        }
    }

    /// Runs of it where each point has so many.
    pub fn runs(&self, repeats: u32) -> u32 {
        match self.once {
            true => repeats.min(1),
            false => repeats,
        }
    }

    pub fn labelled(mut self, label: impl Into<String>) -> Self {
        self.label = label.into();
        self
    }
}

/// In place of the papers' value, where they publish none.
const NO_FIGURE: &str = "–";
pub const NOT_MEASURED: &str = "not measured";

/// One row of the report's results.
pub struct Finding {
    pub what: String,
    /// The papers' value.
    pub stated: String,
    pub measured: String,
    /// The row's label in the README, for the few rows that appear there.
    pub headline: Option<&'static str>,
    /// The series and x to profile.
    pub point: Option<(String, f64)>,
    /// More measurements, shown in the experiment's section.
    pub detail: Option<String>,
}

impl Finding {
    fn new(what: &str, stated: &str, measured: Option<String>) -> Self {
        Self {
            what: what.into(),
            stated: stated.into(),
            measured: measured.unwrap_or(NOT_MEASURED.into()),
            headline: None,
            point: None,
            detail: None,
        }
    }

    fn headline(mut self, text: &'static str) -> Self {
        self.headline = Some(text);
        self
    }

    /// `x`: `None` where nothing was measured.
    fn of(mut self, series: &str, x: Option<f64>) -> Self {
        self.point = x.map(|x| (series.to_string(), x));
        self
    }

    /// The ratio of two medians.
    fn ratio(
        unit: &str,
        what: &str,
        stated: &str,
        (ours, theirs): (Option<Spread>, Option<Spread>),
    ) -> Self {
        let measured = ours.zip(theirs).map(|(ours, theirs)| {
            let ratio = ours.median / theirs.median;
            format!("{ratio:.2} × ({} vs {} {unit})", show(ours), show(theirs))
        });
        Self::new(what, stated, measured)
    }
}

/// A median with its spread, in three digits.
pub fn show(spread: Spread) -> String {
    let slow = if spread.slow_disk { ", slow disk" } else { "" };
    let of = |value| number(value);
    format!(
        "{} [{}–{}{slow}]",
        of(spread.median),
        of(spread.min),
        of(spread.max)
    )
}

/// Three digits, thousands apart.
pub fn number(value: f64) -> String {
    // What was a power of ten in between is not whole to the last bit.
    let whole = (value - value.round()).abs() <= 1e-9 * value.abs();
    if value.abs() < 100.0 && !whole {
        let small = -value.abs().log10().floor();
        let digits = (small + 1.0).clamp(2.0, 9.0) as usize;
        let text = format!("{value:.digits$}");
        return match value.abs() < 0.1 {
            true => text.trim_end_matches('0').to_string(),
            false => text,
        };
    }
    let whole = format!("{:.0}", value.abs());
    let mut text = String::new();
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && (whole.len() - at) % 3 == 0 {
            text.push(',');
        }
        text.push(digit);
    }
    if value < 0.0 {
        format!("-{text}")
    } else {
        text
    }
}

/// Numbers of a sweep.
fn list(values: &[f64]) -> String {
    let values: Vec<String> = values.iter().map(|value| number(*value)).collect();
    values.join("; ")
}

/// All sweeps at a scale, in the order in which they are run.
pub fn all(scale: Scale) -> Vec<Experiment> {
    vec![
        engine::experiment(scale),
        sched_load::experiment(scale),
        sched_schedulers::experiment(scale),
        sched_partitions::experiment(scale),
        sched_table::experiment(scale),
        sched_multi::experiment(scale),
        transfers::experiment(scale),
        transfers_few::experiment(scale),
        reads::experiment(scale),
        sched_scan::experiment(scale),
        sched_tasks::experiment(scale),
        sched_deaths::experiment(scale),
        ipc_ping_pong::experiment(scale),
        ipc_pairs::experiment(scale),
        ipc_batch::experiment(scale),
        ipc_sizes::experiment(scale, ipc_sizes::Which::Batch),
        ipc_fan_out::experiment(scale),
        ipc_sizes::experiment(scale, ipc_sizes::Which::FanOut),
        ipc_all_to_all::experiment(scale),
        fs_names::experiment(scale, fs_names::Which::Create),
        fs_names::experiment(scale, fs_names::Which::Delete),
        fs_mixes::experiment(scale),
        fs_sizes::experiment(scale),
        fs_clients::experiment(scale),
        fs_parallel::experiment(scale),
        fs_aggregate::experiment(scale),
        recovery::experiment(scale),
        code_size::experiment(scale),
        memory::experiment(scale),
    ]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_and_points_are_unique_at_every_scale() {
        for scale in [Scale::Smoke, Scale::Default, Scale::Full] {
            let mut names = BTreeSet::new();
            for experiment in all(scale) {
                assert!(names.insert(experiment.name), "{}", experiment.name);
                assert!(!experiment.points.is_empty() && !experiment.charts.is_empty());
                let mut points = BTreeSet::new();
                for point in &experiment.points {
                    let key = (point.series.clone(), point.x.to_bits());
                    assert!(points.insert(key), "{}: {}", experiment.name, point.series);
                }
                for chart in &experiment.charts {
                    for published in &chart.published {
                        let measured = |series: &str, x: Option<f64>| {
                            let mut points = experiment.points.iter();
                            points.any(|p| p.series == series && x.is_none_or(|x| p.x == x))
                        };
                        match &published.shape {
                            PublishedShape::TimesOf(series, ..) => assert!(measured(series, None)),
                            // A smoke test leaves out most of a sweep.
                            PublishedShape::TimesAt { series, of, .. } => {
                                let of = Some(*of).filter(|_| scale != Scale::Smoke);
                                assert!(measured(series, of), "{}", published.label);
                            }
                            _ => {}
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn texts_have_the_partitions_of_their_scale() {
        for experiment in all(Scale::Full) {
            for wrong in ["4 partitions", "partitions of 4;", "four partitions"] {
                let found = experiment.ours.contains(wrong) || experiment.differ.contains(wrong);
                assert!(!found, "{}: {wrong}", experiment.name);
            }
        }
    }

    #[test]
    fn numbers_are_readable() {
        let pairs = [
            (0.5, "0.50"),
            (0.0001, "0.0001"),
            (0.0123, "0.012"),
            (10f64.powf(64f64.log10()), "64"),
            (0.0, "0"),
            (12.0, "12"),
            (1234567.8, "1,234,568"),
            (-1000.0, "-1,000"),
        ];
        for (value, text) in pairs {
            assert_eq!(number(value), text);
        }
    }
}
