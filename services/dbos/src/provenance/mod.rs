//! `dbos provenance`: what is captured, and questions about it.

use clap::{Args, Subcommand};

use crate::args::TargetArgs;
use crate::exit::Result;
use crate::service::{self, failure};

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
    Install,
}

pub async fn run(args: ProvenanceArgs) -> Result<()> {
    let ProvenanceArgs {
        command,
        json,
        target,
    } = args;
    let client = service::client(&target).await?;
    ::provenance::require_kernel(&client).map_err(failure)?;
    match command {
        ProvenanceCommand::Install => {
            let installed = ::provenance::install(&client).await.map_err(failure)?;
            match (json, installed) {
                (true, _) => println!("{}", serde_json::json!({"installed": installed})),
                (false, true) => println!("installed the schema provenance"),
                (false, false) => println!("the schema provenance is up to date"),
            }
            Ok(())
        }
    }
}
