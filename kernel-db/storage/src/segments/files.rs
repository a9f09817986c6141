//! Segments as the files `<id>.seg` of a directory.
//!
//! A file begins with a magic number and a count (u64 each). With the count 0, an offset is the
//! position in the file. Otherwise so many ranges follow, each an offset and a length, and then
//! their bytes without gaps. The references carry the checksums.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, ErrorKind, IoSlice, Seek as _, SeekFrom, Write as _};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::{Extent, SegmentFiles, damaged, joined};
use crate::files::{paths, remove_file, sync_dir};
use crate::format::io_error;
use kernel_base::error::{Error, Result};

const MAGIC: [u8; 8] = *b"dbos-seg";
const HEADER_BYTES: u64 = 16;
const RANGE_BYTES: u64 = 16;
const EXTENSION: &str = "seg";
/// A replacement before its rename.
const UNFINISHED: &str = "seg-new";
/// Files of one directory that stay open for reads.
const OPEN_MAX: usize = 16;

/// See the module's documentation.
pub struct DiskSegments {
    dir: PathBuf,
    state: Mutex<State>,
    /// Held during a sync, so that a second one does not return before the first. It keeps a
    /// failure, because a later sync could succeed without writing the same pages.
    sync_failure: Mutex<Option<Error>>,
}

#[derive(Default)]
struct State {
    sizes: BTreeMap<u64, u64>,
    open: HashMap<u64, Arc<Reader>>,
    /// Each stays open from its write to its sync. Linux may not report a failed write-back to a
    /// descriptor that was opened later.
    unsynced: BTreeMap<u64, Arc<File>>,
    has_new_names: bool,
}

struct Reader {
    file: File,
    /// Each range's offset, length and position. Empty for a file that was never replaced.
    ranges: Vec<(u64, u64, u64)>,
}

impl Reader {
    fn open(path: &Path) -> io::Result<Self> {
        let (file, mut header) = (File::open(path)?, [[0; 8]; 2]);
        file.read_exact_at(header.as_flattened_mut(), 0)?;
        let count = u64::from_be_bytes(header[1]);
        if header[0] != MAGIC || count > file.metadata()?.len() / RANGE_BYTES {
            return Err(ErrorKind::InvalidData.into());
        }
        let mut table = vec![[[0; 8]; 2]; count as usize];
        file.read_exact_at(table.as_flattened_mut().as_flattened_mut(), HEADER_BYTES)?;
        let mut next = HEADER_BYTES + count * RANGE_BYTES;
        let range = |fields: [[u8; 8]; 2]| {
            let ([offset, length], position) = (fields.map(u64::from_be_bytes), next);
            next = next.saturating_add(length);
            (offset, length, position)
        };
        let ranges = table.into_iter().map(range).collect();
        Ok(Self { file, ranges })
    }

    fn read(&self, extent: Extent, out: &mut Vec<u8>) -> io::Result<()> {
        let position = self.position(extent).ok_or(ErrorKind::UnexpectedEof)?;
        let start = out.len();
        out.resize(start + extent.length as usize, 0);
        self.file.read_exact_at(&mut out[start..], position)
    }

    fn position(&self, extent: Extent) -> Option<u64> {
        if self.ranges.is_empty() {
            return Some(extent.offset);
        }
        let behind = self
            .ranges
            .partition_point(|range| range.0 <= extent.offset);
        let (offset, length, position) = self.ranges[behind.checked_sub(1)?];
        let skipped = extent.offset - offset;
        (skipped + extent.length <= length).then(|| position.saturating_add(skipped))
    }
}

impl DiskSegments {
    /// `dir` exists, and may hold other files too.
    pub fn open(dir: &Path) -> Result<Self> {
        let mut state = State::default();
        for path in paths(dir)? {
            let stem = path.file_stem().and_then(|stem| stem.to_str());
            let id = stem.and_then(|stem| u64::from_str_radix(stem, 16).ok());
            match (id, path.extension().and_then(|e| e.to_str())) {
                (Some(id), Some(EXTENSION)) => {
                    let stat = fs::metadata(&path).map_err(|e| io_error("stat", &path, &e))?;
                    state.sizes.insert(id, stat.len());
                }
                (Some(_), Some(UNFINISHED)) => remove_file(&path)?,
                _ => {}
            }
        }
        Ok(Self {
            dir: dir.to_path_buf(),
            state: Mutex::new(state),
            sync_failure: Mutex::default(),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn file(&self, segment: u64) -> PathBuf {
        self.dir.join(format!("{segment:016x}.{EXTENSION}"))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.state().sizes.values().sum()
    }

    /// Links another directory's segment into this one. Returns false if that is impossible, or if
    /// this directory has a different file for it.
    pub(crate) fn adopt(&self, segment: u64, from: &Path) -> bool {
        let own = self.file(segment);
        let is_new = fs::hard_link(from, &own).is_ok();
        let Ok(stat) = fs::metadata(&own) else {
            return false;
        };
        let mut state = self.state();
        state.has_new_names |= is_new;
        state.sizes.insert(segment, stat.len());
        // A replacement holds only some ranges, whichever directory has made it.
        drop(state);
        fs::metadata(from).is_ok_and(|theirs| theirs.ino() == stat.ino())
            && self.reader(segment).is_ok_and(|r| r.ranges.is_empty())
    }

    /// The next sync covers the segment, which another directory has written.
    pub(crate) fn note_written(&self, segment: u64) -> Result<()> {
        self.write(segment, |_| Ok(()))
    }

    /// Runs `write` on the descriptor that the next sync uses.
    fn write<T>(&self, segment: u64, write: impl FnOnce(&File) -> io::Result<T>) -> Result<T> {
        let path = self.file(segment);
        let failed = |error| io_error("write", &path, &error);
        let open = self.state().unsynced.get(&segment).cloned();
        let file = match open {
            Some(file) => file,
            None => Arc::new(OpenOptions::new().write(true).open(&path).map_err(failed)?),
        };
        let result = write(&file).map_err(failed)?;
        // A sync may have taken the descriptor during the write.
        self.state().unsynced.entry(segment).or_insert(file);
        Ok(result)
    }

    /// Writes bytes of a segment again, so that the next sync covers them even after a failed one.
    pub(crate) fn rewrite(&self, extent: Extent, bytes: &[u8]) -> Result<()> {
        self.write(extent.segment, |file| {
            file.write_all_at(bytes, extent.offset)
        })?;
        self.state().has_new_names = true;
        Ok(())
    }

    /// As [`SegmentFiles::sync`], but removals alone cost no sync.
    pub(crate) fn sync_written(&self) -> Result<()> {
        self.sync_if(|state| !state.unsynced.is_empty())
    }

    fn sync_if(&self, is_due: fn(&State) -> bool) -> Result<()> {
        let mut failure = self
            .sync_failure
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if failure.is_none() && is_due(&self.state()) {
            *failure = self.sync_files().err();
        }
        failure.clone().map_or(Ok(()), Err)
    }

    fn sync_files(&self) -> Result<()> {
        let mut state = self.state();
        let unsynced = std::mem::take(&mut state.unsynced);
        let has_new_names = std::mem::take(&mut state.has_new_names);
        drop(state);
        if unsynced.len() > 1 {
            // The disk then works on all files at once, and the syncs share one journal commit.
            unsynced.values().for_each(|file| start_writeback(file));
        }
        for (segment, file) in unsynced {
            let synced = file.sync_data();
            synced.map_err(|error| io_error("sync", &self.file(segment), &error))?;
        }
        if has_new_names {
            sync_dir(&self.dir)?;
        }
        Ok(())
    }

    /// Links all segments into the directory `to`.
    pub(crate) fn link_all(&self, to: &Path) -> Result<()> {
        for (segment, _) in self.sizes() {
            let from = self.file(segment);
            let link = to.join(from.file_name().unwrap_or_default());
            let copy = |_| copy_durably(&from, &link);
            (fs::hard_link(&from, &link).or_else(copy)).map_err(|e| io_error("link", &from, &e))?;
        }
        sync_dir(to)
    }

    fn reader(&self, segment: u64) -> io::Result<Arc<Reader>> {
        // Opened under the lock, so that no file enters the cache after it was replaced.
        let mut state = self.state();
        if let Some(reader) = state.open.get(&segment) {
            return Ok(Arc::clone(reader));
        }
        let reader = Arc::new(Reader::open(&self.file(segment))?);
        if state.open.len() >= OPEN_MAX
            && let Some(other) = state.open.keys().next().copied()
        {
            state.open.remove(&other);
        }
        state.open.insert(segment, Arc::clone(&reader));
        Ok(reader)
    }

    /// Writes the replacement of a segment beside it. [`Self::replace`] puts it in place.
    pub(crate) fn prepare(&self, segment: u64, extents: Vec<Extent>) -> Result<()> {
        let (extents, path) = (joined(extents), self.unfinished(segment));
        let failed = |error| io_error("write", &path, &error);
        let mut table = [MAGIC, (extents.len() as u64).to_be_bytes()].concat();
        for extent in &extents {
            table.extend(
                [extent.offset, extent.length]
                    .map(u64::to_be_bytes)
                    .concat(),
            );
        }
        let mut file = BufWriter::new(File::create(&path).map_err(failed)?);
        file.write_all(&table).map_err(failed)?;
        let mut bytes = Vec::new();
        for extent in extents {
            bytes.clear();
            self.read(extent, &mut bytes)?;
            file.write_all(&bytes).map_err(failed)?;
        }
        file.flush().map_err(failed)?;
        file.get_ref().sync_all().map_err(failed)
    }

    pub(crate) fn replace(&self, segment: u64) -> Result<()> {
        let (new, own) = (self.unfinished(segment), self.file(segment));
        let size = fs::metadata(&new).map_err(|e| io_error("stat", &new, &e))?;
        // An open file outlives its name, so freeing its blocks does not happen under the lock.
        let _old = File::open(&own);
        let mut state = self.state();
        fs::rename(&new, &own).map_err(|e| io_error("rename", &new, &e))?;
        state.sizes.insert(segment, size.len());
        state.open.remove(&segment);
        // The replacement is synced, and a later write must not reach the old file.
        state.unsynced.remove(&segment);
        state.has_new_names = true;
        Ok(())
    }

    pub(crate) fn abandon(&self, segment: u64) -> Result<()> {
        remove_file(&self.unfinished(segment))
    }

    fn unfinished(&self, segment: u64) -> PathBuf {
        self.file(segment).with_extension(UNFINISHED)
    }
}

fn copy_durably(from: &Path, to: &Path) -> io::Result<()> {
    let mut copy = File::create(to)?;
    io::copy(&mut File::open(from)?, &mut copy)?;
    copy.sync_all()
}

#[allow(unsafe_code, reason = "no dependency wraps sync_file_range")]
fn start_writeback(file: &File) {
    // SAFETY: the descriptor is open, and the call touches no memory of this process.
    unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
}

impl SegmentFiles for DiskSegments {
    fn create(&self, owner: u16) -> Result<u64> {
        // Random, because a checkpoint brings the segments of another node.
        let segment = u64::from(owner) << 48 | rand::random::<u64>() >> 16;
        let path = self.file(segment);
        let written =
            File::create_new(&path).and_then(|mut f| f.write_all(&[MAGIC, [0; 8]].concat()));
        written.map_err(|error| io_error("create", &path, &error))?;
        let mut state = self.state();
        state.sizes.insert(segment, HEADER_BYTES);
        state.has_new_names = true;
        Ok(segment)
    }

    fn append(&self, segment: u64, pieces: &[Bytes]) -> Result<Vec<Extent>> {
        let write = |mut file: &File| -> io::Result<u64> {
            let start = file.seek(SeekFrom::End(0))?;
            let mut slices: Vec<_> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
            let mut rest = &mut slices[..];
            while !rest.is_empty() {
                let written = file.write_vectored(rest)?;
                IoSlice::advance_slices(&mut rest, written);
            }
            Ok(start)
        };
        let mut end = self.write(segment, write)?;
        let place = |piece: &Bytes| {
            let (offset, length) = (end, piece.len() as u64);
            end += length;
            Extent {
                segment,
                offset,
                length,
            }
        };
        let extents = pieces.iter().map(place).collect();
        self.state().sizes.insert(segment, end);
        Ok(extents)
    }

    fn start_sync(&self, segment: u64) {
        let file = self.state().unsynced.get(&segment).cloned();
        if let Some(file) = file {
            start_writeback(&file);
        }
    }

    fn sync(&self) -> Result<()> {
        self.sync_if(|_| true)
    }

    fn read(&self, extent: Extent, out: &mut Vec<u8>) -> Result<()> {
        let read = (self.reader(extent.segment)).and_then(|reader| reader.read(extent, out));
        read.map_err(|error| match error.kind() {
            ErrorKind::NotFound => damaged(extent.segment, "the file is missing"),
            ErrorKind::UnexpectedEof => damaged(extent.segment, "a value is missing"),
            ErrorKind::InvalidData | ErrorKind::InvalidInput => {
                damaged(extent.segment, "its header is invalid")
            }
            _ => io_error("read", &self.file(extent.segment), &error),
        })
    }

    fn sizes(&self) -> Vec<(u64, u64)> {
        let state = self.state();
        state.sizes.iter().map(|(id, size)| (*id, *size)).collect()
    }

    fn remove(&self, segment: u64) -> Result<()> {
        remove_file(&self.file(segment))?;
        let mut state = self.state();
        state.sizes.remove(&segment);
        let unsynced = state.unsynced.remove(&segment);
        state.has_new_names = true;
        let open = state.open.remove(&segment);
        drop(state);
        drop((open, unsynced));
        Ok(())
    }

    fn keep_only(&self, segment: u64, extents: Vec<Extent>) -> Result<()> {
        self.prepare(segment, extents)?;
        self.replace(segment)?;
        sync_dir(&self.dir)
    }

    fn path(&self, segment: u64) -> Option<PathBuf> {
        Some(self.file(segment))
    }
}
