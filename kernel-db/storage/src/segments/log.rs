//! A log store that writes the data of large entries to segments.
//!
//! The inner log gets an entry with a reference in place of the data. The segment is synced before
//! that entry is appended, so no crash leaves a reference without its bytes, and the inner log's
//! recovery needs no change. An append without a sync therefore keeps its entries whole.
//!
//! Each group has segments of its own. One is removed when the log is truncated past its entries.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Buf, Bytes};
use raft::eraftpb::{Entry, HardState};
use xxhash_rust::xxh3::xxh3_64;

use super::{Extent, Placed, SEGMENT_BYTES, SegmentFiles, damaged};
use crate::log::{Appended, LogStore, LogWrite};
use kernel_base::error::Result;
use kernel_base::injected_bugs::{InjectedBug, Injection};

/// The `context` of an entry whose data is a reference.
const REFERENCE: &[u8] = b"segment";
/// A smaller entry is not worth the segment's sync.
const ENTRY_BYTES_MIN: usize = 128 << 10;

pub struct SegmentLogOptions {
    /// Entries of this size go to segments.
    pub entry_bytes_min: usize,
    pub segment_bytes: u64,
    pub placed: Arc<Placed>,
    pub injected: Injection,
}

impl Default for SegmentLogOptions {
    fn default() -> Self {
        Self {
            entry_bytes_min: ENTRY_BYTES_MIN,
            segment_bytes: SEGMENT_BYTES,
            placed: Arc::default(),
            injected: Injection::default(),
        }
    }
}

/// See the module's documentation.
pub struct SegmentLog<L: ?Sized, F> {
    inner: Arc<L>,
    files: F,
    options: SegmentLogOptions,
    /// Held from the write of a segment until its entries are in the inner log.
    segments: Mutex<Segments>,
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

/// The extent and the checksum of an entry's data, if that is in a segment.
fn reference_of(entry: &Entry) -> Option<(Extent, u64)> {
    let mut fields = (entry.context == REFERENCE).then_some(&entry.data[..])?;
    let mut next = || fields.try_get_u64().ok();
    let extent = Extent {
        segment: next()?,
        offset: next()?,
        length: next()?,
    };
    Some((extent, next()?))
}

impl<L: LogStore + ?Sized, F: SegmentFiles> SegmentLog<L, F> {
    pub fn open(inner: Arc<L>, files: F, options: SegmentLogOptions) -> Result<Self> {
        let log = Self {
            inner,
            files,
            options,
            segments: Mutex::default(),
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
        *self.segments() = segments;
        Ok(())
    }

    pub fn inner(&self) -> &L {
        &self.inner
    }

    pub fn files(&self) -> &F {
        &self.files
    }

    fn segments(&self) -> MutexGuard<'_, Segments> {
        self.segments.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_large(&self, entry: &Entry) -> bool {
        entry.data.len() >= self.options.entry_bytes_min && entry.context.is_empty()
    }

    /// The first half of a synced append: it moves the large entries' data to durable segments.
    pub fn write_segments(&self, writes: &mut [LogWrite]) -> Result<()> {
        self.move_data(&mut self.segments(), writes)
    }

    fn move_data(&self, segments: &mut Segments, writes: &mut [LogWrite]) -> Result<()> {
        let mut moved = Vec::new();
        for write in writes {
            let group = write.group;
            for entry in write.entries.iter_mut().filter(|e| self.is_large(e)) {
                let segment = match segments.newest.get(&group) {
                    Some(segment) => *segment,
                    None => self.files.create(group as u16)?,
                };
                let extent = (self.files).append(segment, std::slice::from_ref(&entry.data))?[0];
                let last_index = segments.last_index.entry(segment).or_default();
                *last_index = entry.index.max(*last_index);
                match extent.end() < self.options.segment_bytes {
                    true => segments.newest.insert(group, segment),
                    false => segments.newest.remove(&group),
                };
                let fields = [segment, extent.offset, extent.length, xxh3_64(&entry.data)];
                let reference = fields.map(u64::to_be_bytes).concat().into();
                moved.push((std::mem::replace(&mut entry.data, reference), extent));
                entry.context = Bytes::from_static(REFERENCE);
            }
        }
        if !self.options.injected.is(InjectedBug::SegmentNotSynced) {
            self.files.sync()?;
        }
        for (data, extent) in moved {
            (self.appended_bytes).fetch_add(extent.length, Ordering::Relaxed);
            self.note_placed(&data, extent);
        }
        Ok(())
    }

    fn note_placed(&self, data: &Bytes, extent: Extent) {
        if let Some(file) = self.files.path(extent.segment) {
            self.options.placed.insert(data, extent, file);
        }
    }

    fn read_data(&self, entry: &mut Entry) -> Result<()> {
        let Some((extent, checksum)) = reference_of(entry) else {
            return Ok(());
        };
        let mut data = Vec::new();
        self.files.read(extent, &mut data)?;
        if xxh3_64(&data) != checksum {
            let what = format!("log entry {} fails its checksum", entry.index);
            return Err(damaged(extent.segment, &what));
        }
        (entry.data, entry.context) = (data.into(), Bytes::new());
        self.note_placed(&entry.data, extent);
        Ok(())
    }

    /// Removes the segments that hold no entry of the log.
    fn remove_unused(&self) -> Result<()> {
        let mut unused = Vec::new();
        {
            let Segments { last_index, newest } = &mut *self.segments();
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

    fn remove(&self, segments: &[u64]) -> Result<()> {
        if !segments.is_empty() {
            // Otherwise a crash could bring their entries back.
            self.inner.sync()?;
        }
        segments.iter().try_for_each(|segment| {
            self.options.placed.forget_segment(*segment);
            self.files.remove(*segment)
        })
    }

    /// Closes all segments, and returns what the log's entries refer to in each.
    fn close_all(&self) -> Result<BTreeMap<u64, Vec<Extent>>> {
        let mut segments = self.segments();
        segments.newest.clear();
        let all = segments.last_index.keys();
        let mut live: BTreeMap<u64, Vec<Extent>> = all.map(|id| (*id, Vec::new())).collect();
        let mut groups: Vec<u32> = live.keys().copied().map(group_of).collect();
        groups.dedup();
        for group in groups {
            let (first, last, _) = self.inner.load(group)?;
            let entries = self.inner.entries(group, first, last + 1, u64::MAX)?;
            for (extent, _) in entries.iter().filter_map(reference_of) {
                live.entry(extent.segment).or_default().push(extent);
            }
        }
        // The entries that were truncated or overwritten must not return.
        self.inner.sync()?;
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
            let (_, last, _) = self.inner.load(group_of(segment))?;
            self.segments().last_index.insert(segment, last);
        }
        purged
    }
}

impl<L: LogStore + ?Sized, F: SegmentFiles> LogStore for SegmentLog<L, F> {
    fn append(&self, mut writes: Vec<LogWrite>, sync: bool) -> Result<()> {
        let mut entries = writes.iter().flat_map(|write| &write.entries);
        if !sync || !entries.any(|e| self.is_large(e)) {
            return self.inner.append(writes, sync);
        }
        let mut segments = self.segments();
        self.move_data(&mut segments, &mut writes)?;
        self.inner.append(writes, true)
    }

    fn try_append(&self, writes: &mut Vec<LogWrite>) -> Result<Appended> {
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
            let reference = reference_of(entry).map(|(extent, _)| extent.length);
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
        self.inner.truncate(group, index)?;
        self.remove_unused()
    }

    fn size_bytes(&self) -> u64 {
        let segments = self.files.sizes().into_iter();
        self.inner.size_bytes() + segments.map(|(_, bytes)| bytes).sum::<u64>()
    }

    fn appended_bytes(&self) -> u64 {
        self.inner.appended_bytes() + self.appended_bytes.load(Ordering::Relaxed)
    }

    fn shrink(&self, live_bytes: u64) -> Result<()> {
        // A group whose log was reset truncates nothing.
        self.remove_unused()?;
        self.inner.shrink(live_bytes)
    }

    fn purge(&self, live_bytes: u64) -> Result<()> {
        let (live, mut result) = (self.close_all()?, Ok(()));
        for (segment, extents) in live {
            result = result.and(self.purge_segment(segment, extents));
        }
        result?;
        // Under the lock, because an append must not find its own sync half done.
        let segments = self.segments();
        self.files.sync()?;
        drop(segments);
        self.inner.purge(live_bytes)
    }

    fn remove_orphans(&self) -> Result<()> {
        self.inner.remove_orphans()
    }
}
