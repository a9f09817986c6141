//! The results of reads that searched the history for the base of a branch, or for a snapshot.
//!
//! A base does not change, so no write invalidates a result. Only an erasure does. The cache has two
//! generations. A hit moves a result to the young one, and a full young one replaces the old one.

use std::mem::take;

use bytes::{Bytes, BytesMut};
use kernel_base::transaction::Scan;

type Row = (Bytes, Bytes);

/// Bounds the time that the event loop needs to free a generation.
const GENERATION_BYTES_MAX: usize = 8 << 20;
/// An estimate of a result's memory without its rows and bounds.
const ENTRY_BYTES: usize = 256;

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Request {
    ts: u64,
    heads: bool,
    from: Vec<u8>,
    to: Vec<u8>,
    reverse: bool,
    limit: usize,
}

impl Request {
    pub(super) fn new(scan: Scan<'_>, (ts, heads): (u64, bool)) -> Self {
        let (from, to) = (scan.from.to_vec(), scan.to.to_vec());
        Self {
            ts,
            heads,
            from,
            to,
            reverse: scan.reverse,
            limit: scan.limit,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct BaseCache {
    young: foldhash::HashMap<Request, Vec<Row>>,
    old: foldhash::HashMap<Request, Vec<Row>>,
    young_bytes: usize,
}

impl BaseCache {
    pub(super) fn get(&mut self, request: &Request, bytes_max: usize) -> Option<Vec<Row>> {
        if let Some(rows) = self.young.get(request) {
            return Some(rows.clone());
        }
        let (request, rows) = self.old.remove_entry(request)?;
        self.insert(request, &rows, bytes_max);
        Some(rows)
    }

    /// Copies the rows, because they may share memory with larger buffers.
    pub(super) fn insert(&mut self, request: Request, rows: &[Row], bytes_max: usize) {
        let generation_max = GENERATION_BYTES_MAX.min(bytes_max / 2);
        let data: usize = rows.iter().map(|(key, row)| key.len() + row.len()).sum();
        let bytes = data + size_of_val(rows) + request.from.len() + request.to.len() + ENTRY_BYTES;
        if bytes > generation_max / 8 {
            return;
        }
        if self.young_bytes + bytes > generation_max {
            (self.old, self.young_bytes) = (take(&mut self.young), 0);
        }
        let mut buffer = BytesMut::with_capacity(data);
        let mut copy = |part: &[u8]| {
            buffer.extend_from_slice(part);
            buffer.split().freeze()
        };
        self.young.insert(
            request,
            rows.iter()
                .map(|(key, row)| (copy(key), copy(row)))
                .collect(),
        );
        self.young_bytes += bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_in_use_outlives_the_others() {
        let request = |ts| Request {
            ts,
            heads: false,
            from: vec![1],
            to: vec![2],
            reverse: false,
            limit: 1,
        };
        let (mut cache, rows) = (BaseCache::default(), vec![("k".into(), "v".into())]);
        for ts in 0..1000 {
            cache.insert(request(ts), &rows, 10_000);
            assert_eq!(cache.get(&request(0), 10_000).as_ref(), Some(&rows));
        }
        assert_eq!(cache.get(&request(1), 10_000), None);
        assert!(cache.young.len() + cache.old.len() <= 10_000 / ENTRY_BYTES);
    }
}
