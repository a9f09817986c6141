//! The lock that is held while writes of a file are on their way to the database.
//!
//! Several buffers can be on their way at once. They then share one exclusive hold, a **run**. A
//! buffer joins a run only while nothing else waits for the lock, so a steady writer starves no reader.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::{OwnedRwLockWriteGuard, RwLock, RwLockReadGuard};

use crate::lock;

/// The lock is held until the last clone is dropped.
pub(crate) type Run = Arc<OwnedRwLockWriteGuard<()>>;

#[derive(Default)]
pub(crate) struct Storing {
    lock: Arc<RwLock<()>>,
    waiters: AtomicUsize,
    run: Mutex<Weak<OwnedRwLockWriteGuard<()>>>,
}

/// Counts a waiter until its wait ends or is cancelled.
struct Waiter<'a>(&'a AtomicUsize);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Storing {
    /// While the guard exists, each write is either stored or in the buffer.
    pub async fn settled(&self) -> RwLockReadGuard<'_, ()> {
        let _waiter = self.begin_wait();
        self.lock.read().await
    }

    pub fn try_settled(&self) -> Option<RwLockReadGuard<'_, ()>> {
        self.lock.try_read().ok()
    }

    pub async fn begin_run(&self) -> Run {
        let _waiter = self.begin_wait();
        Arc::new(Arc::clone(&self.lock).write_owned().await)
    }

    /// Lets further buffers join a run.
    pub fn offer_run(&self, run: &Run) {
        *lock(&self.run) = Arc::downgrade(run);
    }

    /// None if there is no run, or if it must end.
    pub fn join_run(&self) -> Option<Run> {
        (self.waiters.load(Ordering::SeqCst) == 0).then(|| lock(&self.run).upgrade())?
    }

    fn begin_wait(&self) -> Waiter<'_> {
        self.waiters.fetch_add(1, Ordering::SeqCst);
        Waiter(&self.waiters)
    }
}
