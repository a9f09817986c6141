//! The third page: the report's runs, and each figure's setup, numbers and profile.

use super::markdown::{Page, distinct, literal};
use super::{DETAILS, Parts, Shown};
use crate::figures::{Part, Table, number, ranged};
use crate::profile::Profile;
use crate::record::Metric;
use crate::run_info::{CpuUse, Usage};
use crate::scale::Scale;

pub fn page(parts: &Parts<'_>, shown: &[Shown<'_>]) -> Page {
    let mut page = Page::new(DETAILS, "Setups and numbers");
    page.paragraph(
        "This page is for looking things up. The [method](../performance/method.md) says how all \
         figures are measured, and what the columns on CPU time mean.",
    );
    runs(&mut page, parts, shown);
    for (what, all) in failures(parts) {
        page.heading(what);
        page.list(all.iter().map(|fault| literal(fault)));
    }
    for shown in shown {
        section(&mut page, parts, shown);
    }
    page
}

/// Each kind of failure that occurred, with its messages.
pub fn failures<'a>(parts: &Parts<'a>) -> Vec<(&'static str, &'a [String])> {
    let mut kinds = vec![
        ("Failed runs", parts.faults),
        (
            "Failed attempts that were repeated",
            &parts.run.failed_attempts,
        ),
    ];
    kinds.retain(|(_, all)| !all.is_empty());
    kinds
}

fn runs(page: &mut Page, parts: &Parts<'_>, shown: &[Shown<'_>]) {
    let machine = &parts.run.machine;
    page.heading("Runs");
    page.paragraph(literal(&format!(
        "The figures come from the runs below, at the scale “{}” on {} cores and {}. Together they \
         took {:.0} minutes, with their setup and checks. The machine of the first row had \
         {} GiB and {}.",
        parts.run.scale.name(),
        machine.cores,
        machine.file_system,
        parts.run.minutes(),
        machine.memory_gib,
        machine.kernel,
    )));
    let mut rows = Vec::new();
    for run in parts.run.runs() {
        let processor = run.processor.as_ref().unwrap_or(&machine.processor);
        let cells = [
            &run.commit,
            &run.date,
            processor,
            &run.experiments.join(", "),
        ];
        rows.push(cells.map(|cell| literal(cell)).into());
    }
    let head = vec!["Commit", "Date", "Processor", "Figures"];
    page.table(&Table { head, rows });
    let records = shown.iter().flat_map(|of| &of.results.records);
    let mut versions = distinct(records.map(|record| literal(&record.version)));
    versions.retain(|version| !version.is_empty());
    if !versions.is_empty() {
        page.paragraph(format!(
            "The systems report these versions: {}.",
            versions.join("; ")
        ));
    }
}

fn section(page: &mut Page, parts: &Parts<'_>, shown: &Shown<'_>) {
    let figure = shown.figure;
    let name = figure.name;
    page.heading(&figure.heading());
    if shown.is_of_paper() || figure.part == Part::Cost {
        page.paragraph(format!("{} {}", shown.experiment.ours, figure.differ));
    } else if !figure.papers.is_empty() {
        page.paragraph(format!("In the papers: {} {}", figure.papers, figure.claim));
    }
    let flag = match parts.run.scale {
        Scale::Smoke => " SMOKE=1",
        Scale::Default => "",
        Scale::Full => " FULL=1",
    };
    let usage = parts.run.usage(name);
    page.list([
        format!(
            "Data: [{name}.csv]({name}.csv), of {}",
            literal(&parts.run.origin_of(name))
        ),
        format!(
            "Command: `make repro{flag} ONLY={name} AGAIN=1`; the runs took {:.0} s",
            usage.map_or(0.0, |usage| usage.seconds)
        ),
    ]);
    if let Some(table) = shown.view.table.as_ref().filter(|_| shown.is_of_paper()) {
        page.table(table);
    }
    page.table(&points(shown));
    if let Some(usage) = usage {
        page.table(&threads(usage));
    }
    for profile in parts.run.profiles.iter().filter(|of| of.experiment == name) {
        functions(page, shown, profile);
    }
}

/// The medians of each point. A run that gives several rows has its own plot or table instead.
fn points(shown: &Shown<'_>) -> Table {
    let results = shown.results;
    let mut rows = Vec::new();
    for point in &shown.experiment.points {
        let at = |metric| results.at(&point.series, point.x, metric);
        if at(Metric::Value).is_some() {
            let mut row = vec![point.series.clone(), point.label.clone()];
            for metric in [Metric::Value, Metric::P50, Metric::P99] {
                row.push(at(metric).map_or("–".into(), |value| ranged(value, "")));
            }
            rows.push(row);
        }
    }
    if results.records.iter().any(|record| record.rows.len() > 1) {
        rows.clear();
    }
    let head = vec!["Series", "Case", shown.figure.unit, "p50, µs", "p99, µs"];
    Table { head, rows }
}

fn threads(usage: &Usage) -> Table {
    let row = |point: &CpuUse| {
        vec![
            point.series.clone(),
            point.label.clone(),
            format!("{:.0} %", point.busy * 100.0),
            format!("{:.0} %", point.stolen * 100.0),
            number(point.wakeups),
            number(point.wait_us),
            literal(&point.threads),
        ]
    };
    Table {
        head: vec![
            "Series",
            "Case",
            "CPU busy",
            "Stolen",
            "Wake-ups",
            "Wait for a CPU, µs",
            "CPU time by thread, µs",
        ],
        rows: usage.cpu.iter().map(row).collect(),
    }
}

fn functions(page: &mut Page, shown: &Shown<'_>, profile: &Profile) {
    let mut points = shown.experiment.points.iter();
    let point = points.find(|point| point.series == profile.series && point.x == profile.x);
    let label = point.map_or_else(|| profile.x.to_string(), |point| point.label.clone());
    page.paragraph(format!(
        "CPU time by function, for “{}” ({label}):",
        profile.series
    ));
    match &profile.functions {
        Ok(functions) => page.list(
            functions
                .iter()
                .map(|of| literal(&format!("{:.1} % {}: {}", of.percent, of.thread, of.name))),
        ),
        Err(why) => page.list([literal(why)]),
    }
}
