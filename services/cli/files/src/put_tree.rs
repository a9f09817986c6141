//! `dbos fs put`: finds the destination, and copies a local tree.
//!
//! Each file appears whole. A small one is created with its content. Any other is written as a
//! detached inode and then given its name, so a killed command leaves no partial file.

use std::collections::HashMap;
use std::fs::{self, File, Metadata};
use std::io::Read;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use dbfs::Kind;
use dbfs::posix::{Changes, Inode, NewInode, Session, Volume, Write, fresh_number, name};
use dbos_operation::{Failure, Interrupts, Result};
use futures::stream::{self, StreamExt, TryStreamExt};

use crate::args::PutArgs;
use crate::progress::{AT_ONCE, Progress};
use crate::put::preserved;
use crate::{child_path, destination, shown, without_end_slashes};

/// The most bytes that a file is created with in one call.
const SMALL_BYTES_MAX: usize = 1 << 20;

pub async fn put(volume: &Volume, args: &PutArgs) -> Result<()> {
    let local = args.local.as_os_str().as_bytes();
    // `DIR/.` stands for the contents of DIR.
    let own_name = args
        .local
        .file_name()
        .filter(|_| local != b"-" && !local.ends_with(b"/."));
    let own_name = own_name.map(|own| name::encode(own.as_bytes()));
    let path = destination(volume, &args.path, own_name.as_deref()).await?;
    if !args.recursive || local == b"-" || !args.local.is_dir() {
        return super::put::put(volume, args, &path).await;
    }
    let path = without_end_slashes(&path);
    let mut interrupts = Interrupts::listen()?;
    let session = Session::join(volume.clone(), "dbos fs put".into()).await?;
    let progress = Progress::new("copied");
    let copier = Copier {
        volume,
        session: &session,
        holder: session.mount(),
        args,
        progress: &progress,
    };
    let copy = async { copier.tree(path).await.map_err(Failure::behind_changes) };
    let copied = interrupts.during(copy).await;
    let left = session.leave().await.map_err(Failure::from);
    copied.and(left).map(|()| progress.finish(args.json))
}

struct Copier<'a> {
    volume: &'a Volume,
    session: &'a Session,
    /// The session's first mount id. If it expires, unfinished files may have been deleted in part.
    holder: i64,
    args: &'a PutArgs,
    progress: &'a Progress,
}

/// A local entry and where it goes.
struct Item {
    local: PathBuf,
    metadata: Metadata,
    directory: i64,
    name: String,
    path: String,
}

impl Copier<'_> {
    async fn tree(&self, path: &str) -> Result<()> {
        let local = &self.args.local;
        let (parent, name) = path.rsplit_once('/').unwrap_or_default();
        let parent = self
            .volume
            .resolve(if parent.is_empty() { "/" } else { parent });
        let mut pending = vec![Item {
            local: local.clone(),
            metadata: fs::metadata(local).map_err(of_file(local))?,
            directory: parent.await?.number,
            name: name.into(),
            path: path.into(),
        }];
        // The copies of files with several names, by their local device and inode.
        let mut linked: HashMap<(u64, u64), i64> = HashMap::new();
        while let Some(directory) = pending.pop() {
            let number = self.directory(&directory).await?;
            let entries = read_directory(&directory, number)?.into_iter();
            let (inner, files): (Vec<_>, Vec<_>) = entries.partition(|item| item.metadata.is_dir());
            let (shared, single): (Vec<_>, Vec<_>) =
                files.iter().partition(|item| item.metadata.nlink() > 1);
            let copies = stream::iter(single).map(|item| self.file(item));
            copies
                .buffer_unordered(AT_ONCE)
                .map_ok(drop)
                .try_collect::<()>()
                .await?;
            for item in shared {
                match linked.get(&(item.metadata.dev(), item.metadata.ino())) {
                    Some(first) => self.link(item, *first).await?,
                    None => {
                        let number = self.file(item).await?;
                        linked.insert((item.metadata.dev(), item.metadata.ino()), number);
                    }
                }
            }
            // Creating a subdirectory changes this directory's time, so they are all created first.
            for item in &inner {
                self.directory(item).await?;
            }
            // A new directory has its mode and owner already, and any other keeps its own.
            let times = Changes {
                mode: None,
                uid: None,
                gid: None,
                ..preserved(&directory.metadata)
            };
            self.volume.set_attributes(number, times, None).await?;
            self.progress.add(1, 0);
            pending.extend(inner);
        }
        Ok(())
    }

    /// Returns the number of the directory, which is created if it does not exist.
    async fn directory(&self, item: &Item) -> Result<i64> {
        match self.volume.find(&item.path).await? {
            Some(found) if found.is_directory() => Ok(found.number),
            Some(_) => Err(Failure::new(format!(
                "{} is not a directory",
                shown(&item.path)
            ))),
            None => {
                let new = self.new_inode(item);
                let entry = Some((item.directory, &*item.name));
                Ok(self.volume.create(entry, new).await?.number)
            }
        }
    }

    /// True if a file is there that may be replaced.
    async fn replaces(&self, item: &Item) -> Result<bool> {
        let path = shown(&item.path);
        match self.volume.find(&item.path).await? {
            None => Ok(false),
            Some(found) if found.is_directory() => {
                Err(Failure::new(format!("{path} is a directory")))
            }
            Some(_) if self.args.force => Ok(true),
            Some(_) => {
                Err(Failure::new(format!("{path} exists already")).hint("--force replaces files"))
            }
        }
    }

    async fn link(&self, item: &Item, first: i64) -> Result<()> {
        let replaces = self.replaces(item).await?;
        self.name(self.volume, item, first, replaces).await
    }

    async fn name(&self, volume: &Volume, item: &Item, number: i64, replaces: bool) -> Result<()> {
        self.progress.add(1, 0);
        if !replaces {
            let linked = volume.link(number, item.directory, &item.name, Some(self.holder));
            return Ok(linked.await?);
        }
        if item.metadata.is_file() {
            let mode = item.metadata.mode() & 0o1777;
            volume.keep_attributes(number, &item.path, mode).await?;
        }
        let grafted = volume.graft(number, item.directory, Some(&item.name), self.holder);
        Ok(grafted.await?)
    }

    /// Copies anything but a directory, and returns the number of the copy.
    async fn file(&self, item: &Item) -> Result<i64> {
        let replaces = self.replaces(item).await?;
        let (new, unreadable) = (self.new_inode(item), of_file(&item.local));
        let block_size = new.block_size.unwrap_or(self.volume.tree().block_size());
        let piece_max = Write::bytes_max(block_size);
        let is_small =
            item.metadata.len() <= piece_max.min(SMALL_BYTES_MAX) as u64 && !self.args.parallel;
        let data = match item.metadata.mode() & 0o170_000 {
            Inode::SYMLINK => fs::read_link(&item.local).map(|to| to.into_os_string().into_vec()),
            Inode::FILE if is_small => fs::read(&item.local),
            _ => Ok(Vec::new()),
        };
        let data = data.map_err(&unreadable)?;
        self.progress.add(0, data.len() as u64);
        let (new, streams) = (
            NewInode { data: &data, ..new },
            item.metadata.is_file() && !is_small,
        );
        let is_staged = streams || replaces;
        let _handle = is_staged.then(|| self.session.hold(new.number));
        let entry = (!is_staged).then_some((item.directory, &*item.name));
        let stepwise = if streams {
            Some(self.volume.in_steps(self.session).await?)
        } else {
            None
        };
        let volume = stepwise.as_ref().map_or(self.volume, |(volume, _)| volume);
        volume.create(entry, new).await?;
        let mut changes = preserved(&item.metadata);
        if streams {
            let input = File::open(&item.local).map_err(&unreadable)?;
            changes.size = Some(
                self.stream(volume, item, input, new.number, piece_max)
                    .await?,
            );
        }
        volume.set_attributes(new.number, changes, None).await?;
        match is_staged {
            true => self.name(volume, item, new.number, replaces).await?,
            false => self.progress.add(1, 0),
        }
        Ok(new.number)
    }

    /// Writes the content, with holes for pieces of zeros. Returns the size.
    async fn stream(
        &self,
        volume: &Volume,
        item: &Item,
        mut input: File,
        number: i64,
        piece_max: usize,
    ) -> Result<i64> {
        let mut kind = if self.args.parallel {
            Kind::Parallel
        } else {
            Kind::Localized
        };
        let mut size = 0;
        loop {
            let mut data = Vec::with_capacity(piece_max);
            let read = input.by_ref().take(piece_max as u64).read_to_end(&mut data);
            let (offset, length) = (size, read.map_err(of_file(&item.local))?);
            if length == 0 {
                return Ok(size);
            }
            size += length as i64;
            if data.iter().any(|byte| *byte != 0) {
                let writes = [Write {
                    offset: Some(offset),
                    data,
                }];
                let written = volume.write((number, kind), &writes, SystemTime::now(), None);
                kind = written.await?;
            } else {
                // The heartbeat runs on this thread.
                tokio::task::yield_now().await;
            }
            self.progress.add(0, length as u64);
        }
    }

    fn new_inode(&self, item: &Item) -> NewInode<'static> {
        let attributes = preserved(&item.metadata);
        NewInode {
            number: fresh_number(),
            mode: item.metadata.mode() & 0o171_777,
            uid: attributes.uid,
            gid: attributes.gid,
            device: item.metadata.rdev() as u32,
            block_size: self.args.block_size,
            data: &[],
        }
    }
}

fn read_directory(directory: &Item, number: i64) -> Result<Vec<Item>> {
    let unreadable = of_file(&directory.local);
    let mut items = Vec::new();
    for entry in fs::read_dir(&directory.local).map_err(&unreadable)? {
        let entry = entry.map_err(&unreadable)?;
        let name = name::encode(entry.file_name().as_bytes());
        items.push(Item {
            metadata: entry.metadata().map_err(of_file(&entry.path()))?,
            local: entry.path(),
            directory: number,
            path: child_path(&directory.path, &name),
            name,
        });
    }
    Ok(items)
}

pub fn of_file(path: &Path) -> impl Fn(std::io::Error) -> Failure {
    move |error| Failure::of_file(path, &error)
}
