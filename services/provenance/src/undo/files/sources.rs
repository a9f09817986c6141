//! Where the earlier content of files comes from.
//!
//! A transaction that writes cannot read the past. So the copies are made first, in a detached
//! directory that nobody sees. If the undo dies, that is deleted like any detached inode.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dbfs::FileSystem;
use dbfs::posix::{Handle, Inode, NewInode, Session, Volume, fresh_number};
use dbos_client::{Class, Client, field};
use dbos_operation::Progress;

use super::Entry;
use crate::undo::{Error, Result};

/// An inode's number, and the version of its content.
type Content = (i64, i64);

enum Source {
    /// The inode itself, which has some name today.
    Present,
    Past(Box<(Volume, Inode)>),
    Copy(i64),
}

/// One user's files.
struct Tree {
    volume: Volume,
    /// The moment that had the last file. It probably has the next one too.
    past: Option<Volume>,
    sources: HashMap<Content, Source>,
    staging: Option<(Session, Handle)>,
}

pub struct Sources {
    client: Client,
    /// When the actor first changed each.
    changed_at: HashMap<Content, SystemTime>,
    /// The inodes whose extended attributes the actor may have changed.
    pub(super) with_other_xattrs: HashSet<i64>,
    trees: HashMap<String, Tree>,
}

fn content(entry: &Entry) -> Content {
    (entry.file_id, entry.version)
}

/// The inode, if it has a name and the content of `entry`.
async fn inode_in(volume: &Volume, entry: &Entry) -> dbos_client::Result<Option<Inode>> {
    let wanted = (entry.version, entry.size, entry.xattrs > Some(0));
    let is_same = |own: &Inode| {
        own.parent.starts_with('/') && (own.version, own.size, own.has_xattrs) == wanted
    };
    Ok(volume.inode(entry.file_id).await?.filter(is_same))
}

impl Sources {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            changed_at: HashMap::new(),
            with_other_xattrs: HashSet::new(),
            trees: HashMap::new(),
        }
    }

    pub(super) fn note(&mut self, old: &Entry, at: SystemTime) {
        self.changed_at.entry(content(old)).or_insert(at);
    }

    /// Opens the tree of `user`, which frees its deleted files in the end.
    pub(super) async fn open(&mut self, user: &str) -> Result<()> {
        if !self.trees.contains_key(user) {
            let volume = Volume::new(FileSystem::new(self.client.clone()).tree(user).await?);
            self.trees.insert(
                user.to_owned(),
                Tree {
                    volume,
                    past: None,
                    sources: HashMap::new(),
                    staging: None,
                },
            );
        }
        Ok(())
    }

    /// False if neither the history nor a snapshot has the entry's content.
    pub(super) async fn find(&mut self, entry: &Entry) -> Result<bool> {
        let (Some(tree), Some(at)) = (
            self.trees.get_mut(&entry.user_name),
            self.changed_at.get(&content(entry)),
        ) else {
            return Ok(false);
        };
        if entry.is_directory() && entry.xattrs <= Some(0)
            || tree.sources.contains_key(&content(entry))
        {
            return Ok(true);
        } else if !entry.is_directory()
            && !self.with_other_xattrs.contains(&entry.file_id)
            && inode_in(&tree.volume, entry).await?.is_some()
        {
            tree.sources.insert(content(entry), Source::Present);
            return Ok(true);
        } else if tree.find_in_past(entry).await? {
            return Ok(true);
        }
        let stamp = at
            .duration_since(UNIX_EPOCH)
            .unwrap_or(Duration::ZERO)
            .as_micros() as i64
            - 1;
        let sql = "SELECT $1::int8 UNION ALL (SELECT stamp FROM dbos.snapshots WHERE stamp < $1 ORDER BY 1 DESC LIMIT 1)";
        for moment in self.client.read_all(sql, &[&stamp]).await? {
            match tree
                .volume
                .as_of(&field::<i64>(&moment, 0)?.to_string())
                .await
            {
                Err(error) if error.class() == Class::Request => continue,
                past => tree.past = Some(past?),
            }
            if tree.find_in_past(entry).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Copies what only the past has.
    pub async fn stage(&mut self) -> Result<()> {
        let _progress = Progress::start_quietly("copying the earlier files");
        for tree in self.trees.values_mut() {
            let (session, number) = (
                Session::join(tree.volume.clone(), "undo".into()).await?,
                fresh_number(),
            );
            let handle = session.hold(number);
            let (volume, _counter) = tree.volume.in_steps(&session).await?;
            tree.staging = Some((session, handle));
            volume
                .create(
                    None,
                    NewInode {
                        number,
                        mode: 0o040_700,
                        ..NewInode::default()
                    },
                )
                .await?;
            for source in tree.sources.values_mut() {
                if let Source::Past(found) = source {
                    *source = Source::Copy(volume.copy_from(&found.0, &found.1, number).await?);
                }
            }
        }
        Ok(())
    }

    /// Fails if a source has changed since it was found.
    pub(super) async fn lock(&self, client: &tokio_postgres::Client) -> Result<()> {
        let sql = "SELECT 1 FROM public.directory WHERE home = $1 AND user_name = $2 AND file_id = $3 \
                   AND version = coalesce($4, version) AND parent <> '~' FOR UPDATE";
        let statement = client.prepare(sql).await?;
        for (user, tree) in &self.trees {
            for ((number, version), source) in &tree.sources {
                let (number, version) = match source {
                    Source::Copy(copy) => (copy, None),
                    _ => (number, Some(version)),
                };
                if client
                    .execute(
                        &statement,
                        &[&tree.volume.tree().home(), user, number, &version],
                    )
                    .await?
                    == 0
                {
                    return Err(Error::Refused(
                        "a file has just changed; run the command again".into(),
                    ));
                }
            }
        }
        Ok(())
    }

    pub(super) fn inode_for(&self, entry: &Entry) -> Option<i64> {
        Some(
            match self
                .trees
                .get(&entry.user_name)?
                .sources
                .get(&content(entry))?
            {
                Source::Copy(number) => *number,
                _ => entry.file_id,
            },
        )
    }

    /// Deletes the unused copies and the removed files. If this fails, the next mount does it.
    pub async fn clean_up(&mut self) {
        for (session, _) in self
            .trees
            .values_mut()
            .filter_map(|tree| tree.staging.take())
        {
            let _ = session.leave().await;
        }
    }
}

impl Tree {
    async fn find_in_past(&mut self, entry: &Entry) -> Result<bool> {
        let Some(past) = &self.past else {
            return Ok(false);
        };
        let Some(inode) = inode_in(past, entry).await? else {
            return Ok(false);
        };
        self.sources.insert(
            content(entry),
            Source::Past(Box::new((past.clone(), inode))),
        );
        Ok(true)
    }
}
