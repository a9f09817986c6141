//! `dbos backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli_console::TargetArgs;
use cli_console::output::report;
use dbos_backup::{Catalogues, CreateOptions, Created, Restored, Summary};
use dbos_operation::Result;
use dbos_text::escape;
use indicatif::HumanBytes;

#[derive(Subcommand)]
pub enum BackupCommand {
    /// Copy all databases and roles of a running cluster, as of one moment, into a directory
    ///
    /// It needs a superuser. If it is interrupted, run it again.
    Create(CreateArgs),
    /// Check every checksum of the backups in a directory, and list them
    Verify(VerifyArgs),
    /// Fill a new cluster of any shape from a backup
    ///
    /// Create the cluster with `dbos cluster up` first, and run `dbos up` afterwards. It needs a
    /// superuser. If it is interrupted, run it again.
    Restore(RestoreArgs),
}

#[derive(Args)]
pub struct CreateArgs {
    /// A new or empty directory; only its owner will be able to read it
    pub directory: PathBuf,
    /// Add a backup to the directory's earlier ones, and store only the parts that have changed
    #[arg(long)]
    pub incremental: bool,
    /// Work for this percentage of the time and pause for the rest; 100 is full speed
    #[arg(long, value_name = "PERCENT", default_value_t = 20,
          value_parser = clap::value_parser!(u32).range(1..=100))]
    pub pace: u32,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Args)]
pub struct VerifyArgs {
    /// The directory of `dbos backup create`
    pub directory: PathBuf,
    /// Check only the backup with this number [default: all]
    #[arg(long)]
    pub number: Option<u32>,
    /// Print one line of JSON for each backup
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct RestoreArgs {
    /// The directory of `dbos backup create`
    pub directory: PathBuf,
    /// Restore the backup with this number [default: the newest]
    #[arg(long)]
    pub number: Option<u32>,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

pub async fn run(command: BackupCommand, catalogues: &dyn Catalogues) -> Result<()> {
    match command {
        BackupCommand::Create(args) => create(&args, catalogues).await,
        BackupCommand::Verify(args) => verify(&args, catalogues),
        BackupCommand::Restore(args) => restore(&args, catalogues).await,
    }
}

async fn create(args: &CreateArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let options = CreateOptions {
        incremental: args.incremental,
        pace: args.pace,
    };
    let created = dbos_backup::create(&args.target, &args.directory, options, catalogues);
    let Created {
        summary,
        written_bytes,
    } = created.await?;
    let mut json = summary.json();
    json["written_bytes"] = written_bytes.into();
    let (written, path) = (HumanBytes(written_bytes), escape::path(&args.directory));
    let text = format!("created {summary}; wrote {written} to {path}");
    report(args.json, json, text);
    Ok(())
}

fn verify(args: &VerifyArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let mut print = |summary: Summary| {
        report(args.json, summary.json(), format!("{summary} is intact"));
    };
    dbos_backup::verify(&args.directory, args.number, catalogues, &mut print)
}

async fn restore(args: &RestoreArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let restored = dbos_backup::restore(&args.target, &args.directory, args.number, catalogues);
    let Restored {
        summary,
        is_new,
        erasures,
    } = restored.await?;
    if args.json {
        let mut json = summary.json();
        json["already_restored"] = (!is_new).into();
        json["repeated_erasures"] = erasures.into();
        println!("{json}");
    } else if is_new {
        println!("restored {summary}");
        if erasures > 0 {
            println!("repeated the later erasures: {erasures}");
        }
    } else {
        println!("{summary} was restored into this cluster earlier; nothing was changed");
    }
    Ok(())
}
