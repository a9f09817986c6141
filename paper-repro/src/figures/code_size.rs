//! Lines of code of each service beside the paper's part of it, and of each scheduling policy.

use std::path::Path;

use anyhow::Context;

use super::data::{Data, bars};
use super::{FURTHER, Figure, Plan, Table, View, number, runs};
use crate::plan::Point;
use crate::record::Metric;
use crate::scale::Scale;
use crate::systems::Systems;

const PAPER: &str = "SQL of the paper's part";
const SQL: &str = "All SQL";
const RUST: &str = "All Rust";
const CHANGED: &str = "lines changed from FIFO";
/// Each policy with its file and its procedure. Their x follow those of the services.
const POLICIES: [(&str, &str, &str); 2] = [
    ("least-loaded", "least_loaded.sql", "sched_least_loaded"),
    ("locality", "locality.sql", "sched_locality"),
];

struct Service {
    name: &'static str,
    /// The service's crate, and then those of its other programs and its commands.
    folders: &'static [&'static str],
    /// The SQL files of the crate that do what the paper describes.
    of_paper: &'static [&'static str],
}

/// A service's index is its x.
static SERVICES: [Service; 3] = [
    Service {
        name: "scheduler",
        folders: &["scheduler", "services/ops/worker", "services/cli/jobs"],
        of_paper: &[
            "0001_tables",
            "fifo",
            "least_loaded",
            "locality",
            "workers",
            "tasks",
        ],
    },
    Service {
        name: "messages",
        folders: &["ipc", "services/cli/messages"],
        of_paper: &["0001_tables", "0005_packed_batches", "send", "receive"],
    },
    Service {
        name: "file system",
        folders: &["dbfs", "services/cli/files"],
        of_paper: &["0001_tables", "names", "localized", "parallel"],
    },
];

pub const FIGURE: Figure = Figure {
    name: "code-size",
    title: "Lines of code",
    claim: "A new policy is a new SQL clause: one ORDER BY for least-loaded, and a couple of lines \
            for locality.",
    papers: "The text gives examples, but no count of a whole service.",
    differ: "Procedures are PL/pgSQL, where the paper's are Java. The database itself is not \
             counted.",
    unit: "lines",
    plan,
    view,
    ..FURTHER
};

/// Lines that are neither empty nor only a comment.
pub fn lines_of_code(text: &str, comment: &str) -> usize {
    let code = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with(comment);
    text.lines().filter(code).count()
}

/// Lines of `new` that are not in `old`: the length of `new` less that of the longest common
/// subsequence. Names of the procedure itself do not count as a change.
fn lines_changed(old: (&str, &str), new: (&str, &str)) -> usize {
    fn code<'a>((text, name): (&'a str, &str)) -> Vec<String> {
        let code = |line: &&'a str| !line.trim().is_empty() && !line.trim_start().starts_with("--");
        text.lines()
            .filter(code)
            .map(|line| line.replace(name, "it"))
            .collect()
    }
    let (old, new) = (code(old), code(new));
    let mut common = vec![vec![0; new.len() + 1]; old.len() + 1];
    for (i, a) in old.iter().enumerate() {
        for (j, b) in new.iter().enumerate() {
            common[i + 1][j + 1] = if a == b {
                common[i][j] + 1
            } else {
                common[i][j + 1].max(common[i + 1][j])
            };
        }
    }
    new.len() - common[old.len()][new.len()]
}

/// The lines of code in the file `path`, or in all files below it, that have this extension. Tests
/// do not count.
fn count(path: &Path, extension: &str) -> anyhow::Result<usize> {
    let context = || format!("cannot read {}", path.display());
    if path.ends_with("tests") || path.ends_with("tests.rs") {
        return Ok(0);
    }
    if path.is_dir() {
        let entries = std::fs::read_dir(path).with_context(context)?;
        return entries.map(|entry| count(&entry?.path(), extension)).sum();
    }
    if path.extension().is_none_or(|found| found != extension) {
        return Ok(0);
    }
    let text = std::fs::read_to_string(path).with_context(context)?;
    let product = text.split("#[cfg(test)]\nmod tests {").next();
    let comment = if extension == "sql" { "--" } else { "//" };
    Ok(lines_of_code(product.unwrap_or_default(), comment))
}

impl Service {
    fn lines(&self, repository: &Path, series: &str) -> anyhow::Result<usize> {
        if series == PAPER {
            let folder = repository.join(self.folders[0]).join("sql");
            let lines = |name| count(&folder.join(format!("{name}.sql")), "sql");
            return self.of_paper.iter().map(lines).sum();
        }
        let extension = if series == SQL { "sql" } else { "rs" };
        let lines = |folder| count(&repository.join(folder), extension);
        self.folders.iter().map(lines).sum()
    }
}

fn scheduler_file(name: &str) -> &'static str {
    let found = scheduler::FILES
        .iter()
        .find(|(path, _)| path.ends_with(name));
    found.map_or("", |(_, text)| text)
}

fn point(series: &str, x: f64, lines: impl Fn(&Path) -> anyhow::Result<usize> + 'static) -> Point {
    let action = move |systems: &mut Systems| {
        let lines = lines(&systems.programs().repository)?;
        Ok(runs::outcome(lines as u64, [(x, lines as f64)], ""))
    };
    Point::new(series, x, Box::new(action)).once()
}

fn plan(_: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, service) in (0..).map(f64::from).zip(&SERVICES) {
        for series in [PAPER, SQL, RUST] {
            let lines = move |repository: &Path| service.lines(repository, series);
            points.push(point(series, x, lines).labelled(service.name));
        }
    }
    for (x, (policy, file, procedure)) in (SERVICES.len()..).zip(POLICIES) {
        let fifo = (scheduler_file("fifo.sql"), "sched_fifo");
        let lines = move |_: &Path| Ok(lines_changed(fifo, (scheduler_file(file), procedure)));
        points.push(point(CHANGED, x as f64, lines).labelled(policy));
    }
    let ours = "The paper's part of a service is the SQL that places tasks, passes messages or \
                stores files as the paper describes. The whole service adds what users need: jobs \
                and workers, queues, a POSIX mount, access rules and commands. Empty lines, \
                comments and tests do not count.";
    Plan::new(ours, points, 0)
}

fn view(data: &Data<'_>) -> View {
    let lines = |series, x: usize| Some(number(data.value((series, x as f64))?.median));
    let row = |(x, service): (usize, &Service)| {
        Some(vec![
            service.name.into(),
            lines(PAPER, x)?,
            lines(SQL, x)?,
            lines(RUST, x)?,
        ])
    };
    let summary = || {
        Some(format!(
            "The paper claims that a new scheduling policy is a small change. Least-loaded changes \
             {} of the lines of FIFO's procedure. Placing tasks near their data takes {} lines.",
            lines(CHANGED, SERVICES.len())?,
            lines(CHANGED, SERVICES.len() + 1)?
        ))
    };
    let series = [PAPER, SQL, RUST].map(|name| data.scaled(name, Metric::Value, |_| 1.0));
    let names = SERVICES.each_ref().map(|service| service.name);
    View {
        summary: summary(),
        panels: vec![bars(&names, "lines", series.into())],
        table: Some(Table {
            head: vec!["Service", PAPER, SQL, RUST],
            rows: SERVICES.iter().enumerate().filter_map(row).collect(),
        }),
        ..View::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_counted_file_is_found() {
        for name in ["fifo.sql", "least_loaded.sql", "locality.sql"] {
            assert!(scheduler_file(name).contains("CREATE"), "{name}");
        }
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        for service in &SERVICES {
            assert!(
                service
                    .folders
                    .iter()
                    .all(|folder| repository.join(folder).is_dir())
            );
            let lines = |series| service.lines(repository, series).unwrap();
            assert!(0 < lines(PAPER) && lines(PAPER) < lines(SQL) && 0 < lines(RUST));
        }
    }

    #[test]
    fn tests_and_other_languages_are_not_counted() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("tests")).unwrap();
        for file in ["a.rs", "b.sql", "tests.rs", "tests/c.rs"] {
            let text = "// a\nfn a() {}\n#[cfg(test)]\nmod tests {\n}\n";
            std::fs::write(folder.path().join(file), text).unwrap();
        }
        assert_eq!(count(folder.path(), "rs").unwrap(), 1);
    }

    #[test]
    fn comments_and_names_are_not_counted() {
        assert_eq!(lines_of_code("-- a\n\nSELECT 1\n  -- b\nFROM t\n", "--"), 2);
        let old = "CREATE f\n  ORDER BY a\nEND\n";
        assert_eq!(
            lines_changed((old, "f"), ("CREATE g\n  ORDER BY a\nEND\n", "g")),
            0
        );
        let new = "-- why\nCREATE g\n  ORDER BY b\n  LIMIT 1\nEND\n";
        assert_eq!(lines_changed((old, "f"), (new, "g")), 2);
    }
}
