//! Open files: buffered writing, and reporting writes that failed.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dbfs::Kind;
use dbfs::posix::{FILE_SIZE_MAX, Handle, History, Inode, Volume, Write};
use fuser::asynchronous::Result;
use fuser::{Errno, FopenFlags, WriteFlags};
use futures::FutureExt;
use futures::future::join_all;
use tokio::sync::Semaphore;

use crate::buffer::Buffer;
use crate::callers::{self, Caller};
use crate::leased::{Outcome, Touched};
use crate::lock;
use crate::locks::HeldLocks;
use crate::page_cache::Shrinking;
use crate::read_ahead::ReadAhead;
use crate::state::State;
use crate::storing::Storing;
use crate::stream::{BUFFERS_MAX, Portion, Stream};

/// A writer waits while the mount has more bytes than this that are not stored.
const DIRTY_BYTES_MAX: usize = 64 << 20;
/// How often that writer looks again.
const DIRTY_POLL: Duration = Duration::from_millis(2);

/// What all descriptors of one inode share.
pub(crate) struct OpenFile {
    pub number: i64,
    pub buffer: Mutex<Buffer>,
    pub storing: Storing,
    /// It is locked before `buffer`.
    pub stream: Mutex<Stream>,
    /// One permit for each buffer that may be on its way.
    pub room: Arc<Semaphore>,
    pub locks: Mutex<HeldLocks>,
    pub shrinking: Arc<Shrinking>,
    pub block_size: i32,
    pub history: History,
    /// See [`crate::stale`].
    pub is_stale: AtomicBool,
    /// True once the mount has stored a write, or has tried to.
    pub is_written: AtomicBool,
    kind: Mutex<Kind>,
    /// How many transactions have failed, and the error of the last.
    failures: Mutex<(u64, Errno)>,
    /// How many of them an fsync has reported.
    failures_reported: AtomicU64,
    _handle: Option<Handle>,
}

/// One `open` of a file.
pub(crate) struct Descriptor {
    pub file: Arc<OpenFile>,
    /// How many of the file's failures happened before the open, or were reported by an fsync.
    failures_seen: AtomicU64,
    pub read_ahead: Mutex<ReadAhead>,
    /// True if Linux's page cache is bypassed.
    pub is_direct: bool,
    /// True if it may back a writable shared mapping.
    may_dirty_pages: bool,
    opener: Caller,
}

impl OpenFile {
    /// True if writes are buffered or on their way to the database.
    pub fn is_dirty(&self) -> bool {
        self.storing
            .try_settled()
            .is_none_or(|_settled| lock(&self.buffer).bytes > 0)
    }

    /// True if closing a descriptor has nothing to store, and no lock or claim to release.
    pub fn is_idle(&self) -> bool {
        !self.is_dirty() && lock(&self.locks).fence().is_none() && !lock(&self.stream).has_claim()
    }

    pub fn kind(&self) -> Kind {
        *lock(&self.kind)
    }

    pub fn note_failure(&self, error: Errno) {
        let mut failures = lock(&self.failures);
        *failures = (failures.0 + 1, error);
    }

    /// Stores writes in one transaction, or adds them to the batch. The caller holds `storing`.
    pub async fn store(&self, state: &State, buffer: &Buffer) -> Result<()> {
        let Some(effects) = buffer.effects() else {
            return Ok(());
        };
        self.check_fresh()?;
        let (target, fence) = ((self.number, *lock(&self.kind)), lock(&self.locks).fence());
        if fence.is_none()
            && let Some(version) = state.write_locally(self.number, buffer).await
        {
            self.history.advance(version);
            self.is_written.store(true, Ordering::SeqCst);
            return Ok(());
        }
        let write = |volume: Volume| async move {
            volume
                .write_buffered(target, &buffer.writes, effects, fence, &self.history)
                .await
        };
        let outcome = |kind: &Kind| match kind {
            Kind::Localized => Outcome::Written(buffer),
            _ => Outcome::Unknown,
        };
        let stored = state.changing_entries(Touched::inode(self.number), write, outcome);
        let kind = state.note_stored(self, stored.await)?;
        *lock(&self.kind) = kind;
        Ok(())
    }
}

impl Descriptor {
    /// Fails if the file is stale, or has lost a write that this descriptor must be told about.
    pub fn check(&self) -> Result<()> {
        self.file.check_fresh()?;
        let (count, error) = *lock(&self.file.failures);
        match count > self.failures_seen.load(Ordering::SeqCst) {
            true => Err(error),
            false => Ok(()),
        }
    }
}

impl State {
    pub fn open_file(&self, number: i64) -> Option<Arc<OpenFile>> {
        lock(&self.files).get(&number).map(|(file, _)| file.clone())
    }

    pub fn descriptor(&self, handle: u64) -> Result<Arc<Descriptor>> {
        lock(&self.descriptors)
            .get(&handle)
            .cloned()
            .ok_or(Errno::EBADF)
    }

    /// Linux names no thread when it writes back the pages of a mapping.
    pub fn user_of(&self, descriptor: &Descriptor, thread: u32) -> Caller {
        if thread == 0 {
            descriptor.opener
        } else {
            self.callers.of(thread)
        }
    }

    /// Protects an inode from deletion. This must precede the check that it has a name.
    pub fn hold(&self, number: i64) -> Option<Handle> {
        self.session.as_ref().map(|session| session.hold(number))
    }

    /// As [`State::open`], for a row that was read after [`State::hold`]. `was_open`: a descriptor of
    /// the inode existed before that read.
    pub fn open_stored(
        &self,
        inode: &Inode,
        held: Option<Handle>,
        was_open: bool,
        flags: i32,
    ) -> Result<(u64, FopenFlags)> {
        // ESTALE makes Linux look the name up again.
        if !was_open
            && self
                .session
                .as_ref()
                .is_some_and(|session| !session.protects(inode))
        {
            return Err(Errno::ESTALE);
        }
        Ok(self.open(inode, held, flags))
    }

    /// Adds a descriptor of an inode that `held` protects. Returns its handle and its FUSE flags.
    pub fn open(&self, inode: &Inode, held: Option<Handle>, flags: i32) -> (u64, FopenFlags) {
        let reads = flags & libc::O_ACCMODE != libc::O_WRONLY && flags & libc::O_TRUNC == 0;
        self.observe(
            inode.number,
            None,
            if reads {
                crate::Use::Read
            } else {
                crate::Use::LookedUp
            },
        );
        let file = {
            let mut files = lock(&self.files);
            let (file, descriptors) = files.entry(inode.number).or_insert_with(|| {
                let file = OpenFile {
                    number: inode.number,
                    buffer: Mutex::default(),
                    storing: Storing::default(),
                    stream: Mutex::default(),
                    room: Arc::new(Semaphore::new(BUFFERS_MAX)),
                    locks: Mutex::default(),
                    shrinking: Arc::default(),
                    block_size: inode.block_size,
                    history: History::new(inode.into()),
                    is_stale: AtomicBool::new(false),
                    is_written: AtomicBool::new(false),
                    kind: Mutex::new(inode.kind),
                    failures: Mutex::new((0, Errno::EIO)),
                    failures_reported: AtomicU64::new(0),
                    _handle: held,
                };
                (Arc::new(file), 0)
            });
            *descriptors += 1;
            file.clone()
        };
        let failures = lock(&file.failures).0;
        let is_direct = self.page_cache.is_bypassed(inode, flags);
        let descriptor = Descriptor {
            file,
            failures_seen: AtomicU64::new(failures),
            read_ahead: Mutex::default(),
            is_direct,
            opener: callers::current(),
            may_dirty_pages: flags & libc::O_ACCMODE == libc::O_RDWR,
        };
        let handle = self.next_handle();
        lock(&self.descriptors).insert(handle, Arc::new(descriptor));
        let mut answer = FopenFlags::empty();
        answer.set(FopenFlags::FOPEN_DIRECT_IO, is_direct);
        if let Some(node) = lock(&self.nodes).get_mut(&inode.number) {
            let cached = node.cached_version.replace(inode.version);
            answer.set(FopenFlags::FOPEN_KEEP_CACHE, cached == Some(inode.version));
        }
        (handle, answer)
    }

    pub async fn release(&self, handle: u64) -> Result<()> {
        let descriptor = self.descriptor(handle)?;
        let file = &descriptor.file;
        self.flush(file).await;
        self.end_claim(file).await;
        let unlocked = self.unlock_descriptor(file, handle).await;
        self.remove_descriptor(handle, file);
        unlocked
    }

    pub fn remove_descriptor(&self, handle: u64, file: &OpenFile) {
        lock(&self.descriptors).remove(&handle);
        let mut files = lock(&self.files);
        match files.get_mut(&file.number) {
            // `file` is stale, and the inode was opened again.
            Some((open, _)) if !std::ptr::eq(&**open, file) => {}
            Some((_, descriptors)) if *descriptors > 1 => *descriptors -= 1,
            _ => drop(files.remove(&file.number)),
        }
    }

    /// True if Linux may hold dirty pages of the inode.
    pub fn may_be_mapped(&self, number: i64) -> bool {
        let maps = |open: &Arc<Descriptor>| open.may_dirty_pages && open.file.number == number;
        self.open_file(number).is_some() && lock(&self.descriptors).values().any(maps)
    }

    /// Takes bytes for `offset`, or for the end of the file if `append`.
    pub async fn write(
        self: &Arc<Self>,
        descriptor: &Descriptor,
        (offset, append): (u64, bool),
        flags: WriteFlags,
        data: &[u8],
    ) -> Result<()> {
        let file = &descriptor.file;
        if offset.saturating_add(data.len() as u64) > FILE_SIZE_MAX as u64 {
            return Err(Errno::EFBIG);
        }
        if !file.is_dirty() && file.history.newest().number > 0 {
            self.check_writable(file).await?;
        }
        let mut at = (!append).then_some(offset as i64);
        for piece in data.chunks(Write::bytes_max(file.block_size)) {
            if !self.buffer_write(descriptor, at, flags, piece).await? {
                self.flush(file).await;
                self.end_claim(file).await;
                descriptor.check()?;
                let mut alone = Buffer::default();
                alone.push_write(at, flags, piece);
                let _run = file.storing.begin_run().await;
                file.store(self, &alone).await?;
            }
            at = at.map(|at| at + piece.len() as i64);
        }
        Ok(())
    }

    /// As [`State::write`], if a program continues its writes and need not wait. False if nothing
    /// was written.
    pub fn write_now(
        self: &Arc<Self>,
        descriptor: &Descriptor,
        (offset, append): (u64, bool),
        flags: WriteFlags,
        data: &[u8],
    ) -> bool {
        let file = &descriptor.file;
        let is_plain = offset.saturating_add(data.len() as u64) <= FILE_SIZE_MAX as u64
            && (1..=Write::bytes_max(file.block_size)).contains(&data.len())
            && lock(&file.buffer).bytes > 0;
        let at = (!append).then_some(offset as i64);
        is_plain
            && (self.buffer_write(descriptor, at, flags, data)).now_or_never() == Some(Ok(true))
    }

    /// Adds bytes to the buffer, as its last step. False if they may exceed the quota.
    async fn buffer_write(
        self: &Arc<Self>,
        descriptor: &Descriptor,
        at: Option<i64>,
        flags: WriteFlags,
        data: &[u8],
    ) -> Result<bool> {
        let file = &descriptor.file;
        while self.dirty_bytes.load(Ordering::SeqCst) + data.len() > DIRTY_BYTES_MAX {
            self.start_flushing();
            tokio::time::sleep(DIRTY_POLL).await;
        }
        if let Some(node) = lock(&self.nodes).get_mut(&file.number) {
            node.cached_version = None;
        }
        let is_closed =
            |buffer: &Buffer| buffer.is_foreign() || buffer.is_full(data.len(), file.block_size);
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
        let is_mapped = flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        if !is_mapped && !self.fits_quota(file, at, data.len()).await? {
            return Ok(false);
        }
        // Under the buffer's lock, so that a failure cannot come between the check and the push.
        let mut buffer = lock(&file.buffer);
        descriptor.check()?;
        self.dirty_bytes.fetch_add(data.len(), Ordering::SeqCst);
        buffer.push_write(at, flags, data);
        Ok(true)
    }

    async fn fits_quota(&self, file: &OpenFile, at: Option<i64>, length: usize) -> Result<bool> {
        if lock(&file.buffer).bytes == 0 {
            self.refresh_quota().await?;
        }
        let growth = lock(&file.buffer).growth_max(at, length, file.block_size);
        Ok(self.reserve_quota(growth))
    }

    /// Starts to store the buffer of each file. A file whose earlier writes wait delays no other.
    pub fn start_flushing(self: &Arc<Self>) {
        for file in self.open_files() {
            let is_buffered = lock(&file.buffer).bytes > 0;
            if is_buffered && file.storing.try_settled().is_some() {
                let state = self.clone();
                tokio::spawn(async move { state.flush(&file).await });
            }
        }
    }

    pub fn open_files(&self) -> Vec<Arc<OpenFile>> {
        let files = lock(&self.files);
        files.values().map(|(file, _)| file.clone()).collect()
    }

    /// Returns when all earlier writes to the file are stored or have failed. False if one failed.
    pub async fn flush(&self, file: &Arc<OpenFile>) -> bool {
        let failures = lock(&file.failures).0;
        if lock(&file.buffer).bytes > 0 {
            self.start_storing(file, Portion::All).await;
        }
        drop(file.storing.settled().await);
        failures == lock(&file.failures).0
    }

    pub async fn flush_all(&self) -> bool {
        let files = self.open_files();
        let flushed = join_all(files.iter().map(|file| self.flush(file))).await;
        flushed.into_iter().all(|stored| stored)
    }

    /// Flushes an inode before another change of it, and returns the fence for that change.
    pub async fn settle(&self, number: i64) -> Option<i64> {
        let file = self.open_file(number)?;
        self.flush(&file).await;
        self.end_claim(&file).await;
        lock(&file.locks).fence()
    }

    /// Flushes an inode before it gets a new name. Fails if it lacks writes and no fsync has said so.
    pub async fn settle_whole(&self, number: i64) -> Result<()> {
        let Some(file) = self.open_file(number) else {
            return Ok(());
        };
        self.flush(&file).await;
        let (count, error) = *lock(&file.failures);
        match count > file.failures_reported.load(Ordering::SeqCst) {
            true => Err(error),
            false => Ok(()),
        }
    }

    /// For close and fsync. Only an fsync clears a failure: the close may be that of a child process
    /// which has inherited the descriptor and ignores the error.
    pub async fn sync(&self, descriptor: &Descriptor, clears: bool) -> Result<()> {
        let file = &descriptor.file;
        // Storing a write makes the same check.
        if !file.is_dirty() && file.is_written.load(Ordering::SeqCst) {
            self.check_writable(file).await?;
        }
        self.flush(file).await;
        if clears {
            self.store_batch().await;
        } else {
            self.end_claim(&descriptor.file).await;
        }
        let result = descriptor.check();
        if clears {
            let failures = lock(&descriptor.file.failures).0;
            descriptor.failures_seen.store(failures, Ordering::SeqCst);
            descriptor
                .file
                .failures_reported
                .store(failures, Ordering::SeqCst);
        }
        result
    }
}
