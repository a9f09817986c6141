//! Retention: removes old manifests, and then the chunks that no manifest lists.
//!
//! It holds the store's lock, so no backup is about to use a chunk. The manifests go first, so a kill
//! leaves only unused chunks, which the next run removes.

use std::collections::HashSet;
use std::time::Duration;

use dbos_operation::{Progress, Result};
use serde::Serialize;

use crate::manifest::Reader;
use crate::store::{CHUNKS, Location, Store, manifest_name};

/// A backup stays if either rule keeps it. The newest always stays.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// The number of newest backups to keep.
    pub count: u32,
    /// Counted back from the newest backup, so that a time without backups expires none.
    pub period: Option<Duration>,
}

#[derive(Serialize)]
pub struct Pruned {
    pub removed_backups: Vec<u32>,
    pub removed_chunks: usize,
}

/// Applies `retention` to a store. This needs no cluster.
pub fn prune(location: Location<'_>, retention: Retention) -> Result<Pruned> {
    let mut store = Store::open(location)?;
    store.select(None)?;
    store.lock()?;
    prune_locked(&store, retention)
}

pub(crate) fn prune_locked(store: &Store, retention: Retention) -> Result<Pruned> {
    let progress = Progress::start("looking for old backups");
    let (kept, removed_backups) = divide(store, retention)?;
    let (stored, mut used) = (chunk_names(store)?, HashSet::new());
    for number in kept {
        let mut manifest = Reader::open(store, number)?;
        used.insert(manifest.catalogue.name());
        while let Some(chunk) = manifest.next_chunk()? {
            used.insert(chunk.name());
        }
    }
    if let Some(name) = used.difference(&stored).next() {
        return Err(store
            .damaged(name, "is missing")
            .hint("nothing was removed; `dbos backup verify` names the damaged backups"));
    }
    for number in &removed_backups {
        store.delete(&manifest_name(*number))?;
    }
    store.sync()?;
    let removed_chunks = stored.len() - used.len();
    for (done, name) in stored.difference(&used).enumerate() {
        progress.update(format!("removing chunks: {done} of {removed_chunks}"));
        store.delete(name)?;
    }
    store.sync()?;
    Ok(Pruned {
        removed_backups,
        removed_chunks,
    })
}

/// The numbers of the backups to keep, and of the others.
fn divide(store: &Store, retention: Retention) -> Result<(Vec<u32>, Vec<u32>)> {
    let mut older = store.select(None)?;
    let mut kept = older.split_off(older.len().saturating_sub(retention.count.max(1) as usize));
    let (Some(period), Some(&newest)) = (retention.period, kept.last()) else {
        return Ok((kept, older));
    };
    let stamp = |number| Reader::open(store, number).map(|manifest| manifest.summary.stamp);
    let since = stamp(newest)?.saturating_sub(period.as_micros().try_into().unwrap_or(i64::MAX));
    let mut expired = Vec::new();
    for number in older {
        if stamp(number)? < since {
            expired.push(number);
        } else {
            kept.push(number);
        }
    }
    Ok((kept, expired))
}

/// It leaves out files that are not named as chunks.
fn chunk_names(store: &Store) -> Result<HashSet<String>> {
    let is_hex = |name: &str, digits: usize| name.len() == digits && hex::decode(name).is_ok();
    let mut names = HashSet::new();
    for folder in store.list(CHUNKS)?.iter().filter(|name| is_hex(name, 2)) {
        let folder = format!("{CHUNKS}/{folder}");
        let files = store
            .list(&folder)?
            .into_iter()
            .filter(|name| is_hex(name, 64));
        names.extend(files.map(|name| format!("{folder}/{name}")));
    }
    Ok(names)
}
