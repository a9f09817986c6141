//! `dbos history`: finds the cluster, and hands over to the program `dbos-history`.
//!
//! The URLs travel in the environment, because other users can read a process's arguments.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use clap::Args;

use crate::args::TargetArgs;
use crate::cluster::ClusterSpec;
use crate::exit::{Failure, Result};
use crate::{db, program};

const PROGRAM: &str = "dbos-history";
const TARGET_VARIABLE: &str = "DBOS_HISTORY_TARGET";
const CLUSTER_DIR_VARIABLE: &str = "DBOS_HISTORY_CLUSTER_DIR";

#[derive(Args)]
pub struct HistoryArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// A command and its arguments; `dbos history --help` lists them
    #[arg(
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "COMMAND"
    )]
    words: Vec<OsString>,
}

/// Replaces this process, so it returns only with an error.
pub fn run(args: HistoryArgs) -> Result<()> {
    let mut target = args.target;
    let words = take_target(args.words, &mut target)?;
    let is_default = target.name.is_none() && target.target.is_none();
    // Help needs no cluster. The other commands report that there is none.
    let mut history = match is_default && ClusterSpec::load("default")?.is_none() {
        true => without_target()?,
        false => command(&target)?,
    };
    let error = history.args(words).exec();
    Err(Failure::new(format!("cannot run {PROGRAM}: {error}")))
}

/// `dbos-history` with the address and the credentials of `target`, and without arguments.
///
/// # Errors
/// The program is not installed, or the target is invalid.
pub fn command(target: &TargetArgs) -> Result<Command> {
    let mut command = without_target()?;
    command.env(TARGET_VARIABLE, db::urls(target)?.join(","));
    if target.target.is_none() {
        let spec = ClusterSpec::existing(target.name.as_deref().unwrap_or("default"))?;
        command.env(CLUSTER_DIR_VARIABLE, &spec.data);
    }
    Ok(command)
}

fn without_target() -> Result<Command> {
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

/// Moves `--name` and `--target` from `words` into `target`. Returns the other words.
fn take_target(words: Vec<OsString>, target: &mut TargetArgs) -> Result<Vec<OsString>> {
    let (mut words, mut others) = (words.into_iter(), Vec::new());
    while let Some(word) = words.next() {
        let text = word.to_string_lossy().into_owned();
        let (flag, value) = match text.split_once('=') {
            Some((flag, value)) => (flag, Some(value.to_owned())),
            None => (text.as_str(), None),
        };
        let field = match flag {
            "--name" => &mut target.name,
            "--target" => &mut target.target,
            _ => {
                others.push(word);
                if text == "--" {
                    others.extend(words.by_ref());
                }
                continue;
            }
        };
        let value = value.or_else(|| words.next()?.into_string().ok());
        let value = value.ok_or_else(|| Failure::usage(format!("{flag} needs a value")))?;
        if field.replace(value).is_some() {
            return Err(Failure::usage(format!("{flag} is given twice")));
        }
    }
    Ok(others)
}
