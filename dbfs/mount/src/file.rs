//! Open files: their descriptors, storing their buffers, and reporting writes that failed.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use dbfs::Kind;
use dbfs::posix::{Handle, History, Inode, Volume};
use fuser::asynchronous::Result;
use fuser::{Errno, FopenFlags};
use futures::future::join_all;
use tokio::sync::{Semaphore, oneshot};

use crate::buffer::Buffer;
use crate::callers::{self, Caller};
use crate::killable::killable_for;
use crate::leased::{Outcome, Touched};
use crate::locks::HeldLocks;
use crate::read_ahead::ReadAhead;
use crate::sizes::Reader;
use crate::state::State;
use crate::storing::Storing;
use crate::stream::{BUFFERS_MAX, Portion, Stream};
use crate::{here_first, lock};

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
    pub block_size: i32,
    pub history: History,
    /// See [`crate::stale`].
    pub is_stale: AtomicBool,
    /// True once the mount has stored a write, or has tried to.
    pub is_written: AtomicBool,
    /// The number of its descriptors that may write.
    writers: AtomicUsize,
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
    /// `O_RDONLY`, `O_WRONLY` or `O_RDWR`.
    access: i32,
    /// Present if it only reads, through the page cache.
    _reader: Option<Reader>,
    opener: Caller,
}

impl OpenFile {
    /// True if writes are buffered or on their way to the database.
    pub fn is_dirty(&self) -> bool {
        self.storing
            .try_settled()
            .is_none_or(|_settled| !lock(&self.buffer).is_empty())
    }

    pub fn is_open_for_writing(&self) -> bool {
        self.writers.load(Ordering::SeqCst) > 0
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

    /// Stores a buffer in one transaction, or adds it to the batch. The caller holds `storing`.
    pub async fn store(&self, state: &State, buffer: &Buffer) -> Result<()> {
        self.check_fresh()?;
        let (target, fence) = ((self.number, *lock(&self.kind)), lock(&self.locks).fence());
        if fence.is_none()
            && let Some(version) = state.write_locally(self.number, buffer).await
        {
            self.history.advance(version);
            self.is_written.store(true, Ordering::SeqCst);
            return Ok(());
        }
        let changes = buffer.changes.as_ref();
        let write = |volume: Volume| async move {
            let writes = &buffer.writes;
            match (buffer.effects(), changes) {
                (Some(effects), _) => {
                    volume
                        .write_buffered(target, writes, effects, changes, fence, &self.history)
                        .await
                }
                (None, Some(changes)) => {
                    volume.set_buffered_attributes(self.number, changes).await?;
                    Ok(target.1)
                }
                (None, None) => Ok(target.1),
            }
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
                    writers: AtomicUsize::new(0),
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
        let is_direct = self.bypasses_page_cache(inode, flags);
        let access = flags & libc::O_ACCMODE;
        let is_reader = !is_direct && access == libc::O_RDONLY;
        file.writers
            .fetch_add(usize::from(access != libc::O_RDONLY), Ordering::SeqCst);
        let mut answer = FopenFlags::empty();
        answer.set(FopenFlags::FOPEN_DIRECT_IO, is_direct);
        let descriptor = Descriptor {
            file,
            failures_seen: AtomicU64::new(failures),
            read_ahead: Mutex::default(),
            is_direct,
            opener: callers::current(),
            access,
            _reader: is_reader.then(|| self.sizes.add_reader(self.ino(inode.number), inode.size)),
        };
        let handle = self.next_handle();
        lock(&self.descriptors).insert(handle, Arc::new(descriptor));
        if let Some(node) = lock(&self.nodes).get_mut(&inode.number) {
            let cached = node.cached_version.replace(inode.version);
            // Provenance must see the read of another program too. That of a job counts at its open.
            let is_job = callers::current().is_some();
            let hides_read = std::mem::replace(&mut node.is_cached_for_job, is_job) && !is_job;
            let keeps = cached == Some(inode.version) && !hides_read;
            answer.set(FopenFlags::FOPEN_KEEP_CACHE, keeps);
        }
        (handle, answer)
    }

    /// The `close` of one of a descriptor's copies, by the process `owner`.
    pub async fn close_descriptor(&self, handle: u64, owner: i64, thread: u32) -> Result<()> {
        let descriptor = self.descriptor(handle)?;
        let state = self.shared.upgrade().ok_or(Errno::EIO)?;
        let (sender, closed) = oneshot::channel();
        // This goes on if the caller is killed, so that its locks outlast its writes.
        here_first::run(&tokio::runtime::Handle::current(), async move {
            let synced = state.sync(&descriptor, false).await;
            let unlocked = state.unlock(&descriptor.file, (false, owner)).await;
            let _ = sender.send(synced.and(unlocked));
        });
        killable_for(thread, async { closed.await.map_err(|_| Errno::EIO)? }).await
    }

    pub async fn release(&self, handle: u64) -> Result<()> {
        let descriptor = self.descriptor(handle)?;
        let file = &descriptor.file;
        self.flush(file).await;
        self.end_claim(file).await;
        let unlocked = self.unlock_descriptor(file, handle).await;
        self.remove_descriptor(handle, &descriptor);
        unlocked
    }

    pub fn remove_descriptor(&self, handle: u64, descriptor: &Descriptor) {
        lock(&self.descriptors).remove(&handle);
        let file = &*descriptor.file;
        let writers = usize::from(descriptor.access != libc::O_RDONLY);
        file.writers.fetch_sub(writers, Ordering::SeqCst);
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
        let maps =
            |open: &Arc<Descriptor>| open.access == libc::O_RDWR && open.file.number == number;
        self.open_file(number).is_some() && lock(&self.descriptors).values().any(maps)
    }

    /// Starts to store the buffer of each file. A file whose earlier writes wait delays no other.
    pub fn start_flushing(self: &Arc<Self>) {
        for file in self.open_files() {
            let is_buffered = !lock(&file.buffer).is_empty();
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
        if !lock(&file.buffer).is_empty() {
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
