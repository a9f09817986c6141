//! The rows of the system relations that were last computed from a catalogue handle.
//!
//! A handle is immutable, and includes the database, the search path and the role. A program that
//! describes its tables one by one thus pays once for each relation.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use kernel_base::error::Result;
use kernel_base::transaction::Budget;
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_types::Value;
use kernel_sql_types::compare::compare;

/// For the whole process.
pub const BYTES_MAX: usize = VALUES_MAX * VALUE_BYTES;
const VALUES_MAX: usize = 500_000;
/// About the memory of an average value.
const VALUE_BYTES: usize = 50;
const ENTRIES_MAX: usize = 64;

pub(crate) type SharedRows = Arc<Whole>;

/// All rows of a relation.
pub(crate) struct Whole {
    pub rows: Vec<Vec<Value>>,
    /// For each column that was searched, the numbers of the rows in its order.
    orders: Vec<OnceLock<Vec<usize>>>,
}

impl Whole {
    pub(super) fn shared(rows: Vec<Vec<Value>>) -> SharedRows {
        let orders = vec![OnceLock::new(); rows.first().map_or(0, Vec::len)];
        Arc::new(Self { rows, orders })
    }

    /// The rows whose column has one of `keys`.
    pub(in crate::introspect) fn find(
        &self,
        column: usize,
        keys: &[Value],
        budget: &mut Budget,
    ) -> Result<Vec<Vec<Value>>> {
        let Some(order) = self.orders.get(column) else {
            return Ok(Vec::new());
        };
        if order.get().is_none() {
            budget.step(self.rows.len() as u64)?;
        }
        let cell = |number: &usize| &self.rows[*number][column];
        let order = order.get_or_init(|| {
            let mut numbers = Vec::from_iter(0..self.rows.len());
            numbers.sort_by(|a, b| compare(cell(a), cell(b)));
            numbers
        });
        let mut found = Vec::new();
        for key in keys {
            let first = order.partition_point(|number| compare(cell(number), key).is_lt());
            let count = order[first..].partition_point(|number| compare(cell(number), key).is_eq());
            budget.step(count as u64)?;
            found.extend(
                order[first..first + count]
                    .iter()
                    .map(|number| self.rows[*number].clone()),
            );
        }
        Ok(found)
    }
}

/// The weak reference keeps another handle from getting the same address.
struct Entry {
    catalog: Weak<Catalog>,
    relation: u32,
    rows: SharedRows,
}

/// The newest is first.
static ENTRIES: Mutex<VecDeque<Entry>> = Mutex::new(VecDeque::new());

fn values(whole: &Whole) -> usize {
    whole.rows.len() * whole.orders.len()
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
    let rows = Whole::shared(compute()?);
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
