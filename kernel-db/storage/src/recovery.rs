//! Repairs the end of the log before raft-engine opens it.
//!
//! Only the newest file of each queue can hold unsynced data: raft-engine syncs a file before it
//! begins the next. This module covers four cases that raft-engine's own recovery does not:
//!
//! * **The newest file has no header.** A full disk or a crash interrupted the switch to it. After
//!   a failed switch raft-engine continues in the previous file, whose end may then be torn too.
//!   The headerless file is removed, so that the previous file is recovered as the newest.
//! * **A torn record is followed by an intact one.** raft-engine verifies the entries of a file's
//!   last record only. Here every unsynced record is verified, and the file is cut at the first
//!   bad one.
//! * **An intact record refers to a torn segment.** The record and the segment reach the disk in any
//!   order. The file is cut at that record too.
//! * **An fdatasync failed.** Linux marks the pages clean, so they can still be read but no later
//!   fdatasync writes them (Rebello et al., "Can Applications Recover from fsync Failures?", ATC
//!   2020). The unsynced records that are kept are therefore written again and synced, with
//!   their data in segments.
//!
//! Every cut goes through [`SyncedFiles`], which refuses to drop synced data. Every step can be
//! repeated after a crash.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;

use kernel_base::error::{Error, Result};
use raft_engine::env::{FileSystem, Handle, Permission};
use raft_engine::internals::{FileId, FileNameExt, LogQueue};

use super::files::{make_dir, sync_dir};
use super::format::{in_use, io_error, storage_error};
use super::log_file::{self, Header, QUEUES};
use super::segments::EntryReference;
use super::segments::files::DiskSegments;
use super::synced::SyncedFiles;

/// Repairs the log files in `dir`, and creates `dir` if it is missing. XX001 if synced data is
/// missing or damaged, 55006 if another process has the log open.
pub fn recover<F: FileSystem>(files: &SyncedFiles<F>, dir: &Path) -> Result<()> {
    make_dir(dir)?;
    // raft-engine's own lock file: the files of a running log must not be touched.
    let path = dir.join("LOCK");
    let lock = File::create(&path).map_err(|e| io_error("open", &path, &e))?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => in_use(&format!("{} is locked", dir.display())),
        TryLockError::Error(error) => io_error("lock", &path, &error),
    })?;
    let recovered = QUEUES
        .into_iter()
        .try_for_each(|queue| recover_queue(files, dir, queue));
    // Closing is not enough while a child process that is being started shares the descriptor.
    lock.unlock().map_err(|e| io_error("unlock", &path, &e))?;
    recovered
}

fn recover_queue<F: FileSystem>(files: &SyncedFiles<F>, dir: &Path, queue: LogQueue) -> Result<()> {
    let mut ids = log_file::list(dir, queue)?;
    refuse_stray_file(dir, &ids)?;
    // A file without its predecessor stays: it is the only record of the queue's sequence number.
    let removable = match ids[..] {
        [only] => (only.seq == 1).then_some(only),
        [.., previous, newest] => (previous.seq + 1 == newest.seq).then_some(newest),
        [] => None,
    };
    if let Some(id) = removable {
        let path = id.build_file_path(dir);
        if remove_if_headerless(files, &path).map_err(|e| recovery_error(&path, &e))? {
            sync_dir(dir)?;
            ids.pop();
        }
    }
    let newest = ids.last().copied();
    files.synced.check_present(dir, queue, newest)?;
    let Some(id) = newest else { return Ok(()) };
    let path = id.build_file_path(dir);
    recover_tail(files, id, &path).map_err(|e| recovery_error(&path, &e))
}

/// An interrupted switch leaves a headerless file only directly after the previous one. After a
/// gap, raft-engine would take such a file for the whole log and ignore the files with the data.
fn refuse_stray_file(dir: &Path, ids: &[FileId]) -> Result<()> {
    let [.., previous, newest] = ids else {
        return Ok(());
    };
    let path = newest.build_file_path(dir);
    let header = || Header::read(&path).map_err(|e| recovery_error(&path, &e));
    if previous.seq + 1 == newest.seq || header()?.is_some() {
        return Ok(());
    }
    Err(storage_error(&format!(
        "corrupt log: {} has no header, and the file before it is missing",
        path.display()
    )))
}

/// Returns true if the file was removed.
fn remove_if_headerless<F: FileSystem>(files: &SyncedFiles<F>, path: &Path) -> io::Result<bool> {
    if Header::read(path)?.is_some() {
        return Ok(false);
    }
    // Fails if the file holds synced records: then the header is damaged, not missing.
    files.open(path, Permission::ReadWrite)?.truncate(0)?;
    files.delete(path)?;
    Ok(true)
}

/// Cuts the file at its first unsynced record that is not intact, and makes the rest durable.
fn recover_tail<F: FileSystem>(files: &SyncedFiles<F>, id: FileId, path: &Path) -> io::Result<()> {
    let Some(header) = Header::read(path)? else {
        return Ok(());
    };
    let synced = files.synced.bytes_of(id);
    let mut tail = Vec::new();
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(synced as u64))?;
    if file.read_to_end(&mut tail)? == 0 {
        return Ok(());
    }
    let first_record = header.bytes().saturating_sub(synced);
    let recorded = files.synced.recorded(id, &tail) as usize;
    let mut kept = first_record;
    for record in header.intact_records(id, &tail[first_record..]) {
        // A purge copies only entries whose segments were synced, and may have compacted those.
        let was_synced = id.queue == LogQueue::Rewrite || synced + kept < recorded;
        if !was_synced && !keep_data(&files.segments, record.entries).map_err(io::Error::other)? {
            break;
        }
        kept += record.length;
    }
    let handle = Arc::new(files.open(path, Permission::ReadWrite)?);
    if kept < tail.len() {
        handle.truncate(synced + kept)?;
    }
    let mut writer = files.new_writer(Arc::clone(&handle))?;
    writer.seek(SeekFrom::Start(synced as u64))?;
    writer.write_all(&tail[..kept])?;
    writer.flush()?;
    handle.sync()
}

/// Writes the data that `entries` have in unsynced segments again. False if some of it is torn.
fn keep_data(segments: &DiskSegments, entries: &[u8]) -> Result<bool> {
    let references = EntryReference::all_in(entries);
    for reference in references.iter().filter(|reference| !reference.is_synced) {
        match reference.read(segments) {
            Err(error) if error.sqlstate() == sqlstate::DATA_CORRUPTED => return Ok(false),
            data => segments.rewrite(reference.extent, &data?)?,
        }
    }
    Ok(true)
}

fn recovery_error(path: &Path, error: &io::Error) -> Error {
    match error.kind() {
        // A refused cut, whose message names the file.
        ErrorKind::InvalidData => storage_error(&error.to_string()),
        _ => io_error("recover", path, error),
    }
}
