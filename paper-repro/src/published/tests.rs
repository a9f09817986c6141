//! The committed report agrees with its data, keeps its limits, and changes only as asked.

use super::*;

const README_WORDS_MAX: usize = 160;
const SUMMARY_WORDS_MAX: usize = 3000;
const MINUTES_MAX: f64 = 90.0;
const STALE: &str = "differs from the committed data: run `paper-repro --render`";

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

#[test]
fn the_readme_and_the_pages_agree_with_the_committed_data() {
    let folder = repository().join(FOLDER);
    let data = Data::read(&folder).unwrap();
    let parts = data.parts();
    let readme = read(&repository().join(README)).unwrap();
    let rendered = between_marks(&readme, &report::headlines(&parts)).unwrap();
    assert!(rendered == readme, "the README's block {STALE}");
    for page in report::pages(&parts) {
        let committed = read(&folder.join(page.file)).unwrap();
        assert!(page.text == committed, "{} {STALE}", page.file);
    }
    let committed = read(&folder.join(output::REPORT)).unwrap();
    assert!(report::html(&parts) == committed, "report.html {STALE}");
    assert!(report::headlines(&parts).split_whitespace().count() <= README_WORDS_MAX);
}

#[test]
fn the_first_page_has_at_most_3000_words() {
    let summary = read(&repository().join(FOLDER).join(report::SUMMARY)).unwrap();
    let words = summary.split_whitespace().count();
    assert!(words <= SUMMARY_WORDS_MAX, "{words}");
}

#[test]
fn one_group_measures_all_that_is_published_within_90_minutes() {
    let folder = repository().join(FOLDER);
    let run = read_run(&folder).unwrap();
    assert!(run.minutes() <= MINUTES_MAX, "{}", run.minutes());
    // The paper's figures have exact plans. The others count with their recorded time, if any.
    let group = plan::select(run.scale, false, &[figures::PUBLISHED.into()]).unwrap();
    let seconds = |experiment: &Experiment| {
        let planned = plan::planned(std::slice::from_ref(experiment), run.scale, run.repeats);
        match (experiment.figure.part, run.usage(experiment.name())) {
            (figures::Part::Paper(_), _) | (_, None) => planned.as_secs_f64(),
            (_, Some(usage)) => usage.seconds,
        }
    };
    let next_minutes = group.iter().map(seconds).sum::<f64>() / 60.0;
    assert!(next_minutes <= MINUTES_MAX, "{next_minutes}");
    for entry in fs::read_dir(folder).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        if let Some(name) = file.strip_suffix(".csv").or(file.strip_suffix(".svg")) {
            assert!(run.usage(name).is_some(), "{file}");
        }
    }
}

#[test]
fn publishing_leaves_out_the_other_figures_of_a_run() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let out = root.join("out");
    fs::write(root.join(README), MARKS.concat()).unwrap();
    later_run(&["table-2"], &out, |run| {
        run.failed_attempts.push("idle: a fault".into());
        run.experiments.push(run_info::Usage {
            name: "idle".into(),
            seconds: 1.0,
            cpu: Vec::new(),
        });
    });
    fs::write(out.join(output::TABLES).join("idle.csv"), "").unwrap();
    publish(&out, root).unwrap();
    let folder = root.join(FOLDER);
    assert!(folder.join("table-2.csv").exists() && !folder.join("idle.csv").exists());
    assert!(!read(&folder.join(run_info::FILE)).unwrap().contains("idle"));
}

#[test]
fn publishing_replaces_the_data_and_renders_it() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let out = temporary.path().join("out");
    let mut data = Data::read(&repository().join(FOLDER)).unwrap();
    // One experiment keeps the test short.
    data.run.retain(&[data.experiments[0].name()]);
    data.run.updates.clear();
    data.experiments.truncate(1);
    data.results.truncate(1);
    let due = plan::select(data.run.scale, false, &[]).unwrap();
    data.missing = due.iter().map(|e| e.name().to_string()).collect();
    data.missing.retain(|name| data.run.usage(name).is_none());
    output::write(&data.parts(), &out).unwrap();
    let folder = root.join(FOLDER);
    let name = data.experiments[0].name();
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("old.csv"), "").unwrap();
    fs::write(root.join(README), "no marks").unwrap();
    assert!(publish(&out, root).is_err() && folder.join("old.csv").exists());

    fs::write(root.join(README), MARKS.concat()).unwrap();
    publish(&out, root).unwrap();
    assert!(!folder.join("old.csv").exists());
    let summary = |folder: &Path| read(&folder.join(report::SUMMARY)).unwrap();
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
    let root = temporary.path();
    let out = temporary.path().join("out");
    let names = ["table-2", "durability"];
    let folder = root.join(FOLDER);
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
    let details = read(&folder.join(report::DETAILS)).unwrap();
    for label in [
        "(table-2.csv), of commit aaaa (2026-01-01)",
        "(durability.csv), of commit cccc (2026-03-03)",
    ] {
        assert!(details.contains(label), "{details}");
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
    assert_eq!(read(&folder.join(report::DETAILS)).unwrap(), details);

    later_run(&names[1..], &out, |run| {
        at("dddd", "2026-04-04")(run);
        run.machine.processor = "Other".into();
    });
    update(&out, root, &names[1..]).unwrap();
    let details = read(&folder.join(report::DETAILS)).unwrap();
    let label = "(durability.csv), of commit dddd (2026-04-04, on Other)";
    assert!(details.contains(label), "{details}");
    assert!(read(&root.join(README)).unwrap().contains(", on Other)."));

    later_run(&names[..1], &out, |run| {
        at("eeee", "2026-05-05")(run);
        run.machine.processor = "Other".into();
    });
    update(&out, root, &names[..1]).unwrap();
    let readme = read(&root.join(README)).unwrap();
    assert!(
        readme.contains("commit dddd or eeee (on Other)"),
        "{readme}"
    );
}

#[test]
fn a_whole_run_keeps_the_figures_that_it_lacks() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let out = temporary.path().join("out");
    fs::write(root.join(README), MARKS.concat()).unwrap();
    let runs = [("jobs", "aaaa"), ("workflows", "bbbb"), ("table-2", "cccc")];
    for (name, commit) in runs {
        later_run(&["table-2", name], &out, |run| {
            run.machine.commit = commit.into()
        });
        publish(&out, root).unwrap();
    }
    later_run(&["table-2"], &out, |run| run.machine.cores += 1);
    assert!(publish(&out, root).is_err());
    render(root).unwrap();
    let details = read(&root.join(FOLDER).join(report::DETAILS)).unwrap();
    for (name, commit) in runs {
        assert!(
            details.contains(&format!("({name}.csv), of commit {commit}")),
            "{details}"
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
        let name = shown.figure.name;
        let view = &shown.view;
        assert_eq!(
            crate::verify::missing(shown.experiment, shown.results, 1).0,
            0,
            "{name}"
        );
        assert!(
            view.summary.is_some() && view.checks.iter().all(|check| check.measured.is_some()),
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
