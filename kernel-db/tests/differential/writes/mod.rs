//! Writes end as on PostgreSQL where features meet.
//!
//! A seed selects a cluster, and expands `grammar.txt` to a script: a table's shape, constraints,
//! triggers, policies and capture, and then transactions of all kinds that write in all ways. The
//! script runs on a node and on PostgreSQL. Each response must be the same, and the script reads
//! the tables after each transaction. `sessions.txt` does the same for volatile functions, WITH
//! queries and stored constants under changing settings.
//!
//! | Variable | Effect |
//! |---|---|
//! | `SEED` | runs this seed alone, or the seeds `FIRST..END` |
//! | `NODE_PROGRAM` | runs the nodes with this `dbos` binary, such as that of an earlier release |

pub mod grammar;
pub mod session;

use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::path::Path;

use grammar::Grammar;
use session::{Responses, Session};
use testkit::{Configs, NodeProcesses, Program};

use crate::server::{HOME, create_home};

const SHORT_SEEDS: Range<u64> = 0..40;
const LONG_SEEDS: Range<u64> = 1000..5000;
/// Failed seeds whose scripts are printed.
const SHOWN_MAX: usize = 3;
const PROGRESS_SEEDS: u64 = 200;

/// With these limits, a few hundred rows are a large transaction.
const SETTINGS: &str = "durability = 'memory'\nlocks_max = 1000\nwrite_set_bytes_max = 65536";

/// The prefixes of the SQLSTATEs that a script may provoke. Any other is a mistake in the grammar.
const EXPECTED_ERRORS: [&str; 5] = ["21000", "23", "25P02", "27000", "42501"];

#[test]
fn writes_end_as_on_postgresql_where_features_meet() {
    check("grammar.txt", SHORT_SEEDS);
}

#[test]
#[ignore = "long tier"]
fn long_writes_end_as_on_postgresql_where_features_meet() {
    check("grammar.txt", LONG_SEEDS);
}

#[test]
fn volatile_calls_and_stored_constants_end_as_on_postgresql() {
    check("sessions.txt", 0..12);
}

#[test]
#[ignore = "long tier"]
fn long_volatile_calls_and_stored_constants_end_as_on_postgresql() {
    check("sessions.txt", 1000..2000);
}

/// The numbers of nodes and of partitions.
fn layout(seed: u64) -> (u64, u32) {
    match seed % 4 {
        0 => (1, 1),
        1 if seed >= LONG_SEEDS.start => (3, 4),
        _ => (1, 4),
    }
}

pub fn start((nodes, partitions): (u64, u32)) -> NodeProcesses {
    let configs = Configs::new(nodes, partitions, 1).with(SETTINGS);
    let mut cluster = NodeProcesses::new(configs, Program::Test("server::node_process"));
    if let Ok(program) = std::env::var("NODE_PROGRAM") {
        let command = r#"exec "$0" node --config "$KERNEL_DB_NODE_CONFIG""#;
        cluster.run_by(["sh", "-c", command, &program].map(str::to_owned).into());
    }
    cluster.spawn_all();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().expect("a runtime");
    runtime.block_on(async {
        cluster.ready(&cluster.connect(1).await).await;
        create_home(&cluster).await;
    });
    cluster
}

/// One database for each layout that differs in a cluster of so many partitions.
pub fn databases(partitions: u32) -> &'static [&'static str] {
    if partitions == 1 {
        &["dbos"]
    } else {
        &["dbos", HOME]
    }
}

pub fn chosen_seeds() -> Option<Range<u64>> {
    let text = std::env::var("SEED").ok()?;
    let number = |text: &str| text.parse::<u64>().expect("SEED is N or FIRST..END");
    Some(match text.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(&text)..number(&text) + 1,
    })
}

/// Prints a line now and then, before `seed` runs.
pub fn report_progress(seeds: &Range<u64>, seed: u64, failures: usize) {
    let done = seed - seeds.start;
    if done > 0 && done.is_multiple_of(PROGRESS_SEEDS) {
        let all = seeds.end - seeds.start;
        let line = format!("{done} of {all} seeds, {failures} failed\n");
        // The test harness captures `eprintln!`, but not this.
        std::io::stderr().write_all(line.as_bytes()).unwrap();
    }
}

fn check(grammar: &str, seeds: Range<u64>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/differential/writes");
    let path = path.join(grammar);
    let grammar = Grammar::parse(&std::fs::read_to_string(path).expect("the grammar"));
    let postgres = testkit::postgres(&[("timezone", "UTC")]);
    let (mut clusters, mut tally) = (BTreeMap::new(), Tally::default());
    let mut failed = Vec::new();
    let seeds = chosen_seeds().unwrap_or(seeds);
    for seed in seeds.clone() {
        report_progress(&seeds, seed, failed.len());
        let layout = layout(seed);
        let cluster = clusters.entry(layout).or_insert_with(|| start(layout));
        let compare = |database: &&'static str| {
            let node = Session::of_node(cluster.configs().sql(1).port(), database);
            let oracle = Session::of_postgres(postgres.port());
            let compared = tally.compare(&grammar.script(seed), node, oracle);
            Some((*database, compared.err()?))
        };
        let Some((database, failure)) = databases(layout.1).iter().find_map(compare) else {
            continue;
        };
        eprintln!("SEED={seed} in {database}, on (nodes, partitions) = {layout:?}:");
        if failed.len() < SHOWN_MAX {
            eprintln!("{}\n-- The last step differs:", failure.script);
        }
        eprintln!("{}\n", failure.difference);
        failed.push(seed);
    }
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    let Tally { steps, refused } = tally;
    assert!(refused < steps / 2, "{refused} of {steps} steps failed");
}

struct Failure {
    /// The script up to the step that differs.
    script: String,
    difference: String,
}

#[derive(Default)]
struct Tally {
    steps: usize,
    /// Steps with an error on both sides.
    refused: usize,
}

impl Tally {
    fn compare(
        &mut self,
        script: &str,
        mut node: Session,
        mut oracle: Session,
    ) -> Result<(), Failure> {
        let steps = session::steps(script);
        for (number, step) in steps.iter().enumerate() {
            let (here, there) = (node.run(step), oracle.run(step));
            let is_expected = |state: &str| EXPECTED_ERRORS.iter().any(|e| state.starts_with(e));
            if here.lines != there.lines || !there.errors.iter().all(|e| is_expected(&e.0)) {
                let (step, here, there) = (
                    step.join("\n"),
                    summary(&here, &there),
                    summary(&there, &here),
                );
                return Err(Failure {
                    script: steps[..=number].concat().join("\n"),
                    difference: format!("{step}\n  node:       {here}\n  PostgreSQL: {there}"),
                });
            }
            self.steps += 1;
            self.refused += usize::from(!there.errors.is_empty());
        }
        Ok(())
    }
}

/// The responses from the first one that differs from `other`, and the error messages.
pub fn summary(own: &Responses, other: &Responses) -> String {
    let pairs = own.lines.iter().zip(&other.lines);
    let same = pairs.take_while(|(a, b)| a == b).count();
    let shown = &own.lines[same..own.lines.len().min(same + 5)];
    format!("after {same} equal lines {shown:?} {:?}", own.errors)
}
