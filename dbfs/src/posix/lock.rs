//! Advisory file locks, shared by all mounts of a tree.

use std::time::Duration;

use dbos_client::{Params, Result, Row, field, first_field};

use super::waiting::OWN_CONNECTION;
use super::{Volume, call_text};

/// The pid in the row of a delegation. See `sql/locks.sql`.
pub(super) const DELEGATED: i64 = -1;
/// As in `fs.set_lock`: the time that a mount gets to return a delegation.
const RECALL_WAIT: Duration = Duration::from_secs(3);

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
        let args: Params<'_> = &[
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
        // The call may wait for a recall even without `wait`.
        let wait = wait.max(OWN_CONNECTION);
        first_field(&self.call_waiting("set_lock", args, wait).await?)
    }

    async fn call_waiting(
        &self,
        procedure: &str,
        args: Params<'_>,
        wait: Duration,
    ) -> Result<Vec<Row>> {
        let sql = call_text(procedure, args.len());
        let params = self.with_owner(args);
        self.tree
            .client
            .call_waiting(self.tree.home, &sql, &params, wait)
            .await
    }

    pub async fn lock_conflict(&self, lock: &Lock) -> Result<Option<Conflict>> {
        let exclusive = lock.exclusive == Some(true);
        let args: Params<'_> = &[
            &lock.inode,
            &lock.is_flock,
            &lock.mount,
            &lock.owner,
            &lock.first,
            &lock.last,
            &exclusive,
        ];
        let sql = call_text("lock_conflict", args.len());
        let mut rows = self.query(&sql, args).await?;
        if !rows.is_empty() && field::<i64>(&rows[0], 3)? == DELEGATED {
            let recall: Params<'_> = &[&lock.inode, &lock.is_flock, &RECALL_WAIT.as_secs_f64()];
            self.call_waiting("recall_locks", recall, RECALL_WAIT)
                .await?;
            rows = self.query(&sql, args).await?;
        }
        let conflict = |row| {
            let is_local = field::<i64>(row, 4)? == lock.mount;
            Ok(Conflict {
                first: field(row, 0)?,
                last: field(row, 1)?,
                exclusive: field(row, 2)?,
                pid: if is_local {
                    field::<i64>(row, 3)?.max(0) as u32
                } else {
                    0
                },
            })
        };
        rows.first().map(conflict).transpose()
    }
}
