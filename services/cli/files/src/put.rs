//! `dbos fs put` of one file, and `append`.

use std::fs::Metadata;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use cli_console::output::spinner;
use dbfs::posix::{Changes, Volume};
use dbfs::{Kind, Tree};
use dbos_operation::{Failure, Interrupts, Result};
use dbos_text::escape;
use tokio::fs::File;
use tokio::io::AsyncReadExt;

use crate::args::PutArgs;
use crate::progress::Progress;

/// A `put` writes at least once in this time.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// The attributes that a copy of a local file gets. As with `cp`, it belongs to the caller.
pub fn preserved(local: &Metadata) -> Changes {
    Changes {
        mode: Some(local.mode() & 0o1777),
        uid: Some(rustix::process::getuid().as_raw()),
        gid: Some(rustix::process::getgid().as_raw()),
        size: None,
        accessed: local.accessed().ok(),
        modified: local.modified().ok(),
    }
}

/// Writes under a hidden name and renames at the end, so that nobody sees half a file under its own name.
pub async fn put(volume: &Volume, args: &PutArgs, path: &str) -> Result<()> {
    let (tree, input) = (volume.tree(), open(&args.local)?);
    let local = input.metadata().await?;
    let has_attributes = local.is_file() && args.local != Path::new("-");
    match tree.stat(path).await {
        Ok(stat) if args.force && stat.kind != Kind::Directory => {}
        Ok(_) => {
            return Err(Failure::new(format!("{path} exists already"))
                .hint("give the full path of a new file, or use --force to replace a file"));
        }
        Err(error) if error.sqlstate() == Some(sqlstate::UNDEFINED_FILE) => {}
        Err(error) => return Err(error.into()),
    }
    let (folder, _) = path.rsplit_once('/').unwrap_or(("", path));
    // What cannot be removed now is for a later one.
    let _ = remove_abandoned(volume, folder).await;
    let kind = match args.parallel {
        true => Kind::Parallel,
        false => Kind::Localized,
    };
    let mut interrupts = Interrupts::listen()?;
    let hidden = tree.create_partial(path, kind, args.block_size).await?;
    let mut done = 0;
    let mut result = tokio::select! {
        // First: Ctrl-C also ends who writes into a pipe, and what came through that may be half a file.
        biased;
        () = interrupts.recv() => Err(Failure::interrupted()),
        result = copy(tree, &hidden, input, &mut done) => result,
    };
    let mut attributes = preserved(&local);
    let mode = attributes.mode.take().filter(|_| has_attributes);
    if result.is_ok() && has_attributes {
        let set = async {
            let number = volume.resolve(&hidden).await?.number;
            volume.set_attributes(number, attributes, None).await
        };
        result = set.await.map_err(Failure::from);
    }
    if result.is_ok() {
        let named = tree.publish(&hidden, path, done as i64, mode, args.force);
        result = named.await.map_err(Failure::from);
    }
    if result.is_err() {
        // A second signal does not wait for that.
        tokio::select! {
            _ = tree.delete(&hidden) => {}
            () = interrupts.recv() => {}
        }
    }
    result.map(|()| Progress::print_totals(1, done as u64, args.json))
}

/// Removes what a `put` or `rm` that was killed left in `folder`: a hidden file that nobody has written to for long.
pub async fn remove_abandoned(volume: &Volume, folder: &str) -> Result<()> {
    // In a branch, the listing would conflict with every other new name in the directory.
    if volume.records_reads().await? {
        return Ok(());
    }
    let tree = volume.tree();
    let is_old = |time| {
        SystemTime::now()
            .duration_since(time)
            .is_ok_and(|age| age > ABANDONED_AFTER)
    };
    let shown = if folder.is_empty() { "/" } else { folder };
    for entry in tree.list(shown).await? {
        let hidden = entry.kind != Kind::Directory && dbfs::is_hidden_name(&entry.name);
        if hidden && is_old(entry.modified_at) {
            let path = format!("{folder}/{}", entry.name);
            // A `put` that is about to end has given its file the local file's modification time.
            if volume
                .find(&path)
                .await?
                .is_some_and(|file| !is_old(file.changed))
            {
                continue;
            }
            match tree.delete(&path).await {
                // Another `put` was first.
                Err(error) if error.sqlstate() == Some(sqlstate::UNDEFINED_FILE) => {}
                result => result?,
            }
        }
    }
    Ok(())
}

fn open(local: &Path) -> Result<File> {
    if local == Path::new("-") {
        let input = std::io::stdin().as_fd().try_clone_to_owned()?;
        return Ok(File::from_std(input.into()));
    }
    let file = std::fs::File::open(local).map_err(|error| Failure::of_file(local, &error))?;
    if file.metadata()?.is_dir() {
        let name = escape::path(local);
        return Err(
            Failure::new(format!("{name} is a directory")).hint("`dbos fs put -r` copies a tree")
        );
    }
    Ok(File::from_std(file))
}

pub async fn append(tree: &Tree, local: &Path, path: &str) -> Result<()> {
    let (input, mut done) = (open(local)?, 0);
    let copied = copy(tree, path, input, &mut done).await;
    copied.map_err(|failure| match done {
        0 => failure,
        // Its own code would say that nothing, or perhaps all, was done.
        _ => Failure { code: 1, ..failure }.hint(format!("the first {done} bytes were appended")),
    })
}

/// Puts `input` behind what the file has, and tells how many bytes are `done`.
async fn copy(tree: &Tree, path: &str, mut input: File, done: &mut usize) -> Result<()> {
    let file = tree.stat(path).await?;
    let most = file.write_max();
    let mut chunk = Vec::with_capacity(most);
    let mut progress = None;
    let mut end = 0;
    loop {
        chunk.clear();
        let mut piece = (&mut input).take(most as u64);
        piece.read_to_end(&mut chunk).await?;
        if chunk.is_empty() {
            return Ok(());
        }
        // Not before: the input may be typed on the same terminal.
        let progress = progress.get_or_insert_with(|| spinner("writing"));
        // Another file may have the name by now: what is left of the input is not for that.
        if *done > 0 {
            let now = tree.stat(path).await?;
            if now.file_id != file.file_id || now.size < end {
                return Err(cut_short(path));
            }
        }
        let size = tree.append(path, &chunk).await?;
        if size < end + chunk.len() as i64 {
            return Err(cut_short(path));
        }
        end = size;
        *done += chunk.len();
        if chunk.len() < most {
            return Ok(());
        }
        progress.set_message(format!("{done} bytes written"));
    }
}

fn cut_short(path: &str) -> Failure {
    Failure::new(format!(
        "{path} was replaced, truncated or rolled back during the write"
    ))
}
