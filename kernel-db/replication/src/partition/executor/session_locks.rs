//! The advisory locks of sessions across a change of leader.
//!
//! Locks live in the leader's memory. A transaction that has lost one fails at its commit, but a
//! session has no commit. Its lock is therefore a lease: the gateway ends the session unless a leader
//! confirms the lock within less than `lock_lease_ms`.
//!
//! Before it grants such a lock, a leader records in the log that sessions hold locks here. A new
//! leader that finds the record starts with a **grace period** of `lock_lease_ms`. In that time it
//! grants an advisory lock only to a session that **reclaims** its own. Afterwards, each former
//! holder has its lock again or has been stopped.

use bytes::Bytes;

use super::Executor;
use super::work::Step;
use crate::partition::leases::EARLIER;
use crate::partition::locks::Locks;
use crate::partition::records::session_locks_key;
use crate::partition::replica::{Now, ReplicaConfig};
use crate::txn::messages::{LockMode, Span, TxnId};
use kernel_base::error::Result;
use kernel_base::locks::{ADVISORY, ADVISORY_END};
use kernel_storage::StateStore;

/// The record is removed after this time without an advisory lock. Each change is a log entry.
const IDLE_US: u64 = 60_000_000;

/// Holds all advisory locks during the grace period.
pub(super) const FORMER_HOLDERS: TxnId = TxnId {
    start: u64::MAX,
    node: u64::MAX,
    number: 0,
};

/// The owners that a reclaim passes. The read leases of earlier leaders cover all keys too.
pub(super) const PASSED_BY_RECLAIM: [TxnId; 2] = [FORMER_HOLDERS, EARLIER];

/// Times are on the monotonic clock.
#[derive(Default)]
pub(super) struct SessionLocks {
    /// When an advisory lock was last held. None while the log has no record.
    used_us: Option<u64>,
    grace_end_us: Option<u64>,
}

impl SessionLocks {
    pub fn open<S: StateStore>(
        config: &ReplicaConfig,
        store: &S,
        locks: &mut Locks,
        now: Now,
    ) -> Result<Self> {
        if store.get(&session_locks_key())?.is_none() {
            return Ok(Self::default());
        }
        locks.acquire(FORMER_HOLDERS, all_keys(), LockMode::Update, now.mono_us);
        // The lock may turn out to be free, so even a request that does not wait waits for this.
        locks.set_prepared(FORMER_HOLDERS);
        Ok(Self {
            used_us: Some(now.mono_us),
            grace_end_us: Some(now.mono_us + config.lock_lease_ms * 1000),
        })
    }
}

fn all_keys() -> Span {
    Span::range(ADVISORY.into(), ADVISORY_END.into())
}

impl<S: StateStore> Executor<S> {
    /// Writes the record, if the log lacks it. The gateway confirms each new lock, and that
    /// response waits for the record's commit (I4).
    pub(super) fn record_session_lock(&mut self, now: Now) -> Result<Option<Step>> {
        if self.session_locks.used_us.is_none() {
            let row = (session_locks_key(), Some(Bytes::from_static(&[1])));
            if let Some(step) = self.put_all(std::iter::once(row))? {
                return Ok(Some(step));
            }
        }
        self.session_locks.used_us = Some(now.mono_us);
        Ok(None)
    }

    /// Ends the grace period, and removes a record that is no longer needed.
    pub(super) fn review_session_locks(&mut self, now: Now) -> Result<()> {
        let Some(used_us) = self.session_locks.used_us else {
            return Ok(());
        };
        let grace_end_us = &mut self.session_locks.grace_end_us;
        if grace_end_us.take_if(|end| now.mono_us >= *end).is_some() {
            self.release(FORMER_HOLDERS);
        }
        if self.locks.any(&all_keys(), |_| true) {
            self.session_locks.used_us = Some(now.mono_us);
        } else if now.mono_us >= used_us + IDLE_US {
            let removal = std::iter::once((session_locks_key(), None));
            if self.put_all(removal)?.is_none() {
                self.session_locks.used_us = None;
            }
        }
        Ok(())
    }
}
