//! Translates FUSE requests into calls on the mount's state, and the results into replies.
//!
//! Linux checks permissions and most argument errors itself (`default_permissions`). A request that
//! changes nothing is [`killable`]. A change is not, because it could take effect after later ones.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use dbfs::posix::{FILE_SIZE_MAX, Inode, Lock, NewInode, Volume};
use fuser::asynchronous::{
    AsyncFilesystem, AttrResponse, EntryResponse, LockResponse, OpenResponse, RequestContext,
    Result, StatfsResponse,
};
use fuser::{
    Errno, FallocateFlags, FileHandle, FileType, FopenFlags, INodeNo, LockOwner, LockType, Mode,
    OpenFlags, Owner, SecurityContext, XattrFlags,
};

use crate::acl;
use crate::attributes::xattr_name;
use crate::callers::acting;
use crate::killable::killable;
use crate::leased::{Outcome, Touched};
use crate::reply::{statfs, stored_name};
use crate::unserved::LateState;

pub(crate) struct Operations(pub LateState);

impl AsyncFilesystem for Operations {
    async fn lookup(
        &self,
        context: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
    ) -> Result<EntryResponse> {
        killable(context, self.0.look_up(parent, name)).await
    }

    async fn getattr(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        _: Option<FileHandle>,
    ) -> Result<AttrResponse> {
        let inode = killable(context, self.0.attributes(self.0.number(ino))).await?;
        let attributes = self.0.file_attributes(&inode);
        Ok(AttrResponse::new(self.0.time_to_live(&inode), attributes))
    }

    async fn readlink(&self, context: &RequestContext, ino: INodeNo) -> Result<PathBuf> {
        self.serve(context, async {
            let link = killable(context, self.0.stored(self.0.number(ino))).await?;
            let whole = (0, i64::from(libc::PATH_MAX) - 1);
            let target = match self.0.read_locally(link.number, (0, whole.1 as u64)).await {
                Some(target) => target,
                None => {
                    killable(context, self.0.contents.fetch(&link, whole))
                        .await?
                        .0
                }
            };
            Ok(OsString::from_vec(target.to_vec()).into())
        })
        .await
    }

    async fn mknod(
        &self,
        context: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        device: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
    ) -> Result<EntryResponse> {
        self.serve(context, async {
            let new = NewInode {
                device,
                ..self.0.new_inode(kind, mode, owner)
            };
            Ok(self.0.entry(&self.0.make(parent, name, new, umask).await?))
        })
        .await
    }

    async fn symlink(
        &self,
        context: &RequestContext,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
    ) -> Result<EntryResponse> {
        self.serve(context, async {
            let new = NewInode {
                data: target.as_os_str().as_bytes(),
                ..self
                    .0
                    .new_inode(FileType::Symlink, Mode::from_bits_truncate(0o777), owner)
            };
            Ok(self
                .0
                .entry(&self.0.make(parent, name, new, Mode::empty()).await?))
        })
        .await
    }

    async fn tmpfile(
        &self,
        context: &RequestContext,
        parent: INodeNo,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
    ) -> Result<(EntryResponse, OpenResponse)> {
        self.serve(context, async {
            let mut new = self.0.new_inode(FileType::RegularFile, mode, owner);
            let directory = self.0.stored(self.0.number(parent)).await?;
            if directory.mode & libc::S_ISGID != 0 {
                new.gid = directory.gid;
            }
            let held = self.0.hold(new.number);
            let inode = self
                .0
                .create_in((directory.number, None), new, umask.bits().into())
                .await?;
            // Linux takes one link off the new inode.
            let inode = Inode { links: 1, ..inode };
            let entry = self.0.entry(&inode);
            Ok((entry, opened(self.0.open(&inode, held, flags.0))))
        })
        .await
    }

    async fn link(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        parent: INodeNo,
        name: &OsStr,
    ) -> Result<EntryResponse> {
        self.serve(context, async {
            self.0.settle_whole(self.0.number(ino)).await?;
            let (inode, entry) = (
                self.0.number(ino),
                (self.0.number(parent), &*stored_name(name)?),
            );
            let touched = Touched {
                entries: &[entry],
                ..Touched::inode(inode)
            };
            let change =
                |volume: Volume| async move { volume.link(inode, entry.0, entry.1, None).await };
            self.0
                .changing_entries(touched, change, |()| Outcome::Unknown)
                .await?;
            Ok(self.0.entry(&self.0.reported(self.0.number(ino)).await?))
        })
        .await
    }

    async fn open(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        flags: OpenFlags,
        _: bool,
    ) -> Result<OpenResponse> {
        self.serve(context, async {
            let held = self.0.hold(self.0.number(ino));
            let was_open = self.0.open_file(self.0.number(ino)).is_some();
            let inode =
                killable(context, self.0.stored_for_open(self.0.number(ino), flags.0)).await?;
            (self.0.open_stored(&inode, held, was_open, flags.0)).map(opened)
        })
        .await
    }

    async fn release(
        &self,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
    ) -> Result<()> {
        self.0.release(handle.0).await
    }

    async fn fsync(
        &self,
        context: &RequestContext,
        _: INodeNo,
        handle: FileHandle,
        _: bool,
    ) -> Result<()> {
        let descriptor = self.0.descriptor(handle.0)?;
        killable(context, self.0.sync(&descriptor, true)).await
    }

    async fn getlk(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
    ) -> Result<Option<LockResponse>> {
        let wanted = range_lock(self.0.number(ino), owner, (start, end), kind, 0);
        let conflict = killable(context, self.0.test_lock(handle.0, wanted)).await?;
        Ok(conflict.map(|other| {
            let kind = if other.exclusive {
                LockType::Write
            } else {
                LockType::Read
            };
            LockResponse::new(other.first as u64, other.last as u64, kind, other.pid)
        }))
    }

    async fn setlk(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
        pid: u32,
        non_blocking: bool,
    ) -> Result<()> {
        let wanted = range_lock(self.0.number(ino), owner, (start, end), kind, pid);
        self.0
            .set_lock(context, handle.0, wanted, !non_blocking)
            .await
    }

    async fn flock(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        kind: LockType,
        pid: u32,
        non_blocking: bool,
    ) -> Result<()> {
        let wanted = Lock {
            is_flock: true,
            ..range_lock(self.0.number(ino), owner, (0, u64::MAX), kind, pid)
        };
        self.0
            .set_lock(context, handle.0, wanted, !non_blocking)
            .await
    }

    async fn fsyncdir(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        _: FileHandle,
        _: bool,
    ) -> Result<()> {
        killable(context, self.0.sync_directory(self.0.number(ino))).await
    }

    async fn statfs(&self, context: &RequestContext, _: INodeNo) -> Result<StatfsResponse> {
        killable(context, self.0.space()).await.map(statfs)
    }

    async fn setxattr(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: bool,
    ) -> Result<()> {
        self.serve(context, async {
            if name.as_bytes() == acl::ACCESS {
                return self
                    .0
                    .set_access_list(context, self.0.number(ino), value)
                    .await;
            }
            let must_exist = flags.contains(XattrFlags::XATTR_REPLACE);
            let exists = (!flags.is_empty()).then_some(must_exist);
            self.0
                .set_xattr(self.0.number(ino), name, Some(value), exists)
                .await
        })
        .await
    }

    async fn getxattr(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        name: &OsStr,
    ) -> Result<Vec<u8>> {
        let name = xattr_name(name)?;
        killable(context, self.0.xattr(self.0.number(ino), name)).await
    }

    async fn listxattr(&self, context: &RequestContext, ino: INodeNo) -> Result<Vec<OsString>> {
        let all = killable(context, self.0.xattrs(self.0.number(ino)))
            .await?
            .into_iter();
        Ok(all.map(|(name, _)| OsString::from_vec(name)).collect())
    }

    async fn removexattr(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        name: &OsStr,
    ) -> Result<()> {
        self.serve(context, async {
            // As on ext4, removing an access control list that is absent succeeds.
            let exists = (!name.as_bytes().starts_with(b"system.")).then_some(true);
            self.0
                .set_xattr(self.0.number(ino), name, None, exists)
                .await
        })
        .await
    }

    async fn fallocate(
        &self,
        context: &RequestContext,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
    ) -> Result<()> {
        self.serve(context, async {
            if offset.saturating_add(length) > FILE_SIZE_MAX as u64 {
                return Err(Errno::EFBIG);
            }
            let (inode, stop) = (self.0.number(ino), (offset + length) as i64);
            let fence = self.0.settle(inode).await;
            let descriptor = self.0.descriptor(handle.0)?;
            self.0.check_writable(&descriptor.file).await?;
            let zeros = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_ZERO_RANGE;
            let change = |volume: Volume| async move {
                if mode.intersects(zeros) {
                    volume.punch(inode, offset as i64, stop, fence).await?;
                }
                if !mode.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE) {
                    volume.extend(inode, stop).await?;
                }
                Ok(())
            };
            self.0.changing(inode, change).await?;
            if !mode.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE) {
                self.0.sizes.note_extension(self.0.ino(inode), stop);
            }
            Ok(())
        })
        .await
    }
}

impl Operations {
    /// Runs a request for the job of its caller.
    fn serve<F: Future>(
        &self,
        context: &RequestContext,
        request: F,
    ) -> impl Future<Output = F::Output> {
        acting(self.0.callers.of(context.pid()), request)
    }
}

fn opened((handle, flags): (u64, FopenFlags)) -> OpenResponse {
    OpenResponse::new(FileHandle(handle), flags)
}

fn range_lock(
    inode: i64,
    owner: LockOwner,
    (start, end): (u64, u64),
    kind: LockType,
    pid: u32,
) -> Lock {
    Lock {
        inode,
        is_flock: false,
        mount: 0,
        owner: owner.0 as i64,
        first: start.min(i64::MAX as u64) as i64,
        last: end.min(i64::MAX as u64) as i64,
        exclusive: (kind != LockType::Unlock).then_some(kind == LockType::Write),
        pid,
    }
}
