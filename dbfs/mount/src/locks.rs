//! flock and fcntl locks. The database or a `delegation` holds them. This module knows which ones a close
//! releases.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use dbfs::posix::{Conflict, Lock};
use fuser::Errno;
use fuser::asynchronous::{RequestContext, Result};

use crate::errno::errno;
use crate::file::OpenFile;
use crate::lock;
use crate::lockers::{self, Locker};
use crate::state::State;

/// A waiter looks for a signal this often. A release wakes it at once.
const WAIT_SLICE: Duration = Duration::from_millis(250);
/// Linux reports the release of an flock after `close` has returned. A request that must not wait
/// allows this long for such a release to arrive.
const RELEASE_GRACE: Duration = Duration::from_millis(50);

/// The owners that hold, or may hold, locks on one file through this mount.
#[derive(Default)]
pub(crate) struct HeldLocks {
    /// The mount id under which the locks were taken.
    mount: i64,
    /// By `is_flock` and owner: the handle of the descriptor that took the lock, and its process.
    owners: HashMap<(bool, i64), (u64, Locker)>,
}

impl HeldLocks {
    /// The mount that must still exist for a write to be allowed.
    pub fn fence(&self) -> Option<i64> {
        (!self.owners.is_empty()).then_some(self.mount)
    }

    pub fn lockers(&self) -> Vec<Locker> {
        self.owners.values().map(|(_, locker)| *locker).collect()
    }
}

impl State {
    /// Fills in the mount id. Locks that were taken under an expired id keep it, and so keep failing.
    fn on_mount(&self, file: &OpenFile, wanted: Lock) -> Result<Lock> {
        let current = self.session.as_ref().ok_or(Errno::ENOLCK)?.mount();
        let mount = lock(&file.locks).fence().unwrap_or(current);
        Ok(Lock { mount, ..wanted })
    }

    pub async fn test_lock(&self, handle: u64, wanted: Lock) -> Result<Option<Conflict>> {
        let wanted = self.on_mount(&self.descriptor(handle)?.file, wanted)?;
        self.lock_conflict(&wanted).await.map_err(errno)
    }

    pub async fn set_lock(
        &self,
        context: &RequestContext,
        handle: u64,
        wanted: Lock,
        waits: bool,
    ) -> Result<()> {
        let file = self.descriptor(handle)?.file.clone();
        let wanted = self.on_mount(&file, wanted)?;
        // The next holder must see what was written under the lock.
        self.flush(&file).await;
        self.store_batch_with(file.number).await;
        let key = (wanted.is_flock, wanted.owner);
        let holds = lock(&file.locks).owners.contains_key(&key);
        if wanted.exclusive.is_none() && !holds {
            return Ok(());
        }
        // A request without any wait is patient with a delegation, and would not notice a signal.
        let first_wait = Duration::from_millis(waits.into());
        if self.try_lock(&file, handle, &wanted, first_wait).await? {
            return Ok(());
        }
        if wanted.is_flock {
            // As on Linux, a conversion gives up the old lock, so two upgrades cannot deadlock.
            self.unlock(&file, key).await?;
        }
        let wait = match (waits, wanted.is_flock) {
            (true, _) => WAIT_SLICE,
            (false, true) => RELEASE_GRACE,
            (false, false) => return Err(Errno::EAGAIN),
        };
        let locker = self.locker(&wanted);
        let mut listed = None;
        while !self
            .try_lock(&file, handle, &self.on_mount(&file, wanted)?, wait)
            .await?
        {
            if !waits {
                return Err(Errno::EAGAIN);
            }
            if listed.is_none() && locker.since.elapsed() >= lockers::AGE_MIN {
                listed = Some((
                    self.list_waiter(locker),
                    self.suspend_delegation(&wanted).await,
                ));
            }
            // The call itself is never abandoned, because it might still take the lock.
            context.interruptible(tokio::task::yield_now()).await?;
        }
        Ok(())
    }

    /// Returns false if another lock conflicts.
    async fn try_lock(
        &self,
        file: &OpenFile,
        handle: u64,
        wanted: &Lock,
        wait: Duration,
    ) -> Result<bool> {
        let result = self.apply_lock(wanted, wait).await;
        let locker = self.locker(wanted);
        let mut held = lock(&file.locks);
        let key = (wanted.is_flock, wanted.owner);
        match &result {
            Ok(None) => {}
            // A refusal has changed nothing, and must not tie later requests to an expired mount.
            Err(error) if !error.is_unknown() => {}
            Ok(Some(false)) => drop(held.owners.remove(&key)),
            // After an unknown outcome the lock may have been taken, so the close must release it.
            Ok(Some(true)) | Err(_) => {
                held.mount = wanted.mount;
                held.owners.entry(key).or_insert((handle, locker)).0 = handle;
            }
        }
        Ok(result.map_err(errno)?.is_some())
    }

    /// Releases all locks of one kind that an owner has on a file.
    pub async fn unlock(&self, file: &Arc<OpenFile>, (is_flock, owner): (bool, i64)) -> Result<()> {
        let (handle, mount) = {
            let held = lock(&file.locks);
            (held.owners.get(&(is_flock, owner)).copied(), held.mount)
        };
        let Some((handle, _)) = handle else {
            return Ok(());
        };
        let all = Lock {
            inode: file.number,
            is_flock,
            mount,
            owner,
            first: 0,
            last: i64::MAX,
            exclusive: None,
            pid: 0,
        };
        self.try_lock(file, handle, &all, Duration::ZERO)
            .await
            .map(drop)
    }

    /// Releases the locks that belong to a descriptor: its flock, and its open file description locks.
    pub async fn unlock_descriptor(&self, file: &Arc<OpenFile>, handle: u64) -> Result<()> {
        let owners = lock(&file.locks).owners.clone();
        for (key, _) in owners
            .into_iter()
            .filter(|(_, (taker, _))| *taker == handle)
        {
            self.unlock(file, key).await?;
        }
        Ok(())
    }
}
