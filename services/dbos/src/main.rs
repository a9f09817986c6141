//! `dbos`: nodes, local clusters, SQL, and every service's commands in one binary.

mod args;
mod backup;
mod bench;
mod boot;
mod cluster;
mod dashboard;
mod db;
mod demo;
mod exit;
mod forget;
mod fs;
mod governance;
mod help;
mod history;
mod inherited;
mod install;
mod interrupts;
mod jobs;
mod machine;
mod mq;
mod msg;
mod node;
mod output;
mod program;
mod provenance;
mod replay;
mod service;
mod sql;
mod task;
mod times;
mod top;
mod worker;
mod workflow;

use std::future::Future;
use std::process::ExitCode;

use clap::Parser;
use dbos_text::escape;

use args::{Cli, Command};
use exit::{Failure, Result};

/// Transactions are made of small allocations that live for microseconds: this takes about a quarter off their time on the
/// core, against the C library's allocator, whose `malloc` it replaces for Rust and C++ alike. As a
/// `#[global_allocator]` it would ask for alignments that it has anyway, which costs more and wastes memory.
use mimalloc as _;

fn main() -> ExitCode {
    inherited::raise_open_files();
    if boot::is_process_one() {
        boot::run();
    }
    // An upgrade may replace the file later. Those who need the path report an error.
    let _ = program::path();
    let ended = match Cli::try_parse() {
        Ok(cli) => exit::end_where_output_ends(|| run(cli.command)),
        Err(error) if error.use_stderr() => return help::usage_error(&error),
        // --help and --version.
        Err(text) => exit::end_where_output_ends(|| exit::written(text.print())),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            failure.print();
            ExitCode::from(failure.code)
        }
    }
}

fn run(command: Command) -> Result<()> {
    match command {
        Command::Up { args, no_dashboard } => block_on(cluster::system::up(args, !no_dashboard)),
        Command::Down(args) => block_on(cluster::system::down(args)),
        Command::Install(args) => block_on(install::run(args)),
        Command::Dashboard(args) => block_on(dashboard::run(args)),
        Command::Node { config, check } if check => node::check(&config),
        Command::Node { config, .. } => node::run(&config),
        Command::Config { .. } => {
            print!("{}", kernel_db::node::NodeConfig::default_toml());
            Ok(())
        }
        Command::Completions { shell } => help::completions(shell),
        Command::Man { directory } => help::man_pages(&directory),
        Command::Cluster { command } => block_on(cluster::run(command)),
        Command::Governance(args) => block_on(governance::run(args)),
        Command::Forget(args) => block_on(forget::run(args)),
        Command::Backup { command } => block_on(backup::run(command)),
        Command::Replay(args) => block_on(replay::run(args)),
        Command::Sql(args) => block_on(sql::run(args)),
        Command::History(args) => history::run(args),
        Command::Top(args) => block_on(top::run(args)),
        Command::Task { command, target } => block_on(task::run(command, &target)),
        Command::Run(args) => block_on(jobs::run::run(*args)),
        Command::Job { command, pool } => block_on(jobs::job::run(command, &pool)),
        Command::Service { command, pool } => block_on(jobs::service::run(command, &pool)),
        Command::Cron { command, pool } => block_on(jobs::cron::run(command, &pool)),
        Command::Workflow(args) => block_on(workflow::run(args)),
        Command::Worker(args) => block_on(worker::run(args, worker::Role::Foreground)),
        Command::Runner => {
            inherited::restore_open_files();
            Ok(scheduler::runner::serve()?)
        }
        Command::Fs {
            command,
            target,
            user,
        } => block_on(fs::run(command, &target, user.as_deref())),
        Command::Queue { command, common } => block_on(mq::queue::run(*command, &common)),
        Command::Topic { command, common } => block_on(mq::topic::run(*command, &common)),
        Command::Msg { command, target } => block_on(msg::run(command, &target)),
        Command::Provenance(args) => block_on(provenance::run(args)),
        Command::Bench(args) => block_on(bench::run(args)),
        Command::Demo { json, keep } => block_on(demo::run(json, keep)),
    }
}

/// Commands need one thread: what they wait for is elsewhere.
fn block_on(command: impl Future<Output = Result<()>>) -> Result<()> {
    block_on_boxed(Box::pin(command))
}

/// Not generic, so the runtime's code is compiled once for all commands.
fn block_on_boxed(command: futures::future::LocalBoxFuture<'_, Result<()>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Failure::new(format!("cannot start the runtime: {e}")))?;
    let ended = runtime.block_on(tokio::task::LocalSet::new().run_until(command));
    // Who reads standard input may read it for ever.
    runtime.shutdown_background();
    ended
}
