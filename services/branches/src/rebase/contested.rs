//! The paths and inodes whose rows a rebase cannot take from the old branch.
//!
//! A conflict makes its path contested. That spreads to the path's inodes, to their other changed
//! names, and through the directories that one side has created, removed or replaced. What remains is
//! a consistent tree without any of these changes.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use dbfs::posix::ROOT;
use dbos_operation::{Failure, Result};
use serde_json::{Value, json};
use tokio_postgres::Client;

use super::choices::Choices;
use crate::listing::field;

/// A directory that keeps its inode is not restructured.
const ENTRIES: &str = "SELECT (r ->> 'home')::int8, r ->> 'user_name', r ->> 'parent', r ->> 'name', \
        array_remove(ARRAY[(o ->> 'file_id')::int8, (n ->> 'file_id')::int8], NULL), \
        (o ->> 'kind' = '0' OR n ->> 'kind' = '0') IS TRUE \
            AND (o -> 'file_id' = n -> 'file_id' AND o -> 'kind' = n -> 'kind') IS NOT TRUE, \
        md5(coalesce(n::text, '')) \
    FROM (SELECT old_row AS o, new_row AS n, coalesce(new_row, old_row) AS r \
          FROM dbos_branch.rows_of($1, 'public.directory')) d";

/// A row of `directory` that the branch has changed.
#[derive(PartialEq)]
struct Entry {
    home: i64,
    parent: String,
    name: String,
    /// In the base and in the branch.
    inodes: Vec<i64>,
    /// The branch has created, removed or replaced a directory here.
    is_restructured: bool,
    digest: String,
}

/// By user and path.
type Entries = BTreeMap<String, BTreeMap<String, Entry>>;

#[derive(Default)]
pub struct Tree {
    /// Those of detached entries begin with `~`.
    pub paths: BTreeSet<String>,
    inodes: BTreeSet<i64>,
}

#[derive(Default)]
pub struct Contested {
    /// By user.
    pub trees: BTreeMap<String, Tree>,
    entries: Entries,
}

async fn entries(client: &Client, branch: &str) -> Result<Entries> {
    let mut entries = Entries::new();
    for row in client.query(ENTRIES, &[&branch]).await? {
        let entry = Entry {
            home: row.get(0),
            parent: row.get(2),
            name: row.get(3),
            inodes: row.get(4),
            is_restructured: row.get(5),
            digest: row.get(6),
        };
        let path = format!("{}/{}", entry.parent.trim_end_matches('/'), entry.name);
        entries.entry(row.get(1)).or_default().insert(path, entry);
    }
    Ok(entries)
}

impl Contested {
    /// `conflicts` are rows of `dbos_branch.conflicts`. The paths that `choices` discards are contested too.
    pub async fn find(
        client: &Client,
        branch: &str,
        conflicts: &[Value],
        choices: &Choices,
    ) -> Result<Self> {
        let mut contested = Self::default();
        let mut lost_directories = BTreeSet::new();
        for conflict in conflicts {
            let user = field(&conflict["key"], "user_name");
            if let Some(path) = conflict["path"].as_str() {
                contested.tree(user).paths.insert(path.to_owned());
                lost_directories.extend((conflict["is_replaced"] == true).then_some((user, path)));
            } else if conflict["table_name"] == "fs.xattr"
                && let Some(inode) = conflict["key"]["inode"].as_i64()
            {
                contested.tree(user).inodes.insert(inode);
            }
        }
        if !contested.trees.is_empty() || !choices.discarded_paths.is_empty() {
            contested.entries = entries(client, branch).await?;
        }
        for (user, entries) in &contested.entries {
            let paths = entries.keys().map(String::as_str).chain(["/"]);
            for path in paths.filter(|path| choices.discards(path)) {
                let tree = contested.trees.entry(user.clone()).or_default();
                tree.paths.insert(path.to_owned());
            }
        }
        for (user, tree) in &mut contested.trees {
            let is_lost = |path: &str| lost_directories.contains(&(user.as_str(), path));
            tree.spread(
                contested.entries.get(user).unwrap_or(&BTreeMap::new()),
                is_lost,
            );
        }
        Ok(contested)
    }

    fn tree(&mut self, user: &str) -> &mut Tree {
        self.trees.entry(user.to_owned()).or_default()
    }

    /// By table, the values by which `dbos_take_changes` knows the contested rows.
    pub fn omitted_rows(&self) -> Value {
        let mut rows: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        let mut omit = |table, row| rows.entry(table).or_default().push(row);
        for (user, tree) in &self.trees {
            if tree.inodes.contains(&ROOT) {
                omit("fs.root", json!({"user_name": user}));
            }
            for inode in &tree.inodes {
                omit("fs.xattr", json!({"user_name": user, "inode": inode}));
            }
            let entries = self.entries.get(user).into_iter().flatten();
            for (_, entry) in entries.filter(|(path, _)| tree.paths.contains(*path)) {
                omit(
                    "public.directory",
                    json!({"user_name": user, "parent": entry.parent, "name": entry.name}),
                );
                for inode in &entry.inodes {
                    omit(
                        "public.localized_file",
                        json!({"home": entry.home, "file_id": inode}),
                    );
                    omit("public.parallel_file", json!({"file_id": inode}));
                    omit("fs.block_claim", json!({"user_name": user, "inode": inode}));
                    omit("fs.block_permit", json!({"inode": inode}));
                    omit(
                        "fs.made_private",
                        json!({"user_name": user, "file_id": inode}),
                    );
                }
            }
        }
        json!(rows)
    }

    /// The kernel notices a write to the branch only from `dbos_take_changes` on.
    pub async fn require_unchanged(&self, client: &Client, branch: &str) -> Result<()> {
        if entries(client, branch).await? == self.entries {
            return Ok(());
        }
        Err(
            Failure::new(format!("branch {branch} was written during its rebase"))
                .hint("stop its writers, and rebase it again"),
        )
    }
}

impl Tree {
    /// `is_lost` is true of a path whose inode of the base is no longer there on the trunk.
    fn spread(&mut self, entries: &BTreeMap<String, Entry>, is_lost: impl Fn(&str) -> bool) {
        let mut names: HashMap<i64, Vec<&str>> = HashMap::from([(ROOT, vec!["/"])]);
        for (path, entry) in entries {
            for inode in &entry.inodes {
                names.entry(*inode).or_default().push(path);
            }
        }
        let seeds = std::mem::take(&mut self.paths);
        let mut pending = Vec::from_iter(seeds.iter().map(String::as_str));
        // An inode whose entry has not changed is left to the kernel.
        pending.extend(
            std::mem::take(&mut self.inodes)
                .iter()
                .filter_map(|inode| names.get(inode))
                .flatten(),
        );
        while let Some(path) = pending.pop() {
            if !self.paths.insert(path.to_owned()) {
                continue;
            }
            self.inodes.extend((path == "/").then_some(ROOT));
            let Some(entry) = entries.get(path) else {
                continue;
            };
            for inode in entry
                .inodes
                .iter()
                .filter(|inode| self.inodes.insert(**inode))
            {
                pending.extend(&names[inode]);
            }
            if entry.is_restructured || is_lost(path) {
                // '0' is the character after '/'.
                let below = entries.range(format!("{path}/")..format!("{path}0"));
                pending.extend(below.map(|(path, _)| path.as_str()));
            }
            if entries
                .get(&entry.parent)
                .is_some_and(|parent| parent.is_restructured)
            {
                pending.push(&entry.parent);
            }
        }
    }
}
