//! Draws the waits and the utilisation of several policies.

use super::outcome::{Outcome, percentiles};
use crate::plot::{Panel, Series, Spread, XAxis, svg_in_distinct_colours};

/// An SVG document with one series for each outcome.
pub fn plot(outcomes: &[Outcome]) -> String {
    let series = |points: fn(&Outcome) -> Vec<(f64, Spread)>| -> Vec<Series> {
        let named = outcomes.iter().map(|outcome| Series {
            name: outcome.settings.policy.clone(),
            points: points(outcome),
        });
        named.collect()
    };
    let waits = Panel {
        title: "Waits",
        x_label: "percentile of the jobs",
        x: XAxis::Linear,
        y_label: "seconds, at least 1",
        log_y: true,
        series: series(wait_curve),
        marks: Vec::new(),
    };
    let utilisation = Panel {
        title: "Utilisation",
        x_label: "",
        x: XAxis::Categories(vec![String::new()]),
        y_label: "% of the processors",
        log_y: false,
        series: series(|outcome| vec![(0.0, Spread::exactly(outcome.utilisation * 100.0))]),
        marks: Vec::new(),
    };
    svg_in_distinct_colours(&[waits, utilisation])
}

/// A logarithmic axis has no zero, so a job that did not wait counts as one second.
fn wait_curve(outcome: &Outcome) -> Vec<(f64, Spread)> {
    let waits = percentiles(&outcome.waits_s).map(|wait| Spread::exactly(wait.max(1) as f64));
    (0..=100).map(f64::from).zip(waits).collect()
}
