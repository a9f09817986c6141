//! `dbos history`: finds the cluster, and hands over to the program `dbos-history`.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;

use clap::Args;
use cli_console::TargetArgs;
use dbos_cluster::history::{PROGRAM, command, without_target};
use dbos_cluster::{ClusterSpec, Target};
use dbos_operation::{Failure, Result};
use dbos_text::removed_variable;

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
    let mut target = if args.target.is_explicit {
        (*args.target).clone()
    } else {
        Target::default()
    };
    let words = take_target(args.words, &mut target)?;
    let target = Target::choose(target.name, target.url)?;
    let is_default = target.local_name() == Some("default");
    // Help needs no cluster. The other commands report why they have none.
    let is_missing = is_default && ClusterSpec::load("default")?.is_none();
    let mut history = if is_missing || removed_variable::stops_commands() {
        without_target()?
    } else {
        command(&target)?
    };
    let error = history.args(words).exec();
    Err(Failure::new(format!("cannot run {PROGRAM}: {error}")))
}

/// Moves `--name` and `--target` from `words` into `target`. Returns the other words.
fn take_target(words: Vec<OsString>, target: &mut Target) -> Result<Vec<OsString>> {
    let (mut words, mut others) = (words.into_iter(), Vec::new());
    while let Some(word) = words.next() {
        let text = word.to_string_lossy().into_owned();
        let (flag, value) = match text.split_once('=') {
            Some((flag, value)) => (flag, Some(value.to_owned())),
            None => (text.as_str(), None),
        };
        let field = match flag {
            "--name" => &mut target.name,
            "--target" => &mut target.url,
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
