//! What the report says about where it comes from: machine, versions, commit.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::process::Command;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Machine {
    pub processor: String,
    pub cores: usize,
    pub memory_gib: u64,
    pub kernel: String,
    pub file_system: String,
    /// With `+` if sources differ from it.
    pub commit: String,
    /// Of all files but the documentation, so that records of another program are not taken for this one's.
    #[serde(default)]
    pub sources: String,
}

impl Machine {
    /// `folder` is where the measured files are, `repository` where the sources are.
    pub fn look(folder: &Path, repository: &Path) -> Self {
        Self {
            processor: field("/proc/cpuinfo", "model name")
                .unwrap_or_else(|| std::env::consts::ARCH.into()),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory_gib: field("/proc/meminfo", "MemTotal")
                .and_then(|text| text.split_whitespace().next()?.parse::<u64>().ok())
                .map_or(0, |kib| kib >> 20),
            kernel: fs::read_to_string("/proc/sys/kernel/osrelease").map_or_else(
                |_| std::env::consts::OS.into(),
                |text| format!("Linux {}", text.trim()),
            ),
            file_system: file_system(folder).unwrap_or_else(|| "unknown".into()),
            commit: commit(repository).unwrap_or_else(|| "unknown".into()),
            sources: sources(repository).unwrap_or_default(),
        }
    }

    /// Whether results of both may stand side by side: commits of the same sources are alike.
    pub fn is_like(&self, other: &Self) -> bool {
        let commit = other.commit.clone();
        Self {
            commit,
            ..self.clone()
        } == *other
    }
}

/// The first value of `name: value` in a file.
fn field(file: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let line = text.lines().find(|line| line.starts_with(name))?;
    Some(line.split_once(':')?.1.trim().to_string())
}

/// Type of the mount that holds `folder`.
fn file_system(folder: &Path) -> Option<String> {
    let folder = folder.canonicalize().ok()?;
    let mounts = fs::read_to_string("/proc/mounts").ok()?;
    let mounts = mounts.lines().filter_map(|line| {
        let mut words = line.split(' ').skip(1);
        Some((words.next()?.to_string(), words.next()?.to_string()))
    });
    let holding = mounts.filter(|(at, _)| folder.starts_with(at));
    holding.max_by_key(|(at, _)| at.len()).map(|(_, kind)| kind)
}

/// All files but the documentation, which publishing a report changes.
const SOURCES: [&str; 4] = ["--", ".", ":!docs", ":!*.md"];

fn git(repository: &Path, args: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git.arg("-C").arg(repository).args(args).args(SOURCES);
    let output = output.output().ok()?;
    let text = || String::from_utf8_lossy(&output.stdout).trim().to_string();
    output.status.success().then(text)
}

fn commit(repository: &Path) -> Option<String> {
    let changed = git(
        repository,
        &["status", "--porcelain", "--untracked-files=no"],
    )?;
    let mark = if changed.is_empty() { "" } else { "+" };
    let commit = git(repository, &["log", "-1", "--format=%h", "--abbrev=12"])?;
    Some(commit + mark)
}

fn sources(repository: &Path) -> Option<String> {
    let mut hasher = DefaultHasher::new();
    git(repository, &["ls-files", "-s"])?.hash(&mut hasher);
    git(repository, &["diff", "HEAD"])?.hash(&mut hasher);
    Some(format!("{:016x}", hasher.finish()))
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn machine() -> Machine {
        Machine {
            processor: "one".into(),
            cores: 2,
            memory_gib: 8,
            kernel: "Linux".into(),
            file_system: "ext4".into(),
            commit: "0123+".into(),
            sources: String::new(),
        }
    }
}
