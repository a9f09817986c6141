//! `dbos fs get`: copies a file or a tree to the local machine.
//!
//! A file is written under a temporary name and renamed when it is complete.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use dbfs::posix::{Inode, Volume, name};
use dbos_operation::{Failure, Interrupts, Result, TRY_AGAIN};
use dbos_text::escape;
use futures::stream::{self, StreamExt, TryStreamExt};
use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps};
use tempfile::{Builder, NamedTempFile};

use crate::args::GetArgs;
use crate::progress::{AT_ONCE, Progress};
use crate::put_tree::of_file;
use crate::shown;

pub async fn get(volume: &Volume, args: &GetArgs) -> Result<()> {
    // `DIR/.` stands for the contents of DIR.
    let contents = args
        .path
        .strip_suffix("/.")
        .map(|path| if path.is_empty() { "/" } else { path });
    let top = volume.resolve(contents.unwrap_or(&args.path)).await?;
    if top.is_directory() && !args.recursive {
        let message = format!("{} is a directory", shown(&args.path));
        return Err(Failure::new(message).hint("`dbos fs get -r` copies a tree"));
    }
    let local = match args.local.is_dir() && args.path != "/" && contents.is_none() {
        true => inside(&args.local, &top)?,
        false => args.local.clone(),
    };
    let progress = Progress::new("copied");
    let copier = Copier {
        volume,
        force: args.force,
        progress: &progress,
    };
    let copy = async {
        match top.is_directory() {
            true => copier.tree(top, local).await,
            false => copier.file(&top, &local).await,
        }
    };
    Interrupts::listen()?.during(copy).await?;
    progress.finish(args.json);
    Ok(())
}

struct Copier<'a> {
    volume: &'a Volume,
    force: bool,
    progress: &'a Progress,
}

impl Copier<'_> {
    async fn tree(&self, top: Inode, local: PathBuf) -> Result<()> {
        // A directory comes after its parent.
        let mut directories = vec![(top, local)];
        let mut linked: HashMap<i64, PathBuf> = HashMap::new();
        let mut new = HashSet::new();
        let mut next = 0;
        while let Some((directory, local)) = directories.get(next).cloned() {
            // A symbolic link to a directory would lead the copy out of the destination.
            let exists = fs::symlink_metadata(&local).is_ok_and(|found| found.is_dir());
            if !(exists || (next == 0 && local.is_dir())) {
                // It gets its mode at the end, and is no more open than that meanwhile.
                let created = fs::DirBuilder::new()
                    .mode(directory.mode & 0o777 | 0o700)
                    .create(&local);
                created.map_err(of_file(&local))?;
                new.insert(directory.number);
            }
            let (mut files, mut links) = (Vec::new(), Vec::new());
            for entry in self.volume.list_all(&directory).await? {
                let path = inside(&local, &entry)?;
                if entry.is_directory() {
                    directories.push((entry, path));
                } else if let Some(first) = linked.get(&entry.number) {
                    links.push((first.clone(), path));
                } else {
                    linked.extend((entry.links > 1).then(|| (entry.number, path.clone())));
                    files.push((entry, path));
                }
            }
            let copies = stream::iter(&files).map(|(file, path)| self.file(file, path));
            copies.buffer_unordered(AT_ONCE).try_collect::<()>().await?;
            for (first, path) in &links {
                self.publish(beside(path, |at| fs::hard_link(first, at))?, path)?;
            }
            next += 1;
        }
        // A directory without write permission gets its mode after its contents. The root has no
        // attributes worth copying.
        for (directory, local) in directories
            .iter()
            .rev()
            .filter(|(found, _)| !found.name.is_empty())
        {
            if new.contains(&directory.number) {
                set_mode(directory, local).map_err(of_file(local))?;
            }
            set_times(directory, local).map_err(of_file(local))?;
            self.progress.add(1, 0);
        }
        Ok(())
    }

    /// Copies anything but a directory.
    async fn file(&self, inode: &Inode, local: &Path) -> Result<()> {
        if !self.force && fs::symlink_metadata(local).is_ok() {
            let message = format!("{} exists already", escape::path(local));
            return Err(Failure::new(message).hint("--force replaces files"));
        }
        let partial = match inode.file_type() {
            Inode::FILE => self.content(inode, local).await?,
            Inode::SYMLINK => {
                let target = self.volume.read(inode, 0, 4096).await?;
                beside(local, |at| {
                    std::os::unix::fs::symlink(OsStr::from_bytes(&target), at)
                })?
            }
            _ => {
                let (kind, device) = (FileType::from_raw_mode(inode.mode), inode.device.into());
                beside(local, |at| {
                    Ok(rustix::fs::mknodat(CWD, at, kind, Mode::RUSR, device)?)
                })?
            }
        };
        let moded = match fs::symlink_metadata(local) {
            Ok(old) if old.is_file() && inode.file_type() == Inode::FILE => {
                keep_attributes(inode, &old, partial.path())
            }
            _ => set_mode(inode, partial.path()),
        };
        moded
            .and_then(|()| set_times(inode, partial.path()))
            .map_err(of_file(local))?;
        self.publish(partial, local)
    }

    async fn content(&self, inode: &Inode, local: &Path) -> Result<NamedTempFile<()>> {
        let unwritable = of_file(local);
        let (file, path) = partial()
            .tempfile_in(parent(local))
            .map_err(&unwritable)?
            .into_parts();
        let mut next = 0;
        while let Some((offset, data)) = self.volume.next_data(inode, next).await? {
            file.write_all_at(&data, offset as u64)
                .map_err(&unwritable)?;
            self.progress
                .add(0, (offset - next) as u64 + data.len() as u64);
            next = offset + data.len() as i64;
        }
        file.set_len(inode.size as u64).map_err(&unwritable)?;
        self.progress.add(0, (inode.size - next) as u64);
        let after = self.volume.refresh(inode).await?;
        if after.is_none_or(|after| after.version != inode.version) {
            let changed = format!("{} changed during the copy", shown(&inode.path()));
            return Err(Failure::with_code(TRY_AGAIN, changed).hint("run the command again"));
        }
        Ok(NamedTempFile::from_parts((), path))
    }

    fn publish(&self, partial: NamedTempFile<()>, local: &Path) -> Result<()> {
        let named = match self.force {
            true => partial.persist(local),
            false => partial.persist_noclobber(local),
        };
        self.progress.add(1, 0);
        named.map_err(|error| Failure::of_file(local, &error.error))
    }
}

/// The local path of an entry. SQL can store any name, so the name is checked.
fn inside(directory: &Path, entry: &Inode) -> Result<PathBuf> {
    if ["", ".", ".."].contains(&&*entry.name) || entry.name.contains('/') {
        return Err(Failure::new(format!(
            "{} is not a valid path",
            shown(&entry.path())
        )));
    }
    Ok(directory.join(OsStr::from_bytes(&name::decode(&entry.name))))
}

fn partial() -> Builder<'static, 'static> {
    let mut builder = Builder::new();
    builder.prefix(".").suffix(".part");
    builder
}

fn parent(local: &Path) -> &Path {
    local.parent().unwrap_or(local)
}

/// Creates something under a temporary name in the directory of `local`.
fn beside(local: &Path, create: impl FnMut(&Path) -> io::Result<()>) -> Result<NamedTempFile<()>> {
    partial()
        .make_in(parent(local), create)
        .map_err(of_file(local))
}

/// The copy belongs to the caller, so it gets no set-user-ID or set-group-ID bit.
fn set_mode(inode: &Inode, local: &Path) -> io::Result<()> {
    if inode.file_type() == Inode::SYMLINK {
        return Ok(());
    }
    fs::set_permissions(local, Permissions::from_mode(inode.mode & 0o1777))
}

/// Gives the copy the owner and the mode of the file that it replaces. A private file stays private.
fn keep_attributes(inode: &Inode, old: &fs::Metadata, local: &Path) -> io::Result<()> {
    let mut mode = old.mode() & 0o777;
    if inode.mode & 0o044 == 0 {
        mode &= 0o700;
    }
    // Only root may give a file away. If the group cannot stay either, its rights pass to no other.
    let chown = |uid| std::os::unix::fs::chown(local, uid, Some(old.gid()));
    if chown(Some(old.uid())).or_else(|_| chown(None)).is_err() {
        mode &= 0o707;
    }
    fs::set_permissions(local, Permissions::from_mode(mode))
}

fn set_times(inode: &Inode, local: &Path) -> io::Result<()> {
    let times = Timestamps {
        last_access: timespec(inode.accessed),
        last_modification: timespec(inode.modified),
    };
    Ok(rustix::fs::utimensat(
        CWD,
        local,
        &times,
        AtFlags::SYMLINK_NOFOLLOW,
    )?)
}

fn timespec(time: SystemTime) -> Timespec {
    let nanos = match time.duration_since(UNIX_EPOCH) {
        Ok(after) => after.as_nanos() as i128,
        Err(before) => -(before.duration().as_nanos() as i128),
    };
    Timespec {
        tv_sec: nanos.div_euclid(1_000_000_000) as _,
        tv_nsec: nanos.rem_euclid(1_000_000_000) as _,
    }
}
