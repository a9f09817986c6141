//! What a task expects of its machine, and lacks in the sandbox.
//!
//! A task fails if it lacks a directory that its submitter has named. If it has only inherited the
//! directory, it runs in a read-only one. A result that it writes there would be lost, so the write
//! fails.

use std::io::{self, Error, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::Access;

use super::file_mounts::FileMounts;
use super::{FILES, NO_DIRECTORY, Sandbox};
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

/// How the task gets its directory, should it lack that. Call this outside.
pub fn directory_hint(start: &Start, sandbox: &Sandbox) -> String {
    let among_files = || {
        let cwd = start.cwd.as_deref().filter(|cwd| !cwd.starts_with(FILES))?;
        FileMounts::list().ok()?.inside(cwd)
    };
    match sandbox.files.as_ref().and_then(|_| among_files()) {
        Some(inside) => format!("it is among your files, so pass --cwd {}", inside.display()),
        None if sandbox.is_in_branch => format!(
            "--cwd {FILES} works in the job's branch, and --allow-write grants it outside that"
        ),
        None => "--allow-write grants it".to_owned(),
    }
}

/// Chooses the task's directory. Returns a warning if that is not the submitter's.
pub fn choose_directory(
    start: &mut Start,
    sandbox: &Sandbox,
    hint: &str,
) -> io::Result<Option<String>> {
    let (substitute, effect) = if sandbox.works_in_scratch {
        (
            "/tmp",
            "files that the task writes in its directory are not kept",
        )
    } else {
        (NO_DIRECTORY, "the task runs in a read-only one")
    };
    let Some(cwd) = start.cwd.clone() else {
        start.cwd = Some(substitute.into());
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
        let message = format!(
            "{problem}: it must exist and be granted, or be in {FILES}; {hint}; \
             `dbos job sandbox` lists what the rules allow"
        );
        return Err(Error::new(ErrorKind::NotFound, message));
    }
    let is_writable = rustix::fs::access(&cwd, Access::WRITE_OK).is_ok();
    if !exists || is_writable && !sandbox.works_in_scratch {
        start.cwd = Some(substitute.into());
    }
    Ok(Some(format!("{problem}, so {effect}; {hint}")))
}

/// A stream whose file is in the private `/tmp`, or in the substitute for the task's directory, goes to
/// the job's log instead, unless the task needs its directory. Returns a warning for each.
pub fn keep_output(start: &mut Start, sandbox: &Sandbox) -> io::Result<Vec<String>> {
    let cwd = start.cwd.clone().unwrap_or_default();
    let mut warnings = Vec::new();
    let is_lost =
        |path: PathBuf| is_scratch(&path) || path.parent() == Some(Path::new(NO_DIRECTORY));
    for stream in [&mut start.stdout, &mut start.stderr] {
        let Some(file) = stream.take_if(|file| is_lost(cwd.join(file))) else {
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
