//! The applied changes that a continuous backup has not stored yet.
//!
//! While a reader is subscribed, every replica of the node adds its applied entries, as whole values
//! with their commit stamps. The Raft log could not serve instead: its entries refer to patched rows
//! and to prepared records that are gone by then.
//!
//! An entry is dropped once all readers have stored it. The buffer never delays a writer: when it is
//! full, it drops its oldest entries. A reader that needed them asks another replica, or starts over.
//! The buffer outlasts a clean restart ([`change_file`]), but not a crash. Without a reader, apply pays
//! for one atomic load.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::change_file::{self, Entry, Part, Reader};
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

impl Contents {
    fn push_saved(&mut self, entry: Entry) {
        let position = Position {
            index: entry.index,
            ts: entry.ts,
        };
        if let Some(tail) = self.tails.get_mut(&entry.group) {
            self.bytes += memory(&entry.changes);
            tail.entries.push_back((position, entry.changes));
        } else {
            self.tails.entry(entry.group).or_default().start = position;
        }
    }
}

/// The consecutive entries of one group that follow `start`.
#[derive(Default)]
struct Tail {
    start: Position,
    entries: VecDeque<(Position, Bytes)>,
    /// The index of the last purge. The entries up to it may hold erased values.
    purged_through: u64,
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

    /// Call it after the node's last apply. Erased values must not return to the disk, so a reader
    /// that is behind a purge gets a gap.
    pub fn save(&self, data_dir: &Path) {
        let now = Instant::now();
        let contents = &mut *self.unexpired(now);
        if contents.readers.is_empty() {
            return;
        }
        for tail in contents.tails.values_mut() {
            contents.bytes -= tail.drop_through(tail.purged_through);
        }
        let mut head = Part::default();
        for (name, (ends, stored)) in &contents.readers {
            head.readers.push(Reader {
                name: name.clone(),
                seconds_left: (*ends - now).as_secs(),
                stored: stored.clone(),
            });
        }
        let part = |group: u32, position: Position, changes: Bytes| Part {
            readers: Vec::new(),
            entry: Some(Entry {
                group,
                index: position.index,
                ts: position.ts,
                changes,
            }),
        };
        let tails = contents.tails.iter().flat_map(|(&group, tail)| {
            let start = [(tail.start, Bytes::new())].into_iter();
            let all = start.chain(tail.entries.iter().cloned());
            all.map(move |(position, changes)| part(group, position, changes))
        });
        if let Err(error) = change_file::write(data_dir, [head].into_iter().chain(tails)) {
            tracing::warn!("cannot save the changes that wait for a backup: {error}");
        }
    }

    /// Call it before the node's first apply.
    pub fn load(&self, data_dir: &Path) {
        let parts = change_file::take(data_dir).unwrap_or_else(|error| {
            tracing::warn!("cannot read the changes that wait for a backup: {error}");
            Vec::new()
        });
        let mut contents = self.lock();
        for part in parts {
            for reader in part.readers {
                let ends = Instant::now() + Duration::from_secs(reader.seconds_left);
                contents.readers.insert(reader.name, (ends, reader.stored));
                self.has_readers.store(true, Ordering::SeqCst);
            }
            if let Some(entry) = part.entry {
                contents.push_saved(entry);
            }
        }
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
                if is_purge(entry) {
                    tail.purged_through = index;
                }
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
        if self.is_active() {
            self.add(group, entries, &store.meta(), Instant::now());
        }
    }

    fn is_active(&self) -> bool {
        self.has_readers.load(Ordering::SeqCst)
    }
}

fn is_purge(entry: &AppliedEntry) -> bool {
    let mut changes = entry.changes();
    changes.any(|(_, op)| matches!(op, Op::Put { key, .. } if key == PURGE_KEY))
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
        let key = row.key;
        match row.value {
            _ if !may_be_restored(key) => {}
            Some(value) => append(row.ts, Change::Put { key, value }),
            None => append(row.ts, Change::Delete { key }),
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
    fn a_restart_continues_with_the_saved_entries_unless_their_file_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let buffer = ChangeBuffer::new(10_000);
        subscribe(&buffer, "a", 0);
        (1..=3).for_each(|index| apply(&buffer, index, 10));
        buffer.save(dir.path());
        let file = std::fs::read(dir.path().join("CHANGES")).unwrap();
        let restarted = ChangeBuffer::new(10_000);
        restarted.load(dir.path());
        assert!(!dir.path().join("CHANGES").exists());
        for buffer in [&buffer, &restarted] {
            apply(buffer, 4, 10);
        }
        assert_eq!(read(&restarted, 1, 1, 0), read(&buffer, 1, 1, 0));
        assert_eq!(restarted.bytes(), buffer.bytes());

        std::fs::write(dir.path().join("CHANGES"), &file[..file.len() - 20]).unwrap();
        let restarted = ChangeBuffer::new(10_000);
        restarted.load(dir.path());
        assert!(restarted.list(1).is_empty());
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
