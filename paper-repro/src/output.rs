//! Files of a run: CSV, plots and the report.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::bail;

use crate::plan::Experiment;
use crate::record::{Record, Results, Status};
use crate::report::{self, Parts};
use crate::{csv, plot, run_info, verify};

pub const REPORT: &str = "report.html";
const HEADLINES: &str = "headlines.md";
/// The folder of the CSV files.
pub const TABLES: &str = "csv";

/// Writes the data of a run, and renders it.
pub fn write(parts: &Parts<'_>, out: &Path) -> anyhow::Result<()> {
    let (tables, figures) = (out.join(TABLES), out.join("plots"));
    for folder in [&tables, &figures] {
        // Files of an earlier commit must not be published with this one's.
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;
    }
    for (experiment, results) in parts.experiments.iter().zip(parts.results) {
        let path = tables.join(format!("{}.csv", experiment.name()));
        fs::write(path, csv::text(experiment, results)?)?;
    }
    fs::write(
        out.join(run_info::FILE),
        serde_json::to_string_pretty(parts.run)? + "\n",
    )?;
    fs::write(out.join(HEADLINES), report::headlines(parts))?;
    render(parts, out, &figures)
}

/// Writes the pages to `out`, and the plots to `figures`.
pub fn render(parts: &Parts<'_>, out: &Path, figures: &Path) -> anyhow::Result<()> {
    for shown in parts.figures() {
        if let Some(file) = shown.plot_file() {
            fs::write(figures.join(file), plot::svg(&shown.view.panels))?;
        }
    }
    for page in report::pages(parts) {
        fs::write(out.join(page.file), page.text)?;
    }
    Ok(fs::write(out.join(REPORT), report::html(parts))?)
}

/// A committed report has every run of every peer, and none that failed or had errors.
pub fn check(experiments: &[Experiment], repeats: u32, records: &[Record]) -> anyhow::Result<()> {
    for (experiment, results) in experiments.iter().zip(results(experiments, records)) {
        let (missing, of) = verify::missing(experiment, &results, repeats);
        if missing > 0 {
            let name = experiment.name();
            bail!(
                "cannot publish: {missing} of {of} runs of {name} are missing; \
                 run `make repro` again to measure them"
            );
        }
        let faults = verify::faults(experiment, &results);
        if let Some(first) = faults.first() {
            let (name, count) = (experiment.name(), faults.len());
            bail!(
                "cannot publish: {count} of the runs of {name} failed ({first}); \
                 run `make repro` again to repeat them"
            );
        }
    }
    let needs_peers = |name: &str| {
        experiments
            .iter()
            .any(|e| !e.figure.optional && e.name() == name)
    };
    let needed = records.iter().filter(|r| needs_peers(&r.experiment));
    let missing = needed.filter_map(|record| match &record.status {
        Status::NotInstalled(why) => Some(format!("{} ({why})", record.series)),
        _ => None,
    });
    let missing: BTreeSet<String> = missing.collect();
    if missing.is_empty() {
        return Ok(());
    }
    let all: Vec<String> = missing.into_iter().collect();
    bail!(
        "cannot publish: peers are missing: {}; fetch them with `scripts/build/peers.sh`, then repeat \
         their experiments with `make repro ONLY=name AGAIN=1`",
        all.join(", ")
    );
}

/// Results of each experiment among all records.
pub fn results(experiments: &[Experiment], records: &[Record]) -> Vec<Results> {
    experiments
        .iter()
        .map(|e| Results::of(e, records))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::record;
    use crate::verify::tests::experiment;

    #[test]
    fn a_report_is_published_only_with_every_run_of_every_peer_and_without_faults() {
        let all = [experiment()];
        let mut records = vec![record("a", 1.0, 1, 5.0, 100)];
        let told = check(&all, 1, &records).unwrap_err().to_string();
        assert!(told.contains("1 of 2 runs of e are missing"), "{told}");
        records.push(record("a", 2.0, 1, 5.0, 100));
        check(&all, 1, &records).unwrap();
        assert!(check(&all, 2, &records).is_err());
        let mut wrong = records.clone();
        wrong[1].rows[0].errors = 2;
        let told = check(&all, 1, &wrong).unwrap_err().to_string();
        assert!(told.contains("1 of the runs of e failed"), "{told}");
        wrong[1].status = Status::Failed("no leader".into());
        let told = check(&all, 1, &wrong).unwrap_err().to_string();
        assert!(told.contains("no leader"), "{told}");
        records[1].status = Status::NotInstalled("no redis-server".into());
        let told = check(&all, 1, &records).unwrap_err().to_string();
        assert!(told.contains("a (no redis-server)"), "{told}");
    }
}
