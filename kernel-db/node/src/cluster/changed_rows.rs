//! Runs the fragments of a transaction's scans over the rows that others have changed since.

use std::sync::Arc;

use bytes::Bytes;

use kernel_base::column_cache::TableCache;
use kernel_base::error::Result;
use kernel_base::pushdown::{Replica, RowBatch};
use kernel_replication::txn::messages::{ChangedRow, Span};
use kernel_sql::pushdown::{Input, Limits, run_slice};

/// The leader has bounded the rows, so one slice reads them all.
const UNLIMITED: Limits = Limits {
    rows: usize::MAX,
    output_bytes: usize::MAX,
};

/// See `Env::has_same_results`. A fragment that fails has no result.
pub(super) fn has_same_results(fragments: &[Bytes], range: &Span, changes: &[ChangedRow]) -> bool {
    let before = Versions::of(changes, |row| row.before.clone());
    let after = Versions::of(changes, |row| row.after.clone());
    fragments.iter().all(|fragment| {
        let result = before.result(fragment, range);
        result.is_some() && result == after.result(fragment, range)
    })
}

/// One version of each changed row, in the order of their keys.
struct Versions(Vec<(Bytes, Bytes)>);

impl Versions {
    fn of(changes: &[ChangedRow], version: fn(&ChangedRow) -> Option<Bytes>) -> Self {
        let rows = changes
            .iter()
            .filter_map(|row| Some((row.key.clone(), version(row)?)));
        Self(rows.collect())
    }

    fn result(&self, fragment: &Bytes, range: &Span) -> Option<Bytes> {
        let input = Input {
            replica: self,
            range: (&range.from, &range.to),
            is_due: &|| false,
        };
        let slice = run_slice(fragment, input, UNLIMITED, Arc::default()).ok()?;
        slice.resume.is_none().then_some(slice.output)
    }

    fn starting_at(&self, key: &[u8]) -> &[(Bytes, Bytes)] {
        &self.0[self.0.partition_point(|row| row.0[..] < *key)..]
    }
}

impl Replica for Versions {
    fn read(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        let mut rows = self
            .starting_at(from)
            .iter()
            .take_while(|row| row.0[..] < *to);
        batch.clear();
        for (key, value) in rows.by_ref().take(limit) {
            batch.push(key, value);
        }
        Ok(rows.next().map(|(key, _)| key.to_vec()))
    }

    fn get(&self, key: &[u8], _accepts_head: bool) -> Result<Option<Bytes>> {
        let row = self.starting_at(key).first().filter(|row| row.0 == key);
        Ok(row.map(|(_, value)| value.clone()))
    }

    fn cache(&self, _table: u32) -> Result<Option<Box<dyn TableCache>>> {
        Ok(None)
    }

    fn cached_rows(&self, _table: u32) -> u64 {
        0
    }

    fn stored_bytes(&self, _table: u32) -> u64 {
        0
    }
}
