//! Lets Linux cache names and attributes that a lease on their directory covers.
//!
//! A reply with a time to live is a **promise**. It ends no later than the lease, so a stopped mount
//! serves nothing stale. Before the mount gives a lease back, it tells Linux to ask again.
//!
//! Expiring a name takes the lock of its directory, which Linux holds during a change there. If that
//! change waits for the client that wants the lease, only the end of the promise helps. So no name is
//! promised in a directory that another client has just changed. Each create begins with the lookup of an
//! absent name, so absence is promised only in a directory at rest. Withdrawing attributes takes no lock.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use dbfs::posix::name;
use dbos_client::{Lease, LeaseId};
use fuser::{INodeNo, Notifier};
use tokio::task::spawn_blocking;

use crate::lock;
use crate::page_cache::APPLY;
use crate::sizes::Sizes;

/// A directory is at rest if no entry has come or gone for this time.
pub(crate) const REST: Duration = Duration::from_secs(1);
/// How often a withdrawal looks whether a directory is still locked.
const POLL: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct Promises {
    /// It is told of each notification about attributes.
    pub sizes: Sizes,
    pub notifier: OnceLock<Notifier>,
    /// Before Linux 6.2, expiring a name would unmount whatever is mounted on it.
    pub can_expire: AtomicBool,
    book: Mutex<Book>,
}

#[derive(Default)]
struct Book {
    by_lease: HashMap<LeaseId, Made>,
    /// The end of the last promise for each inode's attributes.
    attributes: HashMap<INodeNo, Instant>,
    /// The number of pending changes for which Linux has locked each directory.
    locked: HashMap<INodeNo, usize>,
}

/// The promises under one lease, each with its end.
#[derive(Clone)]
struct Made {
    directory: INodeNo,
    names: HashMap<String, Instant>,
    inodes: HashMap<INodeNo, Instant>,
    /// When Linux has applied the last reply. An earlier notification could be overwritten by it.
    applied: Instant,
}

/// Directories that Linux has locked for a pending change.
pub(crate) struct Locked<'a>(&'a Promises, Vec<INodeNo>);

impl Book {
    fn under(&mut self, lease: LeaseId, directory: INodeNo) -> &mut Made {
        let applied = Instant::now() + APPLY;
        let made = self.by_lease.entry(lease).or_insert_with(|| Made {
            directory,
            names: HashMap::new(),
            inodes: HashMap::new(),
            applied,
        });
        made.applied = applied;
        made
    }
}

/// A caller that makes a promise holds the lock of the mount's directories, so a withdrawal comes after it.
impl Promises {
    /// Returns the time to live of an inode's attributes.
    pub fn attributes(&self, ino: INodeNo, directory: INodeNo, lease: Lease) -> Duration {
        if self.notifier.get().is_none() {
            return Duration::ZERO;
        }
        let mut book = lock(&self.book);
        book.under(lease.id, directory)
            .inodes
            .insert(ino, lease.until);
        let until = book.attributes.entry(ino).or_insert(lease.until);
        *until = lease.until.max(*until);
        lease.until.saturating_duration_since(Instant::now())
    }

    /// Returns the time to live of a name, or of its absence.
    pub fn name(&self, name: &str, directory: INodeNo, lease: Lease) -> Duration {
        let can_withdraw = self.can_expire.load(Ordering::Relaxed) && self.notifier.get().is_some();
        let mut book = lock(&self.book);
        if !can_withdraw || book.locked.contains_key(&directory) {
            return Duration::ZERO;
        }
        book.under(lease.id, directory)
            .names
            .insert(name.into(), lease.until);
        lease.until.saturating_duration_since(Instant::now())
    }

    pub fn has_any(&self, lease: LeaseId) -> bool {
        lock(&self.book).by_lease.contains_key(&lease)
    }

    pub fn lock(&self, directories: Vec<INodeNo>) -> Locked<'_> {
        let mut book = lock(&self.book);
        for directory in &directories {
            *book.locked.entry(*directory).or_default() += 1;
        }
        Locked(self, directories)
    }

    /// For a change through this mount. Linux also ignores the reply to any earlier request.
    pub fn withdraw_attributes(&self, ino: INodeNo) {
        let until = lock(&self.book).attributes.remove(&ino);
        if until.is_some_and(|until| until + APPLY > Instant::now()) {
            self.expire_attributes(ino);
        }
    }

    /// Withdraws the attributes if their promise lasts beyond `limit`.
    pub fn limit_attributes(&self, ino: INodeNo, limit: Instant) {
        let is_longer = (lock(&self.book).attributes.get(&ino)).is_some_and(|until| *until > limit);
        if is_longer {
            self.withdraw_attributes(ino);
        }
    }

    /// Returns when Linux uses nothing that was promised under the lease. No more must be promised.
    pub async fn withdraw(self: &Arc<Self>, lease: LeaseId) {
        let mut withdrawn = None;
        loop {
            let made = {
                let mut book = lock(&self.book);
                // A rename may have moved a promise to another name meanwhile.
                let is_new = |made: &&Made| Some(made.applied) != withdrawn;
                let Some(made) = book.by_lease.get(&lease).filter(is_new).cloned() else {
                    return drop(book.by_lease.remove(&lease));
                };
                made
            };
            withdrawn = Some(made.applied);
            tokio::time::sleep_until(made.applied.into()).await;
            // The names come first: their notifications wait for a lookup that is creating an inode.
            self.expire_names(made.directory, made.names).await;
            let promises = Arc::clone(self);
            let expire = move || {
                made.inodes
                    .keys()
                    .for_each(|ino| promises.expire_attributes(*ino))
            };
            let _ = spawn_blocking(expire).await;
        }
    }

    /// A renamed entry keeps its time to live under the other name. Each place is a directory, its lease
    /// and a name.
    pub fn follow_rename(self: &Arc<Self>, places: [(INodeNo, Option<LeaseId>, &str); 2]) {
        let mut book = lock(&self.book);
        let promised = |(_, lease, name): &(_, Option<LeaseId>, &str)| {
            book.by_lease.get(&(*lease)?)?.names.get(*name).copied()
        };
        let Some(until) = places.iter().filter_map(promised).max() else {
            return;
        };
        let is_within_one_lease = places[0].1 == places[1].1;
        for (directory, lease, name) in places {
            if let Some(lease) = lease {
                book.under(lease, directory)
                    .names
                    .insert(name.into(), until);
            }
            if !is_within_one_lease {
                let (promises, names) = (Arc::clone(self), HashMap::from([(name.into(), until)]));
                tokio::spawn(async move { promises.expire_names(directory, names).await });
            }
        }
    }

    /// Forgets the promises that have ended.
    pub fn sweep(&self) {
        let (mut book, now) = (lock(&self.book), Instant::now());
        let lasts = |until: &mut Instant| *until + APPLY > now;
        book.attributes.retain(|_, until| lasts(until));
        book.by_lease.retain(|_, made| {
            made.names.retain(|_, until| lasts(until));
            made.inodes.retain(|_, until| lasts(until));
            !made.names.is_empty() || !made.inodes.is_empty()
        });
    }

    /// Makes Linux ask again for an inode's attributes and access control lists.
    pub fn expire_attributes(&self, ino: INodeNo) {
        if let Some(notifier) = self.notifier.get() {
            self.sizes.note_notification(ino);
            // A negative offset spares the pages. It fails if Linux has forgotten the inode.
            let _ = notifier.inval_inode(ino, -1, 0);
        }
    }

    /// Returns when Linux has expired the names, or when their promises have ended.
    async fn expire_names(&self, directory: INodeNo, names: HashMap<String, Instant>) {
        // Linux rounds a time to live up to its next tick.
        let end = names.values().max().map(|until| *until + APPLY);
        let (Some(end), Some(notifier)) = (end, self.notifier.get().cloned()) else {
            return;
        };
        let expire = async {
            while lock(&self.book).locked.contains_key(&directory) {
                tokio::time::sleep(POLL).await;
            }
            let each = move || {
                for (name, _) in names
                    .iter()
                    .filter(|(_, until)| **until + APPLY > Instant::now())
                {
                    // It fails if Linux has forgotten the name.
                    let _ =
                        notifier.expire_entry(directory, OsStr::from_bytes(&name::decode(name)));
                }
            };
            let _ = spawn_blocking(each).await;
        };
        let _ = tokio::time::timeout_at(end.into(), expire).await;
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        let mut book = lock(&self.0.book);
        for directory in &self.1 {
            match book.locked.get_mut(directory) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(book.locked.remove(directory)),
            }
        }
    }
}
