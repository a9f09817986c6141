//! Stored functions end as on PostgreSQL.
//!
//! A seed expands `grammar.txt` to a script that defines one function, procedure or trigger, and
//! calls it in three transactions. The script runs once on PostgreSQL. It runs on a node with one
//! partition and on a node with four, each time compiled at once and statement by statement. The
//! test compares results, SQLSTATEs, the messages of `RAISE INFO`, the stored rows, the sequence,
//! and the rows that a second connection finds unlocked.
//!
//! `SEED` runs one seed alone, or the seeds `FIRST..END`.

use std::ops::Range;
use std::path::Path;

use crate::writes::grammar::Grammar;
use crate::writes::session::{Responses, Session};
use crate::writes::{chosen_seeds, report_progress, start, summary};

const SHORT_SEEDS: Range<u64> = 0..300;
const LONG_SEEDS: Range<u64> = 1000..21_000;
/// Failed seeds whose scripts are printed.
const SHOWN_MAX: usize = 3;

const PARTITIONS: [u32; 2] = [1, 4];
/// The grammar's mark at the start of each PL/pgSQL body.
const MODE_MARK: &str = "/*mode*/";
/// A node compiles a body with `EXECUTE` statement by statement.
const DYNAMIC: &str = "IF false THEN EXECUTE 'SELECT 1'; END IF;";
/// The prefix of a line that runs in the second connection.
const OTHER: &str = "\\other ";

/// The SQLSTATEs of a wrong grammar: a syntax error, and an unknown function or table.
const MISTAKES: [&str; 3] = ["42601", "42883", "42P01"];

/// The starts of two errors that the manual lists as PostgreSQL's alone: a record's type has changed
/// since a plan was made, and an earlier call has left its cursor open.
const ONLY_POSTGRESQL: [&str; 2] = ["type of parameter", "cursor \"bound\" already in use"];

#[test]
fn generated_routines_end_as_on_postgresql() {
    check(SHORT_SEEDS);
}

#[test]
#[ignore = "long tier"]
fn long_generated_routines_end_as_on_postgresql() {
    check(LONG_SEEDS);
}

/// Two connections to one server.
struct Connections {
    first: Session,
    other: Session,
}

impl Connections {
    fn open(connect: impl Fn() -> Session, setup: &str) -> Self {
        let mut connections = Self {
            first: connect(),
            other: connect(),
        };
        for responses in connections.run(setup) {
            assert_eq!(responses.errors, [], "the setup failed");
        }
        connections
    }

    /// Runs a whole script, which leaves no routine and no open transaction behind.
    fn run(&mut self, script: &str) -> Vec<Responses> {
        let run = |line: &str| match line.strip_prefix(OTHER) {
            Some(sql) => self.other.run(&[sql]),
            None => self.first.run(&[line]),
        };
        steps(script).map(run).collect()
    }
}

fn steps(script: &str) -> impl Iterator<Item = &str> {
    script.lines().filter(|line| !line.is_empty())
}

fn check(seeds: Range<u64>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/differential/routines");
    let text = std::fs::read_to_string(path.join("grammar.txt")).expect("the grammar");
    let grammar = Grammar::parse(&text);
    let setup = grammar.expand("setup", 0);
    let postgres = testkit::postgres(&[("timezone", "UTC")]);
    let mut oracle = Connections::open(|| Session::of_postgres(postgres.port()), &setup);
    let clusters = PARTITIONS.map(|partitions| start((1, partitions)));
    let mut nodes = Vec::new();
    for (cluster, partitions) in clusters.iter().zip(PARTITIONS) {
        let port = cluster.configs().sql(1).port();
        for database in crate::writes::databases(partitions) {
            let connections = Connections::open(|| Session::of_node(port, database), &setup);
            nodes.push((
                format!("{database}, on {partitions} partitions"),
                connections,
            ));
        }
    }
    let seeds = chosen_seeds().unwrap_or(seeds);
    let mut failed = Vec::new();
    let mut without_errors = 0;
    let mut skipped = 0;
    for seed in seeds.clone() {
        report_progress(&seeds, seed, failed.len());
        let script = grammar.script(seed);
        let expected = oracle.run(&script);
        let errors: Vec<_> = expected.iter().flat_map(|step| &step.errors).collect();
        let mistake = errors.iter().find(|error| MISTAKES.contains(&&*error.0));
        assert_eq!(mistake, None, "SEED={seed} is no valid script:\n{script}");
        let lines = expected.iter().flat_map(|step| &step.lines);
        let mut messages = lines.chain(errors.iter().map(|error| &error.1));
        if messages.any(|text| ONLY_POSTGRESQL.iter().any(|start| text.starts_with(start))) {
            skipped += 1;
            continue;
        }
        without_errors += u64::from(errors.is_empty());
        let Some(difference) = first_difference(&mut nodes, &script, &expected) else {
            continue;
        };
        if failed.len() < SHOWN_MAX {
            eprintln!("{script}");
        }
        eprintln!("SEED={seed} {difference}\n");
        failed.push(seed);
    }
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    let all = seeds.end - seeds.start;
    assert!(
        skipped <= all / 20,
        "{skipped} of {all} scripts were skipped"
    );
    assert!(
        without_errors >= all / 4,
        "only {without_errors} of {all} scripts ran without an error"
    );
}

fn first_difference(
    nodes: &mut [(String, Connections)],
    script: &str,
    expected: &[Responses],
) -> Option<String> {
    let mut forms = vec![("compiled at once", script.to_owned())];
    if script.contains(MODE_MARK) {
        forms.push(("statement by statement", script.replace(MODE_MARK, DYNAMIC)));
    }
    for (place, node) in nodes {
        for (mode, script) in &forms {
            let found = node.run(script);
            let mut all = steps(script).zip(found.iter().zip(expected));
            if let Some((step, (here, there))) = all.find(|(_, (a, b))| a.lines != b.lines) {
                return Some(format!(
                    "in {place}, {mode}:\n{step}\n  node:       {}\n  PostgreSQL: {}",
                    summary(here, there),
                    summary(there, here)
                ));
            }
        }
    }
    None
}
