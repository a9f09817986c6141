//! A log store that writes the data of large entries to segments.
//!
//! The inner log gets an entry with an [`EntryReference`] in place of the data. No crash may leave a
//! reference without its bytes:
//!
//! * An append with a sync syncs the segment first.
//! * An append without one marks its references as unsynced. The inner log syncs the segments before
//!   each of its own syncs. After a crash it ends before the first such entry whose data is torn, so
//!   it is still a prefix of all appends.
//!
//! Each group has segments of its own. One is removed when the log is truncated past its entries.
//! An idle log retains its last entries, so `shrink` cuts their segments down to them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockWriteGuard};

use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};

use super::pieces::Pieces;
use super::{EntryReference, Extent, Placed, SEGMENT_BYTES, SegmentFiles};
use crate::log::{Appended, LogStore, LogWrite};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::{InjectedBug, Injection};

/// A smaller entry is not worth the segment's sync.
const ENTRY_BYTES_MIN: usize = 128 << 10;
/// A smaller entry is not worth a second system call.
const UNSYNCED_ENTRY_BYTES_MIN: usize = 16 << 10;
/// The segments of an idle log may exceed twice its live bytes by this much.
const SLACK_BYTES: u64 = 1 << 20;

/// Returns the positions in an entry's data at which its large values begin and end, in order.
pub type FindCuts = fn(&[u8]) -> Vec<u32>;

pub struct SegmentLogOptions {
    /// Entries of this size go to segments, in an append with a sync and in one without.
    pub entry_bytes_min: usize,
    pub unsynced_entry_bytes_min: usize,
    pub find_cuts: FindCuts,
    pub segment_bytes: u64,
    pub placed: Arc<Placed>,
    pub injected: Injection,
}

impl Default for SegmentLogOptions {
    fn default() -> Self {
        Self {
            entry_bytes_min: ENTRY_BYTES_MIN,
            unsynced_entry_bytes_min: UNSYNCED_ENTRY_BYTES_MIN,
            find_cuts: |_| Vec::new(),
            segment_bytes: SEGMENT_BYTES,
            placed: Arc::default(),
            injected: Injection::default(),
        }
    }
}

/// See the module's documentation.
pub struct SegmentLog<L: ?Sized, F> {
    inner: Arc<L>,
    files: Arc<F>,
    options: SegmentLogOptions,
    /// Shared from the write of a segment until its entries are in the inner log.
    appending: RwLock<()>,
    /// An event loop takes it, so it is held during I/O only while appends are excluded.
    segments: Mutex<Segments>,
    /// Held while segments are replaced. It has their size and the live bytes at the last such `shrink`.
    replacing: Mutex<(u64, u64)>,
    appended_bytes: AtomicU64,
}

#[derive(Default)]
struct Segments {
    /// No later entry is in the segment.
    last_index: BTreeMap<u64, u64>,
    /// The segment that each group appends to.
    newest: BTreeMap<u32, u64>,
}

fn group_of(segment: u64) -> u32 {
    (segment >> 48) as u32
}

/// The data that an append has moved to segments, in the order of its entries.
type Moved = Vec<(Bytes, Extent, Pieces)>;

impl<L: LogStore + ?Sized, F: SegmentFiles> SegmentLog<L, F> {
    /// `inner` must know `files`, as the module's documentation says.
    pub fn open(inner: Arc<L>, files: Arc<F>, options: SegmentLogOptions) -> Result<Self> {
        let log = Self {
            inner,
            files,
            options,
            appending: RwLock::default(),
            segments: Mutex::default(),
            replacing: Mutex::default(),
            appended_bytes: AtomicU64::new(0),
        };
        log.reload().map(|()| log)
    }

    /// Forgets all that a restart would. A crash may have torn any segment's end, so none is continued.
    pub fn reload(&self) -> Result<()> {
        let mut segments = Segments::default();
        for (segment, _) in self.files.sizes() {
            let (_, last, _) = self.inner.load(group_of(segment))?;
            segments.last_index.insert(segment, last);
        }
        *self.lock_segments() = segments;
        Ok(())
    }

    pub fn inner(&self) -> &L {
        &self.inner
    }

    pub fn files(&self) -> &F {
        &self.files
    }

    fn lock_segments(&self) -> MutexGuard<'_, Segments> {
        self.segments.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn exclude_appends(&self) -> RwLockWriteGuard<'_, ()> {
        self.appending
            .write()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn is_large(&self, entry: &Entry, sync: bool) -> bool {
        let options = &self.options;
        let bytes = entry.data.len();
        let is_large = if sync {
            bytes >= options.entry_bytes_min
        } else {
            bytes >= options.unsynced_entry_bytes_min
        };
        is_large && entry.context.is_empty()
    }

    #[inline]
    fn has_large(&self, writes: &[LogWrite], sync: bool) -> bool {
        let mut entries = writes.iter().flat_map(|write| &write.entries);
        entries.any(|entry| self.is_large(entry, sync))
    }

    /// The first half of a synced append: it moves the large entries' data to durable segments.
    pub fn write_segments(&self, writes: &mut [LogWrite]) -> Result<()> {
        self.move_data(writes, true).map(drop)
    }

    fn move_data(&self, writes: &mut [LogWrite], sync: bool) -> Result<Moved> {
        let injected = &self.options.injected;
        let mut moved = Vec::new();
        for write in writes {
            for entry in write.entries.iter_mut().filter(|e| self.is_large(e, sync)) {
                let extent = self.write_data(write.group, entry)?;
                if sync {
                    // The disk works on this entry while it is hashed, and the next one is copied.
                    self.files.start_sync(extent.segment);
                }
                let cuts = (self.options.find_cuts)(&entry.data);
                let pieces = Pieces::of(&entry.data, &cuts)
                    .ok_or_else(|| Error::internal("the cuts of a log entry do not ascend"))?;
                let reference = EntryReference {
                    extent,
                    checksum: pieces.checksum_of_all(),
                    cuts,
                    is_synced: sync || injected.is(InjectedBug::UnsyncedSegmentUnmarked),
                };
                moved.push((reference.replace_data(entry), extent, pieces));
            }
        }
        if sync && !injected.is(InjectedBug::SegmentNotSynced) {
            self.files.sync()?;
        }
        Ok(moved)
    }

    /// Appends an entry's data to its group's segment.
    fn write_data(&self, group: u32, entry: &Entry) -> Result<Extent> {
        let newest = self.lock_segments().newest.get(&group).copied();
        let segment = newest.map_or_else(|| self.files.create(group as u16), Ok)?;
        let extent = self
            .files
            .append(segment, std::slice::from_ref(&entry.data))?[0];
        self.appended_bytes
            .fetch_add(extent.length, Ordering::Relaxed);
        let mut segments = self.lock_segments();
        let last_index = segments.last_index.entry(segment).or_default();
        *last_index = entry.index.max(*last_index);
        if extent.end() < self.options.segment_bytes {
            segments.newest.insert(group, segment);
        } else {
            segments.newest.remove(&group);
        }
        Ok(extent)
    }

    fn try_append_large(&self, writes: &mut Vec<LogWrite>) -> Result<Appended> {
        let Ok(_appending) = self.appending.try_read() else {
            // The entries stay whole, so that they need not wait for a truncation or a purge.
            return self.inner.try_append(writes);
        };
        // A refused append must keep its data: the caller may store it elsewhere, and read it back.
        let mut references = writes.clone();
        let moved = self.move_data(&mut references, false)?;
        let appended = self.inner.try_append(&mut references)?;
        if appended != Appended::Refused {
            writes.clear();
            self.note_all_placed(moved);
        }
        Ok(appended)
    }

    fn note_all_placed(&self, moved: Moved) {
        for (data, extent, pieces) in moved {
            self.note_placed(&data, extent, pieces);
        }
    }

    fn note_placed(&self, data: &Bytes, extent: Extent, pieces: Pieces) {
        if let Some(file) = self.files.path(extent.segment) {
            self.options.placed.insert(data, extent, file, pieces);
        }
    }

    fn read_data(&self, entry: &mut Entry) -> Result<()> {
        if let Some(reference) = EntryReference::of(entry) {
            let (data, pieces) = reference.read_pieces(&*self.files)?;
            entry.data = data.into();
            entry.context = Bytes::new();
            self.note_placed(&entry.data, reference.extent, pieces);
        }
        Ok(())
    }

    fn remove(&self, segments: &[u64]) -> Result<()> {
        if !segments.is_empty() {
            // Otherwise a crash could bring their entries back, or recovery take them for torn.
            self.inner.seal()?;
        }
        segments.iter().try_for_each(|segment| {
            self.options.placed.forget_segment(*segment);
            self.files.remove(*segment)
        })
    }

    /// Closes all segments, and returns what the log's entries refer to in each.
    fn close_all(&self) -> Result<BTreeMap<u64, Vec<Extent>>> {
        let _alone = self.exclude_appends();
        let mut segments = self.lock_segments();
        segments.newest.clear();
        let all = segments.last_index.keys();
        let mut live: BTreeMap<u64, Vec<Extent>> = all.map(|id| (*id, Vec::new())).collect();
        let mut groups: Vec<u32> = live.keys().copied().map(group_of).collect();
        groups.dedup();
        for group in groups {
            let (first, last, _) = self.inner.load(group)?;
            let entries = self.inner.entries(group, first, last + 1, u64::MAX)?;
            for EntryReference { extent, .. } in entries.iter().filter_map(EntryReference::of) {
                live.entry(extent.segment).or_default().push(extent);
            }
        }
        // The entries that were truncated or overwritten must not return.
        self.inner.seal()?;
        // The caller works on these files, so no truncation may remove one meanwhile.
        segments.last_index.clear();
        Ok(live)
    }

    fn purge_segment(&self, segment: u64, extents: Vec<Extent>) -> Result<()> {
        let is_used = !extents.is_empty();
        let purged = match is_used {
            true => self.files.keep_only(segment, extents),
            false => self.remove(&[segment]),
        };
        if is_used || purged.is_err() {
            self.keep_closed(segment)?;
        }
        purged
    }

    /// Lets a later truncation remove a segment that [`Self::close_all`] has returned.
    fn keep_closed(&self, segment: u64) -> Result<()> {
        let (_, last, _) = self.inner.load(group_of(segment))?;
        self.lock_segments().last_index.insert(segment, last);
        Ok(())
    }

    fn segment_bytes(&self) -> u64 {
        self.files.sizes().iter().map(|(_, bytes)| bytes).sum()
    }

    /// Replaces the segments of which the log needs less than half.
    fn shrink_segments(&self, live_bytes: u64) -> Result<()> {
        let mut last = self
            .replacing
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let bytes = self.segment_bytes();
        if bytes.saturating_sub(SLACK_BYTES) / 2 <= live_bytes || *last == (bytes, live_bytes) {
            return Ok(());
        }
        let live = self.close_all()?;
        let mut result = Ok(());
        let sizes = BTreeMap::from_iter(self.files.sizes());
        for (segment, extents) in live {
            let used: u64 = extents.iter().map(|extent| extent.length).sum();
            let is_sparse = sizes.get(&segment).is_some_and(|size| used < size / 2);
            result = result.and(match is_sparse {
                true => self.purge_segment(segment, extents),
                false => self.keep_closed(segment),
            });
        }
        result?;
        *last = (self.segment_bytes(), live_bytes);
        Ok(())
    }
}

impl<L: LogStore + ?Sized, F: SegmentFiles> LogStore for SegmentLog<L, F> {
    fn append(&self, mut writes: Vec<LogWrite>, sync: bool) -> Result<()> {
        if !self.has_large(&writes, sync) {
            return self.inner.append(writes, sync);
        }
        let _appending = self
            .appending
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        let moved = self.move_data(&mut writes, sync)?;
        self.note_all_placed(moved);
        self.inner.append(writes, sync)
    }

    fn try_append(&self, writes: &mut Vec<LogWrite>) -> Result<Appended> {
        if self.has_large(writes, false) {
            return self.try_append_large(writes);
        }
        self.inner.try_append(writes)
    }

    fn catch_up(&self) -> Result<()> {
        self.inner.catch_up()
    }

    fn sync(&self) -> Result<()> {
        self.inner.sync()
    }

    fn load(&self, group: u32) -> Result<(u64, u64, HardState)> {
        self.inner.load(group)
    }

    fn member(&self, group: u32) -> Result<Option<u64>> {
        self.inner.member(group)
    }

    fn entries(&self, group: u32, low: u64, high: u64, max_bytes: u64) -> Result<Vec<Entry>> {
        let mut entries = self.inner.entries(group, low, high, max_bytes)?;
        let mut bytes = 0;
        for index in 0..entries.len() {
            let entry = &mut entries[index];
            let reference = EntryReference::of(entry).map(|found| found.extent.length);
            bytes += reference.unwrap_or(entry.data.len() as u64);
            if index > 0 && reference.is_some() && bytes > max_bytes {
                entries.truncate(index);
                break;
            }
            self.read_data(entry)?;
        }
        Ok(entries)
    }

    fn truncate(&self, group: u32, index: u64) -> Result<()> {
        self.inner.truncate(group, index)
    }

    fn remove_unused(&self) -> Result<()> {
        let mut unused = Vec::new();
        {
            let _alone = self.exclude_appends();
            let Segments { last_index, newest } = &mut *self.lock_segments();
            for (&segment, &last) in last_index.iter() {
                let (log_first, log_last, _) = self.inner.load(group_of(segment))?;
                if last < log_first || log_last == 0 {
                    unused.push(segment);
                }
            }
            last_index.retain(|segment, _| !unused.contains(segment));
            newest.retain(|_, segment| !unused.contains(segment));
        }
        self.remove(&unused)
    }

    fn size_bytes(&self) -> u64 {
        self.inner.size_bytes() + self.segment_bytes()
    }

    fn appended_bytes(&self) -> u64 {
        self.inner.appended_bytes() + self.appended_bytes.load(Ordering::Relaxed)
    }

    fn shrink(&self, live_bytes: u64) -> Result<()> {
        // A group whose log was reset truncates nothing.
        self.remove_unused()?;
        self.shrink_segments(live_bytes)?;
        self.inner.shrink(live_bytes)
    }

    fn purge(&self, live_bytes: u64) -> Result<()> {
        let _replacing = self
            .replacing
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let live = self.close_all()?;
        let mut result = Ok(());
        for (segment, extents) in live {
            result = result.and(self.purge_segment(segment, extents));
        }
        result?;
        self.files.sync()?;
        self.inner.purge(live_bytes)
    }

    fn remove_orphans(&self) -> Result<()> {
        self.inner.remove_orphans()
    }
}
