//! The committed report in `docs/report`, and its headline figures in the README.
//!
//! The CSV files and `run.json` are the data. The pages, the plots and the README's headlines are
//! always rendered from them. A later run may replace some experiments; `run.json` then names their
//! commit and date. Only the figures of the group `published` get here.
//!
//! The code may be newer than the data. The report then lacks the figures and points that were added
//! since, and still has a figure that has left the group. The next whole publication ends both.

use std::fs;
use std::path::Path;

use anyhow::{Context, bail};

use crate::plan::{Experiment, Point};
use crate::record::Results;
use crate::report::{self, Parts};
use crate::run_info::{self, RunInfo};
use crate::{csv, figures, output, plan};

/// Relative to the repository.
pub const FOLDER: &str = "docs/report";
const README: &str = "README.md";
/// The README's block stands between these lines.
const MARKS: [&str; 2] = [
    "<!-- from docs/report: begin -->\n",
    "<!-- from docs/report: end -->\n",
];

/// The data of a committed report.
struct Data {
    run: RunInfo,
    experiments: Vec<Experiment>,
    results: Vec<Results>,
    /// Experiments that the run does not have.
    missing: Vec<String>,
}

impl Data {
    fn read(folder: &Path) -> anyhow::Result<Self> {
        let run = read_run(folder)?;
        let all = plan::all(run.scale, false).into_iter();
        let (mut experiments, mut absent): (Vec<_>, Vec<_>) =
            all.partition(|e| run.usage(e.name()).is_some());
        let mut records = Vec::new();
        for experiment in &mut experiments {
            let path = folder.join(format!("{}.csv", experiment.name()));
            let parsed = csv::records(experiment, &read(&path)?);
            let parsed = parsed.with_context(|| format!("cannot parse {}", path.display()))?;
            let was_measured =
                |point: &Point| parsed.iter().any(|r| r.is_of(&point.series, point.x));
            experiment.points.retain(was_measured);
            let repeats = run.repeats_of(experiment.name());
            output::check(std::slice::from_ref(experiment), repeats, &parsed)?;
            records.extend(parsed);
        }
        absent.retain(|e| e.figure.is_published() && e.figure.runs_at(run.scale));
        Ok(Self {
            results: output::results(&experiments, &records),
            missing: absent.iter().map(|e| e.name().to_string()).collect(),
            run,
            experiments,
        })
    }

    fn parts(&self) -> Parts<'_> {
        Parts {
            run: &self.run,
            experiments: &self.experiments,
            results: &self.results,
            faults: &[],
            missing: &self.missing,
        }
    }
}

/// Makes the run in the results folder `out` the report, and renders it. Published experiments that
/// the run lacks stay.
pub fn publish(out: &Path, repository: &Path) -> anyhow::Result<()> {
    // Fail before anything is removed.
    between_marks(&read(&repository.join(README))?, "")?;
    let folder = repository.join(FOLDER);
    let mut run = read_run(out)?;
    let published = figures::ALL.iter().filter(|figure| figure.is_published());
    let (measured, mut kept): (Vec<&str>, Vec<&str>) = published
        .map(|figure| figure.name)
        .partition(|name| run.usage(name).is_some());
    let tables = read_tables(out, &measured)?;
    run.retain(&measured);
    if folder.join(run_info::FILE).exists() {
        let earlier = read_run(&folder)?;
        kept.retain(|name| earlier.usage(name).is_some());
        run.keep(earlier, &kept)?;
    }
    fs::create_dir_all(&folder)?;
    for entry in fs::read_dir(&folder)? {
        let path = entry?.path();
        // An experiment may have been removed.
        if path
            .extension()
            .is_some_and(|kind| kind == "svg" || kind == "csv")
            && !kept
                .iter()
                .any(|name| path.file_stem() == Some(name.as_ref()))
        {
            fs::remove_file(path)?;
        }
    }
    store(repository, tables, &run)
}

/// Replaces the committed data of the experiments `names` with that of `out`, and renders all.
pub fn update(out: &Path, repository: &Path, names: &[&str]) -> anyhow::Result<()> {
    // Fail before anything is replaced.
    between_marks(&read(&repository.join(README))?, "")?;
    let mut run = read_run(&repository.join(FOLDER))?;
    run.update(read_run(out)?, names)?;
    store(repository, read_tables(out, names)?, &run)
}

/// The name and the text of the CSV file of each experiment in `names`.
fn read_tables(out: &Path, names: &[&str]) -> anyhow::Result<Vec<(String, String)>> {
    let table = |name| {
        let file = format!("{name}.csv");
        let text = read(&out.join(output::TABLES).join(&file))?;
        Ok((file, text))
    };
    names.iter().map(table).collect()
}

/// Writes new data to the committed report, and renders all.
fn store(repository: &Path, tables: Vec<(String, String)>, run: &RunInfo) -> anyhow::Result<()> {
    let folder = repository.join(FOLDER);
    for (file, text) in tables {
        fs::write(folder.join(file), text)?;
    }
    let text = serde_json::to_string_pretty(run)? + "\n";
    fs::write(folder.join(run_info::FILE), text)?;
    render(repository)
}

/// Writes the pages, the plots and the README's block from the committed data.
pub fn render(repository: &Path) -> anyhow::Result<()> {
    let folder = repository.join(FOLDER);
    let readme = repository.join(README);
    let data = Data::read(&folder)?;
    let text = between_marks(&read(&readme)?, &report::headlines(&data.parts()))?;
    output::render(&data.parts(), &folder, &folder)?;
    fs::write(&readme, text).with_context(|| format!("cannot write {}", readme.display()))
}

fn read_run(folder: &Path) -> anyhow::Result<RunInfo> {
    let path = folder.join(run_info::FILE);
    serde_json::from_str(&read(&path)?).with_context(|| format!("cannot parse {}", path.display()))
}

fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

fn between_marks(text: &str, table: &str) -> anyhow::Result<String> {
    let [begin, end] = MARKS;
    let around = text.split_once(begin).and_then(|(before, rest)| {
        let (_, after) = rest.split_once(end)?;
        Some((before, after))
    });
    let Some((before, after)) = around else {
        bail!(
            "{README} needs the lines {} and {}, in that order",
            begin.trim(),
            end.trim()
        );
    };
    Ok(format!("{before}{begin}{table}{end}{after}"))
}

#[cfg(test)]
mod tests;
