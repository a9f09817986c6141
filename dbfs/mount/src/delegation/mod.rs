//! Keeps the locks of a file in memory while no other mount locks it.
//!
//! SQLite makes nine lock calls for each commit, and each stored lock is a commit itself. So the first
//! lock takes a **delegation**, which `dbfs/sql/locks.sql` describes. The mount decides further requests
//! by itself while its lease on the delegation lasts. It returns the delegation when that is recalled or
//! unused, or when the lease is lost. The locks that programs still hold are then stored.
//!
//! After a recall the mount stores the file's locks one by one for a while (`Pauses`).

mod table;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use dbfs::posix::{Conflict, Lock, fresh_number};
use dbos_client::{LeaseId, RangeLeases, Result};
use tokio::sync::Notify;

use crate::leased::{Pauses, RENEWAL};
use crate::lock;
use crate::state::State;
use table::LockTable;

/// With the interval of renewals, an unused delegation returns within a second.
const IDLE: Duration = Duration::from_millis(750);

#[derive(Default)]
pub(crate) struct Delegations {
    /// By inode and `is_flock`.
    files: Mutex<HashMap<(i64, bool), Arc<FileLocks>>>,
    by_lease: Mutex<HashMap<LeaseId, Arc<FileLocks>>>,
    pauses: Mutex<Pauses>,
}

/// The locks of one kind on one file.
#[derive(Default)]
struct FileLocks {
    /// It stays locked while a delegation is taken or returned.
    delegation: tokio::sync::Mutex<Option<Delegation>>,
    /// Each request that is on its way to the database has a clone. No delegation is taken meanwhile.
    requests: Arc<()>,
    changed: Notify,
}

struct Delegation {
    /// Its row in the database.
    row: Lock,
    table: LockTable,
    lease: LeaseId,
    /// The end of the lease. `None` once the delegation must be returned.
    until: Option<Instant>,
    taken: Instant,
    used: Instant,
    /// In a branch: the ranges and modes that its merge knows of.
    noted: HashSet<(i64, i64, Option<bool>)>,
}

impl Delegations {
    fn of(&self, like: &Lock) -> Arc<FileLocks> {
        let mut files = lock(&self.files);
        Arc::clone(files.entry((like.inode, like.is_flock)).or_default())
    }

    pub fn sweep(&self) {
        lock(&self.files).retain(|_, file| Arc::strong_count(file) > 1);
        lock(&self.pauses).sweep();
    }
}

impl Delegation {
    fn is_leased(&self) -> bool {
        self.until > Some(Instant::now())
    }

    fn decides(&self, wanted: &Lock) -> bool {
        self.is_leased() && self.row.mount == wanted.mount
    }
}

impl State {
    /// As [`dbfs::posix::Volume::lock_conflict`].
    pub async fn lock_conflict(&self, wanted: &Lock) -> Result<Option<Conflict>> {
        let file = self.delegations.of(wanted);
        if let Some(delegation) = &*file.delegation.lock().await
            && delegation.decides(wanted)
        {
            return Ok(delegation.table.conflict(wanted));
        }
        self.volume.lock_conflict(wanted).await
    }

    /// As [`dbfs::posix::Volume::set_lock`].
    pub async fn apply_lock(&self, wanted: &Lock, wait: Duration) -> Result<Option<bool>> {
        let file = self.delegations.of(wanted);
        let deadline = tokio::time::Instant::now() + wait;
        loop {
            let changed = file.changed.notified();
            let mut held = file.delegation.lock().await;
            if held.as_ref().is_some_and(|old| !old.decides(wanted)) {
                self.return_delegation(&file, &mut held).await?;
            }
            if held.is_none() && wanted.exclusive.is_some() {
                *held = self.take_delegation(&file, wanted).await;
            }
            let Some(delegation) = held.as_mut() else {
                let _request = Arc::clone(&file.requests);
                drop(held);
                return self.volume.set_lock(wanted, wait).await;
            };
            // Taking it may have outlasted the lease.
            if !delegation.decides(wanted) {
                continue;
            }
            delegation.used = Instant::now();
            if delegation.table.conflict(wanted).is_none() {
                self.note_for_merge(delegation, wanted).await?;
                file.changed.notify_waiters();
                return Ok(Some(delegation.table.set(wanted)));
            }
            drop(held);
            if wait.is_zero() || tokio::time::timeout_at(deadline, changed).await.is_err() {
                return Ok(None);
            }
        }
    }

    /// Stores the file's locks one by one until the result is dropped, so that `os.waits` finds the
    /// holder of an awaited range.
    pub async fn suspend_delegation(&self, wanted: &Lock) -> impl Send + use<> {
        let file = self.delegations.of(wanted);
        let request = Arc::clone(&file.requests);
        // After an error, `keep` tries again.
        let _ = self
            .return_delegation(&file, &mut *file.delegation.lock().await)
            .await;
        (file, request)
    }

    async fn note_for_merge(&self, delegation: &mut Delegation, wanted: &Lock) -> Result<()> {
        let range = (wanted.first, wanted.last, wanted.exclusive);
        if self.records_reads && wanted.exclusive.is_some() && !delegation.noted.contains(&range) {
            self.volume.note_lock(wanted).await?;
            delegation.noted.insert(range);
        }
        Ok(())
    }

    /// `None` if the locks must be stored one by one. Such a request then reports any error.
    async fn take_delegation(&self, file: &Arc<FileLocks>, wanted: &Lock) -> Option<Delegation> {
        let leases = self.leases.as_ref()?;
        let is_quiet = Arc::strong_count(&file.requests) == 1;
        if !is_quiet || !lock(&self.delegations.pauses).may_ask(wanted.inode) {
            return None;
        }
        let (lease, stored) = self.volume.lease_locks(leases, wanted).await.ok()?;
        let is_alone = |stored: &Vec<Lock>| stored.iter().all(|held| held.mount == wanted.mount);
        let stored = stored.filter(is_alone);
        let Some(lease) = lease else {
            // No other mount wants the file, so the next lock may ask again.
            if stored.is_some() {
                lock(&self.delegations.pauses).granted(wanted.inode);
            }
            return None;
        };
        // A recall finds the lease here, or has left a note.
        lock(&self.delegations.by_lease).insert(lease.id, Arc::clone(file));
        let is_recalled = lock(&self.known).pauses.is_surprise(lease.id);
        let Some(stored) = stored.filter(|_| !is_recalled) else {
            self.end_lease(leases, lease.id).await;
            return None;
        };
        let row = Lock {
            owner: fresh_number(),
            ..*wanted
        };
        let volume = self.volume.clone().keeping(leases, &[lease.id]);
        let until = match volume.delegate_locks(&row).await {
            Ok(true) => Some(lease.until),
            // The delegation may exist, so it must be returned.
            Err(error) if error.is_unknown() => None,
            Ok(false) | Err(_) => {
                self.end_lease(leases, lease.id).await;
                return None;
            }
        };
        if until > Some(Instant::now()) {
            lock(&self.delegations.pauses).granted(wanted.inode);
        }
        tokio::spawn(keep(self.shared.clone(), Arc::clone(file), lease.id));
        Some(Delegation {
            row,
            table: LockTable(stored),
            lease: lease.id,
            until,
            taken: Instant::now(),
            used: Instant::now(),
            noted: HashSet::new(),
        })
    }

    async fn end_lease(&self, leases: &RangeLeases, lease: LeaseId) {
        lock(&self.delegations.by_lease).remove(&lease);
        leases.give_back(&[lease]).await;
    }

    /// After an error the delegation stays, and decides nothing.
    async fn return_delegation(
        &self,
        file: &FileLocks,
        held: &mut Option<Delegation>,
    ) -> Result<()> {
        let (Some(delegation), Some(leases)) = (held.as_mut(), &self.leases) else {
            return Ok(());
        };
        delegation.until = None;
        let lease = delegation.lease;
        let volume = self.volume.clone().keeping(leases, &[lease]);
        volume
            .return_locks(&delegation.row, &delegation.table.0)
            .await?;
        *held = None;
        file.changed.notify_waiters();
        self.end_lease(leases, lease).await;
        Ok(())
    }

    /// Returns the delegation that has this lease, if there is one.
    pub async fn recall_delegation(&self, lease: LeaseId) {
        let Some(file) = lock(&self.delegations.by_lease).get(&lease).cloned() else {
            return;
        };
        let mut held = file.delegation.lock().await;
        if let Some(delegation) = held.as_ref().filter(|own| own.lease == lease) {
            lock(&self.delegations.pauses).recalled(delegation.row.inode, delegation.taken);
            // After an error, `keep` tries again.
            let _ = self.return_delegation(&file, &mut held).await;
        }
    }
}

/// Renews the lease of a delegation that is in use, and returns the delegation otherwise.
async fn keep(state: Weak<State>, file: Arc<FileLocks>, lease: LeaseId) {
    loop {
        tokio::time::sleep(RENEWAL).await;
        let mut held = file.delegation.lock().await;
        let delegation = held.as_ref().filter(|own| own.lease == lease);
        let Some((state, delegation)) = state.upgrade().zip(delegation) else {
            return;
        };
        let is_wanted = delegation.is_leased() && delegation.used.elapsed() < IDLE;
        let Some(leases) = state.leases.as_ref().filter(|_| is_wanted) else {
            if let Err(error) = state.return_delegation(&file, &mut held).await {
                tracing::warn!(%error, "the locks of a file could not be stored");
            }
            continue;
        };
        drop(held);
        let renewed = leases.renew(&[lease]).await.unwrap_or_default();
        if let Some(delegation) = &mut *file.delegation.lock().await
            && delegation.lease == lease
        {
            delegation.until = delegation.until.and(renewed.first().map(|new| new.until));
        }
    }
}
