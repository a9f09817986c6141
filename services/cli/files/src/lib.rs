//! `dbos fs`: files and directories by hand.

mod access;
mod args;
mod fstab;
mod get;
mod mount;
mod names;
mod progress;
mod put;
mod put_tree;
mod restore;
mod show;
mod space;
mod watch;

use std::time::{Duration, SystemTime};

use cli_console::output::late_spinner;
use cli_console::{TargetArgs, block_on};
use dbfs::Right;
use dbfs::posix::{Changes, Inode, Volume};
use dbos_client::Client;
use dbos_operation::service::{self, brief_client};
use dbos_operation::{Failure, Result};
use dbos_text::escape;

pub use access::Actor;
pub use args::FsCommand;
pub use fstab::translate as translate_fstab;

/// A large statement that makes progress outlasts the node's default `statement_timeout`.
const LONG_STATEMENT: Duration = Duration::from_secs(600);

pub fn fs(command: FsCommand, target: &TargetArgs, user: Option<&str>) -> Result<()> {
    block_on(run(command, target, user))
}

async fn run(command: FsCommand, target: &TargetArgs, user: Option<&str>) -> Result<()> {
    match &command {
        FsCommand::Mount(args) => return mount::mount(args, target, user).await,
        FsCommand::Unmount { directory } => return mount::unmount(directory),
        _ => {}
    }
    let mut options = service::options();
    // These have a statement whose time grows with the tree.
    if let FsCommand::Mv { .. }
    | FsCommand::Restore { .. }
    | FsCommand::Quota { .. }
    | FsCommand::Check { .. }
    | FsCommand::Du { .. }
    | FsCommand::Df { .. } = command
    {
        options.deadline = LONG_STATEMENT;
    }
    let client = brief_client(target, options).await?;
    let actor = Actor::new(&client, user).await?;
    if let FsCommand::Share { .. } | FsCommand::Unshare { .. } | FsCommand::Shares { .. } = command
    {
        actor.require_access_control()?;
    }
    match command {
        FsCommand::Install => install(&client, &actor).await,
        FsCommand::Check { json } => space::check(&client, json).await,
        command => {
            let volume = actor.open(&client, access::needed_by(&command)).await?;
            run_in_tree(command, &volume, target).await
        }
    }
}

async fn run_in_tree(command: FsCommand, volume: &Volume, target: &TargetArgs) -> Result<()> {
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
        FsCommand::Ls { path, all, json } => show::list(volume, &path, all, json).await,
        FsCommand::Stat { path, json } => show::stat(volume, &path, json).await,
        FsCommand::Mv {
            from,
            to,
            to_user,
            force,
        } => names::rename(volume, (&from, &to), to_user, force).await,
        FsCommand::Reblock { path, block_size } => {
            let _progress = late_spinner("changing blocks");
            Ok(tree.set_block_size(&path, block_size).await?)
        }
        FsCommand::Truncate { path, size } => {
            let _progress = late_spinner("changing blocks");
            Ok(truncate(volume, &path, signed(size)?).await?)
        }
        FsCommand::Rm { path, recursive } => names::remove(volume, &path, recursive).await,
        FsCommand::Watch { path, json } => watch::watch(volume, &path, json).await,
        FsCommand::Du { path, json } => space::du(volume, &path, json).await,
        FsCommand::Df { json } => space::df(volume, json).await,
        FsCommand::Quota { size, json } => {
            if let Some(limit) = size {
                volume.set_quota(limit.0).await?;
            }
            space::df(volume, json).await
        }
        FsCommand::Restore(args) => restore::restore(volume, &args, target).await,
        FsCommand::Share {
            role,
            write,
            owner,
            json,
        } => {
            let right = match (owner, write) {
                (true, _) => Right::Own,
                (_, true) => Right::Write,
                _ => Right::Read,
            };
            access::share(tree, &role, Some(right), json).await
        }
        FsCommand::Unshare { role, json } => access::share(tree, &role, None, json).await,
        FsCommand::Shares { json } => access::list(tree, json).await,
    }
}

async fn truncate(volume: &Volume, path: &str, size: i64) -> dbos_client::Result<()> {
    // By path, holes would count as stored, and a large file would get a new inode under its writers.
    let keeps_inode = size == 0 && volume.is_mounted().await?;
    match volume.find(path).await? {
        Some(file)
            if file.stored_bytes < file.size
                || (keeps_inode && file.file_type() == Inode::FILE) =>
        {
            let changes = Changes {
                size: Some(size),
                modified: Some(SystemTime::now()),
                ..Changes::default()
            };
            volume.set_attributes(file.number, changes, None).await
        }
        _ => volume.tree().truncate(path, size).await,
    }
}

async fn install(client: &Client, actor: &Actor) -> Result<()> {
    let progress = late_spinner("installing");
    // Such a role finds the service installed, and may not change it.
    if !actor.is_restricted() {
        dbfs::install(client).await?;
    }
    let fresh = actor.create_user(client).await?;
    progress.finish_and_clear();
    println!(
        "file system installed; user {} {}",
        escape::line(&actor.user),
        if fresh { "created" } else { "already exists" }
    );
    Ok(())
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
    let trimmed = without_end_slashes(path);
    let is_directory = volume
        .find(trimmed)
        .await?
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

/// `path` without slashes at its end, unless it is the root.
fn without_end_slashes(path: &str) -> &str {
    match path.trim_end_matches('/') {
        "" => path,
        trimmed => trimmed,
    }
}
