//! The README's block: the count of verdicts, then the default cluster's results in plain words.

use super::{Parts, Shown, sync_time, tally};

/// The figures whose headlines the README shows, in this order. Each headline is about the three
/// replicas of `dbos up`. One that covers several loads names the worst.
const HEADLINES: [&str; 4] = ["everyday", "durability", "failover", "mount"];

pub fn headlines(parts: &Parts<'_>) -> String {
    let shown = parts.figures();
    let is_cited = |of: &&Shown<'_>| of.is_of_paper() || HEADLINES.contains(&of.figure.name);
    let cited: Vec<&Shown<'_>> = shown.iter().filter(is_cited).collect();
    let mut text = format!(
        "Of the paper's results, [the report](docs/report/summary.md) reproduces {}.\n\
         See its [comparisons](docs/report/comparisons.md). On the default cluster:\n\n",
        tally(&cited)
    );
    for name in HEADLINES {
        let figure = cited.iter().find(|of| of.figure.name == name);
        if let Some(headline) = figure.and_then(|of| of.view.headline.as_ref()) {
            text += &format!("* {headline}\n");
        }
    }
    text += &format!("\n{}\n", parts.origin(&cited));
    if let Some(sync) = sync_time(&cited) {
        text += &format!("{sync}\n");
    }
    text
}
