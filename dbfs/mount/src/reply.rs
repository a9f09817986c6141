//! Converts between FUSE's types and those of the tables.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use dbfs::posix::{Inode, Space, name};
use fuser::asynchronous::{EntryResponse, Result, StatfsResponse};
use fuser::{Errno, FileAttr, FileType, Generation, INodeNo};

use crate::leased::Name;
use crate::lock;
use crate::state::State;

/// The time to live of everything in an earlier moment.
const FOR_THE_PAST: Duration = Duration::from_secs(3600);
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

/// `b` for `a`, `a` for `b`, and any other number for itself.
fn exchange(number: i64, a: i64, b: i64) -> i64 {
    match number {
        _ if number == a => b,
        _ if number == b => a,
        _ => number,
    }
}

/// FUSE has no inode 0, but a caller of `dbfs_create` may have chosen that number.
fn without_zero(number: i64) -> i64 {
    exchange(number, 0, i64::MIN)
}

pub(crate) fn stored_name(name: &OsStr) -> Result<String> {
    match name.len() > dbfs::NAME_BYTES_MAX {
        true => Err(Errno::ENAMETOOLONG),
        false => Ok(name::encode(name.as_bytes())),
    }
}

fn file_type(mode: u32) -> FileType {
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
    /// FUSE calls the top of the mount 1, so these two inodes exchange their numbers.
    pub fn ino(&self, number: i64) -> INodeNo {
        INodeNo(exchange(without_zero(number), without_zero(self.top), 1) as u64)
    }

    pub fn number(&self, ino: INodeNo) -> i64 {
        without_zero(exchange(ino.0 as i64, without_zero(self.top), 1))
    }

    /// How long Linux may use the attributes without asking again.
    pub fn time_to_live(&self, inode: &Inode) -> Duration {
        if self.volume.is_past() {
            return FOR_THE_PAST;
        }
        // A buffered write changes the attributes, and no lease covers the buffer.
        let is_dirty = (self.open_file(inode.number)).is_some_and(|file| file.is_dirty());
        let is_changing = is_dirty || !self.sizes.may_promise(self.ino(inode.number));
        // The change of another name would change them too.
        if is_changing || (inode.links > 1 && !inode.is_directory()) {
            return Duration::ZERO;
        }
        let mut known = lock(&self.known);
        let limit = inode
            .is_directory()
            .then(|| self.listing_limit(&mut known, inode.number));
        match known.covered(inode.number) {
            Some((row, cover, mut lease)) if row == inode => {
                lease.until = lease.until.min(limit.flatten().unwrap_or(lease.until));
                self.promises
                    .attributes(self.ino(inode.number), self.ino(cover), lease)
            }
            _ => Duration::ZERO,
        }
    }

    /// How long Linux may take a name to be what the mount has found.
    fn time_for_name(&self, directory: i64, name: &str, found: Name) -> Duration {
        if self.volume.is_past() {
            return FOR_THE_PAST;
        }
        match lock(&self.known).live(directory) {
            Some(own) if own.may_promise(name, found) => {
                self.promises.name(name, self.ino(directory), own.lease)
            }
            _ => Duration::ZERO,
        }
    }

    /// The times to live of the attributes, and of the name that has led to them.
    pub fn times_to_live(&self, inode: &Inode, directory: i64, name: &str) -> (Duration, Duration) {
        let for_name = self.time_for_name(directory, name, Name::Is(inode.number));
        (self.time_to_live(inode), for_name)
    }

    /// The time to live of a name's absence, and the attributes that stand for it in a reply.
    pub fn absence(&self, directory: i64, name: &str) -> Result<(Duration, FileAttr)> {
        let ttl = self.time_for_name(directory, name, Name::Absent);
        let any = (!ttl.is_zero())
            .then(|| self.last_seen(directory))
            .flatten();
        Ok((ttl, file_attributes(INodeNo(0), &any.ok_or(Errno::ENOENT)?)))
    }

    /// The reply that gives Linux a reference to an inode that has just been created or linked.
    pub fn entry(&self, inode: &Inode) -> EntryResponse {
        self.entry_for(inode, (self.time_to_live(inode), Duration::ZERO))
    }

    fn entry_for(
        &self,
        inode: &Inode,
        (for_attributes, for_name): (Duration, Duration),
    ) -> EntryResponse {
        self.remember(inode);
        EntryResponse::new(
            for_attributes,
            for_name,
            self.file_attributes(inode),
            Generation(0),
        )
    }

    pub async fn look_up(&self, directory: INodeNo, name: &OsStr) -> Result<EntryResponse> {
        let (directory, name) = (self.number(directory), stored_name(name)?);
        let stored = match self.child(directory, &name).await {
            Err(Errno::ENOENT) => {
                let (ttl, none) = self.absence(directory, &name)?;
                return Ok(EntryResponse::new(ttl, ttl, none, Generation(0)));
            }
            found => found?,
        };
        if stored.file_type() != Inode::FILE || self.volume.is_past() {
            return Ok(self.entry_for(&stored, self.times_to_live(&stored, directory, &name)));
        }
        // The row may lack writes that were buffered when it was read.
        self.remember(&stored);
        let _reference = Reference(self, stored.number);
        let current = self.reported(stored.number).await?;
        Ok(self.entry_for(&current, self.times_to_live(&current, directory, &name)))
    }

    /// The attributes for a reply.
    pub async fn attributes(&self, number: i64) -> Result<Inode> {
        let inode = match self.reported(number).await {
            // An O_PATH descriptor refers to a deleted file without having opened it.
            Err(Errno::ESTALE) if self.open_file(number).is_none() && !self.volume.is_past() => {
                let last = self.last_seen(number).ok_or(Errno::ESTALE)?;
                Inode { links: 0, ..last }
            }
            inode => inode?,
        };
        self.drop_outdated_listing(number).await;
        Ok(inode)
    }

    pub fn file_attributes(&self, inode: &Inode) -> FileAttr {
        let stored = file_attributes(self.ino(inode.number), inode);
        let (uid, gid) = self.owner.unwrap_or((stored.uid, stored.gid));
        FileAttr { uid, gid, ..stored }
    }
}

/// Gives back a reference to an inode, also if the request is dropped.
struct Reference<'a>(&'a State, i64);

impl Drop for Reference<'_> {
    fn drop(&mut self) {
        self.0.forget(self.1, 1);
    }
}

fn file_attributes(ino: INodeNo, inode: &Inode) -> FileAttr {
    FileAttr {
        ino,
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
