//! Takes the writes of programs into the buffers of their files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dbfs::posix::{FILE_SIZE_MAX, Write};
use fuser::asynchronous::Result;
use fuser::{Errno, WriteFlags};
use futures::FutureExt;

use crate::buffer::{Buffer, WriteRequest};
use crate::file::{Descriptor, OpenFile};
use crate::lock;
use crate::state::State;
use crate::stream::Portion;

/// A writer waits while the mount has more bytes than this that are not stored.
const DIRTY_BYTES_MAX: usize = 64 << 20;
/// How often that writer looks again.
const DIRTY_POLL: Duration = Duration::from_millis(2);

impl State {
    pub async fn write(
        self: &Arc<Self>,
        descriptor: &Descriptor,
        mut write: WriteRequest<'_>,
    ) -> Result<()> {
        let file = &descriptor.file;
        if write.end > FILE_SIZE_MAX as u64 {
            return Err(Errno::EFBIG);
        }
        if !file.is_dirty() && file.history.newest().number > 0 {
            self.check_writable(file).await?;
        }
        // Linux may wait for the write of a page while it holds the page's lock.
        let is_direct = descriptor.is_direct && !write.flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        if is_direct {
            self.sizes.until_open(self.ino(file.number)).await;
        }
        for piece in write.data.chunks(Write::bytes_max(file.block_size)) {
            write.data = piece;
            if !self.buffer_write(descriptor, write).await? {
                self.flush(file).await;
                self.end_claim(file).await;
                descriptor.check()?;
                let mut alone = Buffer::default();
                alone.push_write(write);
                let _run = file.storing.begin_run().await;
                file.store(self, &alone).await?;
            }
            write.offset = write.offset.map(|offset| offset + piece.len() as i64);
        }
        if is_direct {
            self.prepare_growth(file.number, write.end as i64).await;
        }
        Ok(())
    }

    /// As [`State::write`], if a program continues its writes and need not wait. False if nothing
    /// was written.
    pub fn write_now(self: &Arc<Self>, descriptor: &Descriptor, write: WriteRequest<'_>) -> bool {
        let file = &descriptor.file;
        let is_plain = write.end <= FILE_SIZE_MAX as u64
            && (1..=Write::bytes_max(file.block_size)).contains(&write.data.len())
            && lock(&file.buffer).bytes > 0
            && !self.sizes.has_readers(self.ino(file.number));
        is_plain && self.buffer_write(descriptor, write).now_or_never() == Some(Ok(true))
    }

    /// Adds bytes to the buffer, as its last step. False if they may exceed the quota.
    async fn buffer_write(
        self: &Arc<Self>,
        descriptor: &Descriptor,
        write: WriteRequest<'_>,
    ) -> Result<bool> {
        let file = &descriptor.file;
        let length = write.data.len();
        while self.dirty_bytes.load(Ordering::SeqCst) + length > DIRTY_BYTES_MAX {
            self.start_flushing();
            tokio::time::sleep(DIRTY_POLL).await;
        }
        if let Some(node) = lock(&self.nodes).get_mut(&file.number) {
            node.cached_version = None;
        }
        let is_closed =
            |buffer: &Buffer| buffer.is_foreign() || buffer.is_full(length, file.block_size);
        let mut was_sent = false;
        while is_closed(&lock(&file.buffer)) {
            let portion = if was_sent {
                Portion::All
            } else {
                Portion::WholeBlocks
            };
            self.start_storing(file, portion).await;
            was_sent = true;
        }
        // A tail may have kept the buffer from becoming empty, which would have refreshed the quota.
        if was_sent && lock(&file.buffer).bytes > 0 {
            self.refresh_quota().await?;
        }
        // No program waits for the write-back of a mapping, so an early error would be lost.
        let is_mapped = write.flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        if !is_mapped && !self.fits_quota(file, write.offset, length).await? {
            return Ok(false);
        }
        // Under the buffer's lock, so that a failure cannot come between the check and the push.
        let mut buffer = lock(&file.buffer);
        descriptor.check()?;
        self.dirty_bytes.fetch_add(length, Ordering::SeqCst);
        buffer.push_write(write);
        Ok(true)
    }

    async fn fits_quota(&self, file: &OpenFile, at: Option<i64>, length: usize) -> Result<bool> {
        if lock(&file.buffer).bytes == 0 {
            self.refresh_quota().await?;
        }
        let growth = lock(&file.buffer).growth_max(at, length, file.block_size);
        Ok(self.reserve_quota(growth))
    }
}
