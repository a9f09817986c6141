//! Retention: removes old manifests, and then the chunks and segments that no manifest needs.
//!
//! It holds the store's lock, so no backup is about to use a chunk. The manifests go first, so a kill
//! leaves only unused chunks, which the next run removes.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use dbos_operation::{Failure, Progress, Result};
use serde::Serialize;

use crate::manifest::Reader;
use crate::store::{CHUNKS, Location, Store, manifest_name, new_holder};
use crate::{chain, ownership, segments};

/// The clocks of a cluster and of the command may differ by so much.
const CLOCKS_APART_US: i64 = 300_000_000;
const NOTHING_REMOVED: &str = "nothing was removed; `dbos backup verify` names the damaged backups";

/// A backup stays if either rule keeps it. The newest always stays.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// The number of newest backups to keep.
    pub count: u32,
    /// Counted back from the newest backup, so that a time without backups expires none. A backup
    /// from the future stays, and does not count as the newest.
    pub period: Option<Duration>,
}

#[derive(Serialize)]
pub struct Pruned {
    pub removed_backups: Vec<u32>,
    pub removed_chunks: usize,
    pub removed_segments: usize,
}

/// Applies `retention` to a store. This needs no cluster.
pub fn prune(location: Location<'_>, retention: Retention) -> Result<Pruned> {
    let mut store = Store::open(location)?;
    store.select(None)?;
    store.lock(&new_holder()?)?;
    // The old backups may be the only intact ones. A backup that prunes has just read its chunks.
    let (kept, expired) = divide(&store, retention)?;
    if let Some(&newest) = kept.iter().max().filter(|_| !expired.is_empty())
        && let Some(damage) = chain::check(&store, newest, 0, &AtomicBool::new(false))?
    {
        return Err(Failure::new(damage.message).hint(NOTHING_REMOVED));
    }
    prune_locked(&store, retention)
}

pub(crate) fn prune_locked(store: &Store, retention: Retention) -> Result<Pruned> {
    let progress = Progress::start("looking for old backups");
    let (kept, removed_backups) = divide(store, retention)?;
    if !removed_backups.is_empty() {
        ownership::check_prunable(store)?;
    }
    let (stored, mut used) = (chunk_names(store)?, HashSet::new());
    let mut first_segments = HashMap::new();
    for number in kept {
        let mut manifest = Reader::open(store, number)?;
        used.insert(manifest.catalogue.name());
        while let Some(chunk) = manifest.next_chunk()? {
            used.insert(chunk.name());
        }
        used.extend(manifest.unlisted.iter().map(|chunk| chunk.name()));
        if let Some(own) = manifest.summary.continued {
            let first = first_segments.entry(own.first.stream).or_insert(u64::MAX);
            *first = own.first.number.min(*first);
        }
    }
    if let Some(name) = used.difference(&stored).next() {
        return Err(store.damaged(name, "is missing").hint(NOTHING_REMOVED));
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
    progress.update("removing segments");
    let mut removed_segments = 0;
    for stream in segments::streams(store)? {
        let end = first_segments.get(&stream).copied().unwrap_or(u64::MAX);
        removed_segments += segments::remove_before(store, stream, end)?;
    }
    store.sync()?;
    Ok(Pruned {
        removed_segments,
        removed_backups,
        removed_chunks,
    })
}

/// The numbers of the backups to keep, and of the others.
fn divide(store: &Store, retention: Retention) -> Result<(Vec<u32>, Vec<u32>)> {
    let mut older = store.select(None)?;
    let mut kept = older.split_off(older.len().saturating_sub(retention.count.max(1) as usize));
    let Some(period) = retention.period else {
        return Ok((kept, older));
    };
    let summary = |number| Reader::open(store, number).map(|manifest| manifest.summary);
    let present = chrono::Utc::now().timestamp_micros() + CLOCKS_APART_US;
    let mut newest = i64::MIN;
    for number in older.iter().chain(&kept).rev() {
        let stamp = summary(*number)?.stamp;
        if stamp <= present {
            newest = stamp;
            break;
        }
    }
    let since = newest.saturating_sub(period.as_micros().try_into().unwrap_or(i64::MAX));
    let (mut expired, mut later) = (Vec::new(), summary(kept[0])?);
    for number in older.into_iter().rev() {
        let backup = summary(number)?;
        // A continuous backup serves until its stream's next backup takes over, or until the stream ends.
        let end = match (backup.continued, later.continued) {
            (Some(own), Some(later)) if own.first.stream == later.first.stream => later.from,
            (Some(own), _) => crate::timeline::end(store, own).unwrap_or(later.stamp),
            (None, _) => backup.stamp,
        };
        later = backup;
        if end < since {
            expired.push(number);
        } else {
            kept.push(number);
        }
    }
    expired.reverse();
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
