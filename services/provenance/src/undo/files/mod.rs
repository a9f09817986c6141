//! Reverts what an actor has done to files.
//!
//! The events of `directory` give each path its entry before and after the actor. They hold no
//! content. A file that still exists unchanged under some name is linked back, and any other is copied
//! from the cluster's history (`sources`). The names then change in the undo's transaction.

mod sources;

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio_postgres::{Client, Row};

use super::{Error, OnConflict, Result};
use sources::Sources;

pub const TABLE: &str = "public.directory";
pub const BLOCK_TABLES: [&str; 2] = ["public.localized_file", "public.parallel_file"];
const ENTRIES: &str = include_str!("../../../sql/undo/entries.sql");

/// A row of `directory`.
#[derive(Clone, Deserialize, Serialize)]
struct Entry {
    home: i64,
    user_name: String,
    parent: String,
    name: String,
    kind: i32,
    file_id: i64,
    version: i64,
    size: i64,
    block_size: i32,
    mode: Option<i32>,
    uid: Option<i64>,
    gid: Option<i64>,
    xattrs: Option<i32>,
    links: Option<i32>,
    is_alias: Option<bool>,
    accessed_at: Option<String>,
    modified_at: String,
    modified_ns: Option<i32>,
}

impl Entry {
    fn parse(text: Option<&str>) -> serde_json::Result<Option<Self>> {
        text.map(serde_json::from_str).transpose()
    }

    fn is_directory(&self) -> bool {
        self.kind == 0
    }

    fn path(&self) -> String {
        format!("{}/{}", self.parent.trim_end_matches('/'), self.name)
    }

    /// What a restored copy shares with its original. Events and queries spell a time differently.
    fn look(&self) -> impl PartialEq + use<> {
        let time = self
            .modified_at
            .split('+')
            .next()
            .map(|time| time.replace('T', " "));
        (
            self.is_directory(),
            self.size,
            self.mode,
            self.uid,
            self.gid,
            self.xattrs.unwrap_or(0),
            time.filter(|_| !self.is_directory()),
        )
    }

    /// Equal for two rows of one unchanged inode.
    fn state(&self) -> impl PartialEq + use<> {
        (self.file_id, self.version, self.look())
    }

    /// True if an update from `old` to this row may have changed the extended attributes. A new value
    /// shows only as an update without any other cause.
    fn has_other_xattrs(&self, old: &Self) -> bool {
        let rest = |row: &Self| {
            (
                row.path(),
                row.version,
                row.links,
                row.is_alias,
                row.modified_at.clone(),
                row.accessed_at.clone(),
            )
        };
        self.file_id == old.file_id
            && (self.xattrs.unwrap_or(0) != old.xattrs.unwrap_or(0)
                || old.xattrs > Some(0) && rest(self) == rest(old))
    }
}

fn is_same(left: Option<&Entry>, right: Option<&Entry>) -> bool {
    left.map(Entry::state) == right.map(Entry::state)
}

/// The net effect of the actor on one path.
struct Change {
    /// Has the key.
    any: Entry,
    before: Option<Entry>,
    after: Option<Entry>,
    /// Another actor changed the path between two of this actor's events.
    is_interleaved: bool,
}

/// What reverting one change takes now.
pub struct Step {
    present: Option<Entry>,
    pub reverts: bool,
    pub conflict: Option<&'static str>,
}

pub struct Files {
    /// A directory comes before its entries.
    changes: Vec<Change>,
    /// The inodes that the actor has not created.
    older: HashSet<i64>,
    pub sources: Sources,
}

impl Files {
    /// `events` are rows of changes.sql. None if they lack values.
    pub fn reduce(events: &[Row], client: dbos_client::Client) -> Option<Self> {
        let (mut changes, mut sources) = (BTreeMap::new(), Sources::new(client));
        for event in events {
            let (old, new) = (
                Entry::parse(event.get(3)).ok()?,
                Entry::parse(event.get(4)).ok()?,
            );
            old.as_ref().or(new.as_ref())?;
            old.iter().for_each(|old| sources.note(old, event.get(5)));
            if let Some((old, new)) = old.as_ref().zip(new.as_ref())
                && new.has_other_xattrs(old)
            {
                sources.with_other_xattrs.insert(old.file_id);
            }
            // An update may change the key, so it counts as a removal and then an addition.
            for (before, after) in [(old, None), (None, new)] {
                let any = before.clone().or(after.clone());
                let Some(any) = any.filter(|entry| entry.parent.starts_with('/')) else {
                    continue;
                };
                let change = changes
                    .entry((any.user_name.clone(), any.path()))
                    .or_insert_with(|| Change {
                        any,
                        before: before.clone(),
                        after: before.clone(),
                        is_interleaved: false,
                    });
                change.is_interleaved |= !is_same(change.after.as_ref(), before.as_ref());
                change.after = after;
            }
        }
        let older = changes
            .values()
            .filter_map(|own| Some(own.before.as_ref()?.file_id))
            .collect();
        changes.retain(|_, change| {
            let before = change.before.as_ref();
            !is_same(before, change.after.as_ref())
                || before.is_some_and(|entry| sources.with_other_xattrs.contains(&entry.file_id))
        });
        Some(Self {
            changes: changes.into_values().collect(),
            older,
            sources,
        })
    }

    /// Finds the earlier content of each path. Returns the paths that have none, and leaves them out.
    pub async fn locate(&mut self) -> Result<Vec<String>> {
        let mut lost = Vec::new();
        for change in std::mem::take(&mut self.changes) {
            self.sources.open(&change.any.user_name).await?;
            match &change.before {
                Some(before) if !self.sources.find(before).await? => lost.push(before.path()),
                _ => self.changes.push(change),
            }
        }
        Ok(lost)
    }

    /// Compares the changes with the present entries.
    pub async fn plan(&self, client: &Client, on_conflict: OnConflict) -> Result<Vec<Step>> {
        let keys = || self.changes.iter().map(|change| &change.any);
        let texts = |of: fn(&Entry) -> &String| Vec::from_iter(keys().map(of));
        let homes = Vec::from_iter(keys().map(|key| key.home));
        let (users, parents, names) = (
            texts(|key| &key.user_name),
            texts(|key| &key.parent),
            texts(|key| &key.name),
        );
        let created = Vec::from_iter(self.changes.iter().map(|change| {
            Some(change.after.as_ref()?.file_id)
                .filter(|inode| *inode != 0 && !self.older.contains(inode))
        }));
        let rows = client
            .query(ENTRIES, &[&homes, &users, &parents, &names, &created])
            .await?;
        let mut steps = Vec::new();
        for (change, row) in self.changes.iter().zip(&rows) {
            let present =
                Entry::parse(row.get(0)).map_err(|error| Error::Refused(error.to_string()))?;
            let is_untouched = is_same(present.as_ref(), change.after.as_ref());
            let is_back = !is_untouched
                && present.as_ref().map(Entry::look) == change.before.as_ref().map(Entry::look);
            let conflict = (!is_back && (!is_untouched || change.is_interleaved))
                .then_some("another actor has changed it too")
                .or((is_back && row.get(3)).then_some("another actor has moved it"));
            let reverts = !is_back && (conflict.is_none() || on_conflict == OnConflict::Overwrite);
            steps.push(Step {
                present,
                reverts,
                conflict,
            });
        }
        self.check_directories(&mut steps, &rows);
        Ok(steps)
    }

    /// A directory goes only with all its entries, and an entry returns only into a directory.
    fn check_directories(&self, steps: &mut [Step], rows: &[Row]) {
        let is_directory = |entry: &Option<Entry>| entry.as_ref().is_some_and(Entry::is_directory);
        let mut leaving = HashMap::new();
        for ((change, step), row) in self.changes.iter().zip(steps.iter_mut()).zip(rows).rev() {
            let key = &change.any;
            let stays = row.get::<_, i64>(1)
                > leaving
                    .get(&(&key.user_name, key.path()))
                    .copied()
                    .unwrap_or(0);
            if step.reverts && stays && !is_directory(&change.before) {
                (step.reverts, step.conflict) = (false, Some("the directory has other entries"));
            }
            *leaving
                .entry((&key.user_name, key.parent.clone()))
                .or_insert(0) += i64::from(step.reverts && change.before.is_none());
        }
        let mut directories = HashMap::new();
        for ((change, step), row) in self.changes.iter().zip(steps).zip(rows) {
            let key = &change.any;
            let has_parent: bool = directories
                .get(&(&key.user_name, key.parent.clone()))
                .copied()
                .unwrap_or(row.get(2));
            if step.reverts && change.before.is_some() && !has_parent {
                (step.reverts, step.conflict) = (false, Some("its directory no longer exists"));
            }
            directories.insert(
                (&key.user_name, key.path()),
                is_directory(if step.reverts {
                    &change.before
                } else {
                    &step.present
                }),
            );
        }
    }

    pub fn describe(&self, steps: &[Step]) -> Vec<Value> {
        let one = |(change, step): (&Change, &Step)| {
            let did = match (&change.before, &change.after) {
                (None, _) => "created",
                (_, None) => "deleted",
                _ => "changed",
            };
            json!({"user": change.any.user_name, "path": change.any.path(), "change": did, "conflict": step.conflict})
        };
        let mut all = Vec::from_iter(
            self.changes
                .iter()
                .zip(steps)
                .filter(|(_, step)| step.reverts || step.conflict.is_some()),
        );
        all.sort_by_key(|(_, step)| step.conflict.is_none());
        all.into_iter()
            .take(super::report::SAMPLES_MAX)
            .map(one)
            .collect()
    }

    /// Keeps others from changing the paths, and the files that are linked back.
    pub async fn lock(&self, client: &Client) -> Result<()> {
        for tree in self
            .changes
            .chunk_by(|a, b| a.any.user_name == b.any.user_name)
        {
            let Entry {
                home, user_name, ..
            } = &tree[0].any;
            client
                .execute("SELECT fs.lock_tree($1, $2)", &[home, user_name])
                .await?;
            let (parents, names): (Vec<_>, Vec<_>) = tree
                .iter()
                .map(|own| (&own.any.parent, &own.any.name))
                .unzip();
            let sql = "SELECT 1 FROM public.directory WHERE home = $1 AND user_name = $2 \
                       AND (parent, name) IN (SELECT * FROM unnest($3::text[], $4::text[])) FOR UPDATE";
            client
                .execute(sql, &[home, user_name, &parents, &names])
                .await?;
        }
        self.sources.lock(client).await
    }

    pub async fn apply(&self, client: &Client, steps: &[Step]) -> Result<()> {
        let wanted = || {
            self.changes
                .iter()
                .zip(steps)
                .filter(|(_, step)| step.reverts)
        };
        let take_away = client
            .prepare("SELECT fs.take_away($1, $2, $3, $4)")
            .await?;
        for (change, step) in wanted().rev() {
            let stays = |own: &Entry| {
                own.is_directory() && change.before.as_ref().is_some_and(Entry::is_directory)
            };
            if let Some(own) = step.present.as_ref().filter(|own| !stays(own)) {
                client
                    .execute(
                        &take_away,
                        &[&own.home, &own.user_name, &own.parent, &own.name],
                    )
                    .await?;
            }
        }
        let put_back = client
            .prepare("SELECT fs.put_back($1, $2, $3::text::jsonb, $4)")
            .await?;
        for before in wanted().filter_map(|(change, _)| change.before.as_ref()) {
            let (row, inode) = (json!(before).to_string(), self.sources.inode_for(before));
            client
                .execute(&put_back, &[&before.home, &before.user_name, &row, &inode])
                .await?;
        }
        Ok(())
    }
}
