//! The open directories, and the listings that Linux may cache (`FOPEN_CACHE_DIR`).
//!
//! A directory that is opened under its lease gets a **caching handle**. Linux then stores the listing in
//! the directory's pages, and drops it by itself after a change through this mount. A later open keeps the
//! pages under the same lease, as long as the promises that came with the entries last. After that, a new
//! listing is cheaper than a lookup of each entry.
//!
//! A caching handle may outlive its lease, and `rewinddir` sends no request. Linux does check the
//! directory's attributes first. So those never outlast the lease, and once it has ended the mount drops
//! the pages before it answers that check, and before it lets Linux complete a listing.

use std::collections::HashMap;
use std::time::Instant;

use dbos_client::LeaseId;
use fuser::asynchronous::Result;
use fuser::{Errno, FopenFlags};

use crate::leased::Known;
use crate::lock;
use crate::state::State;

#[derive(Default)]
pub(crate) struct Listings {
    handles: HashMap<u64, Handle>,
    cached: HashMap<i64, Cached>,
}

struct Handle {
    /// The position at which its last reply has reached the end.
    end: Option<u64>,
    caches: bool,
}

/// The pages of one directory.
struct Cached {
    /// All its caching handles were opened under this lease.
    lease: LeaseId,
    handles: usize,
    /// Linux has dropped the pages from before the lease.
    is_clean: bool,
    /// The end of the promises for its entries.
    until: Instant,
}

impl Listings {
    /// For a request for entries. Returns where the handle's last reply has reached the end.
    pub fn begin_read(&mut self, number: i64, handle: u64) -> Result<Option<u64>> {
        let handle = self.handles.get(&handle).ok_or(Errno::EBADF)?;
        if let Some(cached) = self.cached.get_mut(&number).filter(|_| handle.caches) {
            cached.is_clean = true;
        }
        Ok(handle.end)
    }

    pub fn set_end(&mut self, handle: u64, end: Option<u64>) {
        if let Some(handle) = self.handles.get_mut(&handle) {
            handle.end = end;
        }
    }

    pub fn close(&mut self, number: i64, handle: u64) {
        let caches = self.handles.remove(&handle).is_some_and(|own| own.caches);
        if let Some(cached) = self.cached.get_mut(&number).filter(|_| caches) {
            cached.handles -= 1;
        }
    }

    /// Forgets the pages that no handle uses, and that no open would keep.
    pub fn sweep(&mut self) {
        let now = Instant::now();
        self.cached
            .retain(|_, cached| cached.handles > 0 || now < cached.until);
    }

    /// The lease of a directory's caching handles, if it has any.
    fn lease_of(&self, number: i64) -> Option<LeaseId> {
        let cached = self.cached.get(&number).filter(|own| own.handles > 0);
        cached.map(|cached| cached.lease)
    }
}

impl State {
    /// Returns the handle and its FUSE flags.
    pub fn open_directory(&self, number: i64) -> (u64, FopenFlags) {
        self.observe(number, None, crate::Use::Listed);
        let (handle, now) = (self.next_handle(), Instant::now());
        let mut known = lock(&self.known);
        let mut listings = lock(&self.listings);
        let lease = (known.live(number).map(|directory| directory.lease))
            .filter(|lease| listings.lease_of(number).is_none_or(|id| id == lease.id));
        let (end, caches) = (None, lease.is_some());
        listings.handles.insert(handle, Handle { end, caches });
        let Some(lease) = lease else {
            return (handle, FopenFlags::empty());
        };
        let new = || Cached {
            lease: lease.id,
            handles: 0,
            is_clean: false,
            until: lease.until,
        };
        let cached = listings.cached.entry(number).or_insert_with(new);
        if cached.lease != lease.id {
            *cached = new();
        }
        cached.handles += 1;
        let mut flags = FopenFlags::FOPEN_CACHE_DIR;
        if cached.is_clean && now < cached.until {
            flags |= FopenFlags::FOPEN_KEEP_CACHE;
        } else {
            cached.until = lease.until;
        }
        drop((listings, known));
        self.promises
            .limit_attributes(self.ino(number), lease.until);
        (handle, flags)
    }

    /// The latest end of a promise for an inode's attributes. `None` unless it has caching handles.
    pub fn listing_limit(&self, known: &mut Known, number: i64) -> Option<Instant> {
        let id = lock(&self.listings).lease_of(number)?;
        let lease = known.live(number).map(|directory| directory.lease);
        Some((lease.filter(|lease| lease.id == id)).map_or_else(Instant::now, |lease| lease.until))
    }

    /// True if the directory has a caching handle whose lease has ended.
    pub fn has_outdated_listing(&self, number: i64) -> bool {
        let limit = self.listing_limit(&mut lock(&self.known), number);
        limit.is_some_and(|limit| limit <= Instant::now())
    }

    pub async fn drop_outdated_listing(&self, number: i64) {
        if self.has_outdated_listing(number) {
            self.page_cache.drop_pages(self.ino(number)).await;
        }
    }
}
