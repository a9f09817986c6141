//! Reads a snapshot that includes large transactions whose rows are not all in their tables yet.
//!
//! One entry commits a large transaction in a partition, by listing it in the row of
//! **attachments**. Its chunks stay staged rows until later entries move them into their tables. A
//! reader at or above the commit timestamp therefore lays the chunks over the tables (I12).
//!
//! Apply deletes a chunk only after its writes are visible, so a reader looks at the chunk first and
//! at the table second. The transaction has its keys locked until the last chunk is gone. No other
//! write of them can therefore lie between its commit and the snapshot.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use prost::Message;

use super::records::{attached_key, chunk_key, chunk_range};
use crate::txn::messages::{Chunk, ChunkWrite, Span, TxnId};
use kernel_base::column_cache::TableCache;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::link::Link;
use kernel_base::pushdown::RowBatch;
use kernel_base::transaction::Scan;
use kernel_storage::{Ended, Reading, StateSnapshot, Versioned};

/// The chunks that one scan may read on an event loop.
const BRIEF_CHUNKS_MAX: usize = 2;

/// A committed transaction that still has chunks in this partition.
#[derive(Clone, PartialEq, Message)]
pub struct Attachment {
    #[prost(message, required, tag = "1")]
    pub txn: TxnId,
    #[prost(uint64, tag = "2")]
    pub commit_ts: u64,
    /// The users' tables that it writes.
    #[prost(uint32, repeated, tag = "3")]
    pub tables: Vec<u32>,
}

/// The row at [`attached_key`]. It is absent while the list is empty.
#[derive(Clone, PartialEq, Message)]
pub struct Attachments {
    #[prost(message, repeated, tag = "1")]
    pub txns: Vec<Attachment>,
}

impl Attachments {
    pub fn load(state: &dyn StateSnapshot) -> Result<Self> {
        let row = state.get(&attached_key())?.map(|row| row.value);
        Self::decode(row.unwrap_or_default()).map_err(|error| {
            Error::internal(format!("the list of attached chunks is damaged: {error}"))
        })
    }

    /// The write that stores the list.
    pub(super) fn into_write(self) -> (Bytes, Option<Bytes>) {
        let row = (!self.txns.is_empty()).then(|| self.encode_to_vec().into());
        (attached_key(), row)
    }
}

/// `state` for a reader at `ts`. It must have applied all that its leader had when it promised `ts`.
pub fn with_chunks(mut state: Arc<dyn StateSnapshot>, ts: u64) -> Result<Arc<dyn StateSnapshot>> {
    for attachment in Attachments::load(&*state)?.txns {
        if attachment.commit_ts <= ts {
            state = Arc::new(WithChunks {
                below: state,
                attachment,
                last_read: Mutex::default(),
            });
        }
    }
    Ok(state)
}

/// The writes of a chunk, in key order.
type Writes = Arc<Vec<ChunkWrite>>;

/// Reads of the past see one transaction's chunks. Reads of current rows do not.
struct WithChunks {
    below: Arc<dyn StateSnapshot>,
    attachment: Attachment,
    /// Most lookups come in key order, and so meet the same chunk.
    last_read: Mutex<Option<Writes>>,
}

impl WithChunks {
    fn writes_table(&self, table: u32) -> bool {
        self.attachment.tables.contains(&table)
    }

    /// True if a read of `key`, or of a range in its table, must look at the chunks.
    fn concerns(&self, key: &[u8], ts: Option<u64>) -> bool {
        let table = key.first_chunk().copied().map(u32::from_be_bytes);
        ts.is_some_and(|ts| ts >= self.attachment.commit_ts)
            && table.is_some_and(|table| self.writes_table(table))
    }

    /// The first chunk that ends at or after `key`. With `reverse`, the last one that ends before it.
    fn chunk_beside(&self, key: &[u8], reverse: bool) -> Result<Option<Writes>> {
        let last_read = || {
            self.last_read
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        let is_around = |writes: &Writes| {
            bounds(writes).is_some_and(|(first, last)| first <= key && last >= key)
        };
        if let Some(writes) = last_read()
            .clone()
            .filter(|writes| !reverse && is_around(writes))
        {
            return Ok(Some(writes));
        }
        let all = chunk_range(self.attachment.txn);
        let middle = chunk_key(self.attachment.txn, key);
        let (from, to) = if reverse {
            (&all.from, &middle)
        } else {
            (&middle, &all.to)
        };
        let mut rows = Vec::new();
        self.below.scan(from, to, reverse, 1, &mut rows)?;
        let Some((_, row)) = rows.pop() else {
            return Ok(None);
        };
        let writes = Arc::new(Chunk::of_row(row.value)?.writes);
        *last_read() = Some(Arc::clone(&writes));
        Ok(Some(writes))
    }

    /// The first chunk that a scan meets, and the part of its range that has no other chunk.
    fn first_part(&self, scan: Scan<'_>) -> Result<(Writes, Span)> {
        let mut part = Span::range(
            Bytes::copy_from_slice(scan.from),
            Bytes::copy_from_slice(scan.to),
        );
        let mut chunk = self.chunk_beside(if scan.reverse { scan.to } else { scan.from }, false)?;
        let begins_in_time =
            |writes: &Writes| bounds(writes).is_some_and(|(first, _)| first < scan.to);
        chunk = chunk.filter(begins_in_time);
        if scan.reverse && chunk.is_none() {
            chunk = self.chunk_beside(scan.to, true)?;
        }
        let writes = chunk.unwrap_or_default();
        match bounds(&writes) {
            Some((first, _)) if scan.reverse => part.from = part.from.max(first.clone()),
            Some((_, last)) => part.to = part.to.min(Span::key(last.clone()).end()),
            None => {}
        }
        Ok((writes, part))
    }

    fn row_of(&self, write: &ChunkWrite, reading: Reading) -> Result<Option<Versioned>> {
        let Some(value) = &write.value else {
            return Ok(None);
        };
        let value = match Link::of(value) {
            Some(link) => link.resolve(
                self.below
                    .get_as(link.source, reading)?
                    .map(|row| row.value),
            )?,
            // A slice would keep the whole chunk in memory.
            None => Bytes::copy_from_slice(value),
        };
        let ts = self.attachment.commit_ts;
        Ok(Some(Versioned { ts, value }))
    }

    /// Appends up to `scan.limit` rows of the first part of a scan. Returns the range that they are
    /// all rows of, unless the limit has ended them.
    fn scan_part(
        &self,
        scan: Scan<'_>,
        reading: Reading,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<Span> {
        let end = out.len().saturating_add(scan.limit);
        let (chunk, part) = self.first_part(scan)?;
        let mut writes: Vec<&ChunkWrite> = chunk
            .iter()
            .filter(|write| part.contains(&write.key))
            .collect();
        if scan.reverse {
            writes.reverse();
        }
        // Each deletion may hide one stored row.
        let deletions = writes.iter().filter(|write| write.value.is_none()).count();
        let of_part = Scan {
            from: &part.from,
            to: &part.to,
            limit: scan.limit.saturating_add(deletions),
            ..scan
        };
        let mut stored = Vec::new();
        self.below.scan_as(of_part, reading, &mut stored)?;
        let mut stored = stored.into_iter().peekable();
        for write in writes {
            let is_passed = |key: &Bytes| {
                if scan.reverse {
                    *key >= write.key
                } else {
                    *key <= write.key
                }
            };
            while let Some(row) = stored.next_if(|(key, _)| is_passed(key)) {
                out.extend((row.0 != write.key).then_some(row));
            }
            if out.len() >= end {
                break;
            }
            let row = self.row_of(write, reading)?;
            out.extend(row.map(|row| (Bytes::copy_from_slice(&write.key), row)));
        }
        out.extend(stored);
        out.truncate(end);
        Ok(part)
    }
}

/// The first and the last key.
fn bounds(writes: &Writes) -> Option<(&Bytes, &Bytes)> {
    Some((&writes.first()?.key, &writes.last()?.key))
}

impl StateSnapshot for WithChunks {
    fn get_as(&self, key: &[u8], reading: Reading) -> Result<Option<Versioned>> {
        if self.concerns(key, reading.ts)
            && let Some(writes) = self.chunk_beside(key, false)?
            && let Ok(index) = writes.binary_search_by(|write| write.key[..].cmp(key))
        {
            return self.row_of(&writes[index], reading);
        }
        self.below.get_as(key, reading)
    }

    fn scan_as(
        &self,
        scan: Scan<'_>,
        reading: Reading,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        if !self.concerns(scan.from, reading.ts) {
            return self.below.scan_as(scan, reading, out);
        }
        let end = out.len().saturating_add(scan.limit);
        let mut rest = Span::range(
            Bytes::copy_from_slice(scan.from),
            Bytes::copy_from_slice(scan.to),
        );
        let mut chunks = 0;
        while out.len() < end && rest.from < rest.to {
            chunks += 1;
            if reading.is_brief && chunks > BRIEF_CHUNKS_MAX {
                return Err(Error::restart(
                    Restart::TooLong,
                    "the scan reads many attached chunks",
                ));
            }
            let of_rest = Scan {
                from: &rest.from,
                to: &rest.to,
                limit: end - out.len(),
                ..scan
            };
            let part = self.scan_part(of_rest, reading, out)?;
            if scan.reverse {
                rest.to = part.from;
            } else {
                rest.from = part.to;
            }
        }
        Ok(())
    }

    fn scan_batch(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        ts: u64,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        if !self.concerns(from, Some(ts)) || from >= to {
            return self.below.scan_batch(from, to, limit, ts, batch);
        }
        let mut rows = Vec::new();
        let part = self.scan_part(
            Scan::forward(from, to, limit, None),
            Reading::at(ts, false),
            &mut rows,
        )?;
        batch.clear();
        rows.iter()
            .for_each(|(key, row)| batch.push(key, &row.value));
        let next = match rows.last().filter(|_| rows.len() == limit) {
            Some((last, _)) => Span::key(last.clone()).end(),
            None => part.to,
        };
        Ok((next < to).then(|| next.to_vec()))
    }

    fn get_at(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        self.get_as(key, Reading::at(ts, false))
    }

    fn scan_at(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        ts: u64,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        let scan = Scan {
            reverse,
            ..Scan::forward(from, to, limit, None)
        };
        self.scan_as(scan, Reading::at(ts, false), out)
    }

    fn get_near(&self, key: &[u8], ts: u64) -> Result<Option<Versioned>> {
        if self.concerns(key, Some(ts)) {
            return Ok(None);
        }
        self.below.get_near(key, ts)
    }

    fn column_cache(&self, table: u32, ts: u64) -> Result<Option<Box<dyn TableCache>>> {
        if self.writes_table(table) {
            return Ok(None);
        }
        self.below.column_cache(table, ts)
    }

    fn cached_rows(&self, table: u32) -> u64 {
        if self.writes_table(table) {
            0
        } else {
            self.below.cached_rows(table)
        }
    }

    fn is_unchanged_since(&self, table: u32, ts: u64) -> bool {
        !self.writes_table(table) && self.below.is_unchanged_since(table, ts)
    }

    fn last_applied(&self) -> u64 {
        self.below.last_applied()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Versioned>> {
        self.below.get(key)
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        limit: usize,
        out: &mut Vec<(Bytes, Versioned)>,
    ) -> Result<()> {
        self.below.scan(from, to, reverse, limit, out)
    }

    fn is_past_intact(&self, ts: u64) -> bool {
        self.below.is_past_intact(ts)
    }

    fn stored_bytes(&self, table: u32) -> u64 {
        self.below.stored_bytes(table)
    }

    fn ended_after(
        &self,
        ts: u64,
        cursor: &[u8],
        limit: usize,
        out: &mut Vec<Ended>,
    ) -> Result<()> {
        self.below.ended_after(ts, cursor, limit, out)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kernel_storage::memory::MemState;
    use kernel_storage::{AppliedEntry, Op, Section, StateStore};
    use proptest::collection::{btree_map, btree_set};
    use proptest::prelude::*;

    use super::*;

    const TABLE: u32 = 20_000;
    const COMMIT_TS: u64 = 5;

    fn key(number: u8) -> Bytes {
        [&TABLE.to_be_bytes()[..], &[0, 0, number]].concat().into()
    }

    fn op((key, value): (Bytes, Option<Bytes>)) -> Op {
        let fresh = false;
        match value {
            Some(value) => Op::Put { key, value, fresh },
            None => Op::Delete { key },
        }
    }

    fn apply(store: &MemState, ts: u64, ops: Vec<Op>, sections: Vec<Section>) {
        let entry = AppliedEntry {
            index: store.meta().applied_index + 1,
            ts,
            ops,
            sections,
            ..AppliedEntry::default()
        };
        store.apply(&[entry]).unwrap();
    }

    proptest! {
        #[test]
        fn a_reader_sees_the_same_rows_before_and_after_each_chunk_moves(
            stored in btree_set(0..40_u8, 0..30),
            written in btree_map(0..40_u8, any::<bool>(), 1..30),
            (from, to, reverse, limit) in (0..40_u8, 0..41_u8, any::<bool>(), 1..12_usize),
        ) {
            let store = Arc::new(MemState::new());
            let txn = TxnId::default();
            let mut expected = BTreeMap::from_iter(stored.iter().map(|number| (key(*number), Bytes::from("old"))));
            apply(&store, 1, expected.clone().into_iter().map(|(key, row)| op((key, Some(row)))).collect(), Vec::new());
            let write = |(number, puts): (&u8, &bool)| ChunkWrite { key: key(*number), value: puts.then(|| "new".into()), fresh: false };
            let writes = Vec::from_iter(written.iter().map(write));
            let name = |chunk: &[ChunkWrite]| chunk_key(txn, &chunk[chunk.len() - 1].key);
            let row = |chunk: &[ChunkWrite]| Chunk { writes: chunk.to_vec(), span: None }.encode_to_vec().into();
            let mut ops = Vec::from_iter(writes.chunks(4).map(|chunk| op((name(chunk), Some(row(chunk))))));
            let txns = vec![Attachment { txn, commit_ts: COMMIT_TS, tables: vec![TABLE] }];
            ops.push(op(Attachments { txns }.into_write()));
            apply(&store, 6, ops, Vec::new());
            for write in &writes {
                expected.remove(&write.key);
                expected.extend(write.value.clone().map(|value| (write.key.clone(), value)));
            }
            let mut in_range = Vec::from_iter(expected.clone().into_iter().filter(|(other, _)| (key(from)..key(to)).contains(other)));
            if reverse {
                in_range.reverse();
            }
            in_range.truncate(limit);

            let reader = with_chunks(store.clone(), 6).unwrap();
            for (ts, chunk) in (7..).zip(writes.chunks(4)) {
                let mut rows = Vec::new();
                reader.scan_at(&key(from), &key(to), reverse, limit, 6, &mut rows).unwrap();
                prop_assert_eq!(&Vec::from_iter(rows.into_iter().map(|(key, row)| (key, row.value))), &in_range);
                let value_at = |ts| reader.get_at(&key(from), ts).unwrap().map(|row| row.value);
                prop_assert_eq!(value_at(6), expected.get(&key(from)).cloned());
                prop_assert_eq!(value_at(COMMIT_TS - 1).is_some(), stored.contains(&from));
                let ops = chunk.iter().map(|write| op((write.key.clone(), write.value.clone()))).collect();
                apply(&store, ts, vec![op((name(chunk), None))], vec![Section { ts: COMMIT_TS, ops }]);
            }
        }
    }
}
