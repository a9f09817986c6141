//! The rows of a transaction while it runs.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use kernel_base::error::{Error, Result};
use kernel_replication::partition::{Scan, Store};

/// What was read, and what the transaction makes of it.
pub(super) struct View<'a> {
    pub rows: &'a BTreeMap<Bytes, Option<Bytes>>,
    pub writes: BTreeMap<Bytes, Option<Bytes>>,
    /// The row by which it counts itself: it is new, and nobody else's.
    pub own_count: Bytes,
}

impl Store for View<'_> {
    fn get(&mut self, key: &[u8], _slot: Option<u16>) -> Result<Option<Bytes>> {
        if let Some(written) = self.writes.get(key) {
            return Ok(written.clone());
        }
        match self.rows.get(key) {
            Some(value) => Ok(value.clone()),
            None if key == self.own_count => Ok(None),
            None => Err(Error::internal("a row that was not asked for")),
        }
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        let range = (Included(scan.from), Excluded(scan.to));
        let found = self.rows.range::<[u8], _>(range);
        out.extend(found.filter_map(|(key, value)| Some((key.clone(), value.clone()?))));
        Ok(())
    }

    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.writes.insert(key, Some(value));
        Ok(())
    }
}
