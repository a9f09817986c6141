//! How far fdatasync has come in the log's files, so that damage is told from the torn end of a write.
//!
//! When a crash tears the last writes, raft-engine finds a record that it cannot read in the newest file, and cuts off all from there. A
//! damaged record looks just so, and behind it are entries that were acknowledged. What holds:
//!
//! * **What fdatasync has returned for is never cut off.** The log is refused instead, as damaged. This counts for a file that has lost
//!   its end, too.
//! * **What was written after that may be torn, and goes**: however many writes there were, and in whichever order they reached the disk.
//!   So may what an earlier life of the file has left there; its places carry the number of another file.
//!
//! The place that fdatasync has reached is kept twice. The file `synced` has it at once, but is not synced each time: after the death of a
//! process it is exact, after that of the operating system some seconds old. So the first record behind each fdatasync has it as well
//! (`Synced::news`), and recovery looks for it in what is to be cut off. Left out: a record that was synced within seconds of a crash of the
//! operating system, is damaged, and has no later one on the disk cannot be told from a torn write.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_engine::env::{FileSystem, Handle, Permission, WriteExt};
use raft_engine::internals::{FileId, FileNameExt, LogQueue};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::format::{Identity, io_error, storage_error};
use super::log_file::{HEADER_BYTES_MAX, Header};
use super::segments::files::DiskSegments;
use kernel_base::error::Result;

/// Key of the places in the log's own records.
pub const KEY: &[u8] = b"synced";
/// File and offset, eight bytes each, and their checksum.
const PLACE_BYTES: usize = 24;
/// How raft-engine writes `KEY` and the length of a place.
pub(super) const RECORDED: &[u8; 8] = b"\x06synced\x18";

/// An end within the log's files of one queue; later is greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    file: u64,
    offset: u64,
}

impl Place {
    fn encode(self, seed: u64) -> [u8; PLACE_BYTES] {
        let mut bytes = [0; PLACE_BYTES];
        bytes[..8].copy_from_slice(&self.file.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.offset.to_be_bytes());
        let checksum = xxh3_64_with_seed(&bytes[..16], seed);
        bytes[16..].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }

    /// None if it was never written, was torn, or belongs to another log.
    fn decode(bytes: &[u8], seed: u64) -> Option<Self> {
        let number = |at: usize| Some(u64::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
        let place = Self {
            file: number(0)?,
            offset: number(8)?,
        };
        (place.encode(seed) == bytes).then_some(place)
    }
}

/// What fdatasync has reached, for both queues of a log: records as they are appended, and old ones that were written anew.
pub struct Synced {
    /// Locked before `places`, which appends need and which is therefore never held during I/O.
    file: Mutex<File>,
    /// Of the checksums: a copy of another log's records says nothing.
    seed: u64,
    places: Mutex<Places>,
}

#[derive(Default)]
struct Places {
    /// By `LogQueue`.
    reached: [Place; 2],
    /// The last one that `news` gave.
    told: Place,
}

impl Synced {
    /// Reads the places from `path`, which may be absent.
    pub fn open(path: &Path, identity: Identity) -> Result<Self> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let mut file = options.open(path).map_err(|e| io_error("open", path, &e))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)
            .map_err(|e| io_error("read", path, &e))?;
        let seed = identity.cluster as u64 ^ u64::from(identity.number);
        let mut places = Places::default();
        for (queue, place) in places.reached.iter_mut().enumerate() {
            let bytes = bytes.get(queue * PLACE_BYTES..).unwrap_or_default();
            let bytes = &bytes[..bytes.len().min(PLACE_BYTES)];
            *place = Place::decode(bytes, seed).unwrap_or_default();
        }
        Ok(Self {
            file: Mutex::new(file),
            seed,
            places: Mutex::new(places),
        })
    }

    /// XX001 if `queue`, whose newest file in `dir` is `newest`, ends before its synced position.
    pub fn check_present(&self, dir: &Path, queue: LogQueue, newest: Option<FileId>) -> Result<()> {
        let mut end = Place::default();
        if let Some(id) = newest {
            let path = id.build_file_path(dir);
            let metadata = path.metadata().map_err(|e| io_error("read", &path, &e))?;
            (end.file, end.offset) = (id.seq, metadata.len());
        }
        let reached = self.reached(queue);
        if end < reached {
            let path = FileId::new(queue, reached.file).build_file_path(dir);
            return Err(storage_error(&lost(&path, reached.offset).to_string()));
        }
        Ok(())
    }

    /// How many bytes of `newest`, the newest file of its queue, are known to be synced.
    pub fn bytes_of(&self, newest: FileId) -> usize {
        let reached = self.reached(newest.queue);
        match reached.file == newest.seq {
            true => reached.offset as usize,
            false => 0,
        }
    }

    /// What the next record is to hold under `KEY`, if fdatasync has come further since the last call.
    pub fn news(&self) -> Option<Vec<u8>> {
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        let reached = places.reached[LogQueue::Append as usize];
        if places.told == reached {
            return None;
        }
        places.told = reached;
        Some(reached.encode(self.seed).to_vec())
    }

    /// In the newest file.
    #[cfg(test)]
    pub fn bytes(&self) -> usize {
        self.reached(LogQueue::Append).offset as usize
    }

    fn reached(&self, queue: LogQueue) -> Place {
        let places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        places.reached[queue as usize]
    }

    /// fdatasync has returned for the first `offset` bytes of `id`.
    fn reach(&self, id: FileId, offset: u64) -> io::Result<()> {
        // The name of a file is synced after its header, so that the file may be gone as long as it holds nothing else.
        if offset <= HEADER_BYTES_MAX as u64 {
            return Ok(());
        }
        let place = Place {
            file: id.seq,
            offset,
        };
        let file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        // A background sync of the previous file may return after the switch to the next.
        let place = place.max(places.reached[id.queue as usize]);
        places.reached[id.queue as usize] = place;
        drop(places);
        let at = id.queue as u64 * PLACE_BYTES as u64;
        file.write_all_at(&place.encode(self.seed), at)?;
        // No later record tells of these; the files that they were taken from go next.
        if id.queue == LogQueue::Rewrite {
            file.sync_data()?;
        }
        Ok(())
    }

    /// From now on, no crash makes recovery start before the place that fdatasync has reached.
    pub fn make_durable(&self) -> io::Result<()> {
        let file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.write_all_at(&self.reached(LogQueue::Append).encode(self.seed), 0)?;
        // A commit may need the lock meanwhile.
        let unlocked = file.try_clone()?;
        drop(file);
        unlocked.sync_data()
    }

    /// The furthest place in `id` that records in `bytes` tell of.
    pub fn recorded(&self, id: FileId, bytes: &[u8]) -> u64 {
        let places = memchr::memmem::find_iter(bytes, RECORDED)
            .filter_map(|at| bytes[at + RECORDED.len()..].get(..PLACE_BYTES))
            .filter_map(|place| Place::decode(place, self.seed));
        let here = places.filter(|place| place.file == id.seq);
        here.map(|place| place.offset).max().unwrap_or(0)
    }
}

fn lost(path: &Path, offset: u64) -> io::Error {
    let message = format!(
        "corrupt log: synced data before byte {offset} of {} is missing or damaged",
        path.display()
    );
    io::Error::new(ErrorKind::InvalidData, message)
}

/// `files`, with what fdatasync reaches noted in `synced`, and nothing cut off that it had reached.
pub struct SyncedFiles<F: FileSystem> {
    files: Arc<F>,
    pub synced: Arc<Synced>,
    /// Records may refer to them, so each sync of a file syncs them first.
    pub segments: Arc<DiskSegments>,
    /// The file that appends go to.
    newest: Mutex<Option<Arc<SyncedHandle<F>>>>,
}

pub struct SyncedHandle<F: FileSystem> {
    real: Arc<F::Handle>,
    synced: Arc<Synced>,
    segments: Arc<DiskSegments>,
    path: PathBuf,
    /// None for files that are not in use yet.
    id: Option<FileId>,
    /// Not the newest file.
    finished: bool,
    /// Where the writer is.
    written: AtomicU64,
    /// An fdatasync has failed. A later one could succeed without writing the same pages. It is
    /// locked during a sync, because Linux reports a failure to only one of two concurrent calls.
    sync_failed: Mutex<bool>,
}

impl<F: FileSystem> Handle for SyncedHandle<F> {
    /// Recovery cuts off from `offset` what it takes for torn writes. Writers go through `SyncedWriter`.
    fn truncate(&self, offset: usize) -> io::Result<()> {
        if let Some(id) = self.id {
            let cut = Place {
                file: id.seq,
                offset: offset as u64,
            };
            let reached = self.synced.reached(id.queue);
            if self.finished || cut < reached {
                return Err(lost(&self.path, reached.offset));
            }
            let mut tail = Vec::new();
            let mut file = File::open(&self.path)?;
            file.seek(SeekFrom::Start(cut.offset))?;
            file.read_to_end(&mut tail)?;
            let recorded = self.synced.recorded(id, &tail);
            if cut.offset < recorded {
                return Err(lost(&self.path, recorded));
            }
        }
        self.real.truncate(offset)
    }

    fn file_size(&self) -> io::Result<usize> {
        self.real.file_size()
    }

    fn sync(&self) -> io::Result<()> {
        let mut failed = self
            .sync_failed
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if *failed {
            return Err(io::Error::other("an earlier fdatasync of this file failed"));
        }
        // Before the sync, which may not cover what is appended meanwhile.
        let written = self.written.load(Ordering::Acquire);
        self.segments.sync_written().map_err(io::Error::other)?;
        self.real.sync().inspect_err(|_| *failed = true)?;
        if let Some(id) = self.id
            && let Err(error) = self.synced.reach(id, written)
        {
            // What is noted is less than what holds: damage may pass for a torn write.
            tracing::warn!("cannot record the synced position of the log: {error}");
        }
        Ok(())
    }
}

impl<F: FileSystem> SyncedFiles<F> {
    pub fn new(files: Arc<F>, synced: Arc<Synced>, segments: Arc<DiskSegments>) -> Self {
        Self {
            files,
            synced,
            segments,
            newest: Mutex::new(None),
        }
    }

    /// The bytes written to the file that appends go to.
    pub fn newest_bytes(&self) -> u64 {
        let newest = self.lock_newest();
        newest
            .as_ref()
            .map_or(0, |handle| handle.written.load(Ordering::Acquire))
    }

    /// Syncs the file that appends go to, while they continue.
    pub fn sync_newest(&self) -> io::Result<()> {
        let newest = self.lock_newest().clone();
        newest.map_or(Ok(()), |handle| handle.sync())
    }

    fn lock_newest(&self) -> MutexGuard<'_, Option<Arc<SyncedHandle<F>>>> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn handle(&self, real: F::Handle, path: &Path, finished: bool) -> SyncedHandle<F> {
        let name = path.file_name().and_then(|name| name.to_str());
        SyncedHandle {
            real: Arc::new(real),
            synced: Arc::clone(&self.synced),
            segments: Arc::clone(&self.segments),
            path: path.to_owned(),
            id: name.and_then(FileId::parse_file_name),
            finished,
            written: AtomicU64::new(0),
            sync_failed: Mutex::new(false),
        }
    }
}

impl<F: FileSystem> FileSystem for SyncedFiles<F> {
    type Handle = SyncedHandle<F>;
    type Reader = F::Reader;
    type Writer = SyncedWriter<F>;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<Self::Handle> {
        let real = self.files.create(path.as_ref())?;
        Ok(self.handle(real, path.as_ref(), false))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<Self::Handle> {
        let path = path.as_ref();
        let handle = self.handle(
            self.files.open(path, permission)?,
            path,
            permission == Permission::ReadOnly,
        );
        // raft-engine would skip as many zeroes as a damaged alignment says, in memory.
        if matches!(Header::read(path)?, Some(Header::V2 { alignment: 1.. })) {
            return Err(lost(path, HEADER_BYTES_MAX as u64));
        }
        Ok(handle)
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        self.files.delete(path)
    }

    /// raft-engine renames only spare files, which `spare_files::release` may have deleted. A new
    /// file then takes the place of one that is needed for the log.
    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        let to = to.as_ref();
        match self.files.rename(from.as_ref(), to) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                match to.extension().is_some_and(|e| e == "raftlog") {
                    true => self.files.create(to).map(drop),
                    false => Ok(()),
                }
            }
            renamed => renamed,
        }
    }

    fn new_reader(&self, handle: Arc<Self::Handle>) -> io::Result<Self::Reader> {
        self.files.new_reader(Arc::clone(&handle.real))
    }

    fn new_writer(&self, handle: Arc<Self::Handle>) -> io::Result<Self::Writer> {
        let real = self.files.new_writer(Arc::clone(&handle.real))?;
        if handle.id.is_some_and(|id| id.queue == LogQueue::Append) {
            *self.lock_newest() = Some(Arc::clone(&handle));
        }
        Ok(SyncedWriter { real, handle })
    }
}

/// Tells its handle where it is.
pub struct SyncedWriter<F: FileSystem> {
    real: F::Writer,
    handle: Arc<SyncedHandle<F>>,
}

impl<F: FileSystem> Write for SyncedWriter<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.real.write(bytes)?;
        self.handle
            .written
            .fetch_add(written as u64, Ordering::AcqRel);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.real.flush()
    }
}

impl<F: FileSystem> Seek for SyncedWriter<F> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let at = self.real.seek(to)?;
        self.handle.written.store(at, Ordering::Release);
        Ok(at)
    }
}

impl<F: FileSystem> WriteExt for SyncedWriter<F> {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.real.truncate(offset)?;
        self.handle.written.store(offset as u64, Ordering::Release);
        Ok(())
    }

    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        self.real.allocate(offset, size)
    }
}
