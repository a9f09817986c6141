//! The results as Markdown: all of them, and the headline figures for the README.

use std::fmt::Write as _;

use crate::report::{FAILED_BEFORE, Parts, SMOKE_WARNING};
use crate::scale::Scale;

const PAPERS: &str = "The papers used much larger machines, without replication or durability.";

/// Every result, with its range.
pub fn whole(parts: &Parts<'_>) -> String {
    let mut text = format!(
        "# Results\n\n{} [min–max].\n\n\
         \"fsync\" means that every commit is on disk before its reply; \"memory\" means that replies \
         do not wait for the disk.\n{PAPERS}\n\
         [report.html](report.html) has the plots, the method and each experiment's setup.\n\n\
         | Result | Measured | Papers | Experiment |\n|---|---|---|---|\n",
        origin(parts)
    );
    for (name, finding) in parts.findings() {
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

/// The headline results, medians only.
pub fn headlines(parts: &Parts<'_>) -> String {
    let mut text = String::from("| Throughput | DBOS vs peer | Papers |\n|---|---|---|\n");
    for (_, finding) in parts.findings() {
        if let Some(headline) = finding.headline {
            let measured = without_spreads(&finding.measured);
            row(&mut text, &[headline, &measured, &finding.stated]);
        }
    }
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
