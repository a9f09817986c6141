//! `dbos up` and `dbos down`: start and stop the whole local system.

use super::args::{ClusterCommand, DownArgs, UpArgs};
use super::commands;
use crate::exit::Result;

pub async fn up(args: UpArgs) -> Result<()> {
    commands::run(ClusterCommand::Up(args)).await
}

pub async fn down(args: DownArgs) -> Result<()> {
    commands::run(ClusterCommand::Down(args)).await
}
