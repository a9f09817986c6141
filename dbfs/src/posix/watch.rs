//! The changes of a tree's entries, from the change feed of the table `directory`.
//!
//! A rename is a `delete` and an `insert` of one inode in one transaction. Removing a file renames it
//! to a detached name, which starts with `~`.

use std::collections::HashMap;
use std::time::SystemTime;

use dbos_client::{Error, Result, Row, field, first_field};

use super::Volume;

const PAGE: i64 = 1000;
const IS_CAPTURED: &str = "SELECT EXISTS (SELECT 1 FROM dbos.provenance_tables \
     WHERE table_name = 'public.directory' AND level LIKE '%data')";
const ENDS: &str =
    "SELECT partition_id, coalesce(last_position, 0) FROM dbos.provenance_partitions";
/// The path is NULL for the events of other tables and trees, and for a directory whose entries changed.
const EVENTS: &str = "SELECT position, kind, at, transaction_id, \
     coalesce(new_row, old_row)->>'file_id', \
     CASE WHEN table_name = 'public.directory' AND database_name = current_database() \
           AND key->>'home' = $3 AND key->>'user_name' = $4 \
           AND NOT (kind = 'update' AND new_row->>'kind' = '0' \
                    AND concat(old_row->'mode', old_row->'uid', old_row->'gid', old_row->'xattrs') \
                      = concat(new_row->'mode', new_row->'uid', new_row->'gid', new_row->'xattrs')) \
          THEN rtrim(key->>'parent', '/') || '/' || (key->>'name') END \
     FROM ";
const IS_IN_BRANCH: &str = "SELECT coalesce(current_setting('dbos.branch', true), '') <> ''";
const FEED: &str = "dbos_provenance_feed($1, $2, 1000)";
/// For a role that the access rules bind. The feed itself would show it nothing.
const FEED_OF_TREE: &str = "fs.tree_events($1, $2, $3::text::int8, $4, \
     (SELECT proof FROM fs.read_proofs WHERE user_name = $4))";

/// One committed change of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryChange {
    pub at: SystemTime,
    /// The path before. None for a new entry.
    pub from: Option<String>,
    /// The path afterwards. None for a removed entry. It equals `from` if the content or the
    /// attributes have changed.
    pub to: Option<String>,
}

/// Follows a tree from the moment of [`Volume::watch`].
pub struct Watcher {
    volume: Volume,
    /// The query for a page of events.
    query: String,
    /// The last position that was read in each partition. A repartitioning moves the tree.
    positions: HashMap<i32, i64>,
}

impl Volume {
    /// 55000 unless the table `directory` records its rows in provenance events. 0A000 in a branch.
    pub async fn watch(&self) -> Result<Watcher> {
        let client = &self.tree.client;
        if first_field(&client.read_all(IS_IN_BRANCH, &[]).await?)? {
            let message = "cannot watch files in a branch: it has no events before its merge";
            return Err(Error::request(message).sqlstate_is(sqlstate::FEATURE_NOT_SUPPORTED));
        }
        if !first_field::<bool>(&client.read_all(IS_CAPTURED, &[]).await?)? {
            let message = "the table directory records no provenance events with their rows; \
                 ALTER TABLE directory SET (dbos.provenance = 'write_data') turns that on";
            return Err(
                Error::request(message).sqlstate_is(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE)
            );
        }
        let is_bound = "SELECT row_security_active('directory')";
        let is_bound: bool = first_field(&client.read_all(is_bound, &[]).await?)?;
        let feed = if is_bound { FEED_OF_TREE } else { FEED };
        Ok(Watcher {
            volume: self.clone(),
            query: format!("{EVENTS}{feed}"),
            positions: self.feed_ends().await?,
        })
    }

    async fn feed_ends(&self) -> Result<HashMap<i32, i64>> {
        let rows = self.tree.client.read_all(ENDS, &[]).await?;
        (rows.iter().map(|row| Ok((field(row, 0)?, field(row, 1)?)))).collect()
    }
}

impl Watcher {
    /// The changes since the last successful call, in their order. 72000 if the feed has lost some.
    /// 42501 if the role may not read the tree.
    pub async fn poll(&mut self) -> Result<Vec<EntryChange>> {
        let (tree, mut changes) = (&self.volume.tree, Changes::default());
        let (home, mut positions) = (tree.home.to_string(), self.positions.clone());
        for (partition, end) in self.volume.feed_ends().await? {
            let position = positions.entry(partition).or_default();
            while *position < end {
                let params: dbos_client::Params<'_> = &[&partition, &*position, &home, &tree.user];
                let rows = tree.client.read_all(&self.query, params).await?;
                let mut next = end.min(*position + PAGE);
                for row in &rows {
                    // Later events may be the first part of a transaction.
                    if field::<i64>(row, 0)? <= end {
                        changes.add(row)?;
                        next = field(row, 0)?;
                    }
                }
                *position = next;
            }
        }
        self.positions = positions;
        Ok(changes.finish())
    }
}

#[derive(Default)]
struct Changes {
    all: Vec<EntryChange>,
    /// The index of the change that an event continues, by transaction, inode and path. A deleted
    /// entry has no path.
    open: HashMap<(i64, Option<String>, Option<String>), usize>,
}

impl Changes {
    fn add(&mut self, row: &Row) -> Result<()> {
        let kind: String = field(row, 1)?;
        if kind == "expired" {
            let message = "the change feed has removed events before they were read";
            return Err(Error::request(message).sqlstate_is(sqlstate::SNAPSHOT_TOO_OLD));
        }
        let Some(path) = field::<Option<String>>(row, 5)? else {
            return Ok(());
        };
        let (from, to) = match kind.as_str() {
            "insert" => (None, Some(path)),
            "update" => (Some(path.clone()), Some(path)),
            "delete" => (Some(path), None),
            _ => return Ok(()),
        };
        let (at, transaction, inode): (_, _, Option<String>) =
            (field(row, 2)?, field(row, 3)?, field(row, 4)?);
        let earlier = self
            .open
            .remove(&(transaction, inode.clone(), from.clone()));
        let index = earlier.unwrap_or_else(|| {
            self.all.push(EntryChange { at, from, to: None });
            self.all.len() - 1
        });
        self.all[index].to.clone_from(&to);
        self.open.insert((transaction, inode, to), index);
        Ok(())
    }

    fn finish(mut self) -> Vec<EntryChange> {
        self.all.retain_mut(|change| {
            change.from.take_if(|path| path.starts_with('~'));
            change.to.take_if(|path| path.starts_with('~'));
            change.from.is_some() || change.to.is_some()
        });
        self.all.sort_by_key(|change| change.at);
        self.all
    }
}
