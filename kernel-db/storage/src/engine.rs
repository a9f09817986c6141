//! The log store on raft-engine: one log for all groups of a node, one fdatasync for all of them.
//!
//! A group is a raft-engine region of the same number; its hard state is a message under one key. Old files go once the
//! groups have truncated what they held; the few entries of slow groups that pin them are rewritten by raft-engine.
//!
//! Files are written over again rather than made anew, and filled with zeroes before their first use: what an fdatasync costs in a
//! file that need not grow does not depend on the file system's journal, which waits for what others write (spills).
//!
//! raft-engine panics when fdatasync fails, on purpose: what the log then holds is unknown, and the node must stop.

mod shrink;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crossbeam::atomic::AtomicCell;
use raft::eraftpb::{Entry, HardState};
use raft_engine::env::FileSystem;
use raft_engine::internals::{FileNameExt, FilePipeLog};
use raft_engine::{Command, Config, Engine, LogBatch, MessageExt, ReadableSize};

use self::shrink::Shrink;
use super::files::{remove_file, sync_dir};
use super::filled::{self, FilledFiles, Filler};
use super::format::{Identity, io_error, open_directory, storage_error};
use super::log::{Appended, LogStore, LogWrite, check_contiguous};
use super::log_file::{self, QUEUES};
use super::memory_log::missing_entries;
use super::recovery::recover;
use super::segments::files::DiskSegments;
use super::spare_files;
use super::synced::{self, Synced, SyncedFiles};
use kernel_base::error::{Error, Result};

const HARD_STATE: &[u8] = b"hard_state";
/// Big endian, eight bytes.
const MEMBER: &[u8] = b"member";
/// Region of what belongs to no group; group numbers are 32 bits wide.
const NODE_REGION: u64 = u64::MAX;

/// Sizes of the log's files.
#[derive(Clone, Debug)]
pub struct EngineLogOptions {
    /// Bytes after which a new file is begun.
    pub file_bytes: u64,
    /// Bytes on disk above which files without live entries are removed.
    pub purge_bytes: u64,
    /// Bytes of files that are filled before the first use; rounded up to a half more, in whole files. 0: none.
    pub prefill_bytes: u64,
    /// Fills the next file while the present one is in use: see `filled`.
    pub fill_ahead: bool,
}

impl Default for EngineLogOptions {
    fn default() -> Self {
        Self {
            file_bytes: 32 << 20,
            purge_bytes: 128 << 20,
            prefill_bytes: 0,
            fill_ahead: false,
        }
    }
}

/// See the module's description. `F` is how files are reached: tests break it.
pub struct EngineLog<F: FileSystem = FilledFiles> {
    engine: Engine<SyncedFiles<F>, FilePipeLog<SyncedFiles<F>>>,
    files: Arc<SyncedFiles<F>>,
    file_bytes: u64,
    /// Files that raft-engine ignored when it opened the log: see `find_orphans`.
    orphans: Vec<PathBuf>,
    /// Told what is appended.
    filler: Option<Arc<Filler>>,
    /// The last append's, empty: its buffer, of which raft-engine keeps 8 MiB, need not grow again for each large entry.
    batch: AtomicCell<Option<LogBatch>>,
    shrink: Shrink,
}

struct Entries;

impl MessageExt for Entries {
    type Entry = Entry;

    fn index(entry: &Entry) -> u64 {
        entry.index
    }
}

impl EngineLog {
    /// As `open_on`, on the real file system.
    pub fn open(dir: &Path, options: &EngineLogOptions, identity: Identity) -> Result<Self> {
        let next = dir.join("next-log-file");
        let filler = match options.fill_ahead {
            true => Some(Filler::start(next.clone(), options.file_bytes)),
            false => None,
        };
        let filler = filler
            .transpose()
            .map_err(|e| io_error("start preallocating", &next, &e))?;
        let filler = filler.map(Arc::new);
        let files = FilledFiles(filler.clone());
        let log = Self::open_on(dir, options, identity, Arc::new(files))?;
        // Left by a crash. The filler does not write before the first append.
        remove_file(&next)?;
        Ok(Self { filler, ..log })
    }

    /// The next file is filled.
    #[cfg(test)]
    pub fn is_next_ready(&self) -> bool {
        self.filler.as_ref().is_some_and(|filler| filler.is_ready())
    }
}

impl<F: FileSystem> EngineLog<F> {
    /// Opens the log in `dir`, making it if the directory is empty. A torn end, which was never synced, is cut off; damage of what
    /// was synced is XX001 (see `synced`). F0000 if it belongs to someone else, 55006 if another process has it open.
    pub fn open_on(
        dir: &Path,
        options: &EngineLogOptions,
        identity: Identity,
        files: Arc<F>,
    ) -> Result<Self> {
        open_directory(dir, "log", identity)?;
        let files_dir = dir.join("raft-engine");
        let config = Config {
            dir: files_dir.to_string_lossy().into_owned(),
            target_file_size: ReadableSize(options.file_bytes),
            purge_threshold: ReadableSize(options.purge_bytes),
            // Batches are short and compressing them would be on the way to every commit.
            batch_compression_threshold: ReadableSize(0),
            prefill_for_recycle: options.prefill_bytes > 0,
            prefill_limit: (options.prefill_bytes > 0)
                .then_some(ReadableSize(options.prefill_bytes)),
            ..Config::default()
        };
        let synced = Arc::new(Synced::open(&dir.join("synced"), identity)?);
        let segments = Arc::new(DiskSegments::open(dir)?);
        let files = Arc::new(SyncedFiles::new(files, synced, segments));
        recover(&files, &files_dir)?;
        spare_files::recover(&files_dir)?;
        let engine =
            Engine::open_with_file_system(config, Arc::clone(&files)).map_err(engine_error)?;
        // raft-engine does not sync the name of the first file of a queue.
        sync_dir(&files_dir)?;
        sync_dir(dir)?;
        if options.prefill_bytes > 0 {
            // A file with records grows as it is used (`padded`), so that a restart does not wait.
            let is_unused = files.newest_bytes() <= log_file::HEADER_BYTES_MAX as u64;
            fill_files(&files_dir, is_unused.then_some(options.file_bytes))?;
        }
        let orphans = find_orphans(&files_dir, QUEUES.map(|queue| engine.file_span(queue).0))?;
        Ok(Self {
            engine,
            files,
            file_bytes: options.file_bytes,
            orphans,
            filler: None,
            batch: AtomicCell::default(),
            shrink: Shrink::new(files_dir, options),
        })
    }

    /// Of the newest file.
    #[cfg(test)]
    pub fn synced_bytes(&self) -> usize {
        self.files.synced.bytes()
    }

    /// The sequence number of the oldest file of each queue. Only a purge changes it.
    fn oldest_files(&self) -> [u64; 2] {
        QUEUES.map(|queue| self.engine.file_span(queue).0)
    }

    fn note_appended(&self, bytes: usize) {
        let appended = &self.shrink.appended_bytes;
        appended.fetch_add(bytes as u64, Ordering::Relaxed);
        if let Some(filler) = &self.filler {
            filler.wrote(bytes);
        }
    }

    fn bounds(&self, group: u32) -> (u64, u64) {
        let region = u64::from(group);
        match (
            self.engine.first_index(region),
            self.engine.last_index(region),
        ) {
            (Some(first), Some(last)) => (first, last),
            _ => (1, 0),
        }
    }
}

impl<F: FileSystem + 'static> LogStore for EngineLog<F> {
    fn append(&self, writes: Vec<LogWrite>, sync: bool) -> Result<()> {
        let _appending = self.shrink.begin_append();
        let mut batch = self.batch.take().unwrap_or_default();
        let mut bounds = std::collections::BTreeMap::new();
        let mut members = std::collections::BTreeMap::new();
        for write in &writes {
            let region = u64::from(write.group);
            if let Some(member) = write.member {
                members.insert(write.group, member);
            }
            let held = bounds
                .entry(write.group)
                .or_insert_with(|| self.bounds(write.group));
            if write.reset {
                // The hard state goes with it: a reset must carry one.
                batch.add_command(region, Command::Clean);
                self.shrink.note_freed();
                *held = (1, 0);
                if !members.contains_key(&write.group)
                    && let Some(member) = self.member(write.group)?
                {
                    members.insert(write.group, member);
                }
            }
            check_contiguous(write, *held)?;
            if let (Some(first), Some(last)) = (write.entries.first(), write.entries.last()) {
                *held = (if held.1 == 0 { first.index } else { held.0 }, last.index);
                batch
                    .add_entries::<Entries>(region, &write.entries)
                    .map_err(engine_error)?;
            }
            if let Some(hard_state) = &write.hard_state {
                batch
                    .put(region, HARD_STATE.to_vec(), encode_hard_state(hard_state))
                    .map_err(engine_error)?;
            }
            // Behind a reset of this batch, which would take it along.
            if let Some(member) = members.get(&write.group)
                && (write.reset || write.member.is_some())
            {
                let bytes = member.to_be_bytes().to_vec();
                batch
                    .put(region, MEMBER.to_vec(), bytes)
                    .map_err(engine_error)?;
            }
        }
        // raft-engine skips empty batches, their fdatasync included.
        let empty = (sync && batch.is_empty()).then(Vec::new);
        if let Some(place) = self.files.synced.news().or(empty) {
            batch
                .put(NODE_REGION, synced::KEY.to_vec(), place)
                .map_err(engine_error)?;
        }
        let bytes = self.engine.write(&mut batch, sync).map_err(engine_error)?;
        self.batch.store(Some(batch));
        self.note_appended(bytes);
        Ok(())
    }

    fn try_append(&self, writes: &mut Vec<LogWrite>) -> Result<Appended> {
        // raft-engine would begin the next file first, with three syncs under its lock.
        if self.files.newest_bytes() >= self.file_bytes {
            return Ok(Appended::Refused);
        }
        self.append(std::mem::take(writes), false)?;
        Ok(Appended::Done)
    }

    /// raft-engine's own sync holds the lock of its appends, so this one bypasses it. Older files
    /// were synced when they were closed.
    fn sync(&self) -> Result<()> {
        self.files.sync_newest().map_err(|error| {
            Error::new(sqlstate::IO_ERROR, format!("cannot sync the log: {error}"))
        })
    }

    fn seal(&self) -> Result<()> {
        self.sync()?;
        self.files.synced.make_durable().map_err(|error| {
            let message = format!("cannot record the synced position of the log: {error}");
            Error::new(sqlstate::IO_ERROR, message)
        })
    }

    fn segments(&self) -> Option<Arc<DiskSegments>> {
        Some(Arc::clone(&self.files.segments))
    }

    fn load(&self, group: u32) -> Result<(u64, u64, HardState)> {
        let hard_state = self
            .engine
            .get_message::<HardState>(u64::from(group), HARD_STATE)
            .map_err(engine_error)?;
        let (first, last) = self.bounds(group);
        Ok((first, last, hard_state.unwrap_or_default()))
    }

    fn member(&self, group: u32) -> Result<Option<u64>> {
        let Some(bytes) = self.engine.get(u64::from(group), MEMBER) else {
            return Ok(None);
        };
        let Ok(bytes) = <[u8; 8]>::try_from(bytes.as_slice()) else {
            return Err(engine_error(raft_engine::Error::Corruption(format!(
                "the member id of group {group} is not 8 bytes long"
            ))));
        };
        Ok(Some(u64::from_be_bytes(bytes)))
    }

    fn entries(&self, group: u32, low: u64, high: u64, max_bytes: u64) -> Result<Vec<Entry>> {
        if low >= high {
            return Ok(Vec::new());
        }
        let (first, last) = self.bounds(group);
        if low < first || high > last + 1 {
            return Err(missing_entries(group, low, high, first, last));
        }
        let region = u64::from(group);
        let max = Some(usize::try_from(max_bytes).unwrap_or(usize::MAX));
        loop {
            let oldest = self.oldest_files();
            let mut entries = Vec::new();
            let fetched =
                self.engine
                    .fetch_entries_to::<Entries>(region, low, high, max, &mut entries);
            match fetched {
                Ok(_) => return Ok(entries),
                // raft-engine looks up all positions first and reads without a lock. A concurrent
                // purge may have moved the entries and dropped their file (tikv/raft-engine#370).
                Err(_) if self.oldest_files() != oldest => {}
                Err(error) => return Err(engine_error(error)),
            }
        }
    }

    fn truncate(&self, group: u32, index: u64) -> Result<()> {
        let (first, last) = self.bounds(group);
        let index = index.min(last);
        if index > first {
            let _truncating = self.shrink.begin_truncation();
            self.engine.compact_to(u64::from(group), index);
            self.engine.purge_expired_files().map_err(engine_error)?;
        }
        Ok(())
    }

    fn size_bytes(&self) -> u64 {
        self.engine.get_used_size() as u64
    }

    fn appended_bytes(&self) -> u64 {
        self.shrink.appended_bytes.load(Ordering::Relaxed)
    }

    fn shrink(&self, live_bytes: u64) -> Result<()> {
        self.shrink_files(live_bytes)
    }

    fn purge(&self, live_bytes: u64) -> Result<()> {
        self.replace_files(live_bytes)
    }

    fn remove_orphans(&self) -> Result<()> {
        self.orphans.iter().try_for_each(|path| {
            tracing::info!("removing the unused log file {}", path.display());
            remove_file(path)
        })
    }
}

/// The message's protobuf form. Nearly every append has one, and the generated encoder is slow.
fn encode_hard_state(state: &HardState) -> Vec<u8> {
    let mut out = Vec::with_capacity(32);
    for (field, mut value) in (1..).zip([state.term, state.vote, state.commit]) {
        out.push(field << 3);
        while value >= 0x80 {
            out.push(value as u8 | 0x80);
            value >>= 7;
        }
        out.push(value as u8);
    }
    out
}

/// The files in `dir` that precede the `oldest` file in use of their queue.
///
/// A purged file that waits to be recycled keeps its name until a clean stop. If later files were
/// deleted and the process is killed, raft-engine finds a gap in the sequence numbers. It then
/// ignores the files before the gap, but never deletes them (tikv/raft-engine#407).
fn find_orphans(dir: &Path, oldest: [u64; 2]) -> Result<Vec<PathBuf>> {
    let mut orphans = Vec::new();
    for (queue, oldest) in QUEUES.into_iter().zip(oldest) {
        let ids = log_file::list(dir, queue)?;
        let ignored = ids.iter().filter(|id| id.seq < oldest);
        orphans.extend(ignored.map(|id| id.build_file_path(dir)));
    }
    Ok(orphans)
}

/// Log files that are to be used next are filled and on the disk. raft-engine leaves the disk to the first fdatasync of each, which is on the way
/// to a commit. The newest, in which it goes on, is filled up to `newest_bytes`.
fn fill_files(dir: &Path, newest_bytes: Option<u64>) -> Result<()> {
    let mut newest = None;
    for entry in std::fs::read_dir(dir).map_err(|e| io_error("read", dir, &e))? {
        let path = entry.map_err(|e| io_error("read", dir, &e))?.path();
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("reserved") => {
                let sync = |path: &Path| std::fs::File::open(path)?.sync_all();
                sync(&path).map_err(|e| io_error("sync", &path, &e))?;
            }
            Some("raftlog") => newest = newest.max(Some(path)),
            _ => {}
        }
    }
    match newest.zip(newest_bytes) {
        Some((path, bytes)) => {
            filled::fill_up(&path, bytes).map_err(|e| io_error("fill", &path, &e))
        }
        None => Ok(()),
    }
}

fn engine_error(error: raft_engine::Error) -> Error {
    storage_error(&format!("log store: {error}"))
}
