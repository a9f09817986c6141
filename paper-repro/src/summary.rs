//! The results as Markdown: all of them, and the headline figures for the README.

use std::fmt::Write as _;

use crate::figures::{Part, Table, Verdict, ranged};
use crate::report::{self, FAILED_BEFORE, Parts, RULE, SMOKE_WARNING, Shown};
use crate::scale::Scale;

/// The figures whose headlines the README shows, in this order.
const HEADLINES: [&str; 5] = ["durability", "failover", "analytics", "figure-6", "mount"];
const PAPERS: &str = "The papers used much larger machines, without replication or durability.";
const PAIRS: &str = "Each ratio is the median of alternating pairs of runs, with its range. \
    Messages use memory durability.";

/// Every result, with its range.
pub fn whole(parts: &Parts<'_>) -> String {
    let mut text = format!(
        "# Results\n\n{} [min–max].{}\n\n\
         \"fsync\" means that every commit is on disk before its reply; \"memory\" means that replies \
         do not wait for the disk.\n{PAPERS}\n\
         [report.html](report.html) has the plots, the method and each experiment's setup.\n",
        origin(parts),
        parts.run.later_runs()
    );
    if !parts.missing.is_empty() {
        let _ = writeln!(text, "\nNot measured yet: {}.", parts.missing.join(", "));
    }
    let shown = parts.figures();
    if let Some(table) = verdicts(&shown) {
        let _ = write!(text, "\n## The paper's figures\n\n{table}\n{RULE}\n");
    }
    if let Some(table) = speed(&shown) {
        let _ = write!(text, "\n## Speed\n\n{PAIRS}\n\n{table}");
    }
    for shown in &shown {
        section(&mut text, shown, &parts.run.origin_of(shown.figure.name));
    }
    let failures = [
        ("Failed runs", parts.faults),
        (FAILED_BEFORE, parts.run.failed_attempts.as_slice()),
    ];
    for (what, all) in failures.into_iter().filter(|(_, all)| !all.is_empty()) {
        let _ = writeln!(text, "\n{what}: {}. The report lists them.", all.len());
    }
    text
}

fn head(cells: &[&str]) -> String {
    format!(
        "| {} |\n|{}\n",
        cells.join(" | "),
        "---|".repeat(cells.len())
    )
}

/// `None` if the run has none of the paper's figures.
fn verdicts(shown: &[Shown<'_>]) -> Option<String> {
    let mut rows = String::new();
    for Shown { figure, view, .. } in shown {
        if let Part::Paper(_) = figure.part {
            let verdict = format!("**{}**", view.verdict().name());
            row(
                &mut rows,
                &[&figure.heading(), &verdict, view.summary(), figure.claim],
            );
        }
    }
    (!rows.is_empty()).then(|| head(&["In the paper", "Verdict", "Measured", "Paper"]) + &rows)
}

/// `None` if the run has no row of the speed table.
fn speed(shown: &[Shown<'_>]) -> Option<String> {
    let mut rows = String::new();
    for (_, of) in report::comparisons(shown) {
        row(
            &mut rows,
            &[&of.load, &of.against, &of.ratio(), &of.rates()],
        );
    }
    (!rows.is_empty()).then(|| head(&["Load", "Against", "Ratio", "Median rates"]) + &rows)
}

pub fn table(table: &Table) -> String {
    let mut text = head(&table.head);
    for cells in &table.rows {
        row(
            &mut text,
            &cells.iter().map(String::as_str).collect::<Vec<_>>(),
        );
    }
    text
}

/// One figure. The link to its plot resolves in the published folder.
fn section(text: &mut String, shown: &Shown<'_>, origin: &str) {
    let (name, view) = (shown.figure.name, &shown.view);
    let _ = write!(
        text,
        "\n## {}\n\n{}\n\n",
        shown.figure.heading(),
        view.summary()
    );
    for gap in shown.gaps() {
        let _ = write!(text, "{gap}\n\n");
    }
    let _ = write!(text, "![{}]({name}.svg)\n\n", shown.figure.title);
    for cells in shown.tables() {
        *text += &table(cells);
        *text += "\n";
    }
    if !view.checks.is_empty() {
        *text += &head(&["The paper states", "Check", "Needs", "Measured", "Result"]);
        for check in &view.checks {
            let measured = check.measured.map(|value| ranged(value, check.unit));
            let result = match check.passed() {
                Some(true) => "passes",
                Some(false) => "fails",
                None => Verdict::NotMeasured.name(),
            };
            let (needed, measured) = (check.needed(), measured.unwrap_or_default());
            row(
                text,
                &[check.statement, check.quantity, &needed, &measured, result],
            );
        }
        *text += "\n";
    }
    let (ours, differ) = (&shown.experiment.ours, shown.figure.differ);
    let _ = writeln!(
        text,
        "{ours} {differ} Data: [{name}.csv]({name}.csv), of {origin}."
    );
}

/// For the README: one line with the paper's verdicts, then a few results in plain words.
pub fn headlines(parts: &Parts<'_>) -> String {
    let (shown, machine) = (parts.figures(), &parts.run.machine);
    let count = |verdict| {
        shown
            .iter()
            .filter(|of| of.view.verdict() == verdict)
            .count()
    };
    let [fully, partly, not] = [Verdict::Reproduced, Verdict::Partly, Verdict::Not].map(count);
    let mut text = format!(
        "Of the DBOS paper's results, [the report](docs/report/summary.md) reproduces {fully} fully, \
         {partly} partly and {not} not at all.\n\n"
    );
    for name in HEADLINES {
        let figure = shown.iter().find(|of| of.figure.name == name);
        if let Some(headline) = figure.and_then(|of| of.view.headline.as_ref()) {
            let _ = writeln!(text, "* {headline}");
        }
    }
    let (mut commits, mut processors) = (Vec::new(), Vec::new());
    let cited = shown.iter().map(|of| of.figure);
    for figure in
        cited.filter(|of| matches!(of.part, Part::Paper(_)) || HEADLINES.contains(&of.name))
    {
        let other = parts.run.update_of(figure.name);
        let commit = other.map_or(&machine.commit, |run| &run.commit);
        let processor = other
            .and_then(|run| run.processor.as_ref())
            .unwrap_or(&machine.processor);
        for (all, one) in [(&mut commits, commit), (&mut processors, processor)] {
            if !all.contains(one) {
                all.push(one.clone());
            }
        }
    }
    if commits.is_empty() {
        commits.push(machine.commit.clone());
        processors.push(machine.processor.clone());
    }
    let _ = writeln!(
        text,
        "\n{}These are medians of {} of commit {} on {} cores ({}).",
        warning(parts),
        parts.runs(),
        commits.join(" or "),
        machine.cores,
        processors.join(" or ")
    );
    text
}

fn warning(parts: &Parts<'_>) -> String {
    match parts.run.scale {
        Scale::Smoke => format!("{SMOKE_WARNING} "),
        Scale::Default | Scale::Full => String::new(),
    }
}

fn origin(parts: &Parts<'_>) -> String {
    let machine = &parts.run.machine;
    let warning = warning(parts);
    format!(
        "{warning}Commit {} ({}), {} cores ({}), {} GiB, {}; medians of {}",
        machine.commit,
        parts.run.date,
        machine.cores,
        machine.processor,
        machine.memory_gib,
        machine.kernel,
        parts.runs()
    )
}

fn row(text: &mut String, cells: &[&str]) {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    let _ = writeln!(text, "| {} |", cells.join(" | "));
}
