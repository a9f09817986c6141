//! Reads of file content, and the mount's cache of it.
//!
//! Each read returns bytes of one version of its file. The cache is keyed by that version, so it
//! needs no invalidation. Only a change of blocks by hand leaves the version as it is, so entries
//! also expire.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use dbfs::posix::Inode;
use fuser::Errno;
use fuser::asynchronous::Result;

use crate::cache::Cache;
use crate::callers::{self, Caller, Callers};
use crate::errno::errno;
use crate::file::Descriptor;
use crate::leased::Known;
use crate::lock;
use crate::read_ahead::gather;
use crate::state::State;

/// The unit of the cache.
pub(crate) const SEGMENT: i64 = 64 << 10;
const CACHE_BYTES_MAX: usize = 64 << 20;
const CACHE_AGE_MAX: Duration = Duration::from_secs(30);

/// The inode, its version, its change time and the segment's index. A cluster rollback can make a
/// version number recur, but not with the same time. Each job has its own entries, so that provenance
/// sees its reads.
type Key = (i64, i64, SystemTime, i64, Caller);

#[derive(Clone)]
struct Segment {
    data: Bytes,
    fetched: Instant,
}

impl AsRef<[u8]> for Segment {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

/// Reads from the database through the cache. Clones share both.
#[derive(Clone)]
pub(crate) struct Contents {
    callers: Arc<Callers>,
    known: Arc<Mutex<Known>>,
    cache: Arc<Mutex<Cache<Key, Segment>>>,
}

impl Contents {
    pub fn new(callers: Arc<Callers>, known: Arc<Mutex<Known>>) -> Self {
        let cache = Arc::new(Mutex::new(Cache::new(CACHE_BYTES_MAX)));
        Self {
            callers,
            known,
            cache,
        }
    }

    /// The bytes from `start` up to `stop`, which is within the file, if all are cached.
    fn cached(&self, file: &Inode, (start, stop): (i64, i64)) -> Option<Bytes> {
        let mut cache = lock(&self.cache);
        let segment = |index| {
            let found = cache.get(key(file, index))?;
            (found.fetched.elapsed() < CACHE_AGE_MAX).then_some((index * SEGMENT, found.data))
        };
        let segments = (start / SEGMENT..=(stop - 1) / SEGMENT).map(segment);
        let segments: Vec<(i64, Bytes)> = segments.collect::<Option<_>>()?;
        drop(cache);
        Some(cut(&segments, (start, stop)))
    }

    /// True if the first segment of a file that is not empty is cached.
    pub fn has_start_of(&self, file: &Inode) -> bool {
        self.cached(file, (0, 1)).is_some()
    }

    /// True if a lease shows that the file still has this row.
    pub fn is_current(&self, file: &Inode) -> bool {
        let mut known = lock(&self.known);
        known
            .covered(file.number)
            .is_some_and(|(now, ..)| now == file)
    }

    /// Caches the segments of `data`, of which the first has the index `first`.
    pub fn keep(&self, file: &Inode, first: i64, data: &Bytes) {
        let fetched = Instant::now();
        let mut cache = lock(&self.cache);
        for (index, segment) in (first..).zip(data.chunks(SEGMENT as usize)) {
            // A slice would retain all of `data`.
            let data = if segment.len() == data.len() {
                data.clone()
            } else {
                Bytes::copy_from_slice(segment)
            };
            cache.insert(key(file, index), Segment { data, fetched });
        }
    }

    /// Reads the bytes from `start` up to `stop`, or to the end of the file. Also returns whether
    /// they belong to the version of `file`, and not to a later one.
    pub async fn fetch(&self, file: &Inode, (start, stop): (i64, i64)) -> Result<(Bytes, bool)> {
        let (first, last) = (start / SEGMENT, (stop - 1) / SEGMENT);
        let length = ((last + 1 - first) * SEGMENT) as usize;
        let place = (first * SEGMENT, length);
        let content = self
            .callers
            .volume()
            .read_cached_version(file, place, || self.is_current(file))
            .await;
        let content = content.map_err(errno)?;
        let data = Bytes::from(content.data);
        // A pass over a file that does not fit would only push everything else out.
        let is_useful = last - first < 2 || file.size <= CACHE_BYTES_MAX as i64 / 2;
        if content.is_unchanged && is_useful {
            self.keep(file, first, &data);
        }
        let wanted = cut(&[(first * SEGMENT, data)], (start, stop));
        Ok((wanted, content.is_unchanged))
    }
}

fn key(file: &Inode, index: i64) -> Key {
    (
        file.number,
        file.version,
        file.changed,
        index,
        callers::current(),
    )
}

/// The bytes from `start` up to `stop` of adjacent pieces, each given with its offset.
pub(crate) fn cut(pieces: &[(i64, Bytes)], (start, stop): (i64, i64)) -> Bytes {
    let part = |(offset, piece): &(i64, Bytes)| {
        let within = |at: i64| (at - offset).clamp(0, piece.len() as i64) as usize;
        piece.slice(within(start)..within(stop))
    };
    match pieces {
        [only] => part(only),
        _ => pieces.iter().map(part).collect::<Vec<_>>().concat().into(),
    }
}

/// The part of a request that is within the file.
fn range(file: &Inode, offset: u64, size: u32) -> (i64, i64) {
    let start = offset.min(file.size as u64) as i64;
    (start, file.size.min(start + i64::from(size)))
}

impl State {
    /// `is_for_pages`: Linux fills its page cache. See `sizes`.
    pub async fn read(
        &self,
        descriptor: &Descriptor,
        offset: u64,
        size: u32,
        is_for_pages: bool,
    ) -> Result<Bytes> {
        let asked = Instant::now();
        let ino = self.ino(descriptor.file.number);
        // The first attempt may only have overlapped a write that extends the file.
        for _ in 0..2 {
            let data = self.read_stored(descriptor, offset, size).await?;
            let end = offset as i64 + data.len() as i64;
            let is_padded = is_for_pages && data.len() < size as usize;
            if !is_padded || self.sizes.admit_short_read(ino, end, asked).await {
                return Ok(data);
            }
        }
        self.sizes.make_way(ino).await;
        Err(Errno::EINTR)
    }

    async fn read_stored(&self, descriptor: &Descriptor, offset: u64, size: u32) -> Result<Bytes> {
        self.flush(&descriptor.file).await;
        let wanted = (offset, offset.saturating_add(size.into()));
        if let Some(data) = self.read_locally(descriptor.file.number, wanted).await {
            return Ok(data);
        }
        let file = self.stored(descriptor.file.number).await?;
        descriptor.file.check_fresh()?;
        let range = range(&file, offset, size);
        if range.0 == range.1 {
            return Ok(Bytes::new());
        }
        let cached = self.contents.cached(&file, range);
        let source = (&self.contents, &self.read_ahead_budget);
        let chunks = lock(&descriptor.read_ahead).plan(source, &file, range, cached.is_some());
        if let Some(data) = cached {
            if offset == 0 {
                self.scan.note_hit();
            }
            return Ok(data);
        } else if let Some(chunks) = chunks
            && let Some(data) = gather(chunks, range).await
        {
            return Ok(data);
        } else if let Some(whole) = self.fetch_with_neighbours(&file).await {
            return Ok(cut(&[(0, whole)], range));
        }
        // The file may have grown, and a short read would mean its end.
        let whole = (range.0, range.0 + i64::from(size));
        Ok(self.contents.fetch(&file, whole).await?.0)
    }

    /// True if a job may read the file from Linux's page cache, without any request.
    pub fn hides_reads(&self, file: &Inode, flags: i32) -> bool {
        let reads = flags & libc::O_ACCMODE != libc::O_WRONLY && file.size > 0;
        reads
            && callers::current().is_some()
            && !self.bypasses_page_cache(file, flags)
            && !self.contents.has_start_of(file)
    }

    /// The row for an open. If that [hides reads](Self::hides_reads), it counts as one itself.
    pub async fn stored_for_open(&self, number: i64, flags: i32) -> Result<Inode> {
        let file = self.stored(number).await?;
        if self.hides_reads(&file, flags) && self.read_locally(number, (0, 1)).await.is_none() {
            self.contents.fetch(&file, (0, 1)).await?;
        }
        Ok(file)
    }
}
