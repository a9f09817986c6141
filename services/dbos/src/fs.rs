//! `dbos fs`: files and directories by hand.

use std::io::Write;
use std::os::fd::AsFd;
use std::path::Path;
use std::time::{Duration, SystemTime};

use dbfs::{Entry, FileSystem, Kind, NewUser, Tree};
use serde_json::json;
use tokio::fs::File;
use tokio::io::AsyncReadExt;

use crate::args::{FsCommand, PutArgs, TargetArgs};
use crate::escape;
use crate::exit::{Failure, Result, TRY_AGAIN, written};
use crate::interrupts::Interrupts;
use crate::output::{ColumnType, Rows, late_spinner, spinner};
use crate::service::{client, failure};

/// Bytes moved in one call between a local file and the file system.
const CHUNK: usize = 1 << 20;
/// A `put` writes at least once in this time.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

pub async fn run(command: FsCommand, target: &TargetArgs, user: &str) -> Result<()> {
    let fs = FileSystem::new(client(target).await?);
    let _progress = match &command {
        FsCommand::Reblock { .. } | FsCommand::Truncate { .. } | FsCommand::Rm { .. } => {
            Some(late_spinner("changing blocks"))
        }
        _ => None,
    };
    if let FsCommand::Install = command {
        let progress = late_spinner("installing");
        dbfs::install(fs.client()).await.map_err(failure)?;
        let fresh = fs
            .create_user(NewUser::named(user))
            .await
            .map_err(failure)?;
        progress.finish_and_clear();
        println!(
            "file system installed; user {} {}",
            escape::line(user),
            if fresh { "created" } else { "already exists" }
        );
        return Ok(());
    }
    let tree = fs.tree(user).await.map_err(failure)?;
    match command {
        FsCommand::Install => Ok(()),
        FsCommand::Mkdir { path } => tree.mkdir(&path).await.map_err(failure),
        FsCommand::Put(args) => put(&tree, &args).await,
        FsCommand::Append { local, path } => append(&tree, &path, open(&local)?).await,
        FsCommand::Cat {
            path,
            offset,
            length,
        } => cat(&tree, &path, offset, length).await,
        FsCommand::Ls { path, all, json } => list(&tree, &path, all, json).await,
        FsCommand::Stat { path, json } => stat(&tree, &path, json).await,
        FsCommand::Mv {
            from,
            to,
            to_user,
            force,
        } => match to_user {
            Some(other) => {
                let other = fs.tree(&other).await.map_err(failure)?;
                give(&tree, &from, &other, &to).await
            }
            None if force => tree.replace(&from, &to).await.map_err(failure),
            None => tree.rename(&from, &to).await.map_err(failure),
        },
        FsCommand::Reblock { path, block_size } => tree
            .set_block_size(&path, block_size)
            .await
            .map_err(failure),
        FsCommand::Truncate { path, size } => {
            tree.truncate(&path, signed(size)?).await.map_err(failure)
        }
        FsCommand::Rm { path } => remove(&tree, &path).await,
    }
}

async fn give(tree: &Tree, from: &str, other: &Tree, to: &str) -> Result<()> {
    let given = tree.give(from, other, to).await;
    given.map_err(|error| match error.sqlstate() {
        // A localized file takes its blocks along.
        Some("54000") => failure(error).hint(format!(
            "the file is too large to move between users; copy it: `dbos fs cat {from} | dbos fs put --user NAME - {to}`"
        )),
        _ => failure(error),
    })
}

/// A directory goes with what killed commands have left in it.
async fn remove(tree: &Tree, path: &str) -> Result<()> {
    const NOT_EMPTY: Option<&str> = Some("55000");
    let mut deleted = tree.delete(path).await;
    if matches!(&deleted, Err(error) if error.sqlstate() == NOT_EMPTY) {
        remove_abandoned(tree, path).await?;
        deleted = tree.delete(path).await;
    }
    deleted.map_err(|error| match error.sqlstate() == NOT_EMPTY {
        true => failure(error).hint(format!("`dbos fs ls --all {path}` lists its entries")),
        false => failure(error),
    })
}

/// Writes under a hidden name and renames at the end, so that nobody sees half a file under its own name.
async fn put(tree: &Tree, args: &PutArgs) -> Result<()> {
    let (input, path) = (open(&args.local)?, args.path.as_str());
    match tree.stat(path).await {
        Ok(stat) if args.force && stat.kind != Kind::Directory => {}
        Ok(_) => {
            return Err(Failure::new(format!("{path} exists already"))
                .hint("give the full path of a new file, or use --force to replace a file"));
        }
        Err(error) if error.sqlstate() == Some("58P01") => {}
        Err(error) => return Err(failure(error)),
    }
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    // What cannot be removed now is for a later one.
    let _ = remove_abandoned(tree, folder).await;
    let hidden = format!("{folder}/{}", dbfs::hidden_name(name));
    let kind = match args.parallel {
        true => Kind::Parallel,
        false => Kind::Localized,
    };
    let mut interrupts = Interrupts::listen()?;
    let created = tree.create(&hidden, kind, args.block_size).await;
    created.map_err(failure)?;
    let mut done = 0;
    let mut result = tokio::select! {
        // First: Ctrl-C also ends who writes into a pipe, and what came through that may be half a file.
        biased;
        () = interrupts.recv() => Err(Failure::interrupted()),
        result = copy(tree, &hidden, input, &mut done) => result,
    };
    if result.is_ok() {
        let named = match args.force {
            true => tree.replace(&hidden, path).await,
            false => tree.rename(&hidden, path).await,
        };
        result = named.map_err(failure);
    }
    if result.is_err() {
        // A second signal does not wait for that.
        tokio::select! {
            _ = tree.delete(&hidden) => {}
            () = interrupts.recv() => {}
        }
    }
    result
}

/// Removes what a `put` or `rm` that was killed left in `folder`: a hidden file that nobody has written to for long.
async fn remove_abandoned(tree: &Tree, folder: &str) -> Result<()> {
    let shown = if folder.is_empty() { "/" } else { folder };
    for entry in tree.list(shown).await.map_err(failure)? {
        let hidden = entry.kind != Kind::Directory && dbfs::is_hidden_name(&entry.name);
        let untouched = SystemTime::now().duration_since(entry.modified_at);
        if hidden && untouched.is_ok_and(|age| age > ABANDONED_AFTER) {
            let path = format!("{folder}/{}", entry.name);
            match tree.delete(&path).await {
                // Another `put` was first.
                Err(error) if error.sqlstate() == Some("58P01") => {}
                result => result.map_err(failure)?,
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
            Failure::new(format!("{name} is a directory")).hint("copy its files one by one")
        );
    }
    Ok(File::from_std(file))
}

fn signed(bytes: u64) -> Result<i64> {
    i64::try_from(bytes).map_err(|_| Failure::usage(format!("{bytes} is larger than any file")))
}

async fn append(tree: &Tree, path: &str, input: File) -> Result<()> {
    let mut done = 0;
    let copied = copy(tree, path, input, &mut done).await;
    copied.map_err(|failure| match done {
        0 => failure,
        // Its own code would say that nothing, or perhaps all, was done.
        _ => Failure { code: 1, ..failure }.hint(format!("the first {done} bytes were appended")),
    })
}

/// Puts `input` behind what the file has, and tells how many bytes are `done`.
async fn copy(tree: &Tree, path: &str, mut input: File, done: &mut usize) -> Result<()> {
    let file = tree.stat(path).await.map_err(failure)?;
    let most = file.write_max();
    let mut chunk = Vec::with_capacity(most);
    let mut progress = None;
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
        if *done > 0 && tree.stat(path).await.map_err(failure)?.file_id != file.file_id {
            return Err(Failure::new(format!(
                "{path} was replaced or truncated during the write"
            )));
        }
        tree.append(path, &chunk).await.map_err(failure)?;
        if chunk.len() < most {
            return Ok(());
        }
        *done += chunk.len();
        progress.set_message(format!("{done} bytes written"));
    }
}

async fn cat(tree: &Tree, path: &str, offset: u64, length: Option<u64>) -> Result<()> {
    let from = signed(offset)?;
    let mut at = from;
    let mut left = signed(length.unwrap_or(i64::MAX as u64))?;
    let before = tree.stat(path).await.map_err(failure)?;
    let mut out = std::io::stdout().lock();
    while left > 0 {
        let data = tree
            .read(path, at, left.min(CHUNK as i64))
            .await
            .map_err(failure)?;
        // A file that ends early has become shorter, or is another one.
        let goes_on = !data.is_empty() || at < before.size;
        if at > from && goes_on && tree.stat(path).await.map_err(failure)? != before {
            let changed = format!("{path} changed during the read");
            return Err(Failure::with_code(TRY_AGAIN, changed)
                .hint("the output is only the start of the old content: run the command again"));
        }
        if data.is_empty() {
            break;
        }
        written(out.write_all(&data))?;
        at += data.len() as i64;
        left -= data.len() as i64;
    }
    Ok(())
}

/// As RFC 3339, in UTC: people and scripts can read it.
fn utc(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// What is at `path`: a directory's entries, or the file itself.
async fn entries(tree: &Tree, path: &str) -> Result<Vec<Entry>> {
    let entries = tree.list(path).await.map_err(failure)?;
    if !entries.is_empty() || path == "/" {
        return Ok(entries);
    }
    let stat = tree.stat(path).await.map_err(failure)?;
    if stat.kind == Kind::Directory {
        return Ok(entries);
    }
    Ok(vec![Entry {
        name: path.to_owned(),
        kind: stat.kind,
        size: stat.size,
        block_size: stat.block_size,
        modified_at: stat.modified_at,
    }])
}

async fn list(tree: &Tree, path: &str, all: bool, json: bool) -> Result<()> {
    let mut entries = entries(tree, path).await?;
    entries.retain(|entry| all || !entry.name.starts_with('.'));
    let row = |entry: Entry| {
        let cells = [
            // A table would spread a name with a line feed over two rows.
            if json {
                entry.name
            } else {
                escape::line(&entry.name)
            },
            entry.kind.to_string(),
            entry.size.to_string(),
            entry.block_size.to_string(),
            utc(entry.modified_at),
        ];
        cells.map(Some).to_vec()
    };
    let columns = [
        ("name", ColumnType::Text),
        ("kind", ColumnType::Text),
        ("size", ColumnType::Number),
        ("block_size", ColumnType::Number),
        ("modified_at", ColumnType::Text),
    ];
    Rows::new(&columns, entries.into_iter().map(row).collect()).print(json)
}

async fn stat(tree: &Tree, path: &str, as_json: bool) -> Result<()> {
    if path == "/" {
        // The root has no row of its own.
        match as_json {
            true => println!("{}", json!({"path": path, "kind": "directory"})),
            false => println!("/: directory, the root"),
        }
        return Ok(());
    }
    let stat = tree.stat(path).await.map_err(failure)?;
    if as_json {
        let line = json!({
            "path": path,
            "kind": stat.kind.to_string(),
            "size": stat.size,
            "block_size": stat.block_size,
            "version": stat.version,
            "created_at": utc(stat.created_at),
            "modified_at": utc(stat.modified_at),
        });
        println!("{line}");
        return Ok(());
    }
    println!(
        "{}: {}, {} bytes in blocks of {}, version {}, created {}, modified {}",
        escape::line(path),
        stat.kind,
        stat.size,
        stat.block_size,
        stat.version,
        utc(stat.created_at),
        utc(stat.modified_at)
    );
    Ok(())
}
