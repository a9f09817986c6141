//! Isolation levels, as the Hermitage scenarios show them: one scenario a file, played at each level on a node with four
//! partitions (so that rows 1 and 2 are in different ones) and on PostgreSQL, 15 or later, without which the test fails.
//!
//! A file begins with a comment that says what is shown, and why PostgreSQL differs if it does; then comes the script,
//! `T1: statement`, then what each level answered. A statement that does not answer soon `waits`; its answer is shown where
//! it comes. What has an answer in the file gets more time for it. `UPDATE_GOLDEN=1 cargo test --release --test isolation` writes
//! the answers anew: read the difference. `SCRIPT=a,b` plays only the files whose names start so.

mod bank;
mod implicit;
mod play;
mod queue;
mod systems;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use play::{Level, Script};
use testkit::{LocalPostgres, NodeThread};
use tokio::runtime::Handle;

/// Scripts that are played at the same time. A script spends most of its time waiting for locks.
const SCRIPTS_AT_ONCE: usize = 6;

/// The levels at which PostgreSQL plays a script. The node always plays all of them.
#[derive(Clone, Copy)]
enum Oracle {
    AllLevels,
    /// The scripts take turns. At the other levels, the answers in the file stand for PostgreSQL.
    OneLevel,
}

impl Oracle {
    fn plays(self, script_number: usize, level: Level) -> bool {
        match self {
            Self::AllLevels => true,
            Self::OneLevel => script_number % Level::ALL.len() == level as usize,
        }
    }
}

/// A scenario's golden text: comments and script, then a section for each level.
fn golden(script: &Script, told: &[(Level, String, String)]) -> String {
    let mut text = script.head.clone();
    for (level, kernel, postgres) in told {
        writeln!(text, "\n== {}", level.name()).unwrap();
        text.push_str(kernel);
        match postgres == kernel {
            true => text.push_str("-- PostgreSQL: the same\n"),
            false => write!(text, "-- PostgreSQL:\n{postgres}").unwrap(),
        }
    }
    text
}

fn scripts() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/isolation/scripts");
    let files = std::fs::read_dir(folder).unwrap();
    let mut paths: Vec<PathBuf> = files.map(|f| f.unwrap().path()).collect();
    paths.sort();
    paths
}

/// The script at every level, as a golden file has it.
async fn play_all(
    script: &Script,
    name: &str,
    node: &NodeThread,
    postgres: &LocalPostgres,
    on_postgres: impl Fn(Level) -> bool,
) -> String {
    let url = postgres.url();
    let mut told = Vec::new();
    for level in Level::ALL {
        let table = format!("{name}_{}", level.short());
        let (golden, expected) = script.golden(level);
        let here = play::play(script, golden, level, &table, || node.connect());
        let there = async {
            if !on_postgres(level) {
                return expected.to_owned();
            }
            play::play(script, expected, level, &table, || {
                testkit::sql::connect(&url)
            })
            .await
        };
        let (here, there) = tokio::join!(here, there);
        told.push((level, here, there));
    }
    golden(script, &told)
}

/// Plays one file. Returns a description of the difference, or an empty string.
async fn check(
    path: &Path,
    node: &NodeThread,
    postgres: &LocalPostgres,
    on_postgres: impl Fn(Level) -> bool,
) -> String {
    let text = std::fs::read_to_string(path).unwrap();
    let script = Script::parse(&text);
    let name = path.file_stem().unwrap().to_str().unwrap();
    let played = play_all(&script, name, node, postgres, on_postgres).await;
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(path, &played).unwrap();
    } else if played != text {
        let at = played.lines().zip(text.lines()).find(|(a, b)| a != b);
        return format!("{}: {at:?}\n{played}\n", path.display());
    }
    String::new()
}

/// Takes files until none remains, and plays one after another on one pair of servers.
async fn check_remaining(remaining: &Mutex<Vec<(usize, PathBuf)>>, oracle: Oracle) -> String {
    let postgres = systems::postgres();
    let node = systems::node().await;
    let next = || remaining.lock().unwrap().pop();
    let mut differing = String::new();
    while let Some((number, path)) = next() {
        let on_postgres = |level| oracle.plays(number, level);
        differing += &check(&path, &node, &postgres, on_postgres).await;
    }
    differing
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_level_promises_what_it_says() {
    let is_set = |name| std::env::var_os(name).is_some();
    if is_set("UPDATE_GOLDEN") || is_set("SCRIPT") {
        check_all(Oracle::AllLevels).await;
    } else {
        check_all(Oracle::OneLevel).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long tier"]
async fn long_every_level_promises_what_it_says() {
    check_all(Oracle::AllLevels).await;
}

async fn check_all(oracle: Oracle) {
    let mut paths = scripts();
    assert!(paths.len() > 10);
    if let Ok(starts) = std::env::var("SCRIPT") {
        let name = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().to_owned();
        paths.retain(|path| starts.split(',').any(|start| name(path).starts_with(start)));
    }
    let players = SCRIPTS_AT_ONCE.min(paths.len());
    let remaining = Arc::new(Mutex::new(paths.into_iter().enumerate().collect()));
    let players = (0..players).map(|_| {
        let remaining = Arc::clone(&remaining);
        tokio::task::spawn_blocking(move || {
            Handle::current().block_on(check_remaining(&remaining, oracle))
        })
    });
    let differing = futures::future::try_join_all(players).await;
    let differing = differing.unwrap().concat();
    assert!(differing.is_empty(), "\n{differing}");
}
