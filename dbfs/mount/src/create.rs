//! Creates inodes.

use std::ffi::OsStr;

use dbfs::posix::{Inode, NewInode, fresh_number};
use fuser::asynchronous::Result;
use fuser::{Errno, FileType, FopenFlags, INodeNo, Mode, Owner};

use crate::reply::{stored_name, type_bits};
use crate::state::State;

impl State {
    pub fn new_inode(&self, kind: FileType, mode: Mode, owner: Owner) -> NewInode<'static> {
        NewInode {
            number: fresh_number(),
            mode: type_bits(kind) | u32::from(mode.bits()),
            uid: self.owner.is_none().then_some(owner.uid),
            gid: self.owner.is_none().then_some(owner.gid),
            ..NewInode::default()
        }
    }

    /// Creates an inode and returns it as stored.
    pub async fn make(
        &self,
        parent: INodeNo,
        name: &OsStr,
        new: NewInode<'_>,
        umask: Mode,
    ) -> Result<Inode> {
        let entry = (self.number(parent), Some(&*stored_name(name)?));
        self.create_in(entry, new, umask.bits().into()).await
    }

    /// As [`State::make`], and then as [`State::open`]. Linux gets a reference to the inode.
    pub async fn make_and_open(
        &self,
        parent: INodeNo,
        name: &OsStr,
        new: NewInode<'_>,
        umask: Mode,
        flags: i32,
    ) -> Result<(Inode, (u64, FopenFlags))> {
        let held = self.hold(new.number);
        let inode = match self.make(parent, name, new, umask).await {
            // Another mount was first. ESTALE makes Linux look the name up again and open that file.
            Err(Errno::EEXIST) if flags & libc::O_EXCL == 0 => return Err(Errno::ESTALE),
            made => made?,
        };
        self.remember(&inode);
        let opened = self.open(&inode, held, flags);
        Ok((inode, opened))
    }
}
