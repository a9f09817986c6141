//! What a mount knows: the inodes that Linux refers to, and the open files and directories.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dbfs::posix::{Inode, ROOT, Session, Space, Volume};
use fuser::Errno;
use fuser::asynchronous::Result;
use futures::future::{join, join_all};
use tokio::sync::Semaphore;

use crate::cache::Cache;
use crate::directory::{Listing, POSITION_BYTES_MAX};
use crate::errno::errno;
use crate::file::{Descriptor, OpenFile};
use crate::page_cache::PageCache;
use crate::read::Contents;
use crate::{lock, read_ahead};

pub(crate) struct State {
    pub volume: Volume,
    /// `None` on a mount of an earlier moment.
    pub session: Option<Session>,
    pub nodes: Mutex<HashMap<i64, Node>>,
    /// By inode number, each with the number of its descriptors.
    pub files: Mutex<HashMap<i64, (Arc<OpenFile>, usize)>>,
    pub descriptors: Mutex<HashMap<u64, Arc<Descriptor>>>,
    pub listings: Mutex<HashMap<u64, Arc<tokio::sync::Mutex<Listing>>>>,
    /// The names that directory positions stand for.
    pub positions: Mutex<Cache<u64, String>>,
    pub contents: Contents,
    pub page_cache: PageCache,
    /// An estimate of the bytes that the quota leaves for new writes. `None` without a quota.
    pub quota_left: Mutex<Option<i64>>,
    /// Bytes that are buffered or on their way to the database.
    pub dirty_bytes: Arc<AtomicUsize>,
    pub read_ahead_budget: Arc<Semaphore>,
    handles: AtomicU64,
    /// The last figures for statfs, and until when they are used.
    space: Mutex<Option<(Space, Instant)>>,
}

pub(crate) struct Node {
    /// References that Linux has not given back.
    lookups: u64,
    /// The row as last read. Its name is the key under which the lease cache has the inode.
    pub last: Inode,
    /// The version of the content that Linux may have cached.
    pub cached_version: Option<i64>,
}

impl State {
    pub fn new(volume: Volume, session: Option<Session>) -> Self {
        Self {
            contents: Contents::new(volume.clone()),
            volume,
            session,
            nodes: Mutex::default(),
            files: Mutex::default(),
            descriptors: Mutex::default(),
            listings: Mutex::default(),
            positions: Mutex::new(Cache::new(POSITION_BYTES_MAX)),
            page_cache: PageCache::default(),
            quota_left: Mutex::default(),
            dirty_bytes: Arc::default(),
            read_ahead_budget: Arc::new(Semaphore::new(read_ahead::CHUNKS_MAX)),
            handles: AtomicU64::new(1),
            space: Mutex::default(),
        }
    }

    pub async fn leave(&self) -> dbos_client::Result<()> {
        match &self.session {
            Some(session) => session.leave().await,
            None => Ok(()),
        }
    }

    pub fn next_handle(&self) -> u64 {
        self.handles.fetch_add(1, Ordering::Relaxed)
    }

    /// Counts a reference that a reply is about to give to Linux.
    pub fn remember(&self, inode: &Inode) {
        let mut nodes = lock(&self.nodes);
        let node = nodes.entry(inode.number).or_insert_with(|| Node {
            lookups: 0,
            last: inode.clone(),
            cached_version: None,
        });
        node.lookups += 1;
        node.last.clone_from(inode);
    }

    pub fn forget(&self, number: i64, lookups: u64) {
        let mut nodes = lock(&self.nodes);
        match nodes.get_mut(&number) {
            Some(node) if node.lookups > lookups => node.lookups -= lookups,
            _ => drop(nodes.remove(&number)),
        }
    }

    pub fn last_seen(&self, number: i64) -> Option<Inode> {
        lock(&self.nodes).get(&number).map(|node| node.last.clone())
    }

    /// The inode as the database has it now.
    pub async fn stored(&self, number: i64) -> Result<Inode> {
        let Some(known) = self.last_seen(number).filter(|_| number != ROOT) else {
            return self
                .volume
                .inode(number)
                .await
                .map_err(errno)?
                .ok_or(Errno::ESTALE);
        };
        match self.volume.refresh(&known).await.map_err(errno)? {
            Some(inode) => {
                if let Some(node) = lock(&self.nodes).get_mut(&number) {
                    node.last.clone_from(&inode);
                }
                Ok(inode)
            }
            None if known.file_type() == Inode::FILE => Err(Errno::ESTALE),
            // A removed directory may still be a working directory, and a removed pipe may be open.
            None => Ok(Inode { links: 0, ..known }),
        }
    }

    /// The inode with this mount's buffered writes.
    pub async fn current(&self, number: i64) -> Result<Inode> {
        let Some(file) = self.open_file(number) else {
            return self.stored(number).await;
        };
        // No write is on its way meanwhile, so each is either stored or in the buffer.
        let _settled = file.storing.read().await;
        let mut inode = self.stored(number).await?;
        lock(&file.buffer).apply_to(&mut inode);
        Ok(inode)
    }

    /// Runs a change of an inode, or of its entry `name`, and meanwhile gives back this mount's
    /// leases on both.
    pub async fn changing<T>(
        &self,
        number: i64,
        name: Option<&str>,
        change: impl Future<Output = dbos_client::Result<T>>,
    ) -> Result<T> {
        let inode = match number {
            ROOT => self.volume.cached_root(),
            _ => self.last_seen(number),
        };
        let entry = inode.as_ref().zip(name);
        let entry = entry.and_then(|(inode, name)| self.volume.cached(&inode.path(), name));
        let evictions = inode.iter().chain(&entry).map(|row| self.volume.evict(row));
        join(join_all(evictions), change).await.1.map_err(errno)
    }

    /// Looks up an entry of a directory.
    pub async fn child(&self, directory: i64, name: &str) -> Result<Inode> {
        let mut path = self.path_of(directory).await?;
        loop {
            let found = self.volume.lookup(&path, name).await.map_err(errno)?;
            // Entries are keyed by path, so the result holds only if the directory has not moved.
            let after = self.path_of(directory).await?;
            if after == path {
                return found.ok_or(Errno::ENOENT);
            }
            path = after;
        }
    }

    async fn path_of(&self, directory: i64) -> Result<String> {
        if directory == ROOT {
            return Ok("/".into());
        }
        let inode = self.stored(directory).await?;
        (inode.links > 0).then(|| inode.path()).ok_or(Errno::ENOENT)
    }

    /// Adding up a large tree is slow, so a result is used for twenty times as long as it took.
    pub async fn space(&self) -> Result<Space> {
        let start = Instant::now();
        if let Some((space, _)) = lock(&self.space).filter(|(_, until)| start < *until) {
            return Ok(space);
        }
        let space = self.volume.space().await.map_err(errno)?;
        let took = start.elapsed();
        if took > Duration::from_millis(100) && space.quota.is_none() {
            *lock(&self.space) = Some((space, start + took * 20));
        }
        Ok(space)
    }
}
