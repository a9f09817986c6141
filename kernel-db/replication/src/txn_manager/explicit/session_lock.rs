//! A transaction that only holds one advisory lock of a session.
//! `partition/executor/session_locks.rs` describes the protocol.

use bytes::Bytes;

use super::Explicit;
use crate::txn::lock_epochs::lost;
use crate::txn::messages::{Lock, SessionLock};
use crate::txn_manager::Bounds;
use crate::txn_manager::fetch::lock_request;
use kernel_base::error::Result;
use kernel_base::transaction::RowLock;

impl Explicit {
    /// Takes the lock, strengthens it, or reclaims it from a new leader. The session may rely on it
    /// only after [`Self::confirm_session_lock`].
    pub async fn lock_for_session(
        &self,
        group: u32,
        key: Bytes,
        lock: RowLock,
        session: SessionLock,
        bounds: &Bounds,
    ) -> Result<()> {
        if session == SessionLock::Reclaimed {
            self.holds.forget_epochs();
        }
        let request = Lock {
            keys: vec![key],
            session: session.into(),
            ..lock_request(&self.holds, lock)
        };
        let locked = self.manager.lock(&self.holds, group, request, bounds);
        self.manager.within(bounds, locked).await.map(drop)
    }

    /// 40001 unless the leader still has the lock that it granted.
    pub async fn confirm_session_lock(&self, bounds: &Bounds) -> Result<()> {
        if self.holds.lost.get() {
            return Err(lost());
        }
        self.confirm_locks(bounds).await
    }
}
