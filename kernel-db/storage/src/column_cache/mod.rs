//! The store's side of the [column cache](kernel_base::column_cache).
//!
//! A table is *watched* from its first cached scan on. Apply then notes the key of each changed row with the
//! entry's timestamp, before the change becomes visible. A row group of timestamp G serves a reader at T
//! with the keys that were noted after the earlier of G and T.
//!
//! A watch ends, and takes its row groups with it, when a range of the table is deleted, when a purge begins
//! or a snapshot is amended, when the replica is closed or replaced, and when many changes collect that no
//! reader asks for.

mod groups;
mod last_changes;
#[cfg(test)]
mod tests;
mod watch;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use groups::RowGroups;
use last_changes::LastChanges;
use watch::{Reader, Watch};

use crate::pins::Amendment;
use crate::state::{AppliedEntry, Op, PURGE_KEY};
use kernel_base::column_cache::TableCache;

/// The watched tables of one replica.
pub(crate) struct Watches {
    groups: Arc<RowGroups>,
    state: Mutex<State>,
}

struct State {
    /// No entry that apply has begun has a later timestamp.
    noted_ts: u64,
    last_changes: LastChanges,
    tables: BTreeMap<u32, Arc<Watch>>,
}

/// No code panics between two changes that belong together.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The storage id of a row's key. None for an index entry.
fn table_of_row(key: &[u8]) -> Option<u32> {
    let (table, rest) = key.split_first_chunk()?;
    rest.starts_with(&[0, 0])
        .then_some(u32::from_be_bytes(*table))
}

impl Watches {
    pub fn new(groups: Arc<RowGroups>, last_ts: u64) -> Self {
        let state = Mutex::new(State {
            noted_ts: last_ts,
            last_changes: LastChanges::new(last_ts),
            tables: BTreeMap::new(),
        });
        Self { groups, state }
    }

    /// The table's cache for a reader at `ts`. This begins to watch the table.
    pub fn open(&self, table: u32, ts: u64) -> Box<dyn TableCache> {
        let mut state = lock(&self.state);
        let since = state.last_changes.of(table).min(state.noted_ts);
        let begin = || Arc::new(Watch::new(Arc::clone(&self.groups), since));
        let watch = Arc::clone(state.tables.entry(table).or_insert_with(begin));
        Box::new(Reader { watch, ts })
    }

    pub fn cached_rows(&self, table: u32) -> u64 {
        let watch = lock(&self.state).tables.get(&table).cloned();
        watch.map_or(0, |watch| watch.cached_rows())
    }

    /// See `StateSnapshot::is_unchanged_since`.
    pub fn is_unchanged_since(&self, table: u32, ts: u64) -> bool {
        lock(&self.state).last_changes.of(table) <= ts
    }

    /// Call it before the entries are applied.
    pub fn note(&self, entries: &[&AppliedEntry]) {
        let mut state = lock(&self.state);
        for entry in entries {
            let sections = entry.sections.iter().map(|section| section.ts);
            let ts = (sections.chain(entry.runs.iter().map(|run| run.ts))).fold(entry.ts, u64::max);
            let latest = state.noted_ts.max(ts);
            state.noted_ts = latest;
            state.last_changes.note(entry, latest);
            if !state.tables.is_empty() {
                entry.changes().for_each(|(_, op)| state.note(op, ts));
                let rows = entry.runs.iter().flat_map(|run| run.rows());
                rows.for_each(|row| state.note_key(row.key, ts));
            }
        }
    }
}

impl State {
    fn note(&mut self, op: &Op, ts: u64) {
        match op {
            Op::Put { key, .. } if key == PURGE_KEY || Amendment::is_key(key) => self.end(|_| true),
            Op::Put { key, .. } | Op::Delete { key } => self.note_key(key, ts),
            Op::DeleteRange { from, to } => self.end(|table| {
                let id = table.to_be_bytes();
                from[..] < [id, [0, 1, 0, 0]].as_flattened()[..6] && id[..] < to[..]
            }),
        }
    }

    fn note_key(&mut self, key: &[u8], ts: u64) {
        if let Some(table) = table_of_row(key)
            && let Some(watch) = self.tables.get(&table)
            && !watch.note(key, ts)
        {
            self.end(|own| own == table);
        }
    }

    fn end(&mut self, is_over: impl Fn(u32) -> bool) {
        self.tables.retain(|table, watch| {
            if is_over(*table) {
                watch.end();
            }
            !is_over(*table)
        });
    }
}

impl Drop for Watches {
    fn drop(&mut self) {
        lock(&self.state).end(|_| true);
    }
}
