//! `dbos backup`: consistent copies of a running cluster in a directory. See docs/operating/backup.md.
//!
//! The command talks to any node over SQL (`session`). It owns the files: `directory` names them,
//! `chunks` holds the data by checksum, and a `manifest` lists the chunks of one backup.

mod args;
mod chunks;
mod create;
mod directory;
pub mod erasures;
mod manifest;
mod restore;
pub mod session;
mod verify;

pub use args::BackupCommand;

use crate::exit::Result;

pub async fn run(command: BackupCommand) -> Result<()> {
    match command {
        BackupCommand::Create(args) => create::run(&args).await,
        BackupCommand::Verify(args) => verify::run(&args),
        BackupCommand::Restore(args) => restore::run(&args).await,
    }
}
