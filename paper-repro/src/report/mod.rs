//! The report: three pages of Markdown, one HTML page made from them, and the README's headlines.
//!
//! [`paper`] has the verdicts, [`comparisons`] all other results, and [`details`] the setups and
//! the numbers of each point. Every measured number comes from the run's records. Links between
//! the pages resolve everywhere, and links to other files resolve in the published folder.

mod comparisons;
mod details;
mod headlines;
mod html;
mod markdown;
mod paper;
#[cfg(test)]
mod tests;

pub use self::headlines::headlines;
pub use self::html::html;
pub use self::markdown::table;
use self::markdown::{Page, literal};
use crate::figures::{Data, Figure, Part, Table, Verdict, View, against_base, number};
use crate::plan::Experiment;
use crate::record::{Results, Spread};
use crate::run_info::RunInfo;
use crate::scale::Scale;

/// The file names of the pages.
pub const SUMMARY: &str = "summary.md";
pub const COMPARISONS: &str = "comparisons.md";
pub const DETAILS: &str = "details.md";

/// What a report is made of.
pub struct Parts<'a> {
    pub run: &'a RunInfo,
    pub experiments: &'a [Experiment],
    /// One for each experiment.
    pub results: &'a [Results],
    /// What verification found.
    pub faults: &'a [String],
    /// Experiments that are not done, or not whole.
    pub missing: &'a [String],
}

/// A figure that has records.
pub struct Shown<'a> {
    pub figure: &'static Figure,
    pub experiment: &'a Experiment,
    pub results: &'a Results,
    pub view: View,
    /// The ratios to the base binary, if one was measured.
    pub against_base: Option<Table>,
}

/// The Markdown pages, in reading order.
pub fn pages(parts: &Parts<'_>) -> [Page; 3] {
    let shown = parts.figures();
    let (of_paper, others): (Vec<_>, Vec<_>) = shown.iter().partition(|of| of.is_of_paper());
    [
        paper::page(parts, &of_paper),
        comparisons::page(parts, &others),
        details::page(parts, &shown),
    ]
}

/// As "1 fully, 3 partly and 5 not at all".
fn tally(shown: &[&Shown<'_>]) -> String {
    let count = |verdict| {
        shown
            .iter()
            .filter(|of| of.view.verdict() == verdict)
            .count()
    };
    format!(
        "{} fully, {} partly and {} not at all",
        count(Verdict::Reproduced),
        count(Verdict::Partly),
        count(Verdict::Not)
    )
}

/// Gives the median time of an fdatasync beside the runs of `shown`, if any has waited for the disk.
fn sync_time(shown: &[&Shown<'_>]) -> Option<String> {
    let records = shown.iter().flat_map(|of| &of.results.records);
    let rows = records.flat_map(|record| &record.rows);
    let times = rows
        .filter_map(|row| row.fdatasync)
        .flat_map(<[u64; 2]>::from);
    let median = Spread::of(times.map(|us| us as f64).collect())?.median;
    Some(format!(
        "A sync of the disk took {} µs.",
        number(median.round())
    ))
}

impl Shown<'_> {
    fn is_of_paper(&self) -> bool {
        matches!(self.figure.part, Part::Paper(_))
    }

    /// One line for each series that could not run, with the reason.
    pub fn gaps(&self) -> Vec<String> {
        let gap = |series| Some(format!("{series}: {}", self.results.missing(series)?));
        self.results.series().into_iter().filter_map(gap).collect()
    }

    /// The file name of the plot. A feature's cost has none.
    pub fn plot_file(&self) -> Option<String> {
        (!self.view.panels.is_empty()).then(|| format!("{}.svg", self.figure.name))
    }

    /// Adds the series that could not run, the plot, and the ratios to the base binary.
    fn show(&self, page: &mut Page) {
        page.list(self.gaps().iter().map(|gap| literal(gap)));
        if let Some(file) = self.plot_file() {
            page.paragraph(format!("![{}]({file})", self.figure.title));
        }
        if let Some(ratios) = &self.against_base {
            page.table(ratios);
        }
    }
}

impl Parts<'_> {
    pub fn figures(&self) -> Vec<Shown<'_>> {
        let cores = self.run.machine.cores;
        let shown = self
            .experiments
            .iter()
            .zip(self.results)
            .map(|(experiment, results)| {
                let data = Data { results, cores };
                Shown {
                    figure: experiment.figure,
                    experiment,
                    results,
                    view: (experiment.figure.view)(&data),
                    against_base: against_base(&data),
                }
            });
        shown.collect()
    }

    /// How many runs a median is of.
    fn runs(&self) -> String {
        let all = self.experiments.iter().zip(self.results);
        // What is run once has no median.
        let repeated = all.filter(|(of, _)| of.points.iter().any(|point| point.runs_max > 1));
        let all = repeated.filter_map(|(_, results)| results.runs());
        let ends = all.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        match ends.unwrap_or_default() {
            (1, 1) => "one run".into(),
            (least, most) if least == most => format!("{most} runs"),
            (least, most) => format!("{least} to {most} runs"),
        }
    }

    /// Says how often, where and at which commits the figures `shown` were measured.
    fn origin(&self, shown: &[&Shown<'_>]) -> String {
        let names: Vec<&str> = shown.iter().map(|of| of.figure.name).collect();
        let origins = names
            .iter()
            .map(|name| self.run.joint_origin_of(name, &names));
        let mut commits = markdown::distinct(origins);
        if commits.is_empty() {
            commits.push(self.run.origin());
        }
        let warning = if self.run.scale == Scale::Smoke {
            "**This is a smoke test: its numbers say nothing about speed.** "
        } else {
            ""
        };
        format!(
            "{warning}Values are medians of {} on {} cores ({}), at {}.",
            self.runs(),
            self.run.machine.cores,
            literal(&self.run.machine.processor),
            literal(&commits.join(" or "))
        )
    }
}
