//! The rows of the system relations that were last computed from a catalogue handle.
//!
//! A handle is immutable, and includes the database, the search path and the role. A program that
//! describes its tables one by one thus pays once for each relation.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use kernel_base::error::Result;
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_types::Value;

/// For the whole process.
pub const BYTES_MAX: usize = VALUES_MAX * VALUE_BYTES;
const VALUES_MAX: usize = 500_000;
/// About the memory of an average value.
const VALUE_BYTES: usize = 50;
const ENTRIES_MAX: usize = 64;

pub(crate) type SharedRows = Arc<[Vec<Value>]>;

/// The weak reference keeps another handle from getting the same address.
struct Entry {
    catalog: Weak<Catalog>,
    relation: u32,
    rows: SharedRows,
}

/// The newest is first.
static ENTRIES: Mutex<VecDeque<Entry>> = Mutex::new(VecDeque::new());

fn values(rows: &SharedRows) -> usize {
    rows.len() * rows.first().map_or(0, Vec::len)
}

/// About the memory of the cache.
pub fn bytes() -> usize {
    let entries = ENTRIES.lock().unwrap_or_else(PoisonError::into_inner);
    VALUE_BYTES
        * entries
            .iter()
            .map(|entry| values(&entry.rows))
            .sum::<usize>()
}

pub fn clear() {
    let entries = std::mem::take(&mut *ENTRIES.lock().unwrap_or_else(PoisonError::into_inner));
    drop(entries);
}

pub(super) fn cached(
    catalog: &Arc<Catalog>,
    relation: u32,
    compute: impl FnOnce() -> Result<Vec<Vec<Value>>>,
) -> Result<SharedRows> {
    let (entries, catalog) = (
        || ENTRIES.lock().unwrap_or_else(PoisonError::into_inner),
        Arc::downgrade(catalog),
    );
    if let Some(found) = entries()
        .iter()
        .find(|own| own.relation == relation && own.catalog.ptr_eq(&catalog))
    {
        return Ok(Arc::clone(&found.rows));
    }
    let rows = SharedRows::from(compute()?);
    if values(&rows) <= VALUES_MAX {
        let (mut entries, mut total) = (entries(), 0);
        entries.push_front(Entry {
            catalog,
            relation,
            rows: Arc::clone(&rows),
        });
        let fitting = entries
            .iter()
            .take(ENTRIES_MAX)
            .take_while(|own| {
                total += values(&own.rows);
                total <= VALUES_MAX
            })
            .count();
        let evicted = entries.split_off(fitting);
        // Freeing the rows takes a while, so the lock is released first.
        drop((entries, evicted));
    }
    Ok(rows)
}
