//! The advisory locks of a connection.
//!
//! Each is held by a transaction of its own that never writes. So it is released like any lock when
//! the connection or its node dies. A leader keeps locks in memory, and a new leader has none. The
//! gateway therefore renews each lock regularly, and reclaims it from a new leader. It closes the
//! connection if that fails for [`LEASE`], before any leader gives the lock to another session.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::try_join_all;

use super::super::{Connection, Gateway};
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::locks::WaitPolicy;
use kernel_base::transaction::RowLock;
use kernel_host::tasks::spawn_local;
use kernel_pg_server::Activity;
use kernel_replication::txn::messages::SessionLock;
use kernel_replication::txn_manager::{Bounds, Explicit, is_routing};
use kernel_sql::exec::advisory::{
    AdvisoryKey, Answers, LOCKS_MAX, SessionCall, mode, too_many_locks,
};

/// Of one statement, which runs once more for each.
const CALLS_MAX: usize = 2 * LOCKS_MAX;
/// Answers that a run may leave unused, because the rows or the keys have changed meanwhile.
const UNUSED_MAX: usize = 32;
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a confirmation holds, from its request on. Leaders wait for `lock_lease_ms`, 2.5 s.
const LEASE: Duration = Duration::from_millis(2_200);

#[derive(Default)]
pub(in crate::gateway) struct SessionLocks {
    held: RefCell<BTreeMap<AdvisoryKey, Held>>,
    /// A task runs [`renew_locks`].
    is_renewed: Cell<bool>,
}

struct Held {
    lease: Rc<Lease>,
    /// How often it was taken exclusively, and how often shared.
    counts: [u32; 2],
}

/// A lock at the leader of its partition.
struct Lease {
    holder: Explicit,
    group: u32,
    key: Bytes,
    /// `No` during an upgrade: the leader has not logged the lock, so nobody can reclaim it.
    kind: SessionLock,
    is_exclusive: Cell<bool>,
    expires: Cell<Instant>,
}

impl Lease {
    async fn take(&self, shared: bool, wait: WaitPolicy, bounds: &Bounds) -> Result<()> {
        self.request(shared, wait, self.kind, bounds).await?;
        self.is_exclusive.set(self.is_exclusive.get() || !shared);
        self.confirm(bounds).await
    }

    async fn request(
        &self,
        shared: bool,
        wait: WaitPolicy,
        kind: SessionLock,
        bounds: &Bounds,
    ) -> Result<()> {
        let mode = mode(shared);
        let lock = RowLock { mode, wait };
        let key = self.key.clone();
        self.holder
            .lock_for_session(self.group, key, lock, kind, bounds)
            .await
    }

    async fn confirm(&self, bounds: &Bounds) -> Result<()> {
        let asked = Instant::now();
        self.holder.confirm_session_lock(bounds).await?;
        self.expires.set(self.expires.get().max(asked + LEASE));
        Ok(())
    }

    /// Confirms the lock before it expires, at a new leader if need be.
    async fn renew(&self) -> Result<()> {
        let bounds = Bounds {
            cancel: Default::default(),
            overtime: Default::default(),
            deadline: self.expires.get(),
            lock_wait: None,
            branch: None,
        };
        let mut renewed = self.confirm(&bounds).await;
        while renewed.is_err() && self.kind != SessionLock::No && Instant::now() < bounds.deadline {
            let shared = !self.is_exclusive.get();
            let reclaim = self.request(shared, WaitPolicy::NoWait, SessionLock::Reclaimed, &bounds);
            renewed = match reclaim.await {
                Ok(()) => self.confirm(&bounds).await,
                Err(error) => {
                    tokio::time::sleep(CHECK_INTERVAL / 10).await;
                    Err(error)
                }
            };
        }
        renewed
    }
}

impl Connection {
    pub(in crate::gateway) fn unlock_all(&self) {
        self.locks.held.take();
        self.info.activity.locks_expire.set(None);
    }

    fn unlock(&self, key: &AdvisoryKey, shared: bool, count: u32) {
        let mut locks = self.locks.held.borrow_mut();
        let Some(held) = locks.get_mut(key) else {
            return;
        };
        let own = &mut held.counts[usize::from(shared)];
        *own = own.saturating_sub(count);
        if held.counts == [0, 0] {
            locks.remove(key);
            drop(locks);
            self.update_expiry();
        }
    }

    fn update_expiry(&self) {
        let locks = self.locks.held.borrow();
        let first = locks.values().map(|held| held.lease.expires.get()).min();
        self.info.activity.locks_expire.set(first);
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
        let locks = connection.locks.held.borrow();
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
            connection.unlock(key, *shared, *count);
        }
        for (key, shared, count) in self.unused() {
            connection.unlock(key, shared, count);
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
                for (key, held) in connection.locks.held.borrow().iter() {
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
        let locks = &connection.locks.held;
        let existing = locks.borrow().get(key).map(|held| Rc::clone(&held.lease));
        if existing.is_none() && locks.borrow().len() >= LOCKS_MAX {
            return Err(too_many_locks());
        }
        let is_new = existing.is_none();
        let wait = if waits {
            WaitPolicy::Wait
        } else {
            WaitPolicy::NoWait
        };
        let lease = loop {
            let lease = existing
                .clone()
                .unwrap_or_else(|| self.new_lease(connection, key));
            if !is_new && (shared || lease.is_exclusive.get()) {
                break lease;
            }
            match lease.take(shared, wait, bounds).await {
                Ok(()) => break lease,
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
        let counts = [0, 0];
        locks
            .borrow_mut()
            .entry(key.clone())
            .or_insert(Held { lease, counts })
            .counts[usize::from(shared)] += 1;
        connection.update_expiry();
        if !connection.locks.is_renewed.replace(true) {
            spawn_local(renew_locks(Rc::downgrade(connection)));
        }
        Ok(true)
    }

    fn new_lease(&self, connection: &Connection, key: &AdvisoryKey) -> Rc<Lease> {
        let active = self.event_loop.loops().node.versions.get().active;
        let kind = if Format::SessionLocks.is_writable(active) {
            SessionLock::New
        } else {
            SessionLock::No
        };
        Rc::new(Lease {
            holder: self.txns.begin(connection.info.pid),
            group: self.placement.group_of(key.slot),
            key: key.key.clone().into(),
            kind,
            is_exclusive: Cell::new(false),
            expires: Cell::new(Instant::now()),
        })
    }
}

/// Ends when the connection has no lock, or has lost one.
async fn renew_locks(connection: Weak<Connection>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(connection) = connection.upgrade() else {
            return;
        };
        let lease_of = |held: &Held| Rc::clone(&held.lease);
        let leases = Vec::from_iter(connection.locks.held.borrow().values().map(lease_of));
        if leases.is_empty() {
            return connection.locks.is_renewed.set(false);
        }
        let renew = async |lease: Rc<Lease>| {
            let renewed = lease.renew().await;
            connection.update_expiry();
            let is_unlocked = Rc::strong_count(&lease) == 1;
            if is_unlocked { Ok(()) } else { renewed }
        };
        if let Err(error) = try_join_all(leases.into_iter().map(renew)).await {
            connection.cancel_all();
            let reason = Activity::lost_lock().detail(error.message().to_owned());
            return connection.info.activity.terminate_with(reason);
        }
    }
}
