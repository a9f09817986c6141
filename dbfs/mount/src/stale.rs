//! Open files that have gone back, through a rollback, a restore or an undo.
//!
//! Such a file becomes **stale**: all its descriptors fail with ESTALE until they are closed. The mount
//! forgets it, so a new `open` starts afresh.
//!
//! The database refuses each write to a file that is older than the mount knows it. The mount also
//! compares every row that it reads, so that `write` itself fails. Other writers could advance the file
//! beyond the known version again, so the mount looks at the files that it has written without waiting
//! for a program.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dbfs::posix::Inode;
use fuser::Errno;
use fuser::asynchronous::Result;

use crate::errno::errno;
use crate::file::OpenFile;
use crate::lock;
use crate::state::State;

const INTERVAL: Duration = Duration::from_secs(1);
/// A rollback recalls leases before it has its locks. A read after this time waits for its end.
const RECALL_LAG: Duration = Duration::from_millis(20);

impl OpenFile {
    pub fn check_fresh(&self) -> Result<()> {
        if self.is_stale.load(Ordering::SeqCst) {
            return Err(Errno::ESTALE);
        }
        Ok(())
    }

    /// False if the file is stale or `row` is older than it was, which [`State::follow`] must decide.
    pub fn admits(&self, row: &Inode) -> bool {
        self.check_fresh().is_ok() && self.history.advance(row.into())
    }
}

impl State {
    pub fn make_stale(&self, file: &OpenFile) {
        if file.is_stale.swap(true, Ordering::SeqCst) {
            return;
        }
        tracing::warn!(
            inode = file.number,
            "an open file was rolled back, replaced or removed"
        );
        let dropped = std::mem::take(&mut *lock(&file.buffer));
        self.dirty_bytes.fetch_sub(dropped.bytes, Ordering::SeqCst);
        lock(&self.files).retain(|_, (open, _)| !std::ptr::eq(&**open, file));
    }

    /// Notes the result of a write to the database.
    pub fn note_stored<T>(&self, file: &OpenFile, result: Result<T>) -> Result<T> {
        file.is_written.store(true, Ordering::SeqCst);
        if matches!(result, Err(Errno::ESTALE)) {
            self.make_stale(file);
        }
        result
    }

    /// Compares a row that was just read with its open file.
    pub async fn follow(&self, row: &Inode) -> Result<()> {
        match self.open_file(row.number) {
            // The read may only have overlapped a write.
            Some(file) if !file.admits(row) => self.compare(&[file]).await,
            _ => Ok(()),
        }
    }

    /// Fails if a file can no longer be written.
    pub async fn check_writable(&self, file: &OpenFile) -> Result<()> {
        file.check_fresh()?;
        if self.stored(file.number).await?.is_retired() {
            self.make_stale(file);
        }
        file.check_fresh()
    }

    /// Compares the written files after each recall, and once a second. It runs as long as the mount.
    pub async fn follow_written_files(self: Arc<Self>) {
        loop {
            let _ = tokio::time::timeout(INTERVAL, self.recalled.notified()).await;
            tokio::time::sleep(RECALL_LAG).await;
            let mut files = self.open_files();
            files.retain(|file| {
                let leased = || lock(&self.known).row(file.number);
                file.is_written.load(Ordering::SeqCst)
                    && !leased().is_some_and(|row| file.admits(&row))
            });
            // The next round tries again, and each write makes its own check.
            let _ = self.compare(&files).await;
        }
    }

    async fn compare(&self, files: &[Arc<OpenFile>]) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        let known: HashMap<_, _> = files
            .iter()
            .map(|file| (file.number, (file, file.history.newest())))
            .collect();
        let numbers = Vec::from_iter(known.keys().copied());
        for (number, version) in self.volume.versions(&numbers).await.map_err(errno)? {
            if let Some((file, newest)) = known.get(&number)
                && !version.follows(*newest)
            {
                self.make_stale(file);
            }
        }
        Ok(())
    }
}
