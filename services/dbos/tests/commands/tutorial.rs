//! Runs the tutorial and the README's first example as a reader would paste them.
//!
//! All `sh` blocks of a page run in one `bash -e`, in an empty directory. A `text` block lists lines
//! that the `sh` block before it must print, in that order.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use testkit::Home;

const DBOS: &str = env!("CARGO_BIN_EXE_dbos");
const TUTORIAL: &str = include_str!("../../../../docs/start.md");
const SCHEDULER: &str = include_str!("../../../../docs/guides/jobs.md");
const README: &str = include_str!("../../../../README.md");

/// Printed after each block, to tell the blocks' outputs apart.
const END_OF_BLOCK: &str = "=== end of block ===";
/// Bounds the tutorial's wait loop if the cluster never recovers.
const TIME_LIMIT: &str = "600s";

/// A shell block, and the lines that the page shows as its output.
struct Step<'a> {
    script: &'a str,
    shown: Vec<&'a str>,
}

fn steps(markdown: &str) -> Vec<Step<'_>> {
    let mut steps: Vec<Step> = Vec::new();
    for block in markdown.split("\n```").skip(1).step_by(2) {
        match block.split_once('\n') {
            Some(("sh", script)) => steps.push(Step {
                script,
                shown: Vec::new(),
            }),
            Some(("text", shown)) => {
                let step = steps.last_mut().expect("output follows a shell block");
                step.shown.extend(shown.lines());
            }
            _ => panic!("a block that is neither sh nor text: {block}"),
        }
    }
    steps
}

/// Runs the steps in `directory`, and checks that each succeeds and prints what the page shows.
fn run(steps: &[Step], home: &Home, directory: &Path) {
    let blocks = steps
        .iter()
        .map(|step| format!("{}\necho '{END_OF_BLOCK}'\n", step.script));
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let own = Path::new(DBOS).parent().unwrap().to_path_buf();
    let path = std::iter::once(own).chain(std::env::split_paths(&inherited));
    // A file, not a pipe: processes that a failed script leaves behind could keep a pipe open.
    let transcript = tempfile::NamedTempFile::new().unwrap();
    let output = File::create(transcript.path()).unwrap();
    let status = Command::new("timeout")
        .args([TIME_LIMIT, "bash", "-e", "-o", "pipefail", "-c"])
        .arg(blocks.collect::<String>())
        .current_dir(directory)
        .envs(home.environment())
        .env("PATH", std::env::join_paths(path).unwrap())
        .stdin(Stdio::null())
        .stderr(output.try_clone().unwrap())
        .stdout(output)
        .status()
        .unwrap();
    let transcript = fs::read_to_string(transcript.path()).unwrap();
    assert!(status.success(), "{status} after:\n{transcript}");

    let outputs: Vec<&str> = transcript.split(END_OF_BLOCK).collect();
    assert_eq!(outputs.len(), steps.len() + 1, "{transcript}");
    for (step, output) in steps.iter().zip(outputs) {
        let mut printed = output.lines();
        for line in &step.shown {
            assert!(
                printed.any(|printed| printed == *line),
                "{}\n\ndid not print {line:?}, but:\n{output}",
                step.script
            );
        }
    }
}

/// Destroys the clusters in a data home on drop, so that a failed script leaves no process behind.
struct Cleanup(PathBuf);

impl Drop for Cleanup {
    fn drop(&mut self) {
        let _ = Command::new(DBOS)
            .args(["cluster", "destroy", "--all", "--yes"])
            .env("XDG_DATA_HOME", &self.0)
            .output();
    }
}

#[test]
fn the_tutorial_prints_what_it_shows_and_leaves_nothing_behind() {
    let steps = steps(TUTORIAL);
    let checked = steps.iter().filter(|step| !step.shown.is_empty());
    assert!(checked.count() >= 10, "the tutorial shows too few outputs");

    let home = Home::new();
    let directory = tempfile::tempdir().unwrap();
    // The tutorial sets XDG_DATA_HOME to this folder.
    let _cleanup = Cleanup(directory.path().join("dbos-tutorial"));
    run(&steps, &home, directory.path());

    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    assert_eq!(home.dbos(&["cluster", "list", "--json"]), "");
}

#[test]
fn the_first_example_of_the_readme_prints_what_it_shows() {
    let mut sections = README.split("\n## ");
    let section = sections.find(|section| section.starts_with("First example"));
    let steps = steps(section.expect("the README has a section \"First example\""));
    assert!(steps.iter().any(|step| !step.shown.is_empty()));

    let home = Home::new();
    let directory = tempfile::tempdir().unwrap();
    run(&steps, &home, directory.path());

    let status = home.dbos(&["cluster", "status"]);
    assert!(status.contains("stopped"), "{status}");
    assert!(!status.contains("pid "), "{status}");
}

#[test]
fn the_first_job_of_the_scheduler_page_prints_what_it_shows() {
    let mut sections = SCHEDULER.split("\n## ");
    let section = sections.find(|section| section.starts_with("A first job"));
    let steps = steps(section.expect("the page has a section \"A first job\""));
    assert!(steps.iter().any(|step| !step.shown.is_empty()));
    let directory = tempfile::tempdir().unwrap();
    run(&steps, &Home::new(), directory.path());
}
