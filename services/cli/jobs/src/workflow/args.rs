//! The arguments of `dbos workflow`.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, value_parser};
use cli_console::TargetArgs;
use dbos_text::times;

const STATUSES: [&str; 8] = [
    "ENQUEUED",
    "DELAYED",
    "PENDING",
    "SUSPENDED",
    "SUCCESS",
    "ERROR",
    "CANCELLED",
    "MAX_RECOVERY_ATTEMPTS_EXCEEDED",
];

#[derive(Args)]
pub struct WorkflowArgs {
    #[command(subcommand)]
    pub command: WorkflowCommand,
    #[command(flatten)]
    pub target: TargetArgs,
    /// The application's system database [default: that of --target, or the only one with workflows]
    #[arg(short = 'd', long, global = true, value_name = "NAME",
          value_parser = NonEmptyStringValueParser::new())]
    pub database: Option<String>,
    /// The schema of the library's tables [default: the only one with workflows]
    #[arg(long, global = true, value_name = "NAME")]
    pub schema: Option<String>,
    /// Print one line of JSON for each workflow or step, with values as they are stored
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Subcommand)]
pub enum WorkflowCommand {
    /// List workflows, newest first
    List(ListArgs),
    /// Show a workflow with its input and its output or error
    Show {
        /// The workflow's id
        id: String,
    },
    /// List the recorded steps of a workflow
    Steps {
        /// The workflow's id
        id: String,
        /// Begin with this step
        #[arg(long, value_name = "STEP", default_value_t = 0,
              value_parser = value_parser!(i32).range(0..))]
        from: i32,
        /// Print at most this many steps
        #[arg(long, value_name = "N", default_value_t = 1000,
              value_parser = value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Cancel workflows; a running one stops at its next step
    Cancel {
        /// The workflows' ids
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
        /// Also cancel the workflows that they have started, and so on
        #[arg(long)]
        children: bool,
    },
    /// Enqueue workflows again; each continues after its last recorded step
    ///
    /// A workflow with the status SUCCESS or ERROR is left as it is. Use `fork` to run it again.
    Resume {
        /// The workflows' ids
        #[arg(required_unless_present = "executor", value_name = "ID")]
        ids: Vec<String>,
        /// Resume all pending workflows of an executor that will not launch again
        #[arg(long, value_name = "ID", conflicts_with = "ids")]
        executor: Option<String>,
        #[command(flatten)]
        placement: PlacementArgs,
    },
    /// Start a copy of a workflow from one of its steps, and print the copy's id
    Fork(ForkArgs),
}

#[derive(Args)]
pub struct ListArgs {
    /// Only workflows with one of these statuses
    #[arg(long, value_delimiter = ',', ignore_case = true, value_parser = STATUSES)]
    pub status: Vec<String>,
    /// Only workflows of this function
    #[arg(long, value_name = "NAME")]
    pub workflow_name: Option<String>,
    /// Only workflows of this queue
    #[arg(long, value_name = "NAME")]
    pub queue: Option<String>,
    /// Only workflows of this executor, such as shop-0
    #[arg(long, value_name = "ID")]
    pub executor: Option<String>,
    /// Print at most this many workflows
    #[arg(long, value_name = "N", default_value_t = 50,
          value_parser = value_parser!(u32).range(1..))]
    pub limit: u32,
}

#[derive(Args)]
pub struct ForkArgs {
    /// The id of the original workflow
    pub id: String,
    /// The first step to run again, as `steps` numbers it; earlier results are copied
    #[arg(long, default_value_t = 0, value_parser = value_parser!(i32).range(0..))]
    pub step: i32,
    /// The id of the copy [default: a random UUID]
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub new_id: Option<String>,
    /// Run the copy on this version of the application
    #[arg(long, value_name = "VERSION", value_parser = NonEmptyStringValueParser::new())]
    pub application_version: Option<String>,
    /// Cancel the copy if it runs longer than this, such as 90s or 1h
    #[arg(long, value_name = "DURATION", value_parser = times::duration)]
    pub timeout: Option<Duration>,
    #[command(flatten)]
    pub placement: PlacementArgs,
}

#[derive(Args)]
pub struct PlacementArgs {
    /// Enqueue on this queue
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub queue: Option<String>,
    /// The key within a partitioned queue
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub partition_key: Option<String>,
}
