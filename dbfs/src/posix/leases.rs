//! Leases on directories. One lease covers a directory's own row, and the range of its entries.

use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use dbos_client::{
    Lease, LeaseId, Params, RangeLeases, Result, Row, ServerKind, field, first_field,
};

use super::inode::COLUMNS;
use super::{Inode, ROOT, Volume};

/// What a client knows when it has got a lease.
#[derive(Debug)]
pub struct LeasedDirectory {
    pub lease: Lease,
    /// The row at the directory's path, which may be another inode by now.
    pub own: Option<Inode>,
    /// The first [`Volume::FIRST_PAGE`] entries by name. The lease does not cover `links` and
    /// `changed` of one that [has many names](Inode::has_many_names), so those are not exact.
    pub entries: Vec<Inode>,
}

/// The leases that the changes of a volume pass.
#[derive(Debug)]
pub(super) struct Keeping {
    pub holder: i64,
    pub numbers: Vec<i64>,
    time: OnceLock<SystemTime>,
}

impl Keeping {
    /// Rewrites a call with `count` parameters. The holder and the numbers follow them.
    pub fn statement(sql: &str, count: usize) -> String {
        // An argument is evaluated before the procedure begins.
        let (holder, numbers) = (count + 1, count + 2);
        let user = format!("($1, CASE WHEN lease_keep(${holder}, ${numbers}) THEN $2::text END");
        (sql.replace("($1, $2", &user)).replacen(" FROM fs.", ", now() FROM fs.", 1)
    }

    pub fn note_time(&self, rows: &[Row]) {
        if let Some(time) = rows.first().and_then(|row| field(row, row.len() - 1).ok()) {
            let _ = self.time.set(time);
        }
    }
}

impl Volume {
    /// The entries that come with a lease.
    pub const FIRST_PAGE: usize = 128;

    /// `None` for an earlier moment, and for a client without a cache.
    pub fn range_leases(&self) -> Option<RangeLeases> {
        let anchor = "SELECT 1 FROM fs.quota WHERE home = $1 AND user_name = $2";
        (self.tree.client.range_leases(anchor, &self.key(&[]))).filter(|_| !self.is_past())
    }

    /// Leases the path of `directory`. `kept` are this client's claims on the directory above.
    pub async fn lease_directory(
        &self,
        leases: &RangeLeases,
        directory: &Inode,
        kept: &[LeaseId],
    ) -> Result<Option<LeasedDirectory>> {
        let limit = Self::FIRST_PAGE.to_string();
        self.lease_with(leases, directory, kept, &limit).await
    }

    /// True in a branch. Its merge may compare each entry that a client has read.
    pub async fn records_reads(&self) -> Result<bool> {
        let sql = "SELECT current_setting('dbos.branch') <> '' AND dbos_skip_reads()";
        if self.tree.client.kind() != ServerKind::KernelDb {
            return Ok(false);
        }
        first_field(&self.tree.client.read_all(sql, &[]).await?)
    }

    /// As [`Volume::lease_directory`], where [`Volume::records_reads`]. It returns at most one entry,
    /// which does not count as read.
    pub async fn lease_unread_directory(
        &self,
        leases: &RangeLeases,
        directory: &Inode,
        kept: &[LeaseId],
    ) -> Result<Option<LeasedDirectory>> {
        let limit = "CASE WHEN dbos_skip_reads() THEN 1 END";
        self.lease_with(leases, directory, kept, limit).await
    }

    async fn lease_with(
        &self,
        leases: &RangeLeases,
        directory: &Inode,
        kept: &[LeaseId],
        limit: &str,
    ) -> Result<Option<LeasedDirectory>> {
        let path = directory.path();
        let (own, args): (_, Params<'_>) = match directory.number {
            ROOT => (&self.lookups.root, &[&path]),
            _ => (
                &self.lookups.entry,
                &[&directory.parent, &directory.name, &path],
            ),
        };
        let sql = format!(
            "{own} UNION ALL (SELECT {COLUMNS} FROM directory \
             WHERE home = $1 AND user_name = $2 AND parent = ${} ORDER BY name LIMIT {limit})",
            args.len() + 2
        );
        let (rows, lease) = leases.read(&sql, &self.with_owner(args), kept).await?;
        let is_row = |row: &&Row| field::<i64>(row, 0).is_ok();
        let all: Vec<Inode> = rows
            .iter()
            .filter(is_row)
            .map(Inode::of)
            .collect::<Result<_>>()?;
        let (entries, mut own): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|row| row.parent == path);
        let own = own.pop();
        Ok(lease.map(|lease| LeasedDirectory {
            lease,
            own,
            entries,
        }))
    }

    /// The same tree, whose changes do not wait for the leases `kept`. The caller must update what it has
    /// cached under them.
    #[must_use]
    pub fn keeping(mut self, leases: &RangeLeases, kept: &[LeaseId]) -> Self {
        let ((holder, numbers), time) = (leases.named(kept), OnceLock::new());
        self.keeping = (!numbers.is_empty()).then(|| {
            Arc::new(Keeping {
                holder,
                numbers,
                time,
            })
        });
        self
    }

    /// After [`Volume::keeping`]: the time that the first change, of this volume or a clone, has stored.
    pub fn time_of_change(&self) -> Option<SystemTime> {
        self.keeping.as_ref()?.time.get().copied()
    }

    /// Reads the row that has the name of `inode` now, past the client's cache.
    pub async fn read_again(&self, inode: &Inode) -> Result<Option<Inode>> {
        if inode.number != ROOT {
            return self.read_entry(&inode.parent, &inode.name).await;
        }
        let rows = self.query(&self.lookups.root, &[]).await?;
        rows.first().map(Inode::of).transpose()
    }

    /// As [`Volume::lookup`], past the client's cache.
    pub async fn read_entry(&self, parent: &str, name: &str) -> Result<Option<Inode>> {
        let rows = self.query(&self.lookups.entry, &[&parent, &name]).await?;
        self.completed(rows.first().map(Inode::of).transpose()?)
            .await
    }
}
