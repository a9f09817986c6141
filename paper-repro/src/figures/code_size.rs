//! Lines of SQL of each service, and of each change of the scheduling policy.

use super::{FURTHER, Figure, Plan, chart, runs};
use crate::plan::Point;
use crate::scale::Scale;

type Files = [(&'static str, &'static str)];

pub const FIGURE: Figure = Figure {
    name: "code-size",
    title: "Lines of code",
    claim: "A new policy is a new SQL clause: one ORDER BY for least-loaded, and a couple of lines \
            for locality.",
    papers: "Examples in the text. No count of a whole service is published.",
    differ: "Procedures are PL/pgSQL, not Java.",
    unit: "lines",
    plan,
    view: |data| chart::cases(data, &[]),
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

fn file(files: &Files, name: &str) -> &'static str {
    let found = files.iter().find(|(path, _)| path.ends_with(name));
    found.map_or("", |(_, text)| text)
}

fn plan(_: Scale) -> Plan {
    let service = |files: &Files| {
        let lines = files.iter().map(|(_, text)| lines_of_code(text, "--"));
        ("SQL of a service", lines.sum::<usize>())
    };
    let fifo = (file(&scheduler::FILES, "fifo.sql"), "sched_fifo");
    let policy = |name: &str, procedure: &str| {
        let lines = lines_changed(fifo, (file(&scheduler::FILES, name), procedure));
        ("lines changed from FIFO", lines)
    };
    let counts = [
        ("scheduler", service(&scheduler::FILES)),
        ("messages", service(&ipc::FILES)),
        ("file system", service(&dbfs::FILES)),
        (
            "least-loaded",
            policy("least_loaded.sql", "sched_least_loaded"),
        ),
        ("locality", policy("locality.sql", "sched_locality")),
    ];
    let points = (0..)
        .map(f64::from)
        .zip(counts)
        .map(|(x, (label, (series, lines)))| {
            let counted = move || runs::outcome(lines as u64, [(x, lines as f64)], "");
            Point::new(series, x, Box::new(move |_| Ok(counted()))).labelled(label)
        });
    let ours = "The installed SQL files, without empty lines and comments. A policy's size is the \
                number of lines in its procedure that FIFO's does not have.";
    Plan::new(ours, points.collect(), 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_counted_file_is_found() {
        for name in ["fifo.sql", "least_loaded.sql", "locality.sql"] {
            assert!(file(&scheduler::FILES, name).contains("CREATE"), "{name}");
        }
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
