//! Changes of an inode's attributes, and its extended attributes, in order with buffered writes.
//!
//! `tar` and `cp -p` write a file, set its times, owner and mode, and close it. Those changes **join**
//! the buffered writes, and share their transaction. Only the process that has written may add to the
//! buffer, because its `close` reports a failure. A change that removes a permission never waits.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::SystemTime;

use dbfs::posix::{BufferedChanges, Changes, Inode, Volume};
use fuser::asynchronous::Result;
use fuser::{Errno, SetAttr, TimeOrNow};

use crate::callers::{self, is_same_process};
use crate::errno::errno;
use crate::state::State;
use crate::{acl, lock, write_back};

const SET_ID: u32 = libc::S_ISUID | libc::S_ISGID;

impl State {
    /// Returns the attributes for the reply. `handle` is the descriptor of an `ftruncate`.
    pub async fn set_attributes(
        &self,
        number: i64,
        set: SetAttr,
        handle: Option<u64>,
        thread: u32,
    ) -> Result<Inode> {
        if let Some(handle) = handle.filter(|_| set.size.is_some()) {
            self.check_writable(&self.descriptor(handle)?.file).await?;
        }
        // A later write-back of mapped pages would replace the time. Linux sends no pages during a
        // truncation, so this would wait for ever then.
        let sets_time = matches!(set.mtime, Some(TimeOrNow::SpecificTime(_)));
        if sets_time && set.size.is_none() && self.may_be_mapped(number) {
            self.page_cache.drop_pages(self.ino(number)).await;
        }
        let time = |time| match time {
            TimeOrNow::SpecificTime(time) => time,
            TimeOrNow::Now => SystemTime::now(),
        };
        let changes = Changes {
            mode: set.mode.map(|mode| mode.bits().into()),
            uid: set.uid,
            gid: set.gid,
            size: set.size.map(|size| size.min(i64::MAX as u64) as i64),
            accessed: set.atime.map(time),
            modified: set.mtime.or(set.size.map(|_| TimeOrNow::Now)).map(time),
        };
        if changes.size.is_none() {
            self.change_attributes(number, changes, thread).await?;
            return self.attributes(number).await;
        }
        let resizing = self.begin_resizing(number).await;
        self.change_attributes(number, changes, thread).await?;
        let inode = self.current(number).await?;
        if let Some(resizing) = resizing {
            resizing.end(inode.size);
        }
        Ok(inode)
    }

    async fn change_attributes(&self, number: i64, changes: Changes, thread: u32) -> Result<()> {
        if self.join_writes(number, changes, thread).await? {
            return Ok(());
        }
        let fence = self.settle(number).await;
        if self.change_locally(number, changes).await.is_some() {
            return Ok(());
        }
        let change =
            |volume: Volume| async move { volume.set_attributes(number, changes, fence).await };
        self.changing(number, change).await
    }

    /// Adds changes by `thread` to the file's buffer. False if they must be stored at once.
    pub async fn join_writes(&self, number: i64, changes: Changes, thread: u32) -> Result<bool> {
        let Some(file) = self.open_file(number).filter(|_| changes.size.is_none()) else {
            return Ok(false);
        };
        // Linux holds the inode's lock, so no other program of this mount changes it meanwhile.
        let before = self.current(number).await?;
        if self.may_remove_permission(&before, changes) {
            return Ok(false);
        }
        let mut after = before.clone();
        changes.apply_to(&mut after);
        let mut buffer = lock(&file.buffer);
        let is_writer = buffer.bytes > 0 && is_same_process(buffer.thread, thread);
        // SQLite gives each new journal the owner that it has already. Only the change time waits.
        let is_chown = changes.mode.is_none() && changes.accessed.or(changes.modified).is_none();
        let is_idle = is_chown && after == before && file.is_open_for_writing();
        if !(is_writer || is_idle) || buffer.is_foreign() || file.check_fresh().is_err() {
            return Ok(false);
        }
        buffer.writer = callers::current();
        let joined = buffer.changes.get_or_insert(BufferedChanges::of(&before));
        joined.add(changes, write_back::now());
        drop(buffer);
        self.promises.withdraw_attributes(self.ino(number));
        Ok(true)
    }

    /// True unless everyone can do afterwards what they could do before. A write has an effect on
    /// the set-ID bits, so those count too.
    fn may_remove_permission(&self, file: &Inode, changes: Changes) -> bool {
        let shown = self.file_attributes(file);
        let old_mode = file.mode & 0o7777;
        let new_mode = changes.mode.unwrap_or(old_mode);
        let loses_owner = changes.uid.is_some_and(|uid| uid != shown.uid) && shown.uid != 0;
        let group_matters = file.has_xattrs || old_mode >> 3 & 7 != old_mode & 7;
        let loses_group = changes.gid.is_some_and(|gid| gid != shown.gid) && group_matters;
        old_mode & !new_mode != 0 || new_mode & SET_ID != 0 || loses_owner || loses_group
    }

    pub async fn xattrs(&self, number: i64) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        if !self.stored(number).await?.has_xattrs {
            return Ok(Vec::new());
        }
        // A buffered write removes a file capability when it is stored.
        self.settle(number).await;
        self.volume.xattrs(number).await.map_err(errno)
    }

    pub async fn xattr(&self, number: i64, name: &[u8]) -> Result<Vec<u8>> {
        let mut all = self.xattrs(number).await?.into_iter();
        let (_, value) = all.find(|(own, _)| own == name).ok_or(Errno::ENODATA)?;
        match name {
            acl::ACCESS => acl::under_mode(value, self.stored(number).await?.mode),
            _ => Ok(value),
        }
    }

    /// As [`dbfs::posix::Volume::set_xattr`].
    pub async fn set_xattr(
        &self,
        number: i64,
        name: &OsStr,
        value: Option<&[u8]>,
        exists: Option<bool>,
    ) -> Result<()> {
        let name = xattr_name(name)?;
        self.settle(number).await;
        let change =
            |volume: Volume| async move { volume.set_xattr(number, name, value, exists).await };
        self.changing(number, change).await?;
        // While the file has buffered writes, the last row that was read answers for capabilities.
        self.stored(number).await.map(drop)
    }
}

/// Of the namespace `system`, only the access control lists are supported.
pub(crate) fn xattr_name(name: &OsStr) -> Result<&[u8]> {
    let name = name.as_bytes();
    let spaces: [&[u8]; 3] = [b"user.", b"trusted.", b"security."];
    let is_supported = spaces.iter().any(|space| name.starts_with(space));
    let is_supported = is_supported || [acl::ACCESS, acl::DEFAULT].contains(&name);
    is_supported.then_some(name).ok_or(Errno::EOPNOTSUPP)
}
