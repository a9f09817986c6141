//! The rows that a spill passes on as early chunks (`large/sending.rs`).
//!
//! A load in key order, and a change of the rows that a scan finds, write each table's rows in
//! ascending order. The rows of each spill are then final, and come after all that were sent. The
//! first write or rollback that breaks this order invalidates all early chunks. Index entries
//! rarely ascend, so they wait for the commit.

use std::collections::BTreeMap;

use kernel_base::error::Result;

use super::run::Versions;
use super::{Buffer, KEYS_END};
use crate::partition::chunk_codec::{EncodedChunk, chunks_of};
use crate::txn::messages::Span;

#[derive(Default)]
pub(super) struct SentRows {
    /// By table, a range from its start that has all its sent rows, and no other write.
    ranges: BTreeMap<u32, Span>,
    chunks: usize,
}

/// The keys of a table's rows.
fn row_range(table: u32) -> Span {
    let start = |index: u8| [&table.to_be_bytes()[..], &[0, index]].concat().into();
    Span::range(start(0), start(1))
}

impl Buffer {
    /// As [`Self::spill`]. Returns the chunks that the caller must send.
    pub fn spill_with_chunks(&mut self) -> Result<Vec<EncodedChunk>> {
        if self.valid_early_chunks().is_none() {
            return self.spill().map(|()| Vec::new());
        }
        let mut chunks = Vec::new();
        let mut sent = self.sent.take().unwrap_or_default();
        for table in self.tables.keys() {
            let all = row_range(*table);
            let Some((last, _)) = self
                .in_memory(&all.from, &all.to, true)
                .next()
                .transpose()?
            else {
                continue;
            };
            let rows = self.in_memory(&all.from, &all.to, false);
            for chunk in
                chunks_of(rows.map(|row| row.map(|(key, written)| written.into_chunk_write(key))))
            {
                chunks.push(chunk?);
            }
            sent.ranges
                .insert(*table, Span::range(all.from, Span::key(last).end()));
        }
        self.spill()?;
        sent.chunks += chunks.len();
        self.sent = Some(sent);
        Ok(chunks)
    }

    /// The number of early chunks. None if their rows have changed since.
    pub fn valid_early_chunks(&self) -> Option<usize> {
        let sent = self.sent.as_ref()?;
        let is_unchanged = |range: &Span| {
            self.in_memory(&range.from, &range.to, false)
                .next()
                .is_none()
        };
        sent.ranges
            .values()
            .all(is_unchanged)
            .then_some(sent.chunks)
    }

    /// The newest write of each key, in ascending order. With `has_early`, it leaves out the rows of
    /// the early chunks, which must be valid.
    pub fn writes_to_send(&self, has_early: bool) -> Versions<'_> {
        let sent = self.sent.iter().filter(|_| has_early);
        let mut parts: Vec<Versions<'_>> = Vec::new();
        let mut from: &[u8] = &[];
        for range in sent.flat_map(|sent| sent.ranges.values()) {
            parts.push(self.range(from, &range.from, false));
            from = &range.to;
        }
        parts.push(self.range(from, KEYS_END, false));
        Box::new(parts.into_iter().flatten())
    }
}
