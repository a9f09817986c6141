//! Slurm's commands, which are further names of this program (docs/guides/slurm.md).
//!
//! Scripts and tools read their output and exit codes, so those are Slurm's. Each command has a module.
//! `cluster` reads partitions and nodes, `records` reads jobs, and `fields` and `format` show them.

mod cluster;
mod fields;
mod format;
mod ids;
mod layout;
mod nodes;
mod records;
mod sacct;
mod sbatch;
mod scancel;
mod scontrol;
mod sinfo;
mod squeue;
mod srun;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::Subcommand;
use cli_console::exit::{self, BROKEN_PIPE, tell};
use cli_console::{TargetArgs, block_on};
use dbos_cluster::{DATA_HOME_VARIABLE, URL_VARIABLE, data_home, refuse_removed_variable};
use dbos_operation::{Failure, Result, program};
use dbos_text::removed_variable;
use scheduler::jobs::slurm::{COMMANDS, folder};
use scheduler::jobs::spec::sbatch::{MALFORMED, SBATCH, SRUN};

/// The release of Slurm whose output these commands have.
const VERSION: &str = "22.05.8";

#[derive(Subcommand)]
pub enum SlurmCommand {
    /// Print shell lines that put the commands on PATH: eval "$(dbos slurm env)"
    Env {
        #[command(flatten)]
        target: TargetArgs,
        /// Print the folder and the variables as JSON
        #[arg(long)]
        json: bool,
    },
    /// Run the steps of a job on one worker, which uses this internally
    #[command(hide = true)]
    Serve,
    /// Serve PMIx to the ranks of a step or a gang, which use this internally
    #[command(hide = true)]
    Pmix,
}

pub fn run(command: SlurmCommand) -> Result<()> {
    match command {
        SlurmCommand::Env { target, json } => print_environment(&target, json),
        SlurmCommand::Serve => {
            dbos_operation::inherited::restore_open_files();
            block_on(async { std::process::exit(scheduler::steps::serve().await?.into()) })
        }
        SlurmCommand::Pmix => Ok(scheduler::steps::serve_pmix(std::io::stdout())?),
    }
}

fn print_environment(target: &TargetArgs, json: bool) -> Result<()> {
    let folder = folder(program::path()?, true)?.display().to_string();
    let value = target
        .url
        .as_deref()
        .or(target.local_name())
        .unwrap_or_default();
    let mut variables = BTreeMap::from([(URL_VARIABLE, value.to_owned())]);
    if target.url.is_none() && variable("XDG_DATA_HOME").is_some() {
        variables.insert(DATA_HOME_VARIABLE, data_home()?.display().to_string());
    }
    if json {
        if removed_variable::is_set() {
            variables.insert(removed_variable::NAME, String::new());
        }
        println!(
            "{}",
            serde_json::json!({"folder": folder, "variables": variables})
        );
        return Ok(());
    }
    let quoted = |text| shlex::try_quote(text).map_err(Failure::new);
    println!("export PATH={}:\"$PATH\"", quoted(&folder)?);
    for (name, value) in &variables {
        println!("export {name}={}", quoted(value)?);
    }
    if removed_variable::is_set() {
        println!("unset {}", removed_variable::NAME);
    }
    Ok(())
}

/// None unless the program was started under the name of one of Slurm's commands.
pub fn run_if_named(arguments: &[OsString]) -> Option<ExitCode> {
    let (program, arguments) = arguments.split_first()?;
    let name = COMMANDS
        .into_iter()
        .find(|name| Path::new(program).ends_with(name))?;
    let mut code = 0;
    let ended = exit::end_where_output_ends(|| {
        block_on(async { dispatch(name, arguments).await.map(|own| code = own) })
    });
    if let Err(failure) = ended {
        if failure.code != BROKEN_PIPE {
            tell(format!("{name}: error: {}", failure.message));
            failure.details.iter().for_each(tell);
            failure
                .hint
                .iter()
                .for_each(|hint| tell(format!("{name}: hint: {hint}")));
        }
        code = if failure.code < 128 { 1 } else { failure.code };
    }
    Some(code.into())
}

async fn dispatch(name: &str, arguments: &[OsString]) -> Result<u8> {
    let (syntax, code) = match name {
        "sacct" => (sacct::SYNTAX, 1),
        "sacctmgr" | "sshare" => (sacct::MANAGER_SYNTAX, 1),
        "sbatch" => (SBATCH, MALFORMED),
        "scancel" => (scancel::SYNTAX, 1),
        "scontrol" => (scontrol::SYNTAX, 1),
        "sinfo" => (sinfo::SYNTAX, 1),
        "squeue" => (squeue::SYNTAX, 1),
        _ => (SRUN, MALFORMED),
    };
    let words: Option<Vec<String>> = arguments
        .iter()
        .map(|own| own.to_str().map(Into::into))
        .collect();
    let options = words
        .ok_or_else(|| "an argument is not UTF-8".to_owned())
        .and_then(|words| syntax.read(&words));
    let options = options.map_err(|problem| {
        Failure::with_code(code, problem).hint(format!("try \"{name} --help\""))
    })?;
    if options.has("version") {
        println!("slurm {VERSION}");
        return Ok(0);
    } else if options.has("help") || options.has("usage") {
        println!(
            "Usage: {name} [OPTIONS...]\nThis is {name} of DBOS; see reference/slurm.md in its manual. It knows these options:"
        );
        std::collections::BTreeSet::from_iter(syntax.names())
            .iter()
            .for_each(|option| println!("  --{option}"));
        return Ok(0);
    }
    refuse_removed_variable()?;
    match name {
        "sacct" => sacct::run(&options).await?,
        "sacctmgr" | "sshare" => sacct::manage(&options)?,
        "sbatch" => return sbatch::run(options).await,
        "scancel" => scancel::run(&options).await?,
        "scontrol" => scontrol::run(&options).await?,
        "sinfo" => sinfo::run(&options).await?,
        "squeue" => squeue::run(&options).await?,
        _ => return srun::run(options).await,
    }
    Ok(0)
}

/// An empty variable counts as absent.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
