//! Advisory file locks, shared by all mounts of a tree.

use std::time::Duration;

use dbos_client::{Result, field, first_field};

use super::{Volume, call_text};

/// A range of a file that an owner locks or unlocks.
#[derive(Clone, Copy, Debug)]
pub struct Lock {
    pub inode: i64,
    /// flock and fcntl locks do not conflict with each other.
    pub is_flock: bool,
    pub mount: i64,
    pub owner: i64,
    pub first: i64,
    pub last: i64,
    /// `None` unlocks.
    pub exclusive: Option<bool>,
    pub pid: u32,
}

/// Another owner's lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conflict {
    pub first: i64,
    pub last: i64,
    pub exclusive: bool,
    /// 0 for a process behind another mount.
    pub pid: u32,
}

impl Volume {
    /// Takes, changes or releases a lock. Returns `None` if another lock still conflicts after `wait`,
    /// and otherwise whether the owner now holds any lock of this kind on the file.
    pub async fn set_lock(&self, lock: &Lock, wait: Duration) -> Result<Option<bool>> {
        let (pid, seconds) = (i64::from(lock.pid), wait.as_secs_f64());
        let args: dbos_client::Params<'_> = &[
            &lock.inode,
            &lock.is_flock,
            &lock.mount,
            &lock.owner,
            &lock.first,
            &lock.last,
            &lock.exclusive,
            &pid,
            &seconds,
        ];
        let (sql, params) = (call_text("set_lock", args.len()), self.with_owner(args));
        first_field(
            &self
                .tree
                .client
                .call_waiting(self.tree.home, &sql, &params, wait)
                .await?,
        )
    }

    pub async fn lock_conflict(&self, lock: &Lock) -> Result<Option<Conflict>> {
        let exclusive = lock.exclusive == Some(true);
        let args: dbos_client::Params<'_> = &[
            &lock.inode,
            &lock.is_flock,
            &lock.mount,
            &lock.owner,
            &lock.first,
            &lock.last,
            &exclusive,
        ];
        let rows = self
            .query(&call_text("lock_conflict", args.len()), args)
            .await?;
        let conflict = |row| {
            let is_local = field::<i64>(row, 4)? == lock.mount;
            Ok(Conflict {
                first: field(row, 0)?,
                last: field(row, 1)?,
                exclusive: field(row, 2)?,
                pid: if is_local {
                    field::<i64>(row, 3)? as u32
                } else {
                    0
                },
            })
        };
        rows.first().map(conflict).transpose()
    }
}
