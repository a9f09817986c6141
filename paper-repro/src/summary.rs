//! The results as Markdown: all of them, and the headline figures for the README.

use std::fmt::Write as _;

use crate::figures::{Part, Verdict, ranged};
use crate::report::{self, FAILED_BEFORE, Parts, RULE, SMOKE_WARNING, Shown};
use crate::scale::Scale;

const PAPERS: &str = "The papers used much larger machines, without replication or durability.";
const PAIRS: &str = "Each ratio is the median of alternating pairs of runs, with its range. \
    Messages use memory durability.";

/// Every result, with its range.
pub fn whole(parts: &Parts<'_>) -> String {
    let mut text = format!(
        "# Results\n\n{} [min–max].\n\n\
         \"fsync\" means that every commit is on disk before its reply; \"memory\" means that replies \
         do not wait for the disk.\n{PAPERS}\n\
         [report.html](report.html) has the plots, the method and each experiment's setup.\n",
        origin(parts)
    );
    let shown = parts.figures();
    if let Some(table) = verdicts(&shown) {
        let _ = write!(text, "\n## The paper's figures\n\n{table}\n{RULE}\n");
    }
    if let Some(table) = speed(&shown) {
        let _ = write!(text, "\n## Speed\n\n{PAIRS}\n\n{table}");
    }
    shown.iter().for_each(|shown| section(&mut text, shown));
    let findings = parts.findings();
    if !findings.is_empty() {
        text += if shown.is_empty() {
            "\n"
        } else {
            "\n## Sweeps\n\n"
        };
        text += "| Result | Measured | Papers | Experiment |\n|---|---|---|---|\n";
    }
    for (name, finding) in findings {
        let data = format!("[{name}]({name}.csv)");
        row(
            &mut text,
            &[&finding.what, &finding.measured, &finding.stated, &data],
        );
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

/// One figure. The link to its plot resolves in the published folder.
fn section(text: &mut String, shown: &Shown<'_>) {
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
    if let Some(table) = &view.table {
        *text += &head(&table.head);
        for cells in &table.rows {
            row(text, &cells.iter().map(String::as_str).collect::<Vec<_>>());
        }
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
    let _ = writeln!(text, "{ours} {differ} Data: [{name}.csv]({name}.csv).");
}

/// The headline results of the sweeps, medians only.
fn sweep_headlines(parts: &Parts<'_>) -> String {
    let mut text = head(&["Throughput", "DBOS vs peer", "Papers"]);
    for (_, finding) in parts.findings() {
        if let Some(headline) = finding.headline {
            let measured = without_spreads(&finding.measured);
            row(&mut text, &[headline, &measured, &finding.stated]);
        }
    }
    text
}

/// For the README: the verdicts and the speed table. A run without figures shows its sweeps.
pub fn headlines(parts: &Parts<'_>) -> String {
    let shown = parts.figures();
    let speed = speed(&shown).map(|table| format!("{PAIRS}\n\n{table}"));
    let tables: Vec<String> = verdicts(&shown).into_iter().chain(speed).collect();
    let mut text = match shown.is_empty() {
        true => sweep_headlines(parts),
        false => tables.join("\n"),
    };
    let _ = writeln!(
        text,
        "\n{}.\n{PAPERS} See [all results with their ranges](docs/report/summary.md).",
        origin(parts)
    );
    text
}

fn origin(parts: &Parts<'_>) -> String {
    let machine = &parts.run.machine;
    let warning = match parts.run.scale {
        Scale::Smoke => format!("{SMOKE_WARNING} "),
        Scale::Default | Scale::Full => String::new(),
    };
    format!(
        "{warning}Commit {}, {} cores ({}), {} GiB, {}; medians of {}",
        machine.commit,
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

/// Without what stands in brackets.
fn without_spreads(text: &str) -> String {
    let mut parts = text.split(" [");
    let mut kept = parts.next().unwrap_or("").to_string();
    for part in parts {
        kept += part.split_once(']').map_or(part, |(_, after)| after);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spreads_are_left_out() {
        let with = "4.14 × (39,034 [35,246–41,990] vs 9,418 [8,578–11,158, slow disk] tasks/s)";
        assert_eq!(without_spreads(with), "4.14 × (39,034 vs 9,418 tasks/s)");
        assert_eq!(without_spreads("yes"), "yes");
    }
}
