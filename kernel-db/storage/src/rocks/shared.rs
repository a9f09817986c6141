//! What the RocksDB databases of one node share: memory, and how they are opened.

use std::path::Path;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DB, DBCompactionStyle, DBCompressionType, Env,
    LogLevel, Options, WriteBufferManager,
};

use super::keys::rocks_error;
use super::pacing::{PacedCompactions, Pacing};
use crate::column_cache::RowGroups;
use crate::segments::Placed;
use crate::{AppliedEntry, ApplyObserver, StateStore};
use kernel_base::error::Result;

/// Spills of less go through the memtable: a file is not worth its fsync.
const FILE_BYTES_MIN: usize = 4 << 20;
/// One memtable. Its Bloom filter takes a twentieth of this as soon as the memtable exists.
const MEMTABLE_BYTES_MAX: usize = 32 << 20;
const MEMTABLE_BYTES_MIN: usize = 128 << 10;
/// RocksDB's defaults. A compaction has one buffer for each file that it reads or writes.
const READ_AHEAD_BYTES_MAX: usize = 2 << 20;
const FILE_BUFFER_BYTES_MAX: usize = 1 << 20;
/// Files at which merging begins, in the database opened first. More of them rewrite less, and make reads look at more files.
const FILES_MERGED: usize = 8;
/// Databases opened one after the other begin to merge one file apart, in turns of so many: partitions grow alike, and would merge at the
/// same time.
const MERGES_APART: usize = 4;
/// Values of this size or more go to blob files, so that compactions do not copy them each time.
pub(crate) const BLOB_BYTES_MIN: u64 = 4 << 10;
/// The share of the blob files, oldest first, whose live values an automatic compaction copies.
pub(crate) const BLOB_GC_AGE_CUTOFF: f64 = 0.25;
/// What RocksDB leaves to the page cache before it asks for it to be written.
const WRITE_BEHIND_BYTES: u64 = 512 << 10;
/// Threads in each of RocksDB's two pools, for compactions and for flushes. All databases of the
/// process share these pools. With a single thread, one long compaction would delay those of all
/// other partitions until their writes stall.
const BACKGROUND_THREADS_MIN: usize = 2;
/// More concurrent compactions would compete with the log for the disk.
const BACKGROUND_THREADS_MAX: usize = 8;
/// Every flush starts a new MANIFEST. An old one holds keys of deleted files, which a purge must
/// remove, and RocksDB's bindings cannot replace it on demand.
const FRESH_MANIFEST: &str =
    "max_manifest_file_size=1;max_manifest_space_amp_pct=0;manifest_preallocation_size=0";

/// What the databases of one node share.
#[derive(Clone)]
pub struct RocksShared {
    cache: Cache,
    buffers: WriteBufferManager,
    pub(crate) buffer_bytes: usize,
    /// The part of `buffer_bytes` for one partition.
    pub(crate) partition_share: usize,
    /// Recent changes of all partitions.
    pub(crate) recent_bytes: Arc<AtomicUsize>,
    lookups: Arc<AtomicUsize>,
    pub(super) loaded_bytes: Arc<AtomicU64>,
    /// Databases opened.
    opened: Arc<AtomicUsize>,
    pub(crate) file_bytes_min: usize,
    placed: Arc<Placed>,
    pub(super) row_groups: Arc<RowGroups>,
    observer: Option<Arc<dyn ApplyObserver>>,
    pub(super) pacing: Arc<Pacing>,
}

impl RocksShared {
    /// `cache_bytes` for blocks and, out of them, up to `buffer_bytes` for memtables, over all partitions of the node; as
    /// much again for changes that RocksDB was not given yet.
    pub fn new(cache_bytes: usize, buffer_bytes: usize) -> Self {
        let cache = Cache::new_lru_cache(cache_bytes);
        let buffers = WriteBufferManager::new_write_buffer_manager_with_cache(
            buffer_bytes,
            false,
            cache.clone(),
        );
        Self {
            cache,
            buffers,
            buffer_bytes,
            partition_share: usize::MAX,
            recent_bytes: Arc::default(),
            lookups: Arc::default(),
            loaded_bytes: Arc::default(),
            opened: Arc::default(),
            file_bytes_min: FILE_BYTES_MIN,
            placed: Arc::default(),
            row_groups: Arc::new(RowGroups::new(0, || false)),
            observer: None,
            pacing: Pacing::new(None),
        }
    }

    /// Gives the column cache this much memory. Without it the cache keeps no rows. The cache
    /// gives way while `is_memory_short`.
    #[must_use]
    pub fn with_column_cache(self, bytes: usize, is_memory_short: fn() -> bool) -> Self {
        let row_groups = Arc::new(RowGroups::new(bytes, is_memory_short));
        Self { row_groups, ..self }
    }

    /// Lets spills and compactions pause for the event loops. A spill does not while
    /// `is_memory_short`.
    #[must_use]
    pub fn with_pauses(self, is_memory_short: fn() -> bool) -> Self {
        let pacing = Pacing::new(Some(is_memory_short));
        Self { pacing, ..self }
    }

    /// How often spills and compactions have paused.
    pub fn pauses(&self) -> u64 {
        self.pacing.pauses()
    }

    /// Sizes each store's buffers for so many partitions.
    #[must_use]
    pub fn with_partitions(mut self, partitions: usize) -> Self {
        self.partition_share = self.buffer_bytes / partitions.max(1);
        self
    }

    /// Bounds the buffers that [`Self::placed`] holds.
    #[must_use]
    pub fn with_segment_buffers(self, bytes: usize) -> Self {
        let placed = Arc::new(Placed::new(bytes));
        Self { placed, ..self }
    }

    pub fn column_cache(&self) -> Weak<RowGroups> {
        Arc::downgrade(&self.row_groups)
    }

    /// The memory that the column cache uses.
    pub fn column_cache_bytes(&self) -> usize {
        self.row_groups.bytes()
    }

    #[must_use]
    pub fn with_observer(self, observer: Arc<dyn ApplyObserver>) -> Self {
        let observer = Some(observer);
        Self { observer, ..self }
    }

    pub(crate) fn observe(&self, group: u32, entries: &[AppliedEntry], store: &dyn StateStore) {
        if let Some(observer) = &self.observer {
            observer.applied(group, entries, store);
        }
    }

    pub(crate) fn is_observed(&self) -> bool {
        self.observer
            .as_ref()
            .is_some_and(|observer| observer.is_active())
    }

    /// The log tells the stores here which values it has written to segments.
    pub fn placed(&self) -> Arc<Placed> {
        Arc::clone(&self.placed)
    }

    /// Every spill is a file, however small.
    #[cfg(test)]
    pub(crate) fn with_files_only(mut self) -> Self {
        self.file_bytes_min = 0;
        self
    }

    /// Of changes that RocksDB was not given yet.
    pub fn recent_bytes(&self) -> usize {
        self.recent_bytes.load(Ordering::Relaxed)
    }

    /// How often a current row or a range of them was looked up in RocksDB, by a transaction or by
    /// apply. Snapshot reads do not count.
    pub fn lookups(&self) -> u64 {
        self.lookups.load(Ordering::Relaxed) as u64
    }

    /// The bytes of the large values that reads and apply have loaded from segments.
    pub fn loaded_bytes(&self) -> u64 {
        self.loaded_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn count_lookups(&self, count: usize) {
        self.lookups.fetch_add(count, Ordering::Relaxed);
    }

    /// Of blocks, indexes, filters and memtables.
    pub fn cache_bytes(&self) -> usize {
        self.cache.get_usage()
    }

    /// Opens the database at `path`, making it if there is none.
    pub(crate) fn open(&self, path: &Path) -> Result<DB> {
        size_thread_pools()?;
        let mut options = self.options();
        let later = self.opened.fetch_add(1, Ordering::Relaxed) % MERGES_APART;
        options.set_level_zero_file_num_compaction_trigger((FILES_MERGED + later) as i32);
        options.set_compaction_filter_factory(PacedCompactions(Arc::clone(&self.pacing)));
        let options = (options.get_options_from_string(FRESH_MANIFEST)).map_err(rocks_error)?;
        DB::open(&options, path).map_err(rocks_error)
    }

    /// But for when merging begins, which files of their own do not need.
    pub(crate) fn options(&self) -> Options {
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&self.cache);
        table.set_bloom_filter(10.0, false);
        // Outside of the cache they would have no bound; in pieces, a large file's need not be in memory as a whole.
        table.set_cache_index_and_filter_blocks(true);
        table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        table.set_partition_filters(true);
        table.set_pin_top_level_index_and_filter(true);
        let mut options = Options::default();
        options.create_if_missing(true);
        options.set_block_based_table_factory(&table);
        options.set_write_buffer_manager(&self.buffers);
        let share = self.partition_share.max(MEMTABLE_BYTES_MIN);
        options.set_write_buffer_size(share.min(MEMTABLE_BYTES_MAX));
        options.set_compaction_readahead_size((share / 2).min(READ_AHEAD_BYTES_MAX));
        options.set_writable_file_max_buffer_size((share / 2).min(FILE_BUFFER_BYTES_MAX) as u64);
        options.set_compression_type(DBCompressionType::None);
        // Look-ups of absent keys (unique checks of cold tables) end in the memtable's own filter.
        options.set_memtable_prefix_bloom_ratio(0.05);
        options.set_memtable_whole_key_filtering(true);
        // Apply is the only writer: inserts need no atomics, and keys in order start where the last one ended.
        options.set_allow_concurrent_memtable_write(false);
        // Spills are files of all keys. Levels would rewrite the whole state for each few of them; this merges files of like size.
        options.set_compaction_style(DBCompactionStyle::Universal);
        // File blocks are not rewritten each time that sorted files are merged.
        options.set_enable_blob_files(true);
        options.set_min_blob_size(BLOB_BYTES_MIN);
        options.set_enable_blob_gc(true);
        options.set_blob_gc_age_cutoff(BLOB_GC_AGE_CUTOFF);
        // One compaction and one flush per database, so that none occupies a whole pool.
        options.set_max_background_jobs(2);
        // Files go to the disk as they are written: all at once they would keep the log's fdatasyncs waiting.
        options.set_bytes_per_sync(WRITE_BEHIND_BYTES);
        // Otherwise the last iterator over compacted files deletes them, perhaps on an event loop.
        options.set_avoid_unnecessary_blocking_io(true);
        options.set_log_level(LogLevel::Warn);
        options.set_keep_log_file_num(2);
        options.set_max_log_file_size(1 << 20);
        options.set_stats_dump_period_sec(0);
        options
    }
}

/// Gives each pool of the default environment one thread per two processors, within the bounds.
/// RocksDB itself sizes the pools for a single database.
fn size_thread_pools() -> Result<()> {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = (processors / 2).clamp(BACKGROUND_THREADS_MIN, BACKGROUND_THREADS_MAX) as i32;
    let mut env = Env::new().map_err(rocks_error)?;
    env.set_low_priority_background_threads(threads);
    env.set_high_priority_background_threads(threads);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crossbeam::channel::bounded;
    use rocksdb::compaction_filter::Decision;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(60);

    /// Writes two overlapping files and merges them.
    fn compact(db: &DB) {
        for value in ["old", "new"] {
            db.put("key", value).unwrap();
            db.flush().unwrap();
        }
        db.compact_range(None::<&[u8]>, None::<&[u8]>);
    }

    #[test]
    fn a_long_compaction_does_not_delay_another_database() {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(8 << 20, 8 << 20);
        let other = shared.open(&dir.path().join("other")).unwrap();
        let (start, started) = bounded(1);
        let (release, released) = bounded::<()>(0);
        let mut options = shared.options();
        options.set_compaction_filter("blocks", move |_: u32, _: &[u8], _: &[u8]| {
            let _ = start.try_send(());
            let _ = released.recv();
            Decision::Keep
        });
        let slow = DB::open(&options, dir.path().join("slow")).unwrap();
        let (finish, finished) = bounded(1);
        std::thread::scope(|scope| {
            scope.spawn(|| compact(&slow));
            let began = started.recv_timeout(DEADLINE);
            scope.spawn(|| {
                compact(&other);
                finish.send(()).unwrap();
            });
            let ended = finished.recv_timeout(DEADLINE);
            drop(release);
            assert_eq!((began, ended), (Ok(()), Ok(())));
        });
        assert_eq!(other.live_files().unwrap().len(), 1);
    }
}
