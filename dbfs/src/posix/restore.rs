//! Brings back an earlier state of a file or a tree.
//!
//! A transaction that writes cannot read the past. So the earlier state is first copied into a
//! detached inode, which nobody sees, and one transaction then puts that in place. If the client
//! dies before, the copy is deleted like any detached inode.

use std::collections::HashMap;

use dbos_client::{Error, Params, Result};

use super::{Changes, Inode, NewInode, ROOT, Session, Volume, Write, fresh_number};
use crate::Kind;
use crate::path::Place;

const GRAFT_IF_FREE: &str = include_str!("../../sql/graft_if_free.sql");

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    pub entries: u64,
    /// The earlier paths of the entries that have become private since, and so got a private mode.
    pub kept_private: Vec<String>,
}

struct Copier<'a> {
    past: &'a Volume,
    present: &'a Volume,
    /// The copies of files with several names, by their earlier inode number.
    linked: HashMap<i64, i64>,
    kept_private: Vec<String>,
    progress: &'a (dyn Fn(i64) + Sync),
}

impl Volume {
    /// Replaces `path` with what it was in `past`. `progress` is told the bytes of each piece that
    /// was copied.
    pub async fn restore(
        &self,
        past: &Volume,
        path: &str,
        progress: &(dyn Fn(i64) + Sync),
    ) -> Result<Restored> {
        let top = past.resolve(path).await?;
        self.restore_as(past, top, path, true, progress).await
    }

    /// As [`Volume::restore`], for any entry `top` of `past`, which may be in another cluster.
    /// Without `replace`, it fails with 58P02 if `path` exists when the copy is complete.
    pub async fn restore_as(
        &self,
        past: &Volume,
        top: Inode,
        path: &str,
        replace: bool,
        progress: &(dyn Fn(i64) + Sync),
    ) -> Result<Restored> {
        let (directory, name) = match path {
            "/" => (ROOT, None),
            _ => {
                let place = Place::parse(path)?;
                (self.resolve(place.parent).await?.number, Some(place.name))
            }
        };
        let session = Session::join(self.clone(), "restore".into()).await?;
        let (staged, holder) = (fresh_number(), session.mount());
        let _handle = session.hold(staged);
        let restored = async {
            let (present, _counter) = self.in_steps(&session).await?;
            let mut copier = Copier {
                past,
                present: &present,
                linked: HashMap::new(),
                kept_private: Vec::new(),
                progress,
            };
            let entries = copier.tree(top, staged).await?;
            if replace {
                present.graft(staged, directory, name, holder).await?;
            } else {
                let parent = Place::parse(path)?.parent;
                let args: Params<'_> = &[&staged, &holder, &directory, &name, &parent];
                if present.change(GRAFT_IF_FREE, args).await?.is_empty() {
                    let error = Error::request(format!("{path} exists already"));
                    return Err(error.sqlstate_is(sqlstate::DUPLICATE_FILE));
                }
            }
            Ok(Restored {
                entries,
                kept_private: copier.kept_private,
            })
        };
        let restored = restored.await;
        // If this fails, the session expires and the next collection does the same.
        let _ = session.leave().await;
        restored
    }

    /// Copies one inode of `past` into a directory, and returns the number of the copy.
    pub async fn copy_from(&self, past: &Volume, old: &Inode, directory: i64) -> Result<i64> {
        let copier = Copier {
            past,
            present: self,
            kept_private: Vec::new(),
            linked: HashMap::new(),
            progress: &|_| (),
        };
        let number = fresh_number();
        copier
            .inode(old, Some((directory, &number.to_string())), number)
            .await?;
        Ok(number)
    }
}

impl Copier<'_> {
    async fn tree(&mut self, mut top: Inode, staged: i64) -> Result<u64> {
        self.keep_private(&mut top).await?;
        self.inode(&top, None, staged).await?;
        let mut entries = 1;
        let mut directories = Vec::from_iter(top.is_directory().then_some((top, staged)));
        while let Some((directory, copy)) = directories.pop() {
            let mut page = self.past.list(&directory, "").await?.into_iter();
            while let Some(mut entry) = page.next() {
                if page.len() == 0 {
                    page = self.past.list(&directory, &entry.name).await?.into_iter();
                }
                entries += 1;
                let is_closed = self.keep_private(&mut entry).await?;
                if let Some(first) = self.linked.get(&entry.number) {
                    self.present.link(*first, copy, &entry.name, None).await?;
                    if is_closed {
                        self.attributes(&entry, *first).await?;
                    }
                    continue;
                }
                let number = fresh_number();
                self.inode(&entry, Some((copy, &entry.name)), number)
                    .await?;
                if entry.is_directory() {
                    directories.push((entry, number));
                } else if entry.links > 1 {
                    self.linked.insert(entry.number, number);
                }
            }
            self.attributes(&directory, copy).await?;
        }
        Ok(entries)
    }

    /// Gives an entry a private mode if it has become private since. Returns true if it did.
    async fn keep_private(&mut self, old: &mut Inode) -> Result<bool> {
        let Some(mode) = self.present.private_mode(self.past, old).await? else {
            return Ok(false);
        };
        old.mode = mode;
        self.kept_private.push(old.path());
        Ok(true)
    }

    async fn inode(&self, old: &Inode, entry: Option<(i64, &str)>, number: i64) -> Result<()> {
        let new = NewInode {
            number,
            mode: old.mode,
            uid: old.uid,
            gid: old.gid,
            device: old.device,
            block_size: Some(old.block_size),
            data: &[],
        };
        self.present.create(entry, new).await?;
        if old.has_xattrs {
            for (name, value) in self.past.xattrs(old.number).await? {
                self.present
                    .set_xattr(number, &name, Some(&value), None)
                    .await?;
            }
        }
        if old.is_directory() {
            return Ok(());
        }
        let (mut kind, mut next): (Kind, i64) = (old.kind, 0);
        while let Some((offset, data)) = self.past.next_data(old, next).await? {
            next = offset + data.len() as i64;
            let write = Write {
                offset: Some(offset),
                data,
            };
            kind = self
                .present
                .write((number, kind), &[write], old.modified, None)
                .await?;
            (self.progress)(next - offset);
        }
        self.attributes(old, number).await
    }

    async fn attributes(&self, old: &Inode, number: i64) -> Result<()> {
        let changes = Changes {
            mode: Some(old.mode),
            gid: old.gid,
            size: (!old.is_directory()).then_some(old.size),
            accessed: Some(old.accessed),
            modified: Some(old.modified),
            ..Changes::default()
        };
        self.present.set_attributes(number, changes, None).await
    }
}
