//! The report: one HTML file that needs nothing else.
//!
//! It shows what its own run measured, beside the papers' values and the peers. It has no targets
//! and no figures from other runs.

mod cpu;
mod method;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use crate::experiments::{Experiment, Finding, show};
use crate::plot;
use crate::record::{Metric, Results, Status};
use crate::run_info::RunInfo;
use crate::scale::Scale;

const STYLE: &str = "body{font:15px/1.5 system-ui,sans-serif;max-width:980px;margin:2em auto;padding:0 1em;color:#222}\
    table{border-collapse:collapse;margin:1em 0;font-size:14px}td,th{border:1px solid #ccc;padding:3px 8px;text-align:left;vertical-align:top}\
    th{background:#f3f3f3}svg{max-width:100%;height:auto}figure{margin:1em 0}\
    .error{color:#a00}small{color:#777;white-space:nowrap}td.n{text-align:right;white-space:nowrap}code{background:#f3f3f3;padding:0 3px}details{margin:.5em 0}dt{font-weight:600}";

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

impl Parts<'_> {
    pub fn findings(&self) -> Vec<(&'static str, Finding)> {
        let all = self.experiments.iter().zip(self.results);
        all.flat_map(|(experiment, results)| {
            let findings = (experiment.conclude)(results);
            findings
                .into_iter()
                .map(move |finding| (experiment.name, finding))
        })
        .collect()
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

/// The whole page; `plots` are each experiment's charts as SVG.
pub fn html(parts: &Parts<'_>, plots: &[Vec<String>]) -> String {
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\"><title>The DBOS papers, measured again</title>\
         <style>{STYLE}</style></head><body><h1>The DBOS papers, measured again</h1>\n"
    );
    overview(&mut page, parts);
    method::write(&mut page, parts);
    contents(&mut page, parts);
    for ((experiment, results), plots) in parts.experiments.iter().zip(parts.results).zip(plots) {
        section(&mut page, parts.run, experiment, results, plots);
    }
    page += "</body></html>\n";
    page
}

fn overview(page: &mut String, parts: &Parts<'_>) {
    *page += "<h2>Results</h2>";
    if parts.run.scale == Scale::Smoke {
        let _ = write!(page, "<p><b>{SMOKE_WARNING}</b></p>");
    }
    let machine = &parts.run.machine;
    let _ = write!(
        page,
        "<p>Commit <code>{}</code> on {} cores ({}). Values are medians of {} \
         <small>[min–max]</small>. The papers used much larger machines, without replication or \
         durability.</p>",
        escaped(&machine.commit),
        machine.cores,
        escaped(&machine.processor),
        parts.runs(),
    );
    if !parts.missing.is_empty() {
        let missing = escaped(&parts.missing.join(", "));
        let _ = write!(page, "<p class=\"error\">Not measured yet: {missing}.</p>");
    }
    faults(page, "Failed runs", parts.faults);
    faults(page, FAILED_BEFORE, &parts.run.failed_attempts);
    findings(page, parts, |finding| finding.headline);
    *page += "<h3>All results</h3>";
    findings(page, parts, |finding| Some(finding.what.as_str()));
    absent(page, parts);
}

/// A table of the findings that have a `label`.
fn findings(page: &mut String, parts: &Parts<'_>, label: fn(&Finding) -> Option<&str>) {
    *page += "<table><tr><th>Result</th><th>Measured</th><th>Papers</th><th>Experiment</th></tr>";
    for (name, finding) in parts.findings() {
        let Some(label) = label(&finding) else {
            continue;
        };
        let _ = writeln!(
            page,
            "<tr><td>{}</td><td>{}</td><td>{}</td><td><a href=\"#{name}\">{name}</a></td></tr>",
            escaped(label),
            small(&escaped(&finding.measured)),
            escaped(&finding.stated),
        );
    }
    *page += "</table>";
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

fn contents(page: &mut String, parts: &Parts<'_>) {
    *page += "<h2>Experiments</h2><ol>";
    for experiment in parts.experiments {
        let usage = parts.run.usage(experiment.name);
        let _ = write!(
            page,
            "<li><a href=\"#{}\">{}</a> <small>{:.0} s</small></li>",
            experiment.name,
            escaped(experiment.title),
            usage.map_or(0.0, |usage| usage.seconds)
        );
    }
    *page += "</ol>";
}

fn section(
    page: &mut String,
    run: &RunInfo,
    experiment: &Experiment,
    results: &Results,
    plots: &[String],
) {
    let flag = match run.scale {
        Scale::Smoke => " SMOKE=1",
        Scale::Default => "",
        Scale::Full => " FULL=1",
    };
    let _ = write!(
        page,
        "<h2 id=\"{0}\">{1}</h2><p>Rerun: <code>make repro{flag} ONLY={0} AGAIN=1</code> · data: <code>{0}.csv</code></p><table>",
        experiment.name,
        escaped(experiment.title)
    );
    for (term, text) in [
        ("The papers say", experiment.claim),
        ("Their setup", experiment.papers),
        ("Our setup", &experiment.ours),
        ("Differences", experiment.differ),
    ] {
        let _ = write!(page, "<tr><th>{term}</th><td>{}</td></tr>", escaped(text));
    }
    *page += "</table>";
    for (chart, plot) in experiment.charts.iter().zip(plots) {
        let _ = write!(
            page,
            "<figure id=\"{}\">{plot}</figure>",
            plot::file_name(experiment, chart)
        );
    }
    for finding in (experiment.conclude)(results) {
        if let Some(detail) = &finding.detail {
            let _ = writeln!(
                page,
                "<p>{}. {}</p>",
                escaped(&finding.what),
                escaped(detail)
            );
        }
    }
    table(page, experiment, results);
    if let Some(usage) = run.usage(experiment.name) {
        cpu::threads(page, &usage.cpu);
    }
    cpu::functions(page, experiment, &run.profiles);
}

fn table(page: &mut String, experiment: &Experiment, results: &Results) {
    if experiment.is_time_line() {
        return;
    }
    let _ = write!(
        page,
        "<details><summary>Numbers</summary><table><tr><th>Series</th><th>x</th><th>{}</th><th>p50 µs</th><th>p99 µs</th><th>Runs</th></tr>",
        escaped(experiment.unit)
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
                    .map_or("–".to_string(), |of| small(&show(of)))
            };
            let _ = writeln!(
                page,
                "<tr><td>{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td><td class=\"n\">{}</td></tr>",
                escaped(series),
                escaped(&label),
                small(&show(value)),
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
