//! The committed report in `docs/report`, and its headline figures in the README.
//!
//! The CSV files and `run.json` are the data. The page, the plots, the summary and the README's
//! headlines are always rendered from them. A later run may replace some experiments; `run.json`
//! then names their commit and date.

use std::fs;
use std::path::Path;

use anyhow::{Context, bail};

use crate::plan::Experiment;
use crate::record::Results;
use crate::report::Parts;
use crate::run_info::{self, RunInfo};
use crate::{csv, figures, output, plan, summary};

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
        let (experiments, absent): (Vec<_>, Vec<_>) =
            all.partition(|e| run.usage(e.name()).is_some());
        let mut records = Vec::new();
        for experiment in &experiments {
            let path = folder.join(format!("{}.csv", experiment.name()));
            let parsed = csv::records(experiment, &read(&path)?);
            let parsed = parsed.with_context(|| format!("cannot parse {}", path.display()))?;
            let repeats = run.repeats_of(experiment.name());
            output::check(std::slice::from_ref(experiment), repeats, &parsed)?;
            records.extend(parsed);
        }
        let absent = absent.iter().filter(|e| e.figure.runs_at(run.scale));
        Ok(Self {
            results: output::results(&experiments, &records),
            missing: absent.map(|e| e.name().to_string()).collect(),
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
    let tables = fs::read_dir(out.join(output::TABLES)).context("there is no report yet")?;
    let folder = repository.join(FOLDER);
    let (mut run, mut kept) = (read_run(out)?, Vec::<&str>::new());
    if folder.join(run_info::FILE).exists() {
        let earlier = read_run(&folder)?;
        kept.extend(figures::ALL.map(|figure| figure.name));
        kept.retain(|name| earlier.usage(name).is_some() && run.usage(name).is_none());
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
    for table in tables {
        let table = table?;
        fs::copy(table.path(), folder.join(table.file_name()))?;
    }
    write_run(&folder, &run)?;
    render(repository)
}

/// Replaces the committed data of the experiments `names` with that of `out`, and renders all.
pub fn update(out: &Path, repository: &Path, names: &[&str]) -> anyhow::Result<()> {
    // Fail before anything is replaced.
    between_marks(&read(&repository.join(README))?, "")?;
    let folder = repository.join(FOLDER);
    let mut run = read_run(&folder)?;
    run.update(read_run(out)?, names)?;
    let table = |name: &&str| {
        let file = format!("{name}.csv");
        Ok((
            folder.join(&file),
            read(&out.join(output::TABLES).join(file))?,
        ))
    };
    for (path, text) in names
        .iter()
        .map(table)
        .collect::<anyhow::Result<Vec<_>>>()?
    {
        fs::write(path, text)?;
    }
    write_run(&folder, &run)?;
    render(repository)
}

/// Writes the page, the plots, the summary and the README's block from the committed data.
pub fn render(repository: &Path) -> anyhow::Result<()> {
    let (folder, readme) = (repository.join(FOLDER), repository.join(README));
    let data = Data::read(&folder)?;
    let text = between_marks(&read(&readme)?, &summary::headlines(&data.parts()))?;
    output::render(&data.parts(), &folder, &folder)?;
    fs::write(&readme, text).with_context(|| format!("cannot write {}", readme.display()))
}

fn write_run(folder: &Path, run: &RunInfo) -> anyhow::Result<()> {
    let text = serde_json::to_string_pretty(run)? + "\n";
    Ok(fs::write(folder.join(run_info::FILE), text)?)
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
mod tests {
    use super::*;

    const README_WORDS_MAX: usize = 120;
    const STALE: &str = "differs from the committed data: run `paper-repro --render`";

    fn repository() -> &'static Path {
        Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
    }

    #[test]
    fn the_readme_and_the_summary_agree_with_the_committed_data() {
        let folder = repository().join(FOLDER);
        let data = Data::read(&folder).unwrap();
        let parts = data.parts();
        let readme = read(&repository().join(README)).unwrap();
        let rendered = between_marks(&readme, &summary::headlines(&parts)).unwrap();
        assert!(rendered == readme, "the README's block {STALE}");
        let committed = read(&folder.join(output::SUMMARY)).unwrap();
        assert!(summary::whole(&parts) == committed, "summary.md {STALE}");
        assert!(summary::headlines(&parts).split_whitespace().count() <= README_WORDS_MAX);
    }

    #[test]
    fn publishing_replaces_the_data_and_renders_it() {
        let temporary = tempfile::tempdir().unwrap();
        let (root, out) = (temporary.path(), temporary.path().join("out"));
        let mut data = Data::read(&repository().join(FOLDER)).unwrap();
        // One experiment keeps the test short.
        data.run.experiments.truncate(1);
        data.experiments.truncate(1);
        data.results.truncate(1);
        let due = plan::select(data.run.scale, false, &[]).unwrap();
        data.missing = due.iter().map(|e| e.name().to_string()).collect();
        data.missing.retain(|name| data.run.usage(name).is_none());
        output::write(&data.parts(), &out).unwrap();
        let (folder, name) = (root.join(FOLDER), data.experiments[0].name());
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("old.csv"), "").unwrap();
        fs::write(root.join(README), "no marks").unwrap();
        assert!(publish(&out, root).is_err() && folder.join("old.csv").exists());

        fs::write(root.join(README), MARKS.concat()).unwrap();
        publish(&out, root).unwrap();
        assert!(!folder.join("old.csv").exists());
        let summary = |folder: &Path| read(&folder.join(output::SUMMARY)).unwrap();
        assert_eq!(summary(&folder), summary(&out));
        assert!(
            read(&root.join(README))
                .unwrap()
                .contains(&data.run.machine.commit)
        );

        let table = folder.join(format!("{name}.csv"));
        let text = read(&table).unwrap();
        fs::write(&table, text.trim_end().rsplit_once('\n').unwrap().0).unwrap();
        let error = render(root).unwrap_err().to_string();
        assert!(
            error.contains(&format!("runs of {name} are missing")),
            "{error}"
        );
    }

    /// The committed data of `names`, as a results folder of one repeat at another commit.
    fn later_run(names: &[&str], out: &Path, change: impl Fn(&mut RunInfo)) {
        let mut data = Data::read(&repository().join(FOLDER)).unwrap();
        let all = data.experiments.into_iter().zip(data.results);
        (data.experiments, data.results) = all.filter(|(e, _)| names.contains(&e.name())).unzip();
        for results in &mut data.results {
            results.records.retain(|record| record.repeat == 1);
        }
        data.run
            .experiments
            .retain(|of| names.contains(&of.name.as_str()));
        data.run.updates.clear();
        data.run.repeats = 1;
        change(&mut data.run);
        output::write(&data.parts(), out).unwrap();
    }

    #[test]
    fn an_update_replaces_only_its_experiments_and_labels_them() {
        let temporary = tempfile::tempdir().unwrap();
        let (root, out) = (temporary.path(), temporary.path().join("out"));
        let (names, folder) = (["table-2", "durability"], root.join(FOLDER));
        let at = |commit: &'static str, date: &'static str| {
            move |run: &mut RunInfo| (run.machine.commit, run.date) = (commit.into(), date.into())
        };
        fs::write(root.join(README), MARKS.concat()).unwrap();
        later_run(&names, &out, at("aaaa", "2026-01-01"));
        publish(&out, root).unwrap();
        for (commit, date) in [("bbbb", "2026-02-02"), ("cccc", "2026-03-03")] {
            later_run(&names[1..], &out, at(commit, date));
            update(&out, root, &names[1..]).unwrap();
        }
        let summary = read(&folder.join(output::SUMMARY)).unwrap();
        for label in [
            "(table-2.csv), of commit aaaa (2026-01-01)",
            "(durability.csv), of commit cccc (2026-03-03)",
        ] {
            assert!(summary.contains(label), "{summary}");
        }
        for file in [root.join(README), folder.join(output::REPORT)] {
            let text = read(&file).unwrap();
            let named = ["aaaa", "bbbb", "cccc"].map(|commit| text.contains(commit));
            assert_eq!(named, [true, false, true], "{}", file.display());
        }

        later_run(&names, &out, |run| run.machine.cores += 1);
        let error = update(&out, root, &names).unwrap_err().to_string();
        assert!(error.contains("and this run has"), "{error}");
        render(root).unwrap();
        assert_eq!(read(&folder.join(output::SUMMARY)).unwrap(), summary);

        later_run(&names[1..], &out, |run| {
            at("dddd", "2026-04-04")(run);
            run.machine.processor = "Other".into();
        });
        update(&out, root, &names[1..]).unwrap();
        let summary = read(&folder.join(output::SUMMARY)).unwrap();
        let label = "(durability.csv), of commit dddd (2026-04-04, on Other)";
        assert!(summary.contains(label), "{summary}");
        assert!(read(&root.join(README)).unwrap().contains(" or Other)."));
    }

    #[test]
    fn a_whole_run_keeps_the_figures_that_it_lacks() {
        let temporary = tempfile::tempdir().unwrap();
        let (root, out) = (temporary.path(), temporary.path().join("out"));
        fs::write(root.join(README), MARKS.concat()).unwrap();
        let runs = [("jobs", "aaaa"), ("pgbench", "bbbb"), ("table-2", "cccc")];
        for (name, commit) in runs {
            later_run(&["table-2", name], &out, |run| {
                run.machine.commit = commit.into()
            });
            publish(&out, root).unwrap();
        }
        later_run(&["table-2"], &out, |run| run.machine.cores += 1);
        assert!(publish(&out, root).is_err());
        render(root).unwrap();
        let summary = read(&root.join(FOLDER).join(output::SUMMARY)).unwrap();
        for (name, commit) in runs {
            assert!(
                summary.contains(&format!("({name}.csv), of commit {commit}")),
                "{summary}"
            );
        }
    }

    #[test]
    fn the_points_of_the_default_report_give_every_check_and_every_peer() {
        let mut data = Data::read(&repository().join(FOLDER)).unwrap();
        let plain = plan::select(crate::scale::Scale::Default, false, &[]).unwrap();
        for (experiment, results) in plain.iter().zip(&mut data.results) {
            let all: Vec<String> = results.records.iter().map(|r| r.series.clone()).collect();
            results
                .records
                .retain(|r| experiment.points.iter().any(|p| r.is_of(&p.series, p.x)));
            let left = results.series();
            assert!(
                all.iter()
                    .all(|series| series.starts_with("DBOS") || left.contains(&series.as_str()))
            );
        }
        for shown in &data.parts().figures()[..plain.len()] {
            let (name, view) = (shown.figure.name, &shown.view);
            assert_eq!(
                crate::verify::missing(shown.experiment, shown.results, 1).0,
                0,
                "{name}"
            );
            assert!(
                view.summary.is_some() && view.checks.iter().all(|check| check.measured.is_some()),
                "{name}"
            );
            assert!(
                view.comparisons.iter().all(|row| row.paired.is_some()),
                "{name}"
            );
            assert!(!crate::plot::svg(&view.panels).contains("NaN"), "{name}");
        }
    }

    #[test]
    fn the_table_replaces_what_is_between_the_marks() {
        let text = format!("a\n{}old\n{}b\n", MARKS[0], MARKS[1]);
        let once = between_marks(&text, "new\n").unwrap();
        assert_eq!(once, format!("a\n{}new\n{}b\n", MARKS[0], MARKS[1]));
        assert_eq!(between_marks(&once, "new\n").unwrap(), once);
        assert!(between_marks("no marks", "new").is_err());
        assert!(between_marks(&[MARKS[1], MARKS[0]].concat(), "new").is_err());
    }
}
