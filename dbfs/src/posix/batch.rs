//! New inodes and changes of names that a client has made in its own memory, and stores together.

use std::time::SystemTime;

use dbos_client::{Params, Result, field};

use super::inode::{TYPE_BITS, split_time};
use super::{Changes, Inode, NewInode, Volume};
use crate::Kind;

/// An inode that the database does not have yet.
#[derive(Clone, Debug)]
pub struct Unstored {
    pub directory: i64,
    pub inode: Inode,
    pub data: Vec<u8>,
}

/// A rename or an unlink of a stored file that has one name, or the removal of a stored directory.
#[derive(Clone, Debug)]
pub struct NameChange {
    /// The file before the change.
    pub file: Inode,
    pub directory: i64,
    /// The new directory and name. None for an unlink.
    pub target: Option<(i64, String)>,
    /// The stored file that has the new name.
    pub replaced: Option<i64>,
    pub time: SystemTime,
}

impl Unstored {
    /// As [`Volume::set_attributes`], at the time `now`.
    pub fn change(&mut self, changes: Changes, now: SystemTime) {
        let inode = &mut self.inode;
        changes.apply_to(inode);
        inode.changed = now;
        if let Some(size) = changes.size.filter(|size| *size != inode.size) {
            self.data.resize(size as usize, 0);
            (inode.size, inode.stored_bytes) = (size, size);
            inode.version += 1;
        }
    }
}

impl Volume {
    /// What [`Volume::create`] would make at the time `now`.
    pub fn unstored(&self, entry: (&Inode, &str), new: NewInode<'_>, now: SystemTime) -> Unstored {
        let ((directory, name), size) = (entry, new.data.len() as i64);
        let is_directory = new.mode & TYPE_BITS == Inode::DIRECTORY;
        let set_group = directory.mode & 0o2000;
        let inode = Inode {
            number: new.number,
            kind: if is_directory {
                Kind::Directory
            } else {
                Kind::Localized
            },
            parent: directory.path(),
            name: name.into(),
            size,
            block_size: self.tree.block_size(),
            version: 0,
            mode: new.mode | if is_directory { set_group } else { 0 },
            uid: new.uid,
            gid: if set_group == 0 {
                new.gid
            } else {
                directory.gid
            },
            device: new.device,
            links: if is_directory { 2 } else { 1 },
            stored_bytes: size,
            has_xattrs: false,
            created: now,
            accessed: now,
            modified: now,
            changed: now,
        };
        let (directory, data) = (directory.number, new.data.to_vec());
        Unstored {
            directory,
            inode,
            data,
        }
    }

    /// Stores inodes in one transaction, each after its directory. `touched` has the directories that
    /// existed before, each with the number of its new subdirectories. Returns the inodes whose name was
    /// taken, with the name that they have got. One without a name is dropped, as its directory is gone.
    pub async fn store_batch(
        &self,
        new: &[Unstored],
        touched: &[(Inode, i32)],
    ) -> Result<Vec<(i64, Option<String>)>> {
        self.store_names_and_batch(&[], new, touched).await
    }

    /// As [`Volume::store_batch`], after `changes` in their order. A change that no longer fits is left
    /// out, and its file is returned without a name.
    pub async fn store_names_and_batch(
        &self,
        changes: &[NameChange],
        new: &[Unstored],
        touched: &[(Inode, i32)],
    ) -> Result<Vec<(i64, Option<String>)>> {
        let targets = || changes.iter().map(|change| change.target.as_ref());
        let of_changes: Params<'_> = &[
            &Vec::from_iter(changes.iter().map(|change| change.file.number)),
            &Vec::from_iter(changes.iter().map(|change| change.directory)),
            &Vec::from_iter(changes.iter().map(|change| &change.file.name[..])),
            &Vec::from_iter(targets().map(|target| Some(target?.0))),
            &Vec::from_iter(targets().map(|target| Some(&target?.1[..]))),
            &Vec::from_iter(changes.iter().map(|change| change.replaced)),
            &Vec::from_iter(changes.iter().map(|change| change.time)),
        ];
        macro_rules! each {
            ($inode:ident => $value:expr) => {
                Vec::from_iter(new.iter().map(|Unstored { inode: $inode, .. }| $value))
            };
        }
        let args: Params<'_> = &[
            &self.tree.block_size(),
            &Vec::from_iter(new.iter().map(|new| new.directory)),
            &each!(inode => &inode.name[..]),
            &each!(inode => inode.number),
            &each!(inode => inode.mode as i32),
            &each!(inode => inode.uid.map(i64::from)),
            &each!(inode => inode.gid.map(i64::from)),
            &each!(inode => i64::from(inode.device)),
            &each!(inode => inode.links as i32),
            &each!(inode => inode.version),
            &Vec::from_iter(new.iter().map(|new| &new.data[..])),
            &each!(inode => inode.created),
            &each!(inode => split_time(inode.accessed).0),
            &each!(inode => split_time(inode.accessed).1),
            &each!(inode => split_time(inode.modified).0),
            &each!(inode => split_time(inode.modified).1),
            &each!(inode => inode.changed),
            &Vec::from_iter(touched.iter().map(|(inode, _)| inode.number)),
            &Vec::from_iter(touched.iter().map(|(inode, _)| inode.changed)),
            &Vec::from_iter(touched.iter().map(|(_, subdirectories)| *subdirectories)),
        ];
        let (procedure, args) = if changes.is_empty() {
            ("store_batch", args.to_vec())
        } else {
            ("store_names_and_batch", [of_changes, args].concat())
        };
        // As with buffered writes, the programs cannot repeat their calls.
        let full = [sqlstate::CONFIGURATION_LIMIT_EXCEEDED];
        let rows = self
            .retrying_on(&full, || self.call(procedure, &args))
            .await?;
        rows.iter()
            .map(|row| Ok((field(row, 0)?, field(row, 1)?)))
            .collect()
    }
}
