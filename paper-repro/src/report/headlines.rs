//! The README's block: the count of verdicts, then a few results in plain words.

use super::{Parts, Shown, tally};

/// The figures whose headlines the README shows, in this order.
const HEADLINES: [&str; 6] = [
    "durability",
    "figure-5",
    "failover",
    "analytics",
    "figure-6",
    "mount",
];

pub fn headlines(parts: &Parts<'_>) -> String {
    let shown = parts.figures();
    let is_cited = |of: &&Shown<'_>| of.is_of_paper() || HEADLINES.contains(&of.figure.name);
    let cited: Vec<&Shown<'_>> = shown.iter().filter(is_cited).collect();
    let mut text = format!(
        "Of the paper's results, [the report](docs/report/summary.md) reproduces {}.\n\
         See its [comparisons](docs/report/comparisons.md).\n\n",
        tally(&cited)
    );
    for name in HEADLINES {
        let figure = cited.iter().find(|of| of.figure.name == name);
        if let Some(headline) = figure.and_then(|of| of.view.headline.as_ref()) {
            text += &format!("* {headline}\n");
        }
    }
    format!("{text}\n{}\n", parts.origin(&cited))
}
