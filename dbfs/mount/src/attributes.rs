//! Changes of an inode's attributes, and its extended attributes, in order with buffered writes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::SystemTime;

use dbfs::posix::{Changes, Volume};
use fuser::asynchronous::{AttrResponse, Result, SetAttr};
use fuser::{Errno, TimeOrNow};

use crate::acl;
use crate::errno::errno;
use crate::state::State;

impl State {
    pub async fn set_attributes(&self, number: i64, set: SetAttr) -> Result<AttrResponse> {
        // A later write-back of mapped pages would replace the time. Linux sends no pages during a
        // truncation, so this would wait for ever then.
        let sets_time = matches!(set.mtime, Some(TimeOrNow::SpecificTime(_)));
        if sets_time && set.size.is_none() && self.may_be_mapped(number) {
            self.page_cache.drop_pages(self.ino(number)).await;
        }
        let truncated = set.size.and_then(|_| self.open_file(number));
        let turn = truncated.map(|file| file.shrinking.truncation());
        let fence = self.settle(number).await;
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
        if self.change_locally(number, changes).await.is_none() {
            let change =
                |volume: Volume| async move { volume.set_attributes(number, changes, fence).await };
            self.changing(number, change).await?;
        }
        let attributes = self.attributes(number).await;
        if let Some(turn) = turn {
            turn.end_after_reply();
        }
        attributes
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
