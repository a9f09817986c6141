//! What a mount knows: the inodes that Linux refers to, and the open files and directories.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant, SystemTime};

use dbfs::posix::{Inode, ROOT, Session, Space, Volume};
use dbos_client::RangeLeases;
use fuser::Errno;
use fuser::asynchronous::Result;
use tokio::sync::{Notify, Semaphore};

use crate::cache::Cache;
use crate::callers::Callers;
use crate::delegation::Delegations;
use crate::directory::POSITION_BYTES_MAX;
use crate::errno::errno;
use crate::file::{Descriptor, OpenFile};
use crate::leased::Known;
use crate::listings::Listings;
use crate::neighbours::Scan;
use crate::page_cache::PageCache;
use crate::promises::Promises;
use crate::read::Contents;
use crate::sizes::Sizes;
use crate::write_back::WriteBack;
use crate::{lock, read_ahead};

pub(crate) struct State {
    /// For the tasks that outlive a request.
    pub shared: Weak<State>,
    pub volume: Volume,
    pub callers: Arc<Callers>,
    /// `None` where nothing can be leased.
    pub leases: Option<RangeLeases>,
    /// It is locked before `nodes` and the promises.
    pub known: Arc<Mutex<Known>>,
    /// Notified when a lease is recalled.
    pub recalled: Notify,
    pub write_back: Option<WriteBack>,
    /// As [`Volume::records_reads`].
    pub records_reads: bool,
    /// See [`crate::Options::owner`].
    pub owner: Option<(u32, u32)>,
    pub observed: Option<crate::Observed>,
    /// The number of the directory that is mounted.
    pub top: i64,
    pub promises: Arc<Promises>,
    /// `None` on a mount of an earlier moment.
    pub session: Option<Session>,
    pub nodes: Mutex<HashMap<i64, Node>>,
    /// By inode number, each with the number of its descriptors.
    pub files: Mutex<HashMap<i64, (Arc<OpenFile>, usize)>>,
    pub descriptors: Mutex<HashMap<u64, Arc<Descriptor>>>,
    /// It is locked after `known`.
    pub listings: Mutex<Listings>,
    /// The names that directory positions stand for.
    pub positions: Mutex<Cache<u64, String>>,
    pub contents: Contents,
    pub scan: Scan,
    pub page_cache: PageCache,
    pub sizes: Sizes,
    pub delegations: Delegations,
    pub lockers: crate::lockers::Lockers,
    /// An estimate of the bytes that the quota leaves for new writes. `None` without a quota.
    pub quota_left: Mutex<Option<i64>>,
    /// Bytes that are buffered or on their way to the database.
    pub dirty_bytes: AtomicUsize,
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
    /// True if a job has opened it last, and so may have filled that cache.
    pub is_cached_for_job: bool,
    /// The inode's change time when Linux last got a name for it.
    changed_at_lookup: SystemTime,
    /// True if Linux may have cached an access control list.
    has_had_xattrs: bool,
}

impl Node {
    fn note(&mut self, inode: &Inode) {
        self.has_had_xattrs |= inode.has_xattrs;
        self.last.clone_from(inode);
    }
}

impl State {
    pub fn new(
        (volume, leases): (Volume, Option<RangeLeases>),
        session: Option<Session>,
        top: &Inode,
        options: crate::Options,
        records_reads: bool,
    ) -> Arc<Self> {
        let known = Arc::<Mutex<Known>>::default();
        // The mount of a sandbox has an owner, and its login names its only job.
        let callers = Arc::new(Callers::new(volume.clone(), options.owner.is_none()));
        let promises = Arc::<Promises>::default();
        let state = Arc::new_cyclic(|shared| Self {
            shared: shared.clone(),
            top: top.number,
            sizes: promises.sizes.clone(),
            promises,
            delegations: Delegations::default(),
            lockers: Default::default(),
            contents: Contents::new(callers.clone(), known.clone()),
            scan: Scan::default(),
            callers,
            write_back: (options.write_back && session.is_some()).then(WriteBack::default),
            records_reads,
            owner: options.owner,
            observed: options.observes.then(Default::default),
            known,
            recalled: Notify::new(),
            leases,
            volume,
            session,
            nodes: Mutex::default(),
            files: Mutex::default(),
            descriptors: Mutex::default(),
            listings: Mutex::default(),
            positions: Mutex::new(Cache::new(POSITION_BYTES_MAX)),
            page_cache: PageCache::default(),
            quota_left: Mutex::default(),
            dirty_bytes: AtomicUsize::new(0),
            read_ahead_budget: Arc::new(Semaphore::new(read_ahead::CHUNKS_MAX)),
            handles: AtomicU64::new(1),
            space: Mutex::default(),
        });
        state.remember(top);
        state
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
            is_cached_for_job: false,
            changed_at_lookup: inode.changed,
            has_had_xattrs: false,
        });
        node.lookups += 1;
        node.note(inode);
        let is_list_outdated = node.has_had_xattrs && node.changed_at_lookup != inode.changed;
        // Linux caches an access control list without a time limit, and keeps it when a new name
        // leads to a known inode. The lock stays, so that no other reply precedes the notification.
        if is_list_outdated {
            self.promises.expire_attributes(self.ino(inode.number));
        }
        node.changed_at_lookup = inode.changed;
    }

    pub fn forget(&self, number: i64, lookups: u64) {
        if number == self.top {
            return;
        }
        let mut nodes = lock(&self.nodes);
        match nodes.get_mut(&number) {
            Some(node) if node.lookups > lookups => node.lookups -= lookups,
            _ => drop(nodes.remove(&number)),
        }
    }

    /// Records the newest row of an inode that Linux refers to.
    pub fn note(&self, inode: &Inode) {
        if let Some(node) = lock(&self.nodes).get_mut(&inode.number) {
            node.note(inode);
        }
    }

    pub fn last_seen(&self, number: i64) -> Option<Inode> {
        lock(&self.nodes).get(&number).map(|node| node.last.clone())
    }

    /// The inode as the database has it now.
    pub async fn stored(&self, number: i64) -> Result<Inode> {
        let Some(known) = self.last_seen(number) else {
            return self
                .volume
                .inode(number)
                .await
                .map_err(errno)?
                .ok_or(Errno::ESTALE);
        };
        let found = match self.leased_row(&known).await? {
            None => self.volume.refresh(&known).await.map_err(errno)?,
            found => found,
        };
        match found {
            Some(inode) => {
                self.follow(&inode).await?;
                self.note(&inode);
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
        let _settled = file.storing.settled().await;
        let mut inode = self.stored(number).await?;
        lock(&file.buffer).apply_to(&mut inode);
        Ok(inode)
    }

    /// Looks up an entry of a directory.
    pub async fn child(&self, directory: i64, name: &str) -> Result<Inode> {
        if let Some(found) = self.leased_child(directory, name).await? {
            return found.ok_or(Errno::ENOENT);
        }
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
        self.store_batch().await;
        let space = self.volume.space().await.map_err(errno)?;
        let took = start.elapsed();
        if took > Duration::from_millis(100) && space.quota.is_none() {
            *lock(&self.space) = Some((space, start + took * 20));
        }
        Ok(space)
    }
}
