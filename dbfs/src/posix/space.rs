//! Space in use, quotas, and the check of the tables.

use dbos_client::{Client, Result, ServerKind, field};

use super::{Inode, Volume};

/// A user's space in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub used: i64,
    pub quota: Option<i64>,
    /// What the quota and the fullest node's disk leave. `None` if neither is known.
    pub available: Option<i64>,
}

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub user: String,
    pub path: String,
    pub text: String,
}

/// Verifies the tables of all users on one snapshot, and returns the first 1,000 problems.
pub async fn check(client: &Client) -> Result<Vec<Problem>> {
    let rows = client
        .read_all(include_str!("../../sql/check.sql"), &[])
        .await?;
    let problem = |row| {
        Ok(Problem {
            user: field(row, 0)?,
            path: field(row, 1)?,
            text: field(row, 2)?,
        })
    };
    rows.iter().map(problem).collect()
}

impl Volume {
    /// `None` removes the quota.
    pub async fn set_quota(&self, bytes: Option<i64>) -> Result<()> {
        self.call("set_quota", &[&bytes]).await.map(drop)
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
        let rows = self
            .query(include_str!("../../sql/usage.sql"), &[&path, &prefix])
            .await?;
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
