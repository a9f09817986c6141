//! The advisory locks of a connection.
//!
//! Each is held by a transaction of its own that never writes. So it is released like any lock when
//! the connection or its node dies. A leader keeps locks in memory, and a new leader has none. The
//! gateway therefore checks each lock regularly, and closes a connection that has lost one.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use super::super::{Connection, Gateway};
use kernel_base::error::{Error, Result};
use kernel_base::locks::WaitPolicy;
use kernel_base::transaction::RowLock;
use kernel_host::tasks::spawn_local;
use kernel_replication::txn_manager::{Bounds, Explicit, is_routing};
use kernel_sql::exec::advisory::{
    AdvisoryKey, Answers, LOCKS_MAX, SessionCall, mode, too_many_locks,
};

/// Of one statement, which runs once more for each.
const CALLS_MAX: usize = 2 * LOCKS_MAX;
/// Answers that a run may leave unused, because the rows or the keys have changed meanwhile.
const UNUSED_MAX: usize = 32;
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A leader drops the locks of a gateway that has been silent for a little longer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(in crate::gateway) struct SessionLocks(RefCell<BTreeMap<AdvisoryKey, Held>>);

struct Held {
    holder: Rc<Explicit>,
    /// How often it was taken exclusively, and how often shared.
    counts: [u32; 2],
}

impl SessionLocks {
    pub fn clear(&self) {
        self.0.take();
    }

    fn unlock(&self, key: &AdvisoryKey, shared: bool, count: u32) {
        let mut locks = self.0.borrow_mut();
        let Some(held) = locks.get_mut(key) else {
            return;
        };
        let own = &mut held.counts[usize::from(shared)];
        *own = own.saturating_sub(count);
        if held.counts == [0, 0] {
            locks.remove(key);
        }
    }
}

/// The calls that one statement has made. The statement runs again after each, so an unlock takes
/// effect only when this is dropped: the last run then has the locks that the first one had.
#[derive(Default)]
pub(super) struct SessionCalls {
    connection: Weak<Connection>,
    answers: Answers,
    count: usize,
    /// How many answers to each call the last run has used, if that run has succeeded.
    used: Option<BTreeMap<SessionCall, usize>>,
    /// How often to release each lock, by its key and whether it is shared.
    releases: BTreeMap<(AdvisoryKey, bool), u32>,
}

impl SessionCalls {
    pub fn answers(&self) -> Answers {
        self.answers.clone()
    }

    pub fn finish(&mut self, last_run: Answers) {
        self.used = Some(last_run.used);
    }

    /// The locks that only a failed or an earlier run has asked for. The client has not learnt of them.
    fn unused(&self) -> impl Iterator<Item = (&AdvisoryKey, bool, u32)> {
        self.answers.given.iter().filter_map(|(call, given)| {
            let used = self
                .used
                .as_ref()
                .and_then(|used| used.get(call))
                .copied()
                .unwrap_or(0);
            let granted = given.iter().skip(used).filter(|granted| **granted).count();
            match call {
                SessionCall::Lock { key, shared, .. } => Some((key, *shared, granted as u32)),
                _ => None,
            }
        })
    }

    fn release(&mut self, connection: &Connection, key: &AdvisoryKey, shared: bool) -> bool {
        let locks = connection.locks.0.borrow();
        let held = locks
            .get(key)
            .map_or(0, |held| held.counts[usize::from(shared)]);
        let releases = self.releases.entry((key.clone(), shared)).or_default();
        let is_held = *releases < held;
        *releases += u32::from(is_held);
        is_held
    }
}

impl Drop for SessionCalls {
    fn drop(&mut self) {
        let Some(connection) = self.connection.upgrade() else {
            return;
        };
        for ((key, shared), count) in self.releases.iter().filter(|_| self.used.is_some()) {
            connection.locks.unlock(key, *shared, *count);
        }
        for (key, shared, count) in self.unused() {
            connection.locks.unlock(key, shared, count);
        }
    }
}

impl Gateway {
    /// Does what a run of a statement has asked for, and records the answer for the next run.
    pub(super) async fn serve_session_call(
        &self,
        pid: i32,
        (call, used): (SessionCall, usize),
        calls: &RefCell<SessionCalls>,
        bounds: &Bounds,
    ) -> Result<()> {
        let connection = self.connections.get(pid);
        let connection = connection.ok_or_else(|| {
            Error::new(
                sqlstate::CONNECTION_DOES_NOT_EXIST,
                "the connection has ended",
            )
        })?;
        if calls.borrow().count > used + UNUSED_MAX {
            let what =
                "a session's advisory lock on a key that changes when its statement is repeated";
            return Err(Error::unsupported(what).hint("compute the key in an earlier statement"));
        } else if calls.borrow().count >= CALLS_MAX {
            let message =
                format!("a statement may lock and unlock for its session {CALLS_MAX} times");
            return Err(Error::limit_exceeded(message));
        }
        let answer = match &call {
            SessionCall::Lock { key, shared, waits } => {
                self.lock_for_session(&connection, key, *shared, *waits, bounds)
                    .await?
            }
            SessionCall::Unlock { key, shared } => {
                calls.borrow_mut().release(&connection, key, *shared)
            }
            SessionCall::UnlockAll => {
                let releases = &mut calls.borrow_mut().releases;
                for (key, held) in connection.locks.0.borrow().iter() {
                    releases.insert((key.clone(), false), held.counts[0]);
                    releases.insert((key.clone(), true), held.counts[1]);
                }
                true
            }
        };
        let mut calls = calls.borrow_mut();
        calls.connection = Rc::downgrade(&connection);
        calls.count += 1;
        calls.answers.given.entry(call).or_default().push(answer);
        Ok(())
    }

    async fn lock_for_session(
        &self,
        connection: &Rc<Connection>,
        key: &AdvisoryKey,
        shared: bool,
        waits: bool,
        bounds: &Bounds,
    ) -> Result<bool> {
        let locks = &connection.locks.0;
        let existing = locks.borrow().get(key).map(|held| Rc::clone(&held.holder));
        if existing.is_none() && locks.borrow().len() >= LOCKS_MAX {
            return Err(too_many_locks());
        }
        let is_new = existing.is_none();
        let wait = if waits {
            WaitPolicy::Wait
        } else {
            WaitPolicy::NoWait
        };
        let holder = loop {
            let holder = existing
                .clone()
                .unwrap_or_else(|| Rc::new(self.txns.begin(connection.info.pid)));
            match self.request_lock(&holder, key, shared, wait, bounds).await {
                Ok(()) => break holder,
                Err(error) if !waits && error.sqlstate() == sqlstate::LOCK_NOT_AVAILABLE => {
                    return Ok(false);
                }
                // The leader changed during the wait. No lock was held, so none is lost.
                Err(error)
                    if is_new
                        && (is_routing(&error)
                            || error.sqlstate() == sqlstate::SERIALIZATION_FAILURE)
                        && Instant::now() < bounds.end() =>
                {
                    tokio::time::sleep(CHECK_INTERVAL / 10).await;
                }
                Err(error) => return Err(error),
            }
        };
        if is_new {
            let watch = watch_lock(Rc::downgrade(connection), Rc::downgrade(&holder));
            spawn_local(watch);
        }
        let counts = [0, 0];
        let mut locks = locks.borrow_mut();
        locks
            .entry(key.clone())
            .or_insert(Held { holder, counts })
            .counts[usize::from(shared)] += 1;
        Ok(true)
    }

    async fn request_lock(
        &self,
        holder: &Explicit,
        key: &AdvisoryKey,
        shared: bool,
        wait: WaitPolicy,
        bounds: &Bounds,
    ) -> Result<()> {
        let (group, keys) = (
            self.placement.group_of(key.slot),
            vec![key.key.clone().into()],
        );
        let lock = RowLock {
            mode: mode(shared),
            wait,
        };
        holder.lock(group, keys, Vec::new(), lock, bounds).await?;
        holder.confirm_locks(bounds).await
    }
}

/// Ends when the lock is released or lost.
async fn watch_lock(connection: Weak<Connection>, holder: Weak<Explicit>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(holder) = holder.upgrade() else {
            return;
        };
        let bounds = Bounds {
            cancel: Default::default(),
            overtime: Default::default(),
            deadline: Instant::now() + CHECK_TIMEOUT,
            lock_wait: None,
        };
        let checked = holder.confirm_locks(&bounds).await;
        if let (Err(error), Some(connection)) = (checked, connection.upgrade())
            && Rc::strong_count(&holder) > 1
        {
            let message = "terminating connection: it has lost an advisory lock";
            let reason =
                Error::new(sqlstate::ADMIN_SHUTDOWN, message).detail(error.message().to_owned());
            return connection.info.activity.terminate_with(reason);
        }
    }
}
