//! The command line: arguments and printing over the libraries in `services`.
//!
//! This crate lists the commands (`args`) and dispatches them. Each crate in its folder is one
//! group of commands, over the shared crate `console`. A group's functions are neither generic nor
//! `async`, so an edit of a command compiles only its group again.
//!
//! None of these crates depends on a node or on the SQL engine. `services/dbos` passes in what they
//! need of those as a [`Kernel`].
//!
//! There are two programs, because loading one that holds a node takes longer than a short command
//! does. `dbos` ([`client_main`]) has only the short commands, and the linker drops the rest. For any
//! other command it replaces itself with `dbos-server` ([`server_main`]), which has them all.

mod args;
mod hand_over;
mod help;

use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use cli_console::exit::{self, BROKEN_PIPE};
use cli_console::output::Terminal;
use cli_files::FsCommand;
use dbos_backup::Catalogues;
use dbos_operation::{Result, inherited, program};
use kernel_api::NodeConfig;

pub use args::Cli;
use args::Command;

/// What the commands need of the node and the SQL engine.
pub struct Kernel {
    /// `dbos node`, with the path of the configuration.
    pub run_node: fn(&Path) -> Result<()>,
    /// `dbos node --check`.
    pub check_node: fn(&Path) -> Result<()>,
    pub catalogues: &'static dyn Catalogues,
    pub replicas: &'static dyn dbos_cluster::recover::Replicas,
}

/// The main function of `dbos`.
pub fn client_main() -> ExitCode {
    prepare();
    run_arguments(|command| match command {
        // A mount runs for long, and gains from the server's allocator.
        Command::Fs {
            command: FsCommand::Mount(_),
            ..
        } => hand_over::to_server(),
        command => run_short(command),
    })
}

/// The main function of `dbos-server`.
pub fn server_main(kernel: &Kernel) -> ExitCode {
    prepare();
    if let Err(failure) = hand_over::accept() {
        failure.report();
        return ExitCode::from(failure.code);
    }
    if dbos_boot::is_process_one() {
        dbos_boot::run();
    }
    run_arguments(|command| run(command, kernel))
}

fn prepare() {
    dbos_operation::observe(&Terminal);
    inherited::raise_open_files();
}

/// Runs the command in this process's arguments.
fn run_arguments(run: impl FnOnce(Command) -> Result<()>) -> ExitCode {
    // An upgrade may replace the file later. Those who need the path report an error.
    let _ = program::path();
    let args: Vec<_> = std::env::args_os().collect();
    if let Some(code) = cli_jobs::slurm::run_if_named(&args) {
        return code;
    }
    let args = cli_files::translate_fstab(&args).unwrap_or(Ok(args));
    let ended = match args.map(Cli::try_parse_from) {
        Ok(Ok(cli)) => exit::end_where_output_ends(|| {
            if !runs_with_removed_variable(&cli.command) {
                dbos_cluster::refuse_removed_variable()?;
            }
            run(cli.command)
        }),
        Ok(Err(error)) if error.use_stderr() => return help::usage_error(&error),
        // --help and --version.
        Ok(Err(text)) => exit::end_where_output_ends(|| exit::written(text.print())),
        Err(failure) => Err(failure),
    };
    let Err(failure) = ended else {
        return ExitCode::SUCCESS;
    };
    if failure.code != BROKEN_PIPE {
        failure.report();
    }
    ExitCode::from(failure.code)
}

fn run(command: Command, kernel: &Kernel) -> Result<()> {
    match command {
        Command::Up { args, no_dashboard } => cli_cluster::up(&args, !no_dashboard),
        Command::Down(args) => cli_cluster::down(&args),
        Command::Status(args) => cli_cluster::status(args),
        Command::Debug { command } => cli_cluster::debug(command),
        Command::Install(args) => cli_cluster::install(args),
        Command::Dashboard(args) => cli_cluster::dashboard(args),
        Command::Cluster { command } => cli_cluster::cluster(command, kernel.replicas),
        Command::Backup { command } => cli_cluster::backup(command, kernel.catalogues),
        Command::Snapshot(args) => cli_cluster::snapshot(args),
        Command::History(args) => cli_cluster::history(args),
        Command::Node { config, check } if check => (kernel.check_node)(&config),
        Command::Node { config, .. } => (kernel.run_node)(&config),
        Command::Config { .. } => {
            print!("{}", NodeConfig::default_toml());
            Ok(())
        }
        Command::Branch(args) => cli_cluster::branch(args),
        Command::Top(args) => cli_shell::top(args),
        Command::Workflow(args) => cli_jobs::workflow(args),
        Command::Worker(args) => cli_jobs::worker(args),
        Command::Runner => serve_runner(),
        Command::Provenance(args) => cli_provenance::provenance(args),
        Command::Replay(args) => cli_provenance::replay(args),
        Command::Governance(args) => cli_provenance::governance(args),
        Command::Forget(args) => cli_provenance::forget(args),
        Command::Bench(args) => cli_demo::bench(args),
        Command::Demo { json, keep } => cli_demo::demo(json, keep),
        Command::Completions { shell } => help::completions(shell),
        Command::Man { directory } => help::man_pages(&directory),
        Command::Sql { .. }
        | Command::Run(_)
        | Command::Job { .. }
        | Command::Service { .. }
        | Command::Cron { .. }
        | Command::Slurm { .. }
        | Command::Quota(_)
        | Command::Task { .. }
        | Command::Fs { .. }
        | Command::Queue { .. }
        | Command::Topic { .. }
        | Command::Msg { .. } => run_short(command),
    }
}

/// Runs the commands that both programs have.
fn run_short(command: Command) -> Result<()> {
    match command {
        Command::Sql { mut args, branch } => {
            branch.enter(&mut args.target)?;
            cli_shell::sql(args)
        }
        Command::Run(args) => cli_jobs::run(*args),
        Command::Job { command, pool } => cli_jobs::job(command, &pool),
        Command::Service { command, pool } => cli_jobs::service(command, &pool),
        Command::Cron { command, pool } => cli_jobs::cron(command, &pool),
        Command::Slurm { command } => cli_jobs::slurm::run(command),
        Command::Quota(args) => cli_jobs::quota(args),
        Command::Task { command, target } => cli_jobs::task(command, &target),
        Command::Fs {
            command,
            branch,
            mut target,
            user,
        } => {
            branch.enter(&mut target)?;
            cli_files::fs(command, &target, user.as_deref())
        }
        Command::Queue {
            command,
            branch,
            mut common,
        } => {
            branch.enter(&mut common.target)?;
            cli_messages::queue(*command, &common)
        }
        Command::Topic {
            command,
            branch,
            mut common,
        } => {
            branch.enter(&mut common.target)?;
            cli_messages::topic(*command, &common)
        }
        Command::Msg { command, target } => cli_messages::msg(command, &target),
        _ => hand_over::to_server(),
    }
}

fn runs_with_removed_variable(command: &Command) -> bool {
    match command {
        // These reach no cluster by the environment. Running nodes and workers start the first two.
        Command::Node { .. }
        | Command::Runner
        | Command::Config { .. }
        | Command::Completions { .. }
        | Command::Man { .. } => true,
        // A running worker starts this for a sandbox.
        Command::Fs {
            command: FsCommand::Mount(_),
            target,
            ..
        } => target.url.is_some() && target.is_explicit,
        // `dbos slurm env` replaces the variable.
        Command::Slurm { .. } => true,
        // `dbos-history` prints its help, or refuses.
        Command::History(_) => true,
        _ => false,
    }
}

fn serve_runner() -> Result<()> {
    inherited::restore_open_files();
    Ok(scheduler::runner::serve()?)
}
