//! `dbos fs mkdir`, `mv` and `rm`.

use cli_console::output::late_spinner;
use dbfs::posix::{Inode, Volume};
use dbfs::{FileSystem, Tree};
use dbos_operation::{Failure, Result};
use futures::stream::{self, StreamExt, TryStreamExt};

use crate::progress::{AT_ONCE, Progress};
use crate::put::remove_abandoned;
use crate::{destination, shown};

pub async fn mkdir(volume: &Volume, path: &str, parents: bool) -> Result<()> {
    if !parents {
        return Ok(volume.tree().mkdir(path).await?);
    }
    // This refuses a bad path before anything is created.
    if volume
        .find(path)
        .await?
        .is_some_and(|found| found.is_directory())
    {
        return Ok(());
    }
    let ends = path.match_indices('/').skip(1).map(|(end, _)| end);
    for prefix in ends.chain([path.len()]).map(|end| &path[..end]) {
        match volume.tree().mkdir(prefix).await {
            Err(error)
                if matches!(
                    error.sqlstate(),
                    Some(sqlstate::DUPLICATE_FILE | sqlstate::UNIQUE_VIOLATION)
                ) =>
            {
                if !volume.resolve(prefix).await?.is_directory() {
                    return Err(Failure::new(format!(
                        "{} is not a directory",
                        shown(prefix)
                    )));
                }
            }
            result => result?,
        }
    }
    Ok(())
}

pub async fn rename(
    volume: &Volume,
    (from, to): (&str, &str),
    to_user: Option<String>,
    force: bool,
) -> Result<()> {
    let (tree, name) = (volume.tree(), from.rsplit('/').next());
    if let Some(user) = to_user {
        let other = Volume::new(FileSystem::new(tree.client().clone()).tree(&user).await?);
        return give(
            tree,
            from,
            other.tree(),
            &destination(&other, to, name).await?,
        )
        .await;
    }
    let to = match from == to {
        true => to.to_owned(),
        false => destination(volume, to, name).await?,
    };
    match force {
        true => Ok(tree.replace(from, &to).await?),
        false => Ok(tree.rename(from, &to).await?),
    }
}

async fn give(tree: &Tree, from: &str, other: &Tree, to: &str) -> Result<()> {
    let given = tree.give(from, other, to).await;
    given.map_err(|error| match error.sqlstate() {
        // A localized file takes its blocks along.
        Some(sqlstate::PROGRAM_LIMIT_EXCEEDED) => Failure::from(error).hint(format!(
            "the file is too large to move between users; copy it: `dbos fs cat {from} | dbos fs put --user NAME - {to}`"
        )),
        _ => error.into(),
    })
}

pub async fn remove(volume: &Volume, path: &str, recursive: bool) -> Result<()> {
    const NOT_EMPTY: Option<&str> = Some(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE);
    let tree = volume.tree();
    let spinner = late_spinner("deleting");
    let mut deleted = tree.delete(path).await;
    if matches!(&deleted, Err(error) if error.sqlstate() == NOT_EMPTY) {
        spinner.finish_and_clear();
        match recursive {
            true => empty(volume, volume.resolve(path).await?).await?,
            // A directory goes with what killed commands have left in it.
            false => remove_abandoned(volume, path).await?,
        }
        deleted = tree.delete(path).await;
    }
    deleted.map_err(|error| match error.sqlstate() == NOT_EMPTY {
        true => Failure::from(error).hint(format!(
            "`dbos fs ls --all {path}` lists its entries, and `dbos fs rm -r` deletes them"
        )),
        false => error.into(),
    })?;
    let _spinner = late_spinner("freeing blocks");
    volume
        .collect()
        .await
        .map_err(|error| Failure::from(error).behind_changes())
}

/// Removes all that is below a directory.
async fn empty(volume: &Volume, top: Inode) -> dbos_client::Result<()> {
    let progress = &Progress::new("deleted");
    let unlink = async |directory: i64, entry: &Inode| {
        progress.add(1, 0);
        match volume
            .unlink(directory, &entry.name, entry.is_directory())
            .await
        {
            // Another client was first.
            Err(error) if error.sqlstate() == Some(sqlstate::UNDEFINED_FILE) => Ok(()),
            result => result,
        }
    };
    // Each directory with its parent's number. A directory comes after its parent.
    let mut directories = vec![(top.number, top)];
    let mut next = 0;
    while let Some((_, directory)) = directories.get(next) {
        let number = directory.number;
        let entries = volume.list_all(directory).await?.into_iter();
        let (inner, files): (Vec<_>, Vec<_>) = entries.partition(Inode::is_directory);
        let removals = stream::iter(&files).map(|file| unlink(number, file));
        removals
            .buffer_unordered(AT_ONCE)
            .try_collect::<()>()
            .await?;
        directories.extend(inner.into_iter().map(|directory| (number, directory)));
        next += 1;
    }
    for (parent, directory) in directories[1..].iter().rev() {
        unlink(*parent, directory).await?;
    }
    Ok(())
}
