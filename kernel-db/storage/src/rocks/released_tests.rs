//! Makes stores as protocol 13 has left them, for the tests of their conversion.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use rocksdb::WriteBatch;

use super::RocksState;
use super::expiry::each_page;
use super::keys::{CURRENT, MIGRATED, RUN, decode_row, encode_row};
use super::released::{PAGE, SINGLE, convert_history};
use super::rows::each;
use super::runs::{Stored, each_version};
use super::shared::BLOB_BYTES_MIN;
use super::write;
use crate::StateStore;

const PAGE_BYTES_MAX: usize = BLOB_BYTES_MIN as usize - 1;

/// Encoded rows by their ends and keys.
type Versions = BTreeMap<(u64, Bytes), Vec<u8>>;

impl RocksState {
    /// Flushes the store, and rewrites it with its history in order of time and without references.
    /// It must have no pins, and has no readable history until it is converted.
    pub(crate) fn rewrite_as_released(&self) {
        self.flush().unwrap();
        let mut batch = WriteBatch::default();
        batch.delete_range([RUN], [RUN + 1]);
        batch.delete(MIGRATED);
        self.is_new.store(false, Ordering::Relaxed);
        each(&self.db, CURRENT, |key, row| {
            batch.put(key, self.without_reference(row));
            Ok(())
        })
        .unwrap();
        put_in_order_of_time(&mut batch, &self.unexpired_versions());
        write(&self.db, batch).unwrap();
        self.db.flush().unwrap();
        self.sweep_all().unwrap();
    }

    /// As when the store opens.
    pub(crate) fn convert_released(&self) {
        convert_history(&self.db).unwrap();
    }

    fn without_reference(&self, row: &[u8]) -> Vec<u8> {
        let mut row = decode_row(row).unwrap();
        self.values.resolve(&mut row.value).unwrap();
        encode_row(&row)
    }

    fn unexpired_versions(&self) -> Versions {
        let start = self.history_start();
        let mut versions = Versions::new();
        let mut add = |version: Stored<'_>| {
            if version.end > start {
                let place = (version.end, Bytes::copy_from_slice(version.key));
                versions.insert(place, self.without_reference(version.row));
            }
            Ok(())
        };
        let runs = (vec![RUN], vec![RUN + 1]);
        each_page(&self.db, runs, |_, page| each_version(page, &mut add)).unwrap();
        versions
    }
}

fn put_in_order_of_time(batch: &mut WriteBatch, versions: &Versions) {
    let mut page = Vec::new();
    let mut page_key = Vec::new();
    for ((end, key), row) in versions {
        let place = [&end.to_be_bytes(), &key[..]].concat();
        let bytes = 2 + place.len() + 2 + row.len();
        if bytes > PAGE_BYTES_MAX / 2 {
            batch.put([&[SINGLE], &place[..]].concat(), row);
            continue;
        }
        if page.len() + bytes > PAGE_BYTES_MAX {
            batch.put(&page_key, std::mem::take(&mut page));
        }
        for field in [&place, row] {
            page.extend_from_slice(&(field.len() as u16).to_be_bytes());
            page.extend_from_slice(field);
        }
        page_key = [&[PAGE], &place[..]].concat();
    }
    if !page.is_empty() {
        batch.put(page_key, page);
    }
}
