//! Keeps the indexes that the searches build from a segment's files. A file never changes, so an
//! entry is never stale. Entries hold all rows, and each reader checks its caller's permissions.

use std::any::Any;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use datafusion::arrow::array::RecordBatch;
use futures::StreamExt;
use futures::stream::BoxStream;

use super::scope::Scope;
use crate::archive::segment::{Segment, Table};

const SIZE_VARIABLE: &str = "DBOS_HISTORY_CACHE_MB";
const SIZE_DEFAULT_MB: usize = 1024;
/// A full cache keeps the entries that were used this recently. A search passes over all segments
/// again and again, so evicting the least recently used entry would leave it without any hit.
const IDLE_MIN: Duration = Duration::from_secs(60);
const LOADS_AT_ONCE: usize = 2;

pub trait Index: Any + Send + Sync {
    const TABLE: Table;
    fn build(rows: &RecordBatch) -> Self;
    fn bytes(&self) -> usize;
}

struct Entry {
    index: Arc<dyn Any + Send + Sync>,
    bytes: usize,
    used_at: Instant,
}

fn entries() -> MutexGuard<'static, BTreeMap<PathBuf, Entry>> {
    static ENTRIES: Mutex<BTreeMap<PathBuf, Entry>> = Mutex::new(BTreeMap::new());
    ENTRIES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn bytes_max() -> Result<usize> {
    let size = std::env::var(SIZE_VARIABLE).map_or(Ok(SIZE_DEFAULT_MB), |text| text.parse());
    let size = size.with_context(|| format!("{SIZE_VARIABLE} must be a whole number"))?;
    Ok(size.saturating_mul(1 << 20))
}

/// The index of each wanted segment of the question's period, with the segment's number.
/// The newest comes first.
pub fn indexes<T: Index>(
    scope: &Scope,
    is_wanted: impl Fn(&Segment) -> bool,
) -> BoxStream<'_, Result<(usize, Arc<T>)>> {
    let mut loads = Vec::new();
    for (number, segment) in scope.snapshot.segments(scope.args.since).enumerate() {
        if segment.files.contains_key(&T::TABLE) && is_wanted(segment) {
            loads.push(async move { Ok((number, load(scope, segment).await?)) });
        }
    }
    futures::stream::iter(loads.into_iter().rev())
        .buffered(LOADS_AT_ONCE)
        .boxed()
}

async fn load<T: Index>(scope: &Scope, segment: &Segment) -> Result<Arc<T>> {
    // A search that finds everything in the cache can still be cancelled.
    tokio::task::consume_budget().await;
    let path = segment.path(&scope.snapshot.root, T::TABLE);
    let cached = entries().get_mut(&path).and_then(|entry| {
        entry.used_at = Instant::now();
        entry.index.clone().downcast().ok()
    });
    if let Some(index) = cached {
        return Ok(index);
    }
    let (root, segment) = (scope.snapshot.root.clone(), segment.clone());
    let build = move || {
        anyhow::Ok(T::build(&segment.read(
            &root,
            T::TABLE,
            &T::TABLE.schema(),
        )?))
    };
    let index = Arc::new(tokio::task::spawn_blocking(build).await??);
    let entry = Entry {
        index: index.clone(),
        bytes: index.bytes(),
        used_at: Instant::now(),
    };
    admit(path, entry, bytes_max()?);
    Ok(index)
}

fn admit(path: PathBuf, entry: Entry, bytes_max: usize) {
    let mut entries = entries();
    let mut total = entry.bytes + entries.values().map(|old| old.bytes).sum::<usize>();
    entries.retain(|_, old| {
        let stays = total <= bytes_max || old.used_at.elapsed() < IDLE_MIN;
        total -= if stays { 0 } else { old.bytes };
        stays
    });
    if total <= bytes_max {
        entries.insert(path, entry);
    }
}
