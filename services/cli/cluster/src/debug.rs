//! `dbos debug`.

use std::path::PathBuf;

use clap::Subcommand;
use dbos_cluster::bundle;
use dbos_operation::Result;
use dbos_text::escape;
use serde_json::json;

use crate::cluster::args::Name;

#[derive(Subcommand)]
pub enum DebugCommand {
    /// Collect settings, logs and system tables for a bug report, without secrets or users' data
    ///
    /// It takes the files of this machine's nodes, and also works while they are down.
    Bundle {
        /// The archive to create
        #[arg(default_value = "dbos-debug.tar.gz")]
        file: PathBuf,
        #[command(flatten)]
        name: Name,
        /// Print one line of JSON: file, contents and missing
        #[arg(long)]
        json: bool,
    },
}

pub async fn run(command: DebugCommand) -> Result<()> {
    let DebugCommand::Bundle { file, name, json } = command;
    let bundle = bundle::create(&name.cluster()?, &file).await?;
    for missing in &bundle.missing {
        eprintln!("warning: left out {}", escape::line(missing));
    }
    if json {
        let contents = Vec::from_iter(bundle.files.iter().map(|(name, _)| name));
        println!(
            "{}",
            json!({"file": file.to_string_lossy(), "contents": contents, "missing": bundle.missing})
        );
    } else {
        println!(
            "wrote {} files to {}",
            bundle.files.len(),
            escape::path(&file)
        );
    }
    Ok(())
}
