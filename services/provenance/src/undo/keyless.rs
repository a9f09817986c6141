//! Tables without a primary key, whose equal rows can only be counted.
//!
//! An equal row does not show that a deleted one is back, because the table may have had both.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tokio_postgres::Client;

use super::change::{Change, Found, Image, Order};
use super::{Result, Undo};

const REINSERTED: &str = include_str!("../../sql/undo/reinserted.sql");

/// Removes each pair of a deleted row and an equal inserted one. Together they change nothing.
pub(super) fn cancel_pairs(changes: Vec<Change>) -> Vec<Change> {
    let mut inserted = BTreeMap::<&Image, Vec<usize>>::new();
    for (index, change) in changes.iter().enumerate() {
        if let (None, Some(row)) = (&change.before, &change.after) {
            inserted.entry(row).or_default().push(index);
        }
    }
    let mut cancelled = BTreeSet::new();
    for (index, change) in changes.iter().enumerate() {
        if let (Some(row), None) = (&change.before, &change.after)
            && let Some(insertion) = inserted.get_mut(row).and_then(Vec::pop)
        {
            cancelled.extend([index, insertion]);
        }
    }
    let numbered = changes.into_iter().enumerate();
    let kept = numbered.filter(|(index, _)| !cancelled.contains(index));
    kept.map(|(_, change)| change).collect()
}

impl Undo {
    /// Corrects `found`, which has an element for each change. A deleted row is back only if an
    /// equal row was inserted later. Each such insert brings back one row.
    pub(super) async fn discount_equal_rows(
        &self,
        client: &Client,
        found: &mut [Found],
    ) -> Result<()> {
        for (position, table) in self.tables.iter().enumerate() {
            if table.has_key() {
                continue;
            }
            let mut deleted = Vec::new();
            for (index, change) in self.changes.iter().enumerate() {
                if let (Some(row), None) = (&change.before, &change.after)
                    && change.table == position
                    && found[index].before > 0
                {
                    deleted.push((change.events.last().copied(), index, row));
                }
            }
            // A later row may have added columns, which follow the others.
            let Some(width) = deleted.iter().map(|(.., row)| row.len()).min() else {
                continue;
            };
            let values = |row: &Image| Vec::from_iter(row.values().take(width).cloned());
            deleted.sort();
            let mut absent = BTreeMap::<_, VecDeque<_>>::new();
            for (order, index, row) in deleted {
                let equal = absent.entry(values(row)).or_default();
                equal.push_back((order, index));
            }
            let oids = vec![table.oid];
            let inserts = self.of_actor(client, REINSERTED, &[&oids]).await?;
            // Reading an image notes the dropped columns in the table.
            let mut table = table.clone();
            for insert in inserts {
                let inserted_at: Order = (insert.get(2), insert.get(3), insert.get(4));
                if let Ok(row) = table.image(insert.get(1), &self.request.columns)
                    && let Some(equal) = absent.get_mut(&values(&row))
                    && equal
                        .front()
                        .is_some_and(|first| first.0 < Some(inserted_at))
                {
                    equal.pop_front();
                }
            }
            for (_, index) in absent.into_values().flatten() {
                found[index].before = 0;
            }
        }
        Ok(())
    }
}
