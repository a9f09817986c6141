//! Finds the program `dbos-history`, and tells it where the database is.
//!
//! The URLs travel in the environment, because other users can read a process's arguments.

use std::path::PathBuf;
use std::process::Command;

use dbos_operation::{Failure, Result, Servers, program};

use crate::Target;

pub const PROGRAM: &str = "dbos-history";
const TARGET_VARIABLE: &str = "DBOS_HISTORY_TARGET";
const CLUSTER_DIR_VARIABLE: &str = "DBOS_HISTORY_CLUSTER_DIR";

/// `dbos-history` with the address and the credentials of `target`, and without arguments.
///
/// # Errors
/// The program is not installed, or the target is invalid.
pub fn command(target: &Target) -> Result<Command> {
    let urls = target.urls()?;
    let mut command = without_target()?;
    command.env(TARGET_VARIABLE, urls.join(","));
    if let Some(spec) = target.cluster()? {
        command.env(CLUSTER_DIR_VARIABLE, &spec.data);
    }
    Ok(command)
}

/// As [`command`], for what needs no database.
pub fn without_target() -> Result<Command> {
    let mut command = Command::new(locate()?);
    command.env_remove(TARGET_VARIABLE);
    command.env_remove(CLUSTER_DIR_VARIABLE);
    Ok(command)
}

fn locate() -> Result<PathBuf> {
    let own = [program::path()?.to_path_buf(), std::env::current_exe()?];
    let beside = own.into_iter().map(|path| path.with_file_name(PROGRAM));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let in_path = std::env::split_paths(&path).map(|directory| directory.join(PROGRAM));
    let mut candidates = beside.chain(in_path);
    let found = candidates.find(|file| file.is_absolute() && file.is_file());
    found.ok_or_else(|| {
        Failure::new(format!(
            "the history service is not installed: {PROGRAM} is neither beside this program nor in PATH"
        ))
        .hint("in the source directory, run `make history` or `make install`")
    })
}
