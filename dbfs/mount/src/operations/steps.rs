//! The steps that several FUSE requests share.

use std::ffi::OsStr;

use dbfs::posix::{Inode, Lock, NewInode, Volume, fresh_number};
use fuser::asynchronous::{OpenResponse, RequestContext, Result};
use fuser::{FileHandle, FileType, FopenFlags, INodeNo, LockOwner, LockType, Mode, Owner};

use super::Operations;
use crate::callers::acting;
use crate::leased::{Outcome, Touched};
use crate::reply::{stored_name, type_bits};
use crate::state::State;

impl Operations {
    /// Runs a request for the job of its caller.
    pub(super) fn serve<F: Future>(
        &self,
        context: &RequestContext,
        request: F,
    ) -> impl Future<Output = F::Output> {
        acting(self.0.callers.of(context.pid()), request)
    }

    /// Creates an inode and returns it as stored.
    pub(super) async fn make(
        &self,
        parent: INodeNo,
        name: &OsStr,
        new: NewInode<'_>,
        umask: Mode,
    ) -> Result<Inode> {
        let entry = (self.0.number(parent), Some(&*stored_name(name)?));
        self.0.create_in(entry, new, umask.bits().into()).await
    }

    pub(super) async fn remove(
        &self,
        parent: INodeNo,
        name: &OsStr,
        as_directory: bool,
    ) -> Result<()> {
        let entry = (self.0.number(parent), &*stored_name(name)?);
        if !as_directory && self.0.remove_locally(entry).await.is_some() {
            return Ok(());
        }
        let change =
            |volume: Volume| async move { volume.unlink(entry.0, entry.1, as_directory).await };
        let entries = [entry];
        self.0
            .changing_entries(Touched::entries(&entries), change, |()| Outcome::Removed)
            .await
    }
}

pub(super) fn new_inode(
    state: &State,
    kind: FileType,
    mode: Mode,
    owner: Owner,
) -> NewInode<'static> {
    NewInode {
        number: fresh_number(),
        mode: type_bits(kind) | u32::from(mode.bits()),
        uid: state.owner.is_none().then_some(owner.uid),
        gid: state.owner.is_none().then_some(owner.gid),
        ..NewInode::default()
    }
}

pub(super) fn opened((handle, flags): (u64, FopenFlags)) -> OpenResponse {
    OpenResponse::new(FileHandle(handle), flags)
}

pub(super) fn range_lock(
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
