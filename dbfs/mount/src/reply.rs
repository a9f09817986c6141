//! Converts between FUSE's types and those of the tables.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use dbfs::posix::{Inode, ROOT, Space, name};
use fuser::asynchronous::{AttrResponse, EntryResponse, Result, StatfsResponse};
use fuser::{Errno, FileAttr, FileType, Generation, INodeNo};

use crate::state::State;

const TYPES: [(FileType, u32); 7] = [
    (FileType::RegularFile, libc::S_IFREG),
    (FileType::Directory, libc::S_IFDIR),
    (FileType::Symlink, libc::S_IFLNK),
    (FileType::NamedPipe, libc::S_IFIFO),
    (FileType::Socket, libc::S_IFSOCK),
    (FileType::CharDevice, libc::S_IFCHR),
    (FileType::BlockDevice, libc::S_IFBLK),
];
/// The free space that statfs reports if neither a quota nor a disk is known: 1 PiB.
const UNKNOWN_FREE_BYTES: i64 = 1 << 50;
const STATFS_BLOCK: u32 = 4096;

/// FUSE calls the root 1 and has no inode 0, but a caller of `dbfs_create` may have chosen both
/// numbers. This exchanges them with two others, in either direction.
fn exchange(number: i64) -> i64 {
    match number {
        ROOT => 1,
        1 => ROOT,
        0 => i64::MIN,
        i64::MIN => 0,
        other => other,
    }
}

pub(crate) fn number(ino: INodeNo) -> i64 {
    exchange(ino.0 as i64)
}

pub(crate) fn ino(number: i64) -> INodeNo {
    INodeNo(exchange(number) as u64)
}

pub(crate) fn stored_name(name: &OsStr) -> Result<String> {
    match name.len() > dbfs::NAME_BYTES_MAX {
        true => Err(Errno::ENAMETOOLONG),
        false => Ok(name::encode(name.as_bytes())),
    }
}

pub(crate) fn file_type(mode: u32) -> FileType {
    let found = TYPES.iter().find(|(_, bits)| *bits == mode & libc::S_IFMT);
    found.map_or(FileType::RegularFile, |(kind, _)| *kind)
}

pub(crate) fn type_bits(kind: FileType) -> u32 {
    let found = TYPES.iter().find(|(known, _)| *known == kind);
    found.map_or(libc::S_IFREG, |(_, bits)| *bits)
}

/// The number of inodes has no limit, which statfs reports as zero.
pub(crate) fn statfs(space: Space) -> StatfsResponse {
    let free = space.available.unwrap_or(UNKNOWN_FREE_BYTES) as u64 / u64::from(STATFS_BLOCK);
    let mut response = StatfsResponse::default();
    response.blocks = (space.used as u64).div_ceil(STATFS_BLOCK.into()) + free;
    (response.bfree, response.bavail) = (free, free);
    (response.bsize, response.frsize) = (STATFS_BLOCK, STATFS_BLOCK);
    response.namelen = dbfs::NAME_BYTES_MAX as u32;
    response
}

impl State {
    /// How long Linux may use a name or attributes without asking again.
    fn time_to_live(&self) -> Duration {
        match self.volume.is_past() {
            true => Duration::from_secs(3600),
            false => Duration::ZERO,
        }
    }

    /// The reply that gives Linux a reference to an inode.
    pub fn entry(&self, inode: &Inode) -> EntryResponse {
        self.remember(inode);
        let ttl = self.time_to_live();
        EntryResponse::new(ttl, ttl, file_attributes(inode), Generation(0))
    }

    pub async fn look_up(&self, directory: i64, name: &str) -> Result<EntryResponse> {
        let stored = self.child(directory, name).await?;
        if stored.file_type() != Inode::FILE || self.volume.is_past() {
            return Ok(self.entry(&stored));
        }
        // The row may lack writes that were buffered when it was read.
        self.remember(&stored);
        let _reference = Reference(self, stored.number);
        Ok(self.entry(&self.current(stored.number).await?))
    }

    pub async fn attributes(&self, number: i64) -> Result<AttrResponse> {
        let inode = match self.current(number).await {
            // An O_PATH descriptor refers to a deleted file without having opened it.
            Err(Errno::ESTALE) if self.open_file(number).is_none() && !self.volume.is_past() => {
                let last = self.last_seen(number).ok_or(Errno::ESTALE)?;
                Inode { links: 0, ..last }
            }
            inode => inode?,
        };
        Ok(AttrResponse::new(
            self.time_to_live(),
            file_attributes(&inode),
        ))
    }
}

/// Gives back a reference to an inode, also if the request is dropped.
struct Reference<'a>(&'a State, i64);

impl Drop for Reference<'_> {
    fn drop(&mut self) {
        self.0.forget(self.1, 1);
    }
}

pub(crate) fn file_attributes(inode: &Inode) -> FileAttr {
    FileAttr {
        ino: ino(inode.number),
        size: inode.size as u64,
        blocks: (inode.stored_bytes as u64).div_ceil(512),
        atime: inode.accessed,
        mtime: inode.modified,
        ctime: inode.changed,
        crtime: inode.created,
        kind: file_type(inode.mode),
        perm: (inode.mode & 0o7777) as u16,
        nlink: inode.links,
        uid: inode
            .uid
            .unwrap_or_else(|| rustix::process::getuid().as_raw()),
        gid: inode
            .gid
            .unwrap_or_else(|| rustix::process::getgid().as_raw()),
        rdev: inode.device,
        blksize: dbfs::BLOCK_SIZE_DEFAULT as u32,
        flags: 0,
    }
}
