//! What a task expects of its machine, and lacks in the sandbox.
//!
//! A task fails if it lacks a directory that its submitter has named. If it has only inherited the
//! directory, it runs in `/tmp` with a warning.

use std::io::{self, Error, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::{FILES, Sandbox};
use crate::runner::environment::Variables;
use crate::runner::protocol::Start;

/// Beside the directory `bin`, each marks an environment of Python or conda.
const ENVIRONMENT_MARKS: [&str; 2] = ["pyvenv.cfg", "conda-meta"];

/// Inside a sandbox: true if the file `path` would end with the task.
pub fn is_scratch(path: &Path) -> bool {
    path.ancestors().take(2).find_map(device) == device("/tmp".as_ref())
}

fn device(path: &Path) -> Option<u64> {
    Some(path.metadata().ok()?.dev())
}

/// The directories in the task's `PATH` that belong to a virtual environment. Call this outside.
pub fn environments(start: &Start, stored: Option<&Variables>) -> Vec<PathBuf> {
    let path = start.variables.get("PATH").or_else(|| stored?.get("PATH"));
    let is_environment = |bin: &PathBuf| {
        let has_mark = |mark: &&str| bin.with_file_name(mark).exists();
        bin.is_absolute() && bin.ends_with("bin") && ENVIRONMENT_MARKS.iter().any(has_mark)
    };
    let directories = path.into_iter().flat_map(std::env::split_paths);
    directories.filter(is_environment).collect()
}

/// A warning for each of the [`environments`] whose programs are missing inside.
pub fn of_environments(environments: &[PathBuf]) -> impl Iterator<Item = String> {
    let is_missing = |bin: &&PathBuf| !bin.read_dir().is_ok_and(|mut all| all.next().is_some());
    environments.iter().filter(is_missing).map(|bin| {
        format!(
            "the sandbox lacks the environment {} in PATH, so the system's programs run instead; \
             --allow-read grants it",
            bin.parent().unwrap_or(bin).display()
        )
    })
}

/// Chooses the task's directory. Returns a warning if that is not the submitter's.
pub fn choose_directory(start: &mut Start, sandbox: &Sandbox) -> io::Result<Option<String>> {
    let Some(cwd) = start.cwd.clone() else {
        start.cwd = Some("/tmp".into());
        return Ok(None);
    };
    let exists = cwd.is_dir();
    // The directories above a granted path exist only to hold it.
    let is_placeholder = cwd != Path::new("/") && device(&cwd) == device("/".as_ref());
    if exists && !is_placeholder && !is_scratch(&cwd) {
        return Ok(None);
    }
    let problem = format!("the sandbox lacks the directory {}", cwd.display());
    if sandbox.needs_directory {
        let hint = format!("it must exist and be granted, or be in {FILES}");
        let rule = "--allow-write grants it, and `dbos job sandbox` lists what the rules allow";
        let message = format!("{problem}: {hint}; {rule}");
        return Err(Error::new(ErrorKind::NotFound, message));
    }
    if !exists {
        start.cwd = Some("/tmp".into());
    }
    Ok(Some(format!(
        "{problem}, so files that the task writes in its directory are not kept; --allow-write grants it"
    )))
}

/// A stream whose file would end with the private `/tmp` goes to the job's log instead, unless the
/// task needs its directory. Returns a warning for each.
pub fn keep_output(start: &mut Start, sandbox: &Sandbox) -> io::Result<Vec<String>> {
    let cwd = start.cwd.clone().unwrap_or_default();
    let mut warnings = Vec::new();
    for stream in [&mut start.stdout, &mut start.stderr] {
        let Some(file) = stream.take_if(|file| is_scratch(&cwd.join(file))) else {
            continue;
        };
        let problem = format!("{} needs --allow-write", file.display());
        if sandbox.needs_directory {
            return Err(Error::other(format!("cannot write the output: {problem}")));
        }
        warnings.push(format!("{problem}, so the job's log has its text"));
    }
    Ok(warnings)
}
