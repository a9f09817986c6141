//! A state store's part in a purge: the replicated watermark, and the rewrite of its files.
//!
//! The watermark is a row, so it is as durable as the entry that wrote it, and it travels with
//! checkpoints. The store remembers a rewrite only in memory. After a restart or the installation
//! of a checkpoint, a running purge therefore repeats it.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rocksdb::{DB, WriteBatch};

use super::RocksState;
use super::keys::{SESSION, be_u64, rocks_error};
use super::rows::read_row;
use super::write::write;
use crate::files::{paths, sync_dir};
use crate::state::{AppliedEntry, Op, PURGE_KEY, StateStore, snapshot_too_old};
use kernel_base::error::{Error, Result};

/// Apply waits while this many stored responses are erased.
const RESPONSES_PER_STEP: usize = 1024;
/// A stored response begins with its request id.
const REQUEST_ID_BYTES: usize = size_of::<u64>();
/// How long reads and checkpoints may keep the replaced files in use.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);
const RELEASE_POLL: Duration = Duration::from_millis(10);

pub(super) fn read_purge_watermark(db: &DB) -> Result<u64> {
    read_row(db, PURGE_KEY)?.map_or(Ok(0), |row| be_u64(&row.value, 0))
}

impl RocksState {
    /// 72000 if a read at `ts` may have missed rows. Call it after the read.
    pub(super) fn check_history(&self, ts: u64) -> Result<()> {
        let purged = self.purged_ts.load(Ordering::SeqCst);
        let start = self.history_start();
        if ts >= purged.max(start) || self.retention.pins().contains(ts) {
            return Ok(());
        } else if ts >= purged {
            return snapshot_too_old(ts, start);
        }
        let message = format!("snapshot too old: the history before stamp {purged} was purged");
        Err(Error::new(sqlstate::SNAPSHOT_TOO_OLD, message).hint(
            "`dbos forget` erases all earlier history; use a later time or a new transaction",
        ))
    }

    /// Call it before `entries` are written, because they may also delete dropped tables.
    pub(super) fn raise_purge_watermark(&self, entries: &[&AppliedEntry]) -> Result<()> {
        for op in entries.iter().flat_map(|entry| &entry.ops) {
            if let Op::Put { key, value, .. } = op
                && key == PURGE_KEY
            {
                self.purged_ts
                    .fetch_max(be_u64(value, 0)?, Ordering::SeqCst);
            }
        }
        Ok(())
    }

    /// Rewrites all files without deleted records, stored responses, and the history up to the
    /// purge watermark that no pin sees. It blocks, and apply continues meanwhile.
    pub(crate) fn purge(&self) -> Result<()> {
        let _waiting = self.suspend_pauses();
        let watermark = self.purged_ts.load(Ordering::SeqCst);
        self.flush()?;
        if !self.expire(watermark)? {
            let message = "a snapshot is being created";
            return Err(Error::retry(sqlstate::OBJECT_IN_USE, message));
        }
        self.trim_runs(watermark)?;
        self.retention.request_sweep();
        self.sweep_kept()?;
        self.sweep_all()?;
        let mut next = Some(vec![SESSION]);
        while let Some(from) = next {
            next = self.edit(|batch| erase_responses(&self.db, batch, &from))?;
        }
        self.flush()?;
        let mut replaced = self.files(|name| name.ends_with(".sst") || name.ends_with(".blob"))?;
        self.compact_all()?;
        // This MANIFEST still has the first and last keys of the replaced files. The next flush
        // starts a new one. It needs a record, and no session has the key that is deleted here.
        replaced.extend(self.files(|name| name.starts_with("MANIFEST-"))?);
        self.edit(|batch| {
            batch.delete([SESSION]);
            Ok(())
        })?;
        self.flush()?;
        self.await_removal(replaced)?;
        sync_dir(&self.path)
    }

    /// Writes the batch that `fill` makes, and keeps apply out from its reads to that write.
    pub(super) fn edit<T>(&self, fill: impl FnOnce(&mut WriteBatch) -> Result<T>) -> Result<T> {
        let mut writer = self.lock_writer();
        let mut batch = WriteBatch::default();
        let result = fill(&mut batch)?;
        if !batch.is_empty() {
            writer.unflushed = true;
            write(&self.db, batch)?;
        }
        Ok(result)
    }

    fn files(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>> {
        let mut files = paths(&self.path)?;
        files.retain(|path| is_wanted(&path.file_name().unwrap_or_default().to_string_lossy()));
        Ok(files)
    }

    /// A manual compaction reports no errors, so only the absence of its inputs proves its success.
    fn await_removal(&self, mut files: Vec<PathBuf>) -> Result<()> {
        let deadline = Instant::now() + RELEASE_TIMEOUT;
        loop {
            files.retain(|path| !matches!(path.try_exists(), Ok(false)));
            // An older version could pin the output of an automatic compaction that ran first.
            if files.is_empty() && self.property("rocksdb.num-live-versions") == 1 {
                return Ok(());
            }
            if Instant::now() >= deadline || self.reclaim.is_cancelled() {
                let path = files.first().unwrap_or(&self.path).display();
                let message = format!("{path} is still in use after a compaction");
                return Err(Error::retry(sqlstate::OBJECT_IN_USE, message));
            }
            std::thread::sleep(RELEASE_POLL);
        }
    }
}

/// Erases some responses from the key `from` on, and returns the key to resume at.
fn erase_responses(db: &DB, batch: &mut WriteBatch, from: &[u8]) -> Result<Option<Vec<u8>>> {
    let mut records = db.raw_iterator();
    records.seek(from);
    let mut visited = 0;
    while let Some((key @ [SESSION, ..], value)) = records.item() {
        if visited == RESPONSES_PER_STEP {
            return Ok(Some(key.to_vec()));
        }
        // I11: the request id stays, so a retry is still recognised.
        if value.len() > REQUEST_ID_BYTES {
            batch.put(key, &value[..REQUEST_ID_BYTES]);
        }
        visited += 1;
        records.next();
    }
    records.status().map(|()| None).map_err(rocks_error)
}
