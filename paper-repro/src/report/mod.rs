//! The report: one HTML file that needs nothing else.
//!
//! It shows what was measured, beside the papers' values and the peers. It has no targets, and each
//! figure names the commit that it is of.

mod cpu;
mod figures;
mod method;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;

pub use self::figures::RULE;
use crate::figures::{Comparison, Data, Figure, Table, View, against_base, ranged};
use crate::plan::Experiment;
use crate::record::{Metric, Results, Status};
use crate::run_info::RunInfo;
use crate::scale::Scale;

const STYLE: &str = include_str!("style.css");
const TITLE: &str = "The DBOS paper, measured again";

/// The ids of the page's headings, and their links at the top.
const SECTIONS: [(&str, &str); 7] = [
    ("speed", "Speed"),
    ("paper", "The paper's figures"),
    ("beyond", "What the paper lacks"),
    ("projection", "Projection"),
    ("further", "Further loads"),
    ("costs", "What features cost"),
    ("method", "Method"),
];

/// The label of failures whose runs were repeated.
pub const FAILED_BEFORE: &str = "Failed attempts that were repeated";
pub const SMOKE_WARNING: &str = "This is a smoke test: its numbers say nothing about speed.";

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

impl Shown<'_> {
    pub fn tables(&self) -> impl Iterator<Item = &Table> {
        self.view.table.iter().chain(&self.against_base)
    }

    /// One line for each series that could not run, with the reason.
    pub fn gaps(&self) -> Vec<String> {
        let gap = |series| Some(format!("{series}: {}", self.results.missing(series)?));
        self.results.series().into_iter().filter_map(gap).collect()
    }
}

/// The rows of the speed table, each with the name of its figure.
pub fn comparisons<'a>(shown: &'a [Shown<'_>]) -> Vec<(&'static str, &'a Comparison)> {
    let mut rows = Vec::new();
    for Shown { figure, view, .. } in shown {
        rows.extend(view.comparisons.iter().map(|row| (figure.name, row)));
    }
    rows.sort_by_key(|(_, row)| row.topic);
    rows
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
    pub fn runs(&self) -> String {
        let all = self.experiments.iter().zip(self.results);
        // What is run once has no median.
        let repeated = all.filter(|(experiment, _)| !experiment.points.iter().all(|p| p.once));
        let all = repeated.filter_map(|(_, results)| results.runs());
        let ends = all.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        match ends.unwrap_or_default() {
            (1, 1) => "one run".into(),
            (least, most) if least == most => format!("{most} runs"),
            (least, most) => format!("{least} to {most} runs"),
        }
    }
}

/// The whole page.
pub fn html(parts: &Parts<'_>) -> String {
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\"><title>{TITLE}</title>\
         <style>{STYLE}</style></head><body><h1>{TITLE}</h1>\n"
    );
    overview(&mut page, parts);
    let (shown, mut body) = (parts.figures(), String::new());
    figures::verdicts(&mut body, &shown);
    figures::sections(&mut body, parts, &shown);
    method::write(&mut body, parts);
    page += "<nav>";
    for (id, name) in SECTIONS {
        if body.contains(&format!("<h2 id=\"{id}\">")) {
            let _ = write!(page, "<a href=\"#{id}\">{name}</a>");
        }
    }
    page + "</nav>" + &body + "</body></html>\n"
}

fn overview(page: &mut String, parts: &Parts<'_>) {
    if parts.run.scale == Scale::Smoke {
        let _ = write!(page, "<p><b>{SMOKE_WARNING}</b></p>");
    }
    let machine = &parts.run.machine;
    let _ = write!(
        page,
        "<p class=\"quiet\">Section 4 of “DBOS: A DBMS-oriented Operating System” (PVLDB 15(1)) \
         used up to 8 machines of 40 cores. This run is of commit <code>{}</code> ({}), on one \
         machine with {} cores ({}). Values are medians of {} <small>[min–max]</small>.{}</p>",
        escaped(&machine.commit),
        escaped(&parts.run.date),
        machine.cores,
        escaped(&machine.processor),
        parts.runs(),
        escaped(&parts.run.later_runs()),
    );
    if !parts.missing.is_empty() {
        let missing = escaped(&parts.missing.join(", "));
        let _ = write!(page, "<p class=\"error\">Not measured yet: {missing}.</p>");
    }
    faults(page, "Failed runs", parts.faults);
    faults(page, FAILED_BEFORE, &parts.run.failed_attempts);
    absent(page, parts);
}

fn faults(page: &mut String, what: &str, all: &[String]) {
    if all.is_empty() {
        return;
    }
    let _ = write!(
        page,
        "<p class=\"error\">{what}: {}</p><ul class=\"error\">",
        all.len()
    );
    for fault in all {
        let _ = write!(page, "<li>{}</li>", escaped(fault));
    }
    *page += "</ul>";
}

/// Spreads in small letters: medians are what is read first.
fn small(text: &str) -> String {
    text.replace('[', "<small>[").replace(']', "]</small>")
}

/// Systems that are not on this machine.
fn absent(page: &mut String, parts: &Parts<'_>) {
    let mut found: Vec<String> = Vec::new();
    for results in parts.results {
        for record in &results.records {
            if let Status::NotInstalled(why) = &record.status {
                let line = format!("{}: {why}", record.series);
                if !found.contains(&line) {
                    found.push(line);
                }
            }
        }
    }
    if !found.is_empty() {
        let _ = write!(
            page,
            "<p>Not installed on this machine: {}.</p>",
            escaped(&found.join("; "))
        );
    }
}

/// The command that measures one experiment again, and its data file.
fn rerun(scale: Scale, name: &str) -> String {
    let flag = match scale {
        Scale::Smoke => " SMOKE=1",
        Scale::Default => "",
        Scale::Full => " FULL=1",
    };
    format!("<code>make repro{flag} ONLY={name} AGAIN=1</code> · data: <code>{name}.csv</code>")
}

fn table(page: &mut String, experiment: &Experiment, results: &Results) {
    // Such a record is a time line, or has a row for each query or cost.
    if results.records.iter().any(|r| r.rows.len() > 1) {
        return;
    }
    let _ = write!(
        page,
        "<details><summary>Numbers</summary><table><tr><th>Series</th><th>x</th><th>{}</th><th>p50 µs</th><th>p99 µs</th><th>Runs</th></tr>",
        escaped(experiment.figure.unit)
    );
    for series in results.series() {
        if let Some(why) = results.missing(series) {
            let _ = writeln!(
                page,
                "<tr><td>{}</td><td colspan=\"5\">{}</td></tr>",
                escaped(series),
                escaped(&why)
            );
        }
        for (x, value) in results.spreads(series, Metric::Value) {
            let label = results.records.iter().find(|r| r.is_of(series, x));
            let label = label.map_or_else(|| x.to_string(), |r| r.label.clone());
            let at = |metric| {
                results
                    .at(series, x, metric)
                    .map_or("–".to_string(), |of| small(&ranged(of, "")))
            };
            let _ = writeln!(
                page,
                "<tr><td>{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td></tr>",
                escaped(series),
                escaped(&label),
                small(&ranged(value, "")),
                at(Metric::P50),
                at(Metric::P99),
                value.runs
            );
        }
    }
    *page += "</table></details>";
}

pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}
