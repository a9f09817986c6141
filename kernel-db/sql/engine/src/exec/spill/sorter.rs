//! A stable external merge sort of records, each a key and a payload.
//!
//! Records collect in one buffer. A full buffer is sorted and appended to the temporary file as a
//! run. All runs are merged in one pass.

use std::ops::Range;

use bytes::Bytes;

use super::{Heap, damaged};
use crate::exec::{ExecCtx, cost};
use kernel_base::error::{Error, Result};
use kernel_base::scratch::ScratchFile;

/// A larger buffer makes no sort faster, and sorting it cannot be cancelled.
const BUFFER_BYTES_MAX: u64 = 64 << 20;
/// The bounds of one read or write of the file.
const IO_BYTES_MIN: usize = 4 << 10;
const IO_BYTES_MAX: usize = 256 << 10;
/// A record starts with the lengths of its key and its payload (u32 LE each).
const HEADER_BYTES: usize = 8;
const PREFIX_BYTES: usize = 16;
const PREFETCHED_RECORDS: usize = 64;

pub(super) fn put_record(out: &mut Vec<u8>, key: &[u8], payload: &[u8]) -> Result<()> {
    for part in [key, payload] {
        let length = u32::try_from(part.len());
        let length = length.map_err(|_| Error::limit_exceeded("a row to sort exceeds 4 GiB"))?;
        out.extend_from_slice(&length.to_le_bytes());
    }
    out.extend_from_slice(key);
    out.extend_from_slice(payload);
    Ok(())
}

/// Where the key and the payload of the record at `at` are. The payload may end beyond `data`.
#[inline]
pub(super) fn record_at(data: &[u8], at: usize) -> Option<(Range<usize>, Range<usize>)> {
    let header = u64::from_le_bytes(*data.get(at..)?.first_chunk()?);
    let key = at + HEADER_BYTES;
    let payload = key + (header as u32) as usize;
    Some((key..payload, payload..payload + (header >> 32) as usize))
}

/// A record in the buffer. Most comparisons need only the start of its key.
#[derive(Clone, Copy)]
struct Entry {
    prefix: (u64, u64),
    at: u32,
    key_bytes: u32,
}

#[inline]
fn prefix_of(key: &[u8]) -> (u64, u64) {
    let mut bytes = [0; PREFIX_BYTES];
    let length = key.len().min(PREFIX_BYTES);
    bytes[..length].copy_from_slice(&key[..length]);
    let prefix = u128::from_be_bytes(bytes);
    ((prefix >> 64) as u64, prefix as u64)
}

pub struct Sorter {
    file: Box<dyn ScratchFile>,
    bytes_max: usize,
    data: Vec<u8>,
    entries: Vec<Entry>,
    runs: Vec<Range<u64>>,
}

impl Sorter {
    /// None if the store has no temporary files.
    pub fn new(ctx: &mut ExecCtx<'_>) -> Result<Option<Self>> {
        let bytes_max = ctx.env.budget.spill_bytes().min(BUFFER_BYTES_MAX) as usize;
        Ok(ctx.store.scratch_file()?.map(|file| Self {
            file,
            bytes_max,
            data: Vec::new(),
            entries: Vec::new(),
            runs: Vec::new(),
        }))
    }

    /// Lowers the size of the buffer.
    #[must_use]
    pub fn spilling_at(mut self, bytes: usize) -> Self {
        self.bytes_max = self.bytes_max.min(bytes);
        self
    }

    #[inline]
    pub fn push(&mut self, key: &[u8], payload: &[u8], ctx: &mut ExecCtx<'_>) -> Result<()> {
        ctx.steps(1 + cost::of_row(key.len() + payload.len()))?;
        if self.data.len() + size_of_val(&self.entries[..]) >= self.bytes_max {
            self.write_run()?;
        }
        let at = self.data.len() as u32;
        let length = HEADER_BYTES + key.len() + payload.len();
        let capacity = self.data.capacity();
        // The buffer must not double beyond its bound.
        if self.data.len() + length > capacity && 2 * capacity > self.bytes_max {
            let room = self.bytes_max.saturating_sub(self.data.len());
            self.data.reserve_exact(length.max(room));
        }
        put_record(&mut self.data, key, payload)?;
        self.entries.push(Entry {
            prefix: prefix_of(key),
            at,
            key_bytes: key.len() as u32,
        });
        Ok(())
    }

    fn sort(&mut self) {
        let data = &self.data;
        let key = |e: &Entry| &data[e.at as usize + HEADER_BYTES..][..e.key_bytes as usize];
        let wide = |e: &Entry| u128::from(e.prefix.0) << 64 | u128::from(e.prefix.1);
        // Ties stay in the order of their arrival, which is often their final order.
        self.entries.sort_by_key(wide);
        for tied in self.entries.chunk_by_mut(|a, b| a.prefix == b.prefix) {
            if tied.iter().all(|e| e.key_bytes as usize <= PREFIX_BYTES) {
                tied.sort_unstable_by_key(|e| (e.key_bytes, e.at));
            } else {
                tied.sort_unstable_by(|a, b| key(a).cmp(key(b)).then(a.at.cmp(&b.at)));
            }
        }
    }

    fn write_run(&mut self) -> Result<()> {
        self.sort();
        let mut out = Vec::with_capacity(2 * IO_BYTES_MAX);
        for entry in self.entries.drain(..) {
            let at = entry.at as usize;
            let (_, payload) = record_at(&self.data, at).ok_or_else(damaged)?;
            out.extend_from_slice(&self.data[at..payload.end]);
            if out.len() >= IO_BYTES_MAX {
                self.file.append(&out)?;
                out.clear();
            }
        }
        self.file.append(&out)?;
        let start = self.runs.last().map_or(0, |run| run.end);
        self.runs.push(start..start + self.data.len() as u64);
        self.data.clear();
        Ok(())
    }

    pub fn finish(mut self) -> Result<Sorted> {
        // The operator that reads the records needs the memory.
        if !self.runs.is_empty() {
            self.write_run()?;
            self.data = Vec::new();
            self.entries = Vec::new();
        }
        self.sort();
        let read_bytes = (self.bytes_max / (self.runs.len() + 1)).clamp(IO_BYTES_MIN, IO_BYTES_MAX);
        let on_disk = self.runs.into_iter().map(Rest::File);
        let mut runs: Vec<Run> = on_disk.map(|rest| Run::new(Bytes::new(), rest)).collect();
        runs.push(Run::new(
            self.data.into(),
            Rest::Memory(self.entries.into_iter()),
        ));
        let mut filled = Vec::with_capacity(runs.len());
        for (index, run) in runs.iter_mut().enumerate() {
            if run.advance(&*self.file, read_bytes)? {
                filled.push(index);
            }
        }
        Ok(Sorted {
            heap: Heap::new(filled, |a, b| is_less(&runs, a, b)),
            file: self.file,
            read_bytes,
            runs,
            has_started: false,
        })
    }
}

/// The records of a run that are not in its buffer yet, or the order of those that are.
enum Rest {
    File(Range<u64>),
    Memory(std::vec::IntoIter<Entry>),
}

struct Run {
    buffer: Bytes,
    /// The current record.
    key: Range<usize>,
    payload: Range<usize>,
    rest: Rest,
}

impl Run {
    fn new(buffer: Bytes, rest: Rest) -> Self {
        let (key, payload) = (0..0, 0..0);
        Self {
            buffer,
            key,
            payload,
            rest,
        }
    }

    /// Moves to the next record. False at the end.
    #[inline]
    fn advance(&mut self, file: &dyn ScratchFile, read_bytes: usize) -> Result<bool> {
        let unread = match &mut self.rest {
            Rest::File(unread) => unread,
            Rest::Memory(entries) => {
                let Some(entry) = entries.next() else {
                    return Ok(false);
                };
                if entries.len() % PREFETCHED_RECORDS == 0 {
                    prefetch(&self.buffer, entries.as_slice());
                }
                let record = record_at(&self.buffer, entry.at as usize);
                (self.key, self.payload) = record.ok_or_else(damaged)?;
                return Ok(true);
            }
        };
        let mut at = self.payload.end;
        loop {
            let record = record_at(&self.buffer, at);
            let needed = record
                .as_ref()
                .map_or(at + HEADER_BYTES, |(_, payload)| payload.end);
            if let Some(record) = record.filter(|_| needed <= self.buffer.len()) {
                (self.key, self.payload) = record;
                return Ok(true);
            }
            let partial = (self.buffer.len() - at) as u64;
            if unread.is_empty() {
                return if partial == 0 {
                    Ok(false)
                } else {
                    Err(damaged())
                };
            }
            let start = unread.start - partial;
            let length = (unread.end - start).min((needed - at).max(read_bytes) as u64);
            self.buffer = file.read(start, length as usize)?;
            (unread.start, at) = (start + length, 0);
        }
    }
}

/// Reads the next records in one tight loop, so that their cache misses overlap.
fn prefetch(data: &[u8], entries: &[Entry]) {
    let starts = entries.iter().take(PREFETCHED_RECORDS).map(|entry| {
        let at = entry.at as usize;
        let payload = at + HEADER_BYTES + entry.key_bytes as usize;
        data.get(at).unwrap_or(&0) ^ data.get(payload).unwrap_or(&0)
    });
    std::hint::black_box(starts.fold(0, |all, byte| all ^ byte));
}

/// Of equal keys, the one of the earlier run comes first.
#[inline]
fn is_less(runs: &[Run], a: usize, b: usize) -> bool {
    let key = |run: usize| &runs[run].buffer[runs[run].key.clone()];
    (key(a), a) < (key(b), b)
}

/// The records in the order of their keys.
pub struct Sorted {
    file: Box<dyn ScratchFile>,
    read_bytes: usize,
    runs: Vec<Run>,
    heap: Heap,
    has_started: bool,
}

pub struct Record<'a> {
    pub key: &'a [u8],
    pub payload: &'a [u8],
    /// The memory that holds both.
    pub buffer: &'a Bytes,
}

impl Sorted {
    #[inline]
    pub fn next(&mut self, ctx: &mut ExecCtx<'_>) -> Result<Option<Record<'_>>> {
        ctx.step()?;
        if std::mem::replace(&mut self.has_started, true)
            && let Some(first) = self.heap.first()
        {
            let has_more = self.runs[first].advance(&*self.file, self.read_bytes)?;
            self.heap
                .advanced(has_more, |a, b| is_less(&self.runs, a, b));
        }
        Ok(self.heap.first().map(|first| {
            let run = &self.runs[first];
            Record {
                key: &run.buffer[run.key.clone()],
                payload: &run.buffer[run.payload.clone()],
                buffer: &run.buffer,
            }
        }))
    }
}
