//! Lays the [amendments](crate::Amendment) of a pin over what a read has found.
//!
//! An amendment is a version in the run `AMENDED` that starts at its pin and ends a microsecond later.
//! Its row has one more byte, which says whether there is a value.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use rocksdb::{DB, WriteBatch};

use super::RocksState;
use super::expiry::{each_page, single};
use super::keys::{be_u64, corrupt, rocks_error};
use super::runs::{AMENDED, each_version, pages};
use crate::Amendment;
use kernel_base::error::Result;

/// By key; None hides the row.
pub(super) type Amendments = BTreeMap<Bytes, Option<Bytes>>;

pub(super) fn put(batch: &mut WriteBatch, amendment: &Amendment) {
    let head = [
        &amendment.ts.to_be_bytes()[..],
        &[u8::from(amendment.value.is_some())],
    ]
    .concat();
    let row = [&head[..], amendment.value.as_deref().unwrap_or_default()];
    let (record, page) = single(AMENDED, (&amendment.key, amendment.ts + 1), row);
    batch.put(record, page);
}

pub(super) fn has_any(db: &DB) -> Result<bool> {
    let mut pages = pages(db, AMENDED.prefix(), AMENDED.behind());
    pages.seek_to_first();
    pages.status().map_err(rocks_error)?;
    Ok(pages.valid())
}

/// True if the stored row of an amendment has no value.
pub(super) fn hides(row: &[u8]) -> bool {
    row.get(8) == Some(&0)
}

impl RocksState {
    pub(super) fn may_be_amended(&self, ts: u64) -> bool {
        self.has_amendments.load(Ordering::SeqCst) && self.retention.pins().contains(ts)
    }

    /// Those of the pin `ts` from the key `from` up to `to`. Empty for any other time.
    pub(super) fn amendments(&self, ts: u64, from: &[u8], to: &[u8]) -> Result<Amendments> {
        let mut found = Amendments::new();
        if from >= to || !self.may_be_amended(ts) {
            return Ok(found);
        }
        let range = (AMENDED.at(from, 0), AMENDED.at(to, 0));
        each_page(&self.db, range, |_, page| {
            each_version(page, |version| {
                if be_u64(version.row, 0)? == ts {
                    let (is_present, value) = version.row[8..].split_first().ok_or_else(corrupt)?;
                    let value = (*is_present == 1).then(|| Bytes::copy_from_slice(value));
                    found.insert(Bytes::copy_from_slice(version.key), value);
                }
                Ok(())
            })
        })?;
        Ok(found)
    }
}
