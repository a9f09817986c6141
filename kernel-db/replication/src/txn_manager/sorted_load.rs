//! Adds sorted keys to one partition, under a lock on their range.
//!
//! An index build takes the lock, finds out which keys to add, and commits them as staged chunks.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures::future::LocalBoxFuture;

use kernel_base::error::Result;
use kernel_base::transaction::RowLock;

use super::fetch::lock_request;
use super::holds::Holds;
use super::large::LargeCommit;
use super::{Bounds, TxnManager};
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::messages::{Lock, LockMode, Requester, Span, WaitPolicy, user_table_of};

/// Dropping it releases the lock.
pub struct SortedLoad {
    manager: Rc<TxnManager>,
    holds: Holds,
}

impl SortedLoad {
    /// Locks a range of one table, and keeps out that table's schema changes. A snapshot that is
    /// taken afterwards has all earlier writes to the range.
    pub fn lock<'a>(
        manager: &'a Rc<TxnManager>,
        group: u32,
        range: Span,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Self>> {
        Box::pin(async move {
            let holds = manager.open(Requester::default());
            let mode = LockMode::Update;
            let wait = WaitPolicy::Wait;
            let request = Lock {
                tables: holds.unlocked_tables(user_table_of(&range.from).into_iter()),
                ranges: vec![range.clone()],
                ..lock_request(&holds, RowLock { mode, wait })
            };
            manager
                .within(bounds, manager.lock(&holds, group, request, bounds))
                .await?;
            // The leader confirms a lock only when its last holder has committed.
            manager.within(bounds, manager.still_locked(&holds)).await?;
            let manager = Rc::clone(manager);
            Ok(Self { manager, holds })
        })
    }

    /// The partition's schema version when it granted the lock.
    pub fn schema_version(&self) -> u64 {
        self.holds.schema_version.get()
    }

    /// The keys of the chunks must be in the locked range, and none may exist. 40001 if the lock
    /// was lost.
    pub fn commit(
        self,
        chunks: Vec<EncodedChunk>,
        bounds: &Bounds,
    ) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Self { manager, holds } = self;
            if chunks.is_empty() {
                return manager.still_locked(&holds).await;
            }
            let large = LargeCommit {
                chunks: Box::new(chunks.into_iter().map(Ok)),
                tables: holds.tables(),
                parts: BTreeMap::new(),
                guards: &[],
                record: None,
            };
            let ended = manager.commit_large(&holds, large, bounds).await?;
            ended.timestamp().map(drop)
        })
    }
}
