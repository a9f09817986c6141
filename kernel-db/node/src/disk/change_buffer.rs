//! The applied changes that a continuous backup has not stored yet.
//!
//! While a reader is subscribed, every replica of the node adds its applied entries, as whole values
//! with their commit stamps. The Raft log could not serve instead: its entries refer to patched rows
//! and to prepared records that are gone by then.
//!
//! An entry is dropped once all readers have stored it. The buffer never delays a writer: when it is
//! full, it drops its oldest entries. A reader that needed them asks another replica, or starts over.
//! Nothing here is durable. Without a reader, apply pays for one atomic load.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;

use kernel_api::records::changes::{Buffered, Change, ChangeRequest, Position, Subscription};
use kernel_base::error::{Error, Result};
use kernel_sql::backup::may_be_restored;
use kernel_storage::{AppliedEntry, ApplyObserver, Op, PURGE_KEY, StateMeta, StateStore};

/// A backup that is restarted within this time continues without a gap.
const SUBSCRIPTION: Duration = Duration::from_secs(15 * 60);
const READERS_MAX: usize = 16;
const PAGE_BYTES_MAX: usize = 1 << 20;
const PAGE_ENTRIES_MAX: usize = 8192;

pub struct ChangeBuffer {
    has_readers: AtomicBool,
    bytes_max: usize,
    contents: Mutex<Contents>,
}

#[derive(Default)]
struct Contents {
    /// When each reader's subscription ends, and the last entry of each group that it has stored.
    readers: BTreeMap<String, (Instant, Vec<u64>)>,
    tails: BTreeMap<u32, Tail>,
    bytes: usize,
}

/// The consecutive entries of one group that follow `start`.
#[derive(Default)]
struct Tail {
    start: Position,
    entries: VecDeque<(Position, Bytes)>,
}

impl Tail {
    fn after(meta: &StateMeta) -> Self {
        let start = Position {
            index: meta.applied_index,
            ts: meta.last_ts,
        };
        Self {
            start,
            ..Self::default()
        }
    }

    fn end(&self) -> Position {
        self.entries.back().map_or(self.start, |entry| entry.0)
    }

    /// Returns the freed memory.
    fn drop_through(&mut self, index: u64) -> usize {
        let mut freed = 0;
        while self.start.index < index
            && let Some((position, changes)) = self.entries.pop_front()
        {
            self.start = position;
            freed += memory(&changes);
        }
        freed
    }
}

fn memory(changes: &Bytes) -> usize {
    changes.len() + 2 * size_of::<(Position, Bytes)>()
}

impl ChangeBuffer {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            has_readers: AtomicBool::new(false),
            bytes_max,
            contents: Mutex::default(),
        }
    }

    pub fn bytes(&self) -> usize {
        crate::resources::lock(&self.contents).bytes
    }

    /// Starts or renews a subscription.
    pub fn subscribe(&self, subscription: &Subscription, now: Instant) -> Result<()> {
        let Contents {
            readers,
            tails,
            bytes,
        } = &mut *self.unexpired(now);
        if readers.len() >= READERS_MAX && !readers.contains_key(&subscription.reader) {
            return Err(Error::limit_exceeded(format!(
                "a cluster serves at most {READERS_MAX} continuous backups"
            )));
        }
        readers.insert(
            subscription.reader.clone(),
            (now + SUBSCRIPTION, subscription.stored.clone()),
        );
        self.has_readers.store(true, Ordering::SeqCst);
        for (group, tail) in tails {
            let stored = readers
                .values()
                .map(|(_, stored)| stored.get(*group as usize));
            *bytes -= tail.drop_through(stored.min().flatten().copied().unwrap_or(0));
        }
        Ok(())
    }

    /// Lists a replica that may be idle. `meta` must have been read after the subscription.
    pub fn include(&self, group: u32, meta: &StateMeta) {
        self.lock()
            .tails
            .entry(group)
            .or_insert_with(|| Tail::after(meta));
    }

    pub fn list(&self, node: u64) -> Vec<Buffered> {
        let buffered = |(&group, tail): (&u32, &Tail)| Buffered {
            node,
            group,
            start: tail.start,
            end: tail.end(),
        };
        self.lock().tails.iter().map(buffered).collect()
    }

    /// Returns whole entries with the position after them, or a part of one large entry. None if
    /// the buffer lacks the position.
    pub fn read(&self, request: &ChangeRequest) -> Option<(Bytes, Option<Position>)> {
        let contents = self.lock();
        let tail = contents.tails.get(&request.group)?;
        let skipped = request.after.index.checked_sub(tail.start.index)? as usize;
        let mut position = match skipped.checked_sub(1) {
            Some(last) => tail.entries.get(last)?.0,
            None => tail.start,
        };
        if position != request.after {
            return None;
        }
        let (mut page, mut offset) = (Vec::new(), request.offset);
        for (after, changes) in tail.entries.range(skipped..).take(PAGE_ENTRIES_MAX) {
            let rest = changes.get(std::mem::take(&mut offset)..)?;
            if page.len() + rest.len() > PAGE_BYTES_MAX {
                if position == request.after {
                    return Some((changes.slice_ref(&rest[..PAGE_BYTES_MAX]), None));
                }
                break;
            }
            page.extend_from_slice(rest);
            position = *after;
        }
        (offset == 0).then(|| (page.into(), Some(position)))
    }

    fn add(&self, group: u32, entries: &[AppliedEntry], meta: &StateMeta, now: Instant) {
        let mut scratch = Vec::new();
        let encoded: Vec<Bytes> = entries
            .iter()
            .map(|entry| encode(entry, &mut scratch))
            .collect();
        let Contents {
            readers,
            tails,
            bytes,
        } = &mut *self.unexpired(now);
        if readers.is_empty() {
            return;
        }
        let tail = tails.entry(group).or_default();
        for (entry, changes) in entries.iter().zip(encoded) {
            let end = tail.end();
            if entry.index == end.index + 1 {
                *bytes += memory(&changes);
                let (index, ts) = (entry.index, end.ts.max(entry.ts));
                tail.entries.push_back((Position { index, ts }, changes));
            }
        }
        // A checkpoint has skipped entries, or the subscription is new.
        if tail.end().index < meta.applied_index {
            *bytes -= std::mem::replace(tail, Tail::after(meta)).drop_through(u64::MAX);
        }
        while *bytes > self.bytes_max {
            let filled = tails.values_mut().filter(|tail| !tail.entries.is_empty());
            let Some(oldest) = filled.min_by_key(|tail| tail.entries[0].0.ts) else {
                break;
            };
            *bytes -= oldest.drop_through(oldest.start.index + 1);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unexpired(&self, now: Instant) -> MutexGuard<'_, Contents> {
        let mut contents = self.lock();
        contents.readers.retain(|_, (ends, _)| *ends > now);
        if contents.readers.is_empty() {
            *contents = Contents::default();
            self.has_readers.store(false, Ordering::SeqCst);
        }
        contents
    }
}

impl ApplyObserver for ChangeBuffer {
    fn applied(&self, group: u32, entries: &[AppliedEntry], store: &dyn StateStore) {
        if self.has_readers.load(Ordering::SeqCst) {
            self.add(group, entries, &store.meta(), Instant::now());
        }
    }
}

fn encode(entry: &AppliedEntry, out: &mut Vec<u8>) -> Bytes {
    out.clear();
    let mut stamp = None;
    let mut append = |ts: u64, change: Change<'_>| {
        if stamp.replace(ts) != Some(ts) {
            Change::Stamp(ts).append_to(out);
        }
        change.append_to(out);
    };
    for (ts, op) in entry.changes() {
        match op {
            Op::Put { key, value, .. } if may_be_restored(key) => {
                append(ts, Change::Put { key, value })
            }
            Op::Put { key, .. } if key == PURGE_KEY => append(ts, Change::Purge),
            Op::Delete { key } if may_be_restored(key) => append(ts, Change::Delete { key }),
            Op::DeleteRange { from, to } if may_be_restored(from) => {
                append(ts, Change::DeleteRange { from, to })
            }
            _ => {}
        }
    }
    for row in entry.runs.iter().flat_map(|run| run.rows()) {
        let (key, value) = (row.key, row.value);
        if may_be_restored(key) {
            append(row.ts, Change::Put { key, value });
        }
    }
    Bytes::copy_from_slice(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &[u8] = b"\0\0\x01\0\0\0k";

    fn subscribe(buffer: &ChangeBuffer, reader: &str, stored: u64) {
        let (reader, stored) = (reader.into(), vec![stored]);
        buffer
            .subscribe(&Subscription { reader, stored }, Instant::now())
            .unwrap();
    }

    /// The entry's stamp is its index.
    fn apply(buffer: &ChangeBuffer, index: u64, bytes: usize) {
        let ops = vec![Op::Put {
            key: KEY.into(),
            value: vec![7; bytes].into(),
            fresh: false,
        }];
        let entry = AppliedEntry {
            index,
            ts: index,
            ops,
            ..AppliedEntry::default()
        };
        let meta = StateMeta {
            applied_index: index,
            last_ts: index,
            ..StateMeta::default()
        };
        buffer.add(0, &[entry], &meta, Instant::now());
    }

    fn read(
        buffer: &ChangeBuffer,
        index: u64,
        ts: u64,
        offset: usize,
    ) -> Option<(Bytes, Option<Position>)> {
        buffer.read(&ChangeRequest {
            node: 1,
            group: 0,
            after: Position { index, ts },
            offset,
        })
    }

    #[test]
    fn entries_stay_until_all_readers_have_stored_them_or_the_buffer_is_full() {
        let buffer = ChangeBuffer::new(10_000);
        subscribe(&buffer, "slow", 1);
        (1..=4).for_each(|index| apply(&buffer, index, 2000));
        subscribe(&buffer, "fast", 4);
        assert_eq!(buffer.list(1)[0].start.index, 1);
        (5..=7).for_each(|index| apply(&buffer, index, 2000));
        assert!(read(&buffer, 1, 1, 0).is_none());
        assert_eq!(read(&buffer, 4, 4, 0).unwrap().1.unwrap().index, 7);
        assert_eq!(buffer.unexpired(Instant::now() + SUBSCRIPTION).bytes, 0);
    }

    #[test]
    fn no_read_crosses_a_gap_or_continues_another_log() {
        let buffer = ChangeBuffer::new(10_000);
        subscribe(&buffer, "a", 0);
        [1, 2, 5, 6]
            .into_iter()
            .for_each(|index| apply(&buffer, index, 10));
        assert!(read(&buffer, 2, 2, 0).is_none());
        assert!(read(&buffer, 5, 99, 0).is_none());
        assert!(read(&buffer, 5, 5, 0).is_some());
    }

    #[test]
    fn a_large_entry_is_read_in_parts() {
        let buffer = ChangeBuffer::new(10 << 20);
        subscribe(&buffer, "a", 0);
        apply(&buffer, 1, PAGE_BYTES_MAX);
        let first = read(&buffer, 0, 0, 0).unwrap();
        let second = read(&buffer, 0, 0, first.0.len()).unwrap();
        assert_eq!((first.1, second.1.unwrap().index), (None, 1));
        let (whole, value) = ([first.0, second.0].concat(), &vec![7; PAGE_BYTES_MAX]);
        let changes: Vec<_> = Change::decode_all(&whole).flatten().collect();
        assert!(changes == [Change::Stamp(1), Change::Put { key: KEY, value }]);
    }
}
