//! Lets a READ COMMITTED transaction go on after it has lost its locks, usually with their leader.
//!
//! PostgreSQL gives no serialization failure at that level, so applications do not retry one. The
//! transaction starts a new attempt, takes all its locks again, and compares the rows. If they and
//! the schema are unchanged, its statements would have the same results if they ran now.
//!
//! That holds only if those rows are all that it has relied on. Another transaction may have held
//! one of the locks meanwhile, and changed other rows under it. So a transaction still fails if it
//! has read a row without a lock while it held one, or has an advisory lock. It also fails if it has
//! row ids, which a new leader may give out again, or locks that the cache does not record.

use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;

use super::Explicit;
use crate::txn_manager::Bounds;
use crate::txn_manager::known::{Got, Need, View};
use kernel_base::error::Result;
use kernel_base::injected_bugs::InjectedBug;

/// Attempts of one transaction to take its locks again.
const RELOCKS_MAX: u8 = 3;
/// For each lock request. It is longer than a failover and the abort of the earlier attempt.
const RELOCK_WAIT: Duration = Duration::from_secs(10);

impl Explicit {
    /// Lets the transaction take lost row locks again where that is safe. Call it before the first
    /// statement.
    pub fn allow_relocks(&self) {
        self.relocks_left.set(RELOCKS_MAX);
    }

    /// True if the transaction holds all its locks again, on unchanged rows. Otherwise it cannot
    /// commit.
    pub(super) fn relock<'a>(&'a mut self, bounds: &'a Bounds) -> LocalBoxFuture<'a, bool> {
        Box::pin(async move {
            let work = &self.work;
            let is_plain = self.snapshot.is_none() && !work.lost && !work.buffer.is_large();
            let is_allowed = is_plain && self.relocks_left.get() > 0;
            let Some(needs) = is_allowed.then(|| work.known.all_locks()).flatten() else {
                return false;
            };
            let tables = self.holds.tables();
            let version = self.holds.schema_version.get();
            let bounds = Bounds {
                lock_wait: Some(RELOCK_WAIT),
                ..bounds.clone()
            };
            while let Some(left) = self.relocks_left.get().checked_sub(1) {
                self.relocks_left.set(left);
                // The leaders will mark all locks with the current subtransaction.
                self.work.known.grants.pin();
                self.manager.reopen(&mut self.holds);
                let got = match self.lock_again(&tables, &needs, &bounds).await {
                    Ok(got) => got,
                    Err(_) if self.holds.lost.get() => continue,
                    Err(_) => break,
                };
                let injected = self
                    .manager
                    .config
                    .injected
                    .is(InjectedBug::RelockedUnchecked);
                let is_same = |(need, got)| self.work.known.is_as_cached(need, got);
                if (needs.iter().zip(&got).all(is_same) || injected)
                    && self.holds.schema_version.get() <= version
                {
                    self.holds.schema_version.set(version);
                    return true;
                }
                break;
            }
            self.relocks_left.set(0);
            self.holds.lost.set(true);
            false
        })
    }

    async fn lock_again(
        &mut self,
        tables: &[u32],
        needs: &[Need],
        bounds: &Bounds,
    ) -> Result<Vec<Got>> {
        let manager = Rc::clone(&self.manager);
        let group = needs.iter().find_map(Need::locking_group).unwrap_or(1);
        let locked = manager.lock_tables(&self.holds, group, tables.iter().copied(), bounds);
        manager.within(bounds, locked).await?;
        let fetched = manager.fetch(&mut self.holds, &View::Latest, &[], needs, bounds);
        let got = fetched.await?;
        got.iter().try_for_each(Got::granted).map(|()| got)
    }
}
