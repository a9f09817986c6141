//! The link count and the change time of a file with many names.
//!
//! Only one row of such a file has them: its original. `0008_many_links.sql` has the rules. A lease
//! on another row, or on that row's directory, does not cover the original.

use std::collections::HashMap;
use std::time::SystemTime;

use dbos_client::{Result, field};

use super::{Inode, Volume};

/// Up to this many names, every row of a file has the exact count and time.
const EXACT_LINKS_MAX: u32 = 8;

impl Inode {
    /// True if `links` and `changed` can change without a change of this name's row. No cache may
    /// keep them.
    pub fn has_many_names(&self) -> bool {
        !self.is_directory() && self.links > EXACT_LINKS_MAX
    }
}

impl Volume {
    /// The paths of all names of a file that are not detached.
    pub async fn paths_of(&self, number: i64) -> Result<Vec<String>> {
        let sql = format!(
            "SELECT fs.child_path(parent, name) FROM directory {} \
             WHERE home = $1 AND user_name = $2 AND file_id = $3 AND starts_with(parent, '/')",
            self.as_of
        );
        let rows = self.query(&sql, &[&number]).await?;
        rows.iter().map(|row| field(row, 0)).collect()
    }

    /// Replaces `links` and `changed` with those of the original, in each file that has many names.
    pub(super) async fn complete(&self, inodes: &mut [Inode]) -> Result<()> {
        let many = inodes.iter().filter(|inode| inode.has_many_names());
        let mut numbers: Vec<i64> = many.map(|inode| inode.number).collect();
        if numbers.is_empty() {
            return Ok(());
        }
        numbers.sort_unstable();
        numbers.dedup();
        let original = format!("links > {EXACT_LINKS_MAX} AND kind <> 0 AND is_alias IS NOT TRUE");
        let mut counts = self.link_counts(&numbers, &original).await?;
        // A file may have lost names since its row was read. Any of its rows is exact then.
        numbers.retain(|number| !counts.contains_key(number));
        if !numbers.is_empty() {
            let exact = format!("links <= {EXACT_LINKS_MAX}");
            counts.extend(self.link_counts(&numbers, &exact).await?);
        }
        for inode in inodes {
            // The file may be gone, or the access rules may hide its original.
            if let Some((links, changed)) = counts.get(&inode.number) {
                inode.links = *links;
                inode.changed = *changed;
            }
        }
        Ok(())
    }

    /// As [`Volume::complete`], for the result of a lookup.
    pub(super) async fn completed(&self, mut found: Option<Inode>) -> Result<Option<Inode>> {
        self.complete(found.as_mut_slice()).await?;
        Ok(found)
    }

    /// The count and the time of each inode that has a row with `condition`.
    async fn link_counts(
        &self,
        numbers: &[i64],
        condition: &str,
    ) -> Result<HashMap<i64, (u32, SystemTime)>> {
        let sql = format!(
            "SELECT file_id, links, coalesce(changed_at, modified_at) FROM directory {} \
             WHERE home = $1 AND user_name = $2 AND file_id = ANY ($3) AND {condition}",
            self.as_of
        );
        let mut counts = HashMap::new();
        for row in self.query(&sql, &[&numbers]).await? {
            let links = field::<i32>(&row, 1)? as u32;
            counts.insert(field(&row, 0)?, (links, field(&row, 2)?));
        }
        Ok(counts)
    }
}
