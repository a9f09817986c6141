//! Renames and removals.

use std::ffi::OsStr;

use dbfs::posix::{Rename, Volume};
use fuser::asynchronous::Result;
use fuser::{Errno, INodeNo, RenameFlags};

use crate::leased::{Outcome, Touched};
use crate::lock;
use crate::reply::stored_name;
use crate::state::State;

impl State {
    pub async fn remove(&self, parent: INodeNo, name: &OsStr, as_directory: bool) -> Result<()> {
        let entry = (self.number(parent), &*stored_name(name)?);
        let removed = if as_directory {
            self.remove_directory_locally(entry).await
        } else {
            self.remove_locally(entry).await
        };
        if removed.is_some() {
            return Ok(());
        }
        let change =
            |volume: Volume| async move { volume.unlink(entry.0, entry.1, as_directory).await };
        let entries = [entry];
        (self.changing_entries(Touched::entries(&entries), change, |()| Outcome::Removed)).await
    }

    pub async fn rename(
        &self,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
    ) -> Result<()> {
        let how = match flags.bits() {
            0 => Rename::Replace,
            libc::RENAME_NOREPLACE => Rename::Refuse,
            libc::RENAME_EXCHANGE => Rename::Exchange,
            _ => return Err(Errno::EINVAL),
        };
        let from = (self.number(parent), &*stored_name(name)?);
        let to = (self.number(new_parent), &*stored_name(new_name)?);
        // A file that replaces another must not lack the bytes that were written before the rename.
        if !lock(&self.files).is_empty() {
            let source = self.child(from.0, from.1).await?;
            self.settle_whole(source.number).await?;
        }
        let exchanges = how == Rename::Exchange;
        if !exchanges && self.rename_locally(from, to, how).await.is_some() {
            return Ok(());
        }
        let touched = Touched {
            inode: None,
            entries: &[from, to],
            exchanges,
        };
        let change = |volume: Volume| async move { volume.rename(from, to, how).await };
        let outcome = |(): &()| {
            if exchanges {
                Outcome::Unknown
            } else {
                Outcome::Moved
            }
        };
        self.changing_entries(touched, change, outcome).await
    }
}
