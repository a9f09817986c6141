//! `dbos up`, `down`, `status`, `debug`, `cluster`, `install`, `backup`, `snapshot`, `branch`,
//! `dashboard` and `history`.

mod backup;
mod branch;
mod cluster;
mod dashboard;
mod debug;
mod history;
mod install;
mod partial_restore;
mod problems;
mod snapshot;
mod trial_restore;

use cli_console::block_on;
use dbos_backup::Catalogues;
use dbos_cluster::ClusterSpec;
use dbos_cluster::recover::Replicas;
use dbos_operation::Result;
use futures::future::LocalBoxFuture;

pub use self::dashboard::DashboardArgs;
pub use backup::BackupCommand;
pub use branch::{BranchArgs, BranchFlag};
pub use cluster::args::{ClusterCommand, DownArgs, UpArgs};
pub use debug::DebugCommand;
pub use history::{HistoryArgs, run as history};
pub use install::InstallArgs;
pub use problems::StatusArgs;
pub use snapshot::SnapshotArgs;

pub fn up(args: &UpArgs, with_dashboard: bool) -> Result<()> {
    block_on(cluster::up::everything(args, with_dashboard))
}

pub fn down(args: &DownArgs) -> Result<()> {
    block_on(cluster::up::down(args))
}

pub fn cluster(command: ClusterCommand, replicas: &dyn Replicas) -> Result<()> {
    block_on(cluster::run(command, replicas))
}

pub fn status(args: StatusArgs) -> Result<()> {
    block_on(problems::run(args))
}

pub fn debug(command: DebugCommand) -> Result<()> {
    block_on(debug::run(command))
}

pub fn install(args: InstallArgs) -> Result<()> {
    install::run(args)
}

pub fn backup(command: BackupCommand, catalogues: &dyn Catalogues) -> Result<()> {
    block_on(backup::run(command, catalogues))
}

pub fn snapshot(args: SnapshotArgs) -> Result<()> {
    block_on(snapshot::run(args))
}

pub fn branch(args: BranchArgs) -> Result<()> {
    block_on(branch::run(args))
}

pub fn dashboard(args: DashboardArgs) -> Result<()> {
    block_on(dashboard::run(args))
}

/// `dbos cluster rollback --yes --to TO`, as a part of another command.
pub fn roll_back<'a>(spec: &'a ClusterSpec, to: &'a str) -> LocalBoxFuture<'a, Result<()>> {
    Box::pin(cluster::rollback::run(spec, to, &[], false, true, false))
}
