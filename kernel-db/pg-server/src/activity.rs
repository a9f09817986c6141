//! What `pg_stat_activity` and `pg_stat_database` show of a connection, and the request to
//! terminate it.

use std::cell::{Cell, RefCell};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use pgwire::messages::response::TransactionStatus;

use super::backend::Running;
use kernel_base::error::Error;

/// Microseconds since the epoch.
pub(crate) fn now_us() -> i64 {
    kernel_base::clock::node_us()
}

/// Times are in microseconds since the epoch.
pub struct Activity {
    pub connected_us: i64,
    /// The statement that was submitted last.
    pub last: RefCell<Option<Running>>,
    /// The start of the explicit transaction, if one is open.
    pub transaction_us: Cell<Option<i64>>,
    /// That transaction has failed.
    pub aborted: Cell<bool>,
    /// When the client was last told that the server is ready.
    pub ready_us: Cell<i64>,
    /// The connection ends at this time, because its advisory locks may then be another's.
    pub locks_expire: Cell<Option<Instant>>,
    /// Its transactions that have committed.
    pub commits: Cell<u64>,
    /// Its transactions that have failed or were rolled back.
    pub rollbacks: Cell<u64>,
    /// The errors 40P01 that its client got.
    pub deadlocks: Cell<u64>,
    /// The reason, once the connection is to end.
    terminated: RefCell<Option<Error>>,
    waker: RefCell<Waker>,
}

impl Activity {
    pub(crate) fn new() -> Self {
        let now = now_us();
        Self {
            connected_us: now,
            last: RefCell::default(),
            transaction_us: Cell::default(),
            aborted: Cell::default(),
            ready_us: Cell::new(now),
            locks_expire: Cell::default(),
            commits: Cell::default(),
            rollbacks: Cell::default(),
            deadlocks: Cell::default(),
            terminated: RefCell::default(),
            waker: RefCell::new(Waker::noop().clone()),
        }
    }

    /// Records a ReadyForQuery message.
    pub(crate) fn ready(&self, status: TransactionStatus) {
        let now = now_us();
        self.ready_us.set(now);
        self.aborted.set(status == TransactionStatus::Error);
        let started = self.transaction_us.get().unwrap_or(now);
        let is_open = status != TransactionStatus::Idle;
        self.transaction_us.set(is_open.then_some(started));
    }

    #[inline]
    pub(crate) fn count_commit(&self) {
        self.commits.set(self.commits.get().wrapping_add(1));
    }

    pub(crate) fn count_rollback(&self) {
        self.rollbacks.set(self.rollbacks.get() + 1);
    }

    /// Counts an error for the client. `is_last` says that its transaction has ended with it.
    pub(crate) fn count_error(&self, error: &Error, is_last: bool) {
        if error.sqlstate() == sqlstate::DEADLOCK_DETECTED {
            self.deadlocks.set(self.deadlocks.get() + 1);
        }
        if is_last {
            self.count_rollback();
        }
    }

    /// Ends the connection with 57P01. Its explicit transaction is rolled back.
    pub fn terminate(&self) {
        let message = "terminating connection due to administrator command";
        self.terminate_with(Error::new(sqlstate::ADMIN_SHUTDOWN, message));
    }

    /// Why a connection ends whose advisory lock could not be renewed.
    pub fn lost_lock() -> Error {
        let message = "terminating connection: it has lost an advisory lock";
        Error::new(sqlstate::ADMIN_SHUTDOWN, message)
    }

    pub fn terminate_with(&self, reason: Error) {
        self.terminated.borrow_mut().get_or_insert(reason);
        self.waker.borrow().wake_by_ref();
    }

    pub(crate) fn poll_terminated(&self, cx: &Context<'_>) -> Poll<Error> {
        if let Some(reason) = self.terminated.take() {
            return Poll::Ready(reason);
        }
        // After a pause of the process, a request may be seen before the timer that ends the lock.
        if let Some(end) = self.locks_expire.get()
            && Instant::now() >= end
        {
            return Poll::Ready(Self::lost_lock());
        }
        self.waker.borrow_mut().clone_from(cx.waker());
        Poll::Pending
    }
}
