//! Space in use, and quotas.

use dbos_client::{Result, ServerKind, field, first_field};

use super::{Inode, Volume};

/// A user's space in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub used: i64,
    pub quota: Option<i64>,
    /// What the quota and the fullest node's disk leave. `None` if neither is known.
    pub available: Option<i64>,
}

impl Volume {
    /// `None` removes the quota.
    pub async fn set_quota(&self, bytes: Option<i64>) -> Result<()> {
        self.call("set_quota", &[&bytes]).await.map(drop)
    }

    /// The bytes that the quota leaves, which may be negative. `None` without a quota.
    ///
    /// `expects_quota` only selects the cheaper way to read. The absence of a quota is read under a
    /// lease. A lease on a quota would delay every write that it is charged for.
    pub async fn quota_left(&self, expects_quota: bool) -> Result<Option<i64>> {
        let sql =
            "SELECT max(limit_bytes - used_bytes) FROM fs.quota WHERE home = $1 AND user_name = $2";
        if expects_quota {
            return first_field(&self.query(sql, &[]).await?);
        }
        let key = self.key(&[]);
        let read = || self.tree.client.read_cached(sql, &key);
        self.retrying(read).await?.field(0, 0)
    }

    /// Without a quota, this reads all the user's entries.
    pub async fn space(&self) -> Result<Space> {
        let sql = "SELECT used_bytes, limit_bytes FROM fs.quota WHERE home = $1 AND user_name = $2";
        let (used, quota): (i64, Option<i64>) = match self.query(sql, &[]).await?.first() {
            Some(row) => (field(row, 0)?, field(row, 1)?),
            None => (self.usage(&self.root().await?).await?.1, None),
        };
        let left = quota.map(|quota| (quota - used).max(0));
        let available = left.into_iter().chain(self.free_on_disks().await?).min();
        Ok(Space {
            used,
            quota,
            available,
        })
    }

    /// The number of entries below a directory, and the bytes that they store.
    pub async fn usage(&self, directory: &Inode) -> Result<(i64, i64)> {
        let path = directory.path();
        let prefix = format!("{}/", path.trim_end_matches('/'));
        // A timeout here means that the tree is too large, so the statement is not repeated.
        let sql = include_str!("../../sql/usage.sql");
        let args: dbos_client::Params<'_> = &[&path, &prefix];
        let rows = self.tree.read_home(sql, &self.with_owner(args)).await?;
        let row = dbos_client::first_row(&rows)?;
        Ok((field(row, 0)?, field(row, 1)?))
    }

    /// The least free space among the data directories that are on this machine.
    async fn free_on_disks(&self) -> Result<Option<i64>> {
        if self.tree.client.kind() != ServerKind::KernelDb {
            return Ok(None);
        }
        let sql = "SELECT data_dir FROM dbos.nodes WHERE data_dir IS NOT NULL";
        let rows = self.tree.client.read_all(sql, &[]).await?;
        let free = rows.iter().filter_map(|row| {
            let disk = rustix::fs::statvfs(field::<&str>(row, 0).ok()?).ok()?;
            i64::try_from(disk.f_bavail.saturating_mul(disk.f_frsize)).ok()
        });
        Ok(free.min())
    }
}
