//! Keeps a restore from opening an entry that has become private. `sql/private.sql` has the queries.

use dbos_client::{Params, Result, field};

use super::inode::TYPE_BITS;
use super::{Inode, ROOT, Volume};

const GROUP_AND_OTHERS: u32 = 0o077;

impl Inode {
    /// As `fs.is_private`.
    fn is_private(&self) -> bool {
        if self.is_directory() {
            self.mode & 0o050 != 0o050 && self.mode & 0o005 != 0o005
        } else {
            self.mode & 0o044 == 0
        }
    }
}

impl Volume {
    /// The mode that the entry `old` of `past` must get, if its inode or its path has become private
    /// since. The group and the others keep the permissions that they have at both times.
    pub(super) async fn private_mode(&self, past: &Volume, old: &Inode) -> Result<Option<u32>> {
        if old.number == ROOT || old.is_private() {
            return Ok(None);
        }
        let sql = "SELECT * FROM fs.private_modes($1, $2, $3, $4, $5)";
        let args: Params<'_> = &[&old.number, &old.parent, &old.name];
        let rows = self.query(sql, args).await?;
        for row in &rows {
            let later = field::<i32>(row, 0)? as u32;
            if later & TYPE_BITS != old.file_type() {
                continue;
            }
            if let Some(inode) = field::<Option<i64>>(row, 1)?
                && past.has_noted(inode, field(row, 2)?).await?
            {
                continue;
            }
            return Ok(Some(old.mode & (later | !GROUP_AND_OTHERS)));
        }
        Ok(None)
    }

    /// True if `fs.made_private` has this key.
    async fn has_noted(&self, inode: i64, cause: &str) -> Result<bool> {
        let sql = format!(
            "SELECT 1 FROM fs.made_private {} \
             WHERE home = $1 AND user_name = $2 AND file_id = $3 AND cause = $4",
            self.as_of
        );
        match self.query(&sql, &[&inode, &cause]).await {
            Ok(rows) => Ok(!rows.is_empty()),
            // A backup or a snapshot may be older than the table.
            Err(error)
                if matches!(
                    error.sqlstate(),
                    Some(sqlstate::UNDEFINED_TABLE | sqlstate::FEATURE_NOT_SUPPORTED)
                ) =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}
