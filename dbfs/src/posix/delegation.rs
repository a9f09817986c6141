//! The calls with which a mount takes and returns a file's locks as a whole. See `sql/locks.sql`.
//!
//! A delegation is given as a [`Lock`], of which only the file, the kind, the mount and the owner count.

use dbos_client::{Lease, Params, RangeLeases, Result, field, first_field};

use super::lock::DELEGATED;
use super::{Lock, Volume};

const LOCKS: &str = "SELECT mount_id, owner, first_byte, last_byte, is_exclusive, pid FROM fs.file_lock \
                     WHERE home = $1 AND user_name = $2 AND inode = $3 AND is_flock = $4";

impl Volume {
    /// Leases the locks of the file and the kind of `like`. Returns them too, or `None` if there is a
    /// delegation.
    pub async fn lease_locks(
        &self,
        leases: &RangeLeases,
        like: &Lock,
    ) -> Result<(Option<Lease>, Option<Vec<Lock>>)> {
        let args: Params<'_> = &[&like.inode, &like.is_flock];
        let (rows, lease) = leases.read(LOCKS, &self.with_owner(args), &[]).await?;
        let mut locks = Vec::new();
        for row in &rows {
            match field::<Option<i64>>(row, 5)? {
                None => {}
                Some(DELEGATED) => return Ok((lease, None)),
                Some(pid) => locks.push(Lock {
                    mount: field(row, 0)?,
                    owner: field(row, 1)?,
                    first: field(row, 2)?,
                    last: field(row, 3)?,
                    exclusive: field(row, 4)?,
                    pid: pid as u32,
                    ..*like
                }),
            }
        }
        Ok((lease, Some(locks)))
    }

    /// Replaces the mount's locks by a delegation. False if another mount has a lock.
    pub async fn delegate_locks(&self, delegation: &Lock) -> Result<bool> {
        let args: Params<'_> = &[
            &delegation.inode,
            &delegation.is_flock,
            &delegation.mount,
            &delegation.owner,
        ];
        first_field(&self.call("delegate_locks", args).await?)
    }

    /// Replaces a delegation by `locks`. It may be repeated.
    pub async fn return_locks(&self, delegation: &Lock, locks: &[Lock]) -> Result<()> {
        let each = |value: fn(&Lock) -> i64| Vec::from_iter(locks.iter().map(value));
        let args: Params<'_> = &[
            &delegation.inode,
            &delegation.is_flock,
            &delegation.mount,
            &delegation.owner,
            &each(|lock| lock.owner),
            &each(|lock| lock.first),
            &each(|lock| lock.last),
            &Vec::from_iter(locks.iter().map(|lock| lock.exclusive)),
            &each(|lock| lock.pid.into()),
        ];
        self.call("return_locks", args).await.map(drop)
    }

    /// `lockers` is the JSON list that `fs.note_lockers` takes.
    pub async fn note_lockers(&self, mount: i64, lockers: &str) -> Result<()> {
        let sql = "SELECT fs.note_lockers($1, $2, $3, $4::text::jsonb)";
        let args: Params<'_> = &[&mount, &lockers];
        self.send_alone(sql, &self.with_owner(args)).await.map(drop)
    }

    /// In a branch: remembers a lock for the merge, as [`Volume::set_lock`] does.
    pub async fn note_lock(&self, lock: &Lock) -> Result<()> {
        let args: Params<'_> = &[
            &lock.inode,
            &lock.is_flock,
            &lock.first,
            &lock.last,
            &lock.exclusive,
        ];
        self.call("note_lock", args).await.map(drop)
    }
}
