//! The files of a branch, and those of its base.

use std::collections::HashMap;

use dbfs::FileSystem;
use dbfs::posix::{Inode, Volume};
use dbos_operation::{Failure, Result, Servers, service};
use tokio_postgres::Client;

use crate::{failure, text};

/// The trunk's servers, in a branch.
pub(crate) struct InBranch<'a> {
    trunk: &'a dyn Servers,
    branch: &'a str,
}

impl<'a> InBranch<'a> {
    pub fn new(trunk: &'a dyn Servers, branch: &'a str) -> Self {
        Self { trunk, branch }
    }
}

impl Servers for InBranch<'_> {
    fn urls(&self) -> Result<Vec<String>> {
        Ok(service::servers(&self.trunk.urls()?)?.urls_in_branch(self.branch))
    }

    fn unanswered(&self, failure: Failure) -> Failure {
        self.trunk.unanswered(failure)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Side {
    Base,
    Branch,
}

pub struct Sides {
    trunk: FileSystem,
    branch: FileSystem,
    /// Of the base.
    stamp: i64,
    trees: HashMap<(Side, String), Volume>,
}

impl Sides {
    pub async fn open(client: &Client, servers: &dyn Servers, branch: &str) -> Result<Self> {
        let (stamp, _) = crate::locate(client, branch).await.map_err(failure)?;
        Ok(Self {
            trunk: FileSystem::new(service::client(servers).await?),
            branch: FileSystem::new(service::client(&InBranch::new(servers, branch)).await?),
            stamp,
            trees: HashMap::new(),
        })
    }

    pub async fn tree(&mut self, side: Side, user: &str) -> Result<Volume> {
        let key = (side, user.to_owned());
        if let Some(known) = self.trees.get(&key) {
            return Ok(known.clone());
        }
        let volume = match side {
            Side::Branch => Volume::new(self.branch.tree(user).await?),
            Side::Base => {
                let present = Volume::new(self.trunk.tree(user).await?);
                present.as_of(&self.stamp.to_string()).await?
            }
        };
        self.trees.insert(key, volume.clone());
        Ok(volume)
    }

    /// A user's tree in the base, and in the branch.
    pub async fn of(&mut self, user: &str) -> Result<[Volume; 2]> {
        Ok([
            self.tree(Side::Base, user).await?,
            self.tree(Side::Branch, user).await?,
        ])
    }

    /// Ends the holds on the base.
    pub async fn close(self) {
        for volume in self.trees.into_values() {
            volume.release().await;
        }
    }
}

/// A file as one tree has it.
#[derive(Clone, Copy)]
pub struct File<'v> {
    pub volume: &'v Volume,
    pub inode: &'v Inode,
}

impl<'v> File<'v> {
    pub fn new(volume: &'v Volume, inode: &'v Inode) -> Self {
        Self { volume, inode }
    }

    /// None if the file is too large, or is not text.
    pub async fn text(self) -> Result<Option<String>> {
        if self.inode.is_directory() || self.inode.size > text::BYTES_MAX {
            return Ok(None);
        }
        let content = self.volume.read(self.inode, 0, self.inode.size as usize);
        Ok(text::decoded(content.await?))
    }

    /// None if it is no regular file, or has more than `bytes_max`.
    pub async fn bytes(self, bytes_max: i64) -> Result<Option<Vec<u8>>> {
        if self.inode.file_type() != Inode::FILE || self.inode.size > bytes_max {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        while (bytes.len() as i64) < self.inode.size {
            let length = (self.inode.size - bytes.len() as i64).min(text::BYTES_MAX);
            let piece = self
                .volume
                .read(self.inode, bytes.len() as i64, length as usize)
                .await?;
            if piece.is_empty() {
                break;
            }
            bytes.extend(piece);
        }
        Ok(Some(bytes))
    }

    pub async fn has_bytes_of(self, other: File<'_>) -> Result<bool> {
        if (self.inode.file_type(), self.inode.size) != (other.inode.file_type(), other.inode.size)
        {
            return Ok(false);
        }
        Ok(self.is_within(other).await? && other.is_within(self).await?)
    }

    /// True if the other file has all data of this one. Holes are skipped.
    async fn is_within(self, other: File<'_>) -> Result<bool> {
        let mut next = 0;
        while let Some((offset, data)) = self.volume.next_data(self.inode, next).await? {
            if other.volume.read(other.inode, offset, data.len()).await? != data {
                return Ok(false);
            }
            next = offset + data.len() as i64;
        }
        Ok(true)
    }
}
