//! What a task expects of its machine, and lacks in the sandbox.
//!
//! A task fails if it lacks a directory that its submitter has named. If it has only inherited the
//! directory, it runs in a read-only one. A result that it writes there would be lost, so the write
//! fails. In the same way, the system's Python does not run in place of a missing environment's.

use std::fs::{self, Permissions};
use std::io::{self, Error, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::Access;

use super::{FILES, NO_DIRECTORY, Sandbox};
use crate::runner::protocol::Start;

/// Beside the directory `bin`, each marks an environment of Python or conda.
const ENVIRONMENT_MARKS: [&str; 2] = ["pyvenv.cfg", "conda-meta"];
/// Takes the place of a missing environment in `PATH`. Each of its [`PYTHON_PROGRAMS`] fails.
const NO_PYTHON: &str = "/run/dbos-task/no-python";
const PYTHON_PROGRAMS: [&str; 4] = ["pip", "pip3", "python", "python3"];
const NO_PYTHON_SCRIPT: &str = "#!/bin/sh
echo \"dbos: ${0##*/} belongs to an environment outside the sandbox;\" \\
    \"grant that with --allow-read, or name the system's program, as in /usr/bin/python3\" >&2
exit 127
";

/// Inside a sandbox: true if the file `path` would end with the task.
pub fn is_scratch(path: &Path) -> bool {
    path.ancestors().take(2).find_map(device) == device("/tmp".as_ref())
}

fn device(path: &Path) -> Option<u64> {
    Some(path.metadata().ok()?.dev())
}

/// The directories in the task's `PATH` that belong to a virtual environment. With another root
/// directory, the job has asked for the programs there. Call this outside.
pub fn environments(start: &Start, sandbox: &Sandbox) -> Vec<PathBuf> {
    let path = start.variables.get("PATH");
    let path = path.filter(|_| sandbox.grants.rootfs.is_none());
    let is_environment = |bin: &PathBuf| {
        let has_mark = |mark: &&str| bin.with_file_name(mark).exists();
        bin.is_absolute() && bin.ends_with("bin") && ENVIRONMENT_MARKS.iter().any(has_mark)
    };
    let directories = path.into_iter().flat_map(std::env::split_paths);
    directories.filter(is_environment).collect()
}

/// Creates [`NO_PYTHON`]. Call this inside, while the root is writable.
pub fn create_failing_python() -> io::Result<()> {
    fs::create_dir(NO_PYTHON)?;
    for name in PYTHON_PROGRAMS {
        let path = Path::new(NO_PYTHON).join(name);
        fs::write(&path, NO_PYTHON_SCRIPT)?;
        fs::set_permissions(&path, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Puts [`NO_PYTHON`] in place of each of the [`environments`] whose programs are missing inside.
/// Returns a warning for each.
pub fn replace_environments(start: &mut Start, environments: &[PathBuf]) -> Vec<String> {
    let is_missing = |bin: &&PathBuf| !bin.read_dir().is_ok_and(|mut all| all.next().is_some());
    let mut warnings = Vec::new();
    for bin in environments.iter().filter(is_missing) {
        if let Some(path) = start.variables.get_mut("PATH") {
            let entries = path.split(':').map(|entry| {
                if Path::new(entry) == bin {
                    NO_PYTHON
                } else {
                    entry
                }
            });
            *path = Vec::from_iter(entries).join(":");
        }
        warnings.push(format!(
            "the sandbox lacks the environment {} in PATH, so its Python cannot run; \
             --allow-read grants it",
            bin.parent().unwrap_or(bin).display()
        ));
    }
    warnings
}

/// How the task gets its directory, should it lack that. Call this outside.
pub fn directory_hint(start: &Start, sandbox: &Sandbox) -> String {
    let cwd = start.cwd.clone().unwrap_or_default();
    if !sandbox.is_in_branch {
        "--allow-write grants it".to_owned()
    } else if sandbox.has_same_path(&cwd) {
        "the job's branch does not have it".to_owned()
    } else {
        format!(
            "the job's branch is on your mount of the cluster's files, and in {FILES}; \
             --allow-write grants a directory outside the branch"
        )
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
