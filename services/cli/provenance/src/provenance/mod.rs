//! `dbos provenance`: what is captured, and questions about it.

mod alert;
mod capture;
mod events;
mod questions;
mod undo;

use clap::{Args, Subcommand};
use cli_console::TargetArgs;
use dbos_operation::Result;
use dbos_operation::service;

#[derive(Args)]
pub struct ProvenanceArgs {
    #[command(subcommand)]
    command: ProvenanceCommand,
    /// Print one JSON object per line
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Subcommand)]
enum ProvenanceCommand {
    /// Create or update the schema provenance; `dbos up` and `dbos install` do this too
    #[command(hide = true)]
    Install,
    /// Record the writes of a table, or also its reads
    Enable(capture::EnableArgs),
    /// Stop recording a table; its events stay
    Disable {
        /// The table, as SQL names it
        table: String,
    },
    /// Show the captured tables, the retained events and the consumers
    Status,
    /// Print the events of this database, as a change feed
    Events(events::EventsArgs),
    /// Forget a consumer of the change feed, so that it holds no events back
    #[command(name = "rm-consumer", visible_alias = "drop-consumer")]
    DropConsumer {
        /// The name that `events --consumer` was given
        consumer: String,
    },
    /// Show who has read or changed a file, message or row, or what a job has used
    Who(questions::Question),
    /// Show where the data of a file, job, message or row may have come from
    Upstream(questions::Search),
    /// Show where the data of a file, job, message or row may have gone
    Downstream(questions::Search),
    /// Show a shortest path on which data may have gone from one subject to another
    ///
    /// The exit code is 0 if there is a path, or if the records show that there is none. It is 1 if
    /// reads that could form a path were not recorded.
    Leak(questions::Leak),
    /// Show what a user or a job has changed and what depended on it, and revert the changes
    Undo(undo::UndoArgs),
    /// Manage the rules that watch new events and publish to a topic
    #[command(subcommand)]
    Alert(alert::AlertCommand),
}

pub async fn run(args: ProvenanceArgs) -> Result<()> {
    let ProvenanceArgs {
        command,
        json,
        target,
    } = args;
    let client = service::client_for_names(&target, service::options()).await?;
    ::provenance::require_kernel(&client)?;
    match command {
        ProvenanceCommand::Install => {
            let installed = ::provenance::install(&service::client(&target).await?).await?;
            match (json, installed) {
                (true, _) => println!("{}", serde_json::json!({"installed": installed})),
                (false, true) => println!("installed the schema provenance"),
                (false, false) => println!("the schema provenance is up to date"),
            }
            Ok(())
        }
        ProvenanceCommand::Enable(args) => capture::enable(&client, args, json).await,
        ProvenanceCommand::Disable { table } => capture::disable(&client, &table, json).await,
        ProvenanceCommand::Status => capture::status(&client, json).await,
        ProvenanceCommand::Events(args) => events::run(&client, args, json).await,
        ProvenanceCommand::DropConsumer { consumer } => {
            events::drop_consumer(&client, &consumer, json).await
        }
        ProvenanceCommand::Who(args) => questions::who(&target, args, json).await,
        ProvenanceCommand::Upstream(args) => questions::upstream(&target, args, json).await,
        ProvenanceCommand::Downstream(args) => questions::downstream(&target, args, json).await,
        ProvenanceCommand::Undo(args) => undo::run(args, &target, json).await,
        ProvenanceCommand::Alert(command) => alert::run(command, &client, target, json).await,
        ProvenanceCommand::Leak(args) => questions::leak(&target, args, json).await,
    }
}
