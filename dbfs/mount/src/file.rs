//! Open files: reading, buffered writing, and reporting writes that failed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use dbfs::Kind;
use dbfs::posix::{FILE_SIZE_MAX, Handle, Inode, Write};
use fuser::asynchronous::Result;
use fuser::{Errno, FopenFlags};
use futures::future::join_all;
use tokio::sync::RwLock;

use crate::buffer::Buffer;
use crate::errno::errno;
use crate::lock;
use crate::locks::HeldLocks;
use crate::read_ahead::{ReadAhead, gather};
use crate::state::State;

/// A writer waits while the mount has more bytes than this that are not stored.
const DIRTY_BYTES_MAX: usize = 64 << 20;

/// What all descriptors of one inode share.
pub(crate) struct OpenFile {
    pub number: i64,
    pub buffer: Mutex<Buffer>,
    /// Held exclusively while writes are on their way to the database.
    pub storing: Arc<RwLock<()>>,
    pub locks: Mutex<HeldLocks>,
    block_size: i32,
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
    read_ahead: Mutex<ReadAhead>,
}

impl Descriptor {
    /// Fails if a write has been lost that this descriptor must be told about.
    fn check(&self) -> Result<()> {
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

    /// Protects an inode from deletion. This must precede the check that it has a name.
    pub fn hold(&self, number: i64) -> Option<Handle> {
        self.session.as_ref().map(|session| session.hold(number))
    }

    /// Adds a descriptor of an inode that `held` protects. Returns its handle and its FUSE flags.
    pub fn open(&self, inode: &Inode, held: Option<Handle>, flags: i32) -> (u64, FopenFlags) {
        let file = {
            let mut files = lock(&self.files);
            let (file, descriptors) = files.entry(inode.number).or_insert_with(|| {
                let file = OpenFile {
                    number: inode.number,
                    buffer: Mutex::default(),
                    storing: Arc::default(),
                    locks: Mutex::default(),
                    block_size: inode.block_size,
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
        let descriptor = Descriptor {
            file,
            failures_seen: AtomicU64::new(failures),
            read_ahead: Mutex::default(),
        };
        let handle = self.next_handle();
        lock(&self.descriptors).insert(handle, Arc::new(descriptor));
        let mut answer = FopenFlags::empty();
        // The page cache would split an append at a page boundary, and another mount's append could
        // land between the parts.
        let appends = flags & libc::O_APPEND != 0 && flags & libc::O_ACCMODE == libc::O_WRONLY;
        answer.set(FopenFlags::FOPEN_DIRECT_IO, appends);
        if !appends && let Some(node) = lock(&self.nodes).get_mut(&inode.number) {
            let cached = node.cached_version.replace(inode.version);
            answer.set(FopenFlags::FOPEN_KEEP_CACHE, cached == Some(inode.version));
        }
        (handle, answer)
    }

    pub async fn release(&self, handle: u64) -> Result<()> {
        let descriptor = self.descriptor(handle)?;
        let file = &descriptor.file;
        self.flush(file).await;
        let unlocked = self.unlock_descriptor(file, handle).await;
        lock(&self.descriptors).remove(&handle);
        let mut files = lock(&self.files);
        match files.get_mut(&file.number) {
            Some((_, descriptors)) if *descriptors > 1 => *descriptors -= 1,
            _ => drop(files.remove(&file.number)),
        }
        unlocked
    }

    pub async fn read(&self, descriptor: &Descriptor, offset: u64, size: u32) -> Result<Bytes> {
        self.flush(&descriptor.file).await;
        let inode = self.stored(descriptor.file.number).await?;
        let start = offset.min(inode.size as u64) as i64;
        let range = (start, inode.size.min(start + i64::from(size)));
        if range.0 == range.1 {
            return Ok(Bytes::new());
        }
        let source = (&self.volume, &self.read_ahead_budget);
        let chunks = lock(&descriptor.read_ahead).plan(source, &inode, range);
        if let Some(chunks) = chunks
            && let Ok(data) = gather(chunks, range).await
        {
            return Ok(data);
        }
        let data = self.volume.read(&inode, start, size as usize).await;
        data.map(Bytes::from).map_err(errno)
    }

    /// Buffers bytes for `offset`, or for the end of the file if `append`.
    pub async fn write(
        &self,
        descriptor: &Descriptor,
        offset: u64,
        append: bool,
        data: &[u8],
    ) -> Result<()> {
        let file = &descriptor.file;
        if offset.saturating_add(data.len() as u64) > FILE_SIZE_MAX as u64 {
            return Err(Errno::EFBIG);
        }
        if self.dirty_bytes.load(Ordering::SeqCst) + data.len() > DIRTY_BYTES_MAX {
            self.flush_all().await;
        }
        if let Some(node) = lock(&self.nodes).get_mut(&file.number) {
            node.cached_version = None;
        }
        let mut offset = offset as i64;
        for piece in data.chunks(Write::bytes_max(file.block_size)) {
            while lock(&file.buffer).is_full(piece.len(), file.block_size) {
                self.start_storing(file).await;
            }
            descriptor.check()?;
            self.dirty_bytes.fetch_add(piece.len(), Ordering::SeqCst);
            lock(&file.buffer).push((!append).then_some(offset), piece);
            offset += piece.len() as i64;
        }
        Ok(())
    }

    /// Sends the buffered writes after those that are on their way, and does not wait for the result.
    async fn start_storing(&self, file: &Arc<OpenFile>) {
        let storing = file.storing.clone().write_owned().await;
        let buffer = std::mem::take(&mut *lock(&file.buffer));
        let Some(modified) = buffer.modified else {
            return;
        };
        let (volume, dirty_bytes, file) =
            (self.volume.clone(), self.dirty_bytes.clone(), file.clone());
        tokio::spawn(async move {
            let (target, fence) = ((file.number, *lock(&file.kind)), lock(&file.locks).fence());
            match volume
                .write(target, &buffer.writes, modified, fence)
                .await
                .map_err(errno)
            {
                Ok(kind) => *lock(&file.kind) = kind,
                Err(error) => {
                    // Later writes would leave a hole where these were.
                    let later = std::mem::take(&mut *lock(&file.buffer));
                    dirty_bytes.fetch_sub(later.bytes, Ordering::SeqCst);
                    let mut failures = lock(&file.failures);
                    *failures = (failures.0 + 1, error);
                }
            }
            dirty_bytes.fetch_sub(buffer.bytes, Ordering::SeqCst);
            drop(storing);
        });
    }

    /// Returns when all earlier writes to the file are stored or have failed. False if one failed.
    pub async fn flush(&self, file: &Arc<OpenFile>) -> bool {
        let failures = lock(&file.failures).0;
        if lock(&file.buffer).bytes > 0 {
            self.start_storing(file).await;
        }
        drop(file.storing.read().await);
        failures == lock(&file.failures).0
    }

    pub async fn flush_all(&self) -> bool {
        let files: Vec<_> = lock(&self.files)
            .values()
            .map(|(file, _)| file.clone())
            .collect();
        let flushed = join_all(files.iter().map(|file| self.flush(file))).await;
        flushed.into_iter().all(|stored| stored)
    }

    /// Flushes an inode before another change of it, and returns the fence for that change.
    pub async fn settle(&self, number: i64) -> Option<i64> {
        let file = self.open_file(number)?;
        self.flush(&file).await;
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
        self.flush(&descriptor.file).await;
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
