//! `dbos fs`: files and directories by hand.

pub mod args;
mod get;
mod mount;
mod names;
mod progress;
mod put;
mod put_tree;
mod show;
mod space;

use dbfs::posix::Volume;
use dbfs::{FileSystem, NewUser};
use dbos_client::Client;

use crate::args::TargetArgs;
use crate::escape;
use crate::exit::{Failure, Result};
use crate::output::late_spinner;
use crate::service::{client, failure};
use args::FsCommand;

pub async fn run(command: FsCommand, target: &TargetArgs, user: &str) -> Result<()> {
    match &command {
        FsCommand::Mount(args) => return mount::mount(args, target, user).await,
        FsCommand::Unmount { directory } => return mount::unmount(directory),
        _ => {}
    }
    let client = client(target).await?;
    match command {
        FsCommand::Install => install(client, user).await,
        FsCommand::Check { json } => {
            upgrade(&client).await?;
            space::check(&client, json).await
        }
        command => run_in_tree(command, &volume(client, user).await?).await,
    }
}

async fn run_in_tree(command: FsCommand, volume: &Volume) -> Result<()> {
    let tree = volume.tree();
    match command {
        // `run` handles these.
        FsCommand::Install
        | FsCommand::Check { .. }
        | FsCommand::Mount(_)
        | FsCommand::Unmount { .. } => Ok(()),
        FsCommand::Mkdir { path, parents } => names::mkdir(volume, &path, parents).await,
        FsCommand::Put(args) => put_tree::put(volume, &args).await,
        FsCommand::Get(args) => get::get(volume, &args).await,
        FsCommand::Append { local, path } => put::append(tree, &local, &path).await,
        FsCommand::Cat {
            path,
            offset,
            length,
        } => show::cat(tree, &path, offset, length).await,
        FsCommand::Ls { path, all, json } => show::list(tree, &path, all, json).await,
        FsCommand::Stat { path, json } => show::stat(tree, &path, json).await,
        FsCommand::Mv {
            from,
            to,
            to_user,
            force,
        } => names::rename(volume, (&from, &to), to_user, force).await,
        FsCommand::Reblock { path, block_size } => {
            let _progress = late_spinner("changing blocks");
            tree.set_block_size(&path, block_size)
                .await
                .map_err(failure)
        }
        FsCommand::Truncate { path, size } => {
            let _progress = late_spinner("changing blocks");
            tree.truncate(&path, signed(size)?).await.map_err(failure)
        }
        FsCommand::Rm { path, recursive } => names::remove(volume, &path, recursive).await,
        FsCommand::Du { path, json } => space::du(volume, &path, json).await,
        FsCommand::Df { json } => space::df(volume, json).await,
        FsCommand::Quota { size, json } => {
            if let Some(limit) = size {
                volume.set_quota(limit.0).await.map_err(failure)?;
            }
            space::df(volume, json).await
        }
        FsCommand::Restore { path, to, json } => names::restore(volume, &path, &to, json).await,
    }
}

async fn install(client: Client, user: &str) -> Result<()> {
    let progress = late_spinner("installing");
    dbfs::install(&client).await.map_err(failure)?;
    let fresh = FileSystem::new(client)
        .create_user(NewUser::named(user))
        .await
        .map_err(failure)?;
    progress.finish_and_clear();
    println!(
        "file system installed; user {} {}",
        escape::line(user),
        if fresh { "created" } else { "already exists" }
    );
    Ok(())
}

async fn volume(client: Client, user: &str) -> Result<Volume> {
    upgrade(&client).await?;
    let tree = FileSystem::new(client).tree(user).await;
    tree.map(Volume::new).map_err(failure)
}

/// Migrates a file system that an earlier release has installed.
async fn upgrade(client: &Client) -> Result<()> {
    let probe = "SELECT revision FROM directory WHERE home = $1 LIMIT 0";
    match client.read(0_i64, probe, &[&0_i64]).await {
        Err(error) if error.sqlstate() == Some("42703") => {
            let _progress = late_spinner("migrating the file system");
            dbfs::SERVICE
                .migrate(client)
                .await
                .map(drop)
                .map_err(failure)
        }
        result => result.map(drop).map_err(failure),
    }
}

/// A stored name or path as one line for a terminal.
fn shown(path: &str) -> String {
    escape::bytes(&dbfs::posix::name::decode(path)).replace('\n', r"\n")
}

fn child_path(directory: &str, name: &str) -> String {
    format!("{}/{name}", directory.trim_end_matches('/'))
}

/// Where `cp` and `mv` would put `name`: inside `path` if that is a directory, and else at `path`.
async fn destination(volume: &Volume, path: &str, name: Option<&str>) -> Result<String> {
    let trimmed = Some(path.trim_end_matches('/'))
        .filter(|rest| !rest.is_empty())
        .unwrap_or(path);
    let is_directory = volume
        .find(trimmed)
        .await
        .map_err(failure)?
        .is_some_and(|found| found.is_directory());
    Ok(match name {
        Some(name) if is_directory => child_path(path, name),
        None if is_directory => trimmed.to_owned(),
        _ => path.to_owned(),
    })
}

fn signed(bytes: u64) -> Result<i64> {
    i64::try_from(bytes).map_err(|_| Failure::usage(format!("{bytes} is larger than any file")))
}
