//! Writes and reads the bytes of a [`Chunk`](crate::txn::messages::Chunk) without a message for
//! each row.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_base::link::Link;
use kernel_storage::{RowOffsets, SortedRun};

use super::decode::field;
use super::encode::{bytes_field, field_len, number_field, put_field, put_head};
use crate::txn::messages::{ChunkWrite, Span, user_table_of};

/// Writes and bytes of one chunk. If it passes through a leader's overlay, it holds that event loop
/// for a few milliseconds.
const CHUNK_WRITES: usize = 2048;
const CHUNK_BYTES: usize = 512 << 10;
/// The bytes that the links of one chunk stand for. Apply holds those of a few chunks in memory.
const LINKED_BYTES: usize = 1 << 20;

const CHUNK_WRITE: u8 = bytes_field(1);
const CHUNK_SPAN_NUMBER: u8 = 2;
const WRITE_KEY: u8 = bytes_field(1);
const WRITE_VALUE: u8 = bytes_field(2);
const WRITE_IS_FRESH: &[u8] = &[number_field(3), 1];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedChunk {
    pub group: u32,
    pub writes: usize,
    pub bytes: Bytes,
}

/// Cuts writes into chunks, each of one group and one table. The keys of a group must ascend.
#[derive(Default)]
pub struct ChunkWriter(BTreeMap<u32, OpenChunk>);

impl ChunkWriter {
    /// Returns the group's earlier chunk if this write begins a new one. Without a value, the write
    /// deletes. `fresh` means that the key has no row.
    #[inline]
    pub fn push(
        &mut self,
        group: u32,
        key: &[u8],
        value: Option<&[u8]>,
        fresh: bool,
    ) -> Option<EncodedChunk> {
        let open = self.0.entry(group).or_default();
        let full = (!open.has_room_for(key)).then(|| open.take(group));
        open.push(key, value, fresh);
        full
    }

    /// One of the unfinished chunks. Call it after the last write, until it returns None.
    pub fn pop(&mut self) -> Option<EncodedChunk> {
        let (group, mut open) = self.0.pop_first()?;
        Some(open.take(group))
    }
}

/// Cuts writes, each with its group, into chunks. The keys of a group must ascend.
pub fn chunks_of(
    writes: impl Iterator<Item = Result<(u32, ChunkWrite)>>,
) -> impl Iterator<Item = Result<EncodedChunk>> {
    let mut writes = writes.fuse();
    let mut writer = ChunkWriter::default();
    let mut next = move || {
        for write in &mut writes {
            let (group, write) = write?;
            if let Some(full) = writer.push(group, &write.key, write.value.as_deref(), write.fresh)
            {
                return Ok(Some(full));
            }
        }
        Ok(writer.pop())
    };
    std::iter::from_fn(move || next().transpose())
}

#[derive(Default)]
struct OpenChunk {
    data: Vec<u8>,
    writes: usize,
    linked_bytes: usize,
    first_key: Range<usize>,
    last_key: Range<usize>,
}

impl OpenChunk {
    fn has_room_for(&self, key: &[u8]) -> bool {
        self.writes == 0
            || self.writes < CHUNK_WRITES
                && self.data.len() < CHUNK_BYTES
                && self.linked_bytes < LINKED_BYTES
                && self.data[self.last_key.clone()].first_chunk::<4>() == key.first_chunk()
    }

    fn push(&mut self, key: &[u8], value: Option<&[u8]>, fresh: bool) {
        let (data, flag) = (&mut self.data, if fresh { WRITE_IS_FRESH } else { &[] });
        let value_bytes = value.map_or(0, |value| field_len(value.len()));
        put_head(
            data,
            CHUNK_WRITE,
            field_len(key.len()) + value_bytes + flag.len(),
        );
        put_field(data, WRITE_KEY, key);
        self.last_key = data.len() - key.len()..data.len();
        if let Some(value) = value {
            put_field(data, WRITE_VALUE, value);
            self.linked_bytes += Link::of(value).map_or(0, |link| link.length);
        }
        data.extend_from_slice(flag);
        if self.writes == 0 {
            self.first_key = self.last_key.clone();
        }
        self.writes += 1;
    }

    fn take(&mut self, group: u32) -> EncodedChunk {
        let [first, last] = [&self.first_key, &self.last_key].map(|key| &self.data[key.clone()]);
        if user_table_of(first).is_some() {
            let span = Span::range(Bytes::copy_from_slice(first), [last, &[0]].concat().into());
            prost::encoding::message::encode(CHUNK_SPAN_NUMBER.into(), &span, &mut self.data);
        }
        let bytes = Bytes::copy_from_slice(&self.data);
        self.data.clear();
        self.linked_bytes = 0;
        let writes = std::mem::take(&mut self.writes);
        EncodedChunk {
            group,
            writes,
            bytes,
        }
    }
}

/// The chunk as a run that commits at `ts`. None if it has a large value or a link.
pub(super) fn sorted_run(chunk: &Bytes, ts: u64) -> Option<SortedRun> {
    let offsets = |part: &[u8]| {
        let start = part.as_ptr().addr() - chunk.as_ptr().addr();
        Some(u32::try_from(start).ok()?..u32::try_from(start + part.len()).ok()?)
    };
    let (mut rows, mut rest) = (Vec::new(), &chunk[..]);
    while let Some((write, after)) = field(rest, CHUNK_WRITE) {
        let (key, write) = field(write, WRITE_KEY)?;
        let (value, flag) = match field(write, WRITE_VALUE) {
            Some((value, _)) if Link::of(value).is_some() => return None,
            Some((value, flag)) => (Some(offsets(value)?), flag),
            None => (None, write),
        };
        let fresh = match flag {
            WRITE_IS_FRESH => true,
            [] => false,
            _ => return None,
        };
        let key = offsets(key)?;
        rows.push(RowOffsets { key, value, fresh });
        rest = after;
    }
    let (_, []) = field(rest, bytes_field(CHUNK_SPAN_NUMBER))? else {
        return None;
    };
    SortedRun::new(ts, chunk.clone(), rows)
}

#[cfg(test)]
mod tests {
    use kernel_storage::memory::MemState;
    use kernel_storage::{AppliedEntry, StateSnapshot, StateStore};

    use super::*;
    use crate::txn::messages::Chunk;

    fn write(table: u32, row: u32) -> ChunkWrite {
        ChunkWrite {
            key: [table, row].map(u32::to_be_bytes).concat().into(),
            value: Some(vec![7; row as usize % 200].into()),
            fresh: true,
        }
    }

    fn encode(writes: &[ChunkWrite]) -> Vec<Bytes> {
        let mut writer = ChunkWriter::default();
        let push = |own: &ChunkWrite| writer.push(1, &own.key, own.value.as_deref(), own.fresh);
        let mut chunks = Vec::from_iter(writes.iter().filter_map(push));
        chunks.extend(writer.pop());
        chunks.into_iter().map(|chunk| chunk.bytes).collect()
    }

    #[test]
    fn both_decoders_read_what_the_writer_has_cut_into_chunks() {
        let writes = Vec::from_iter((0..3000).map(|row| write(20_000 + row / 2900, row)));
        let (chunks, store) = (encode(&writes), MemState::new());
        assert_eq!(chunks.len(), 3);
        for (bytes, rows) in chunks.iter().zip([0..2048, 2048..2900, 2900..3000]) {
            let chunk = Chunk::of_row(bytes.clone()).unwrap();
            let span = chunk.span.unwrap();
            assert!(
                writes
                    .iter()
                    .filter(|own| span.contains(&own.key))
                    .eq(&chunk.writes)
            );
            assert_eq!(chunk.writes, writes[rows]);
        }
        let entry = AppliedEntry {
            index: 1,
            runs: chunks
                .iter()
                .map(|own| sorted_run(own, 5).unwrap())
                .collect(),
            ..AppliedEntry::default()
        };
        store.apply(&[entry]).unwrap();
        for write in writes {
            let row = store.get(&write.key).unwrap().unwrap();
            assert_eq!((row.ts, Some(row.value)), (5, write.value));
        }
    }

    #[test]
    fn a_run_holds_deletions_and_overwrites_but_no_large_value() {
        for (length, fresh) in [
            (None, true),
            (None, false),
            (Some(0), false),
            (Some(5000), true),
        ] {
            let mut writes = [write(20_000, 1), write(20_000, 2)];
            (writes[1].value, writes[1].fresh) = (length.map(|n| vec![7; n].into()), fresh);
            let chunk = encode(&writes).remove(0);
            let run = sorted_run(&chunk, 5);
            assert_eq!(run.is_none(), length == Some(5000));
            if let Some(run) = run {
                let values = writes.iter().map(|write| write.value.as_deref());
                assert!(run.rows().map(|row| row.value).eq(values));
            }
            assert_eq!(Chunk::of_row(chunk).unwrap().writes, writes);
        }
    }
}
