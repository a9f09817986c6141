//! Runs the examples of the manual as a reader would paste them.
//!
//! All `sh` blocks of an example run in one `bash -e`. A `text` block lists lines that the `sh`
//! block before it must print, in that order. In such a line, `...` stands for any text.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::{Home, binary};

/// Printed after each block, to tell the blocks' outputs apart.
const END_OF_BLOCK: &str = "=== end of block ===";
/// Bounds an example's wait loop if its condition never holds.
const TIME_LIMIT: &str = "300s";

/// The root of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The text of a page. Its path starts at the root of the repository.
pub fn page(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// A home in which `dbos up` has started one node. Its worker finds `dbos` in its PATH.
pub fn cluster() -> Home {
    let home = Home::new();
    let mut up = home.command(&["up", "--nodes", "1", "--partitions", "2"]);
    let ended = up.env("PATH", search_path()).output().unwrap();
    assert!(ended.status.success(), "{ended:?}");
    home
}

/// The inherited PATH, after the folder of the `dbos` under test.
fn search_path() -> OsString {
    let mut programs = binary().unwrap_or_else(|error| panic!("{error}"));
    programs.pop();
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::iter::once(programs).chain(std::env::split_paths(&inherited));
    std::env::join_paths(folders).unwrap()
}

/// Shell blocks of a page, with the output that the page shows.
pub struct Example {
    path: String,
    steps: Vec<Step>,
}

struct Step {
    script: String,
    shown: Vec<String>,
}

impl Example {
    /// All blocks of a page.
    pub fn whole(path: &str) -> Self {
        Self::parse(path, &page(path))
    }

    /// The blocks of a page's first section, which must have the heading "Example".
    pub fn opening(path: &str) -> Self {
        let page = page(path);
        let first = page.split("\n## ").nth(1);
        let example = first.and_then(|section| section.strip_prefix("Example\n"));
        let example = example.unwrap_or_else(|| panic!("{path} must start with an example"));
        Self::parse(path, example)
    }

    /// The blocks of the section with this heading.
    pub fn section(path: &str, heading: &str) -> Self {
        let page = page(path);
        let found = page.split("\n## ").find_map(|s| s.strip_prefix(heading));
        let found = found.unwrap_or_else(|| panic!("{path} lacks the section {heading}"));
        Self::parse(path, found)
    }

    fn parse(path: &str, markdown: &str) -> Self {
        let mut steps: Vec<Step> = Vec::new();
        for block in markdown.split("\n```").skip(1).step_by(2) {
            match block.split_once('\n') {
                Some(("sh", script)) => steps.push(Step {
                    script: script.to_owned(),
                    shown: Vec::new(),
                }),
                Some(("text", shown)) => {
                    let step = steps.last_mut().expect("output follows a shell block");
                    let lines = shown.lines().filter(|line| !line.is_empty());
                    step.shown.extend(lines.map(str::to_owned));
                }
                _ => panic!("{path} has a block that is neither sh nor text: {block}"),
            }
        }
        let path = path.to_owned();
        let example = Self { path, steps };
        assert!(example.outputs() > 0, "{} shows no output", example.path);
        example
    }

    /// Runs `script` first, for what the page asks the reader to set up.
    #[must_use]
    pub fn after(mut self, script: String) -> Self {
        self.steps.insert(
            0,
            Step {
                script,
                shown: Vec::new(),
            },
        );
        self
    }

    /// The number of shell blocks whose output is shown.
    pub fn outputs(&self) -> usize {
        let shown = self.steps.iter().filter(|step| !step.shown.is_empty());
        shown.count()
    }

    /// Runs the blocks in `directory`. Each must succeed and print what the page shows.
    pub fn run(&self, home: &Home, directory: &Path) {
        let transcript = self.transcript(home, directory);
        let outputs: Vec<&str> = transcript.split(END_OF_BLOCK).collect();
        assert_eq!(outputs.len(), self.steps.len() + 1, "{transcript}");
        for (step, output) in self.steps.iter().zip(outputs) {
            let mut printed = output.lines();
            for shown in &step.shown {
                assert!(
                    printed.any(|line| is_shown_as(line, shown)),
                    "{}:\n{}\n\ndid not print {shown:?}, but:\n{output}",
                    self.path,
                    step.script
                );
            }
        }
    }

    fn transcript(&self, home: &Home, directory: &Path) -> String {
        let marked = |step: &Step| format!("{}\necho '{END_OF_BLOCK}'\n", step.script);
        let script: String = self.steps.iter().map(marked).collect();
        // A file, not a pipe: processes that a failed script leaves behind could keep a pipe open.
        let transcript = tempfile::NamedTempFile::new().unwrap();
        let output = File::create(transcript.path()).unwrap();
        let status = Command::new("timeout")
            .args([TIME_LIMIT, "bash", "-e", "-o", "pipefail", "-c", &script])
            .current_dir(directory)
            .envs(home.environment())
            .env("PATH", search_path())
            .stdin(Stdio::null())
            .stderr(output.try_clone().unwrap())
            .stdout(output)
            .status()
            .unwrap();
        let printed = fs::read_to_string(transcript.path()).unwrap();
        assert!(status.success(), "{}: {status}:\n{printed}", self.path);
        printed
    }
}

fn is_shown_as(line: &str, shown: &str) -> bool {
    let Some((start, later)) = shown.split_once("...") else {
        return line == shown;
    };
    line.strip_prefix(start).is_some_and(|rest| {
        let mut tails = (0..=rest.len()).filter_map(|offset| rest.get(offset..));
        tails.any(|tail| is_shown_as(tail, later))
    })
}

#[cfg(test)]
mod tests {
    use super::is_shown_as;

    #[test]
    fn only_an_ellipsis_matches_other_text() {
        assert!(is_shown_as("job 12 ┆ succeeded", "job ... succeeded"));
        assert!(is_shown_as("ab", "...a...b..."));
        assert!(!is_shown_as("job 12 failed", "job ... succeeded"));
        assert!(!is_shown_as("job 12 succeeded twice", "job ... succeeded"));
        assert!(!is_shown_as("17", "7"));
    }
}
