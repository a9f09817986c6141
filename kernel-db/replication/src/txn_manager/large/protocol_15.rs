//! Large transactions during a rolling upgrade, while a leader may still have the last release.
//!
//! Such a leader holds at most `locks_max` locks, and takes chunks only after the prepare. The
//! transaction therefore locks its tables as a whole.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};

use super::{CHUNKS_IN_FLIGHT, LargeCommit};
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::lock_epochs::lost;
use crate::txn::messages::{Append, KeepAlive, LockMode, Part, TxnId, Work, user_table_of};
use crate::txn::two_phase::Ended;
use crate::txn_manager::env::before;
use crate::txn_manager::holds::Holds;
use crate::txn_manager::known::{How, Need};
use crate::txn_manager::{Bounds, TxnManager};
use kernel_base::error::{Class, Result};

/// From the prepare to the decision, and from there to the end.
const STAGE_WITHIN: Duration = Duration::from_secs(1_800);
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(1);
/// Such a leader checks every access against every range, so one counts as so many keys.
const RANGE_WEIGHT: usize = 10;

#[derive(Default)]
pub struct WholeTables {
    /// Of the locks that the transaction has asked for.
    weight: usize,
    locked: BTreeSet<(u32, LockMode)>,
}

impl TxnManager {
    /// Locks the tables of `needs` as a whole, once the transaction has many locks.
    pub(in crate::txn_manager) async fn lock_tables_of_many(
        self: &Rc<Self>,
        holds: &Holds,
        needs: &[Need],
        bounds: &Bounds,
    ) -> Result<()> {
        for need in needs {
            let (mode, weight) = match need.plain() {
                Need::Lock { keys, lock, .. } => (lock.mode, keys.len()),
                Need::Range { range, .. } => match range.how {
                    How::Newest(Some((mode, _))) => (mode, RANGE_WEIGHT),
                    _ => continue,
                },
                _ => continue,
            };
            holds.whole_tables.borrow_mut().weight += weight;
            if holds.whole_tables.borrow().weight <= self.config.limits.locks / 2 {
                continue;
            }
            let mode = if mode.is_exclusive() {
                LockMode::Update
            } else {
                mode
            };
            for table in need
                .locked_keys()
                .iter()
                .filter_map(|key| user_table_of(key))
            {
                if holds.whole_tables.borrow_mut().locked.insert((table, mode)) {
                    self.lock_whole_table(holds, table, mode, None, bounds)
                        .await?;
                }
            }
        }
        Ok(())
    }

    pub(super) async fn commit_in_protocol_15(
        self: &Rc<Self>,
        holds: &Holds,
        large: LargeCommit<'_>,
        bounds: &Bounds,
    ) -> Result<Ended> {
        for table in large.tables {
            let locked = self.lock_whole_table(holds, table, LockMode::Update, None, bounds);
            self.within(bounds, Box::pin(locked)).await?;
        }
        let mut parts = large.parts;
        holds.stamp(&mut parts);
        for part in parts.values_mut() {
            part.staged = true;
        }
        let decisive = Part {
            txn: holds.id,
            staged: true,
            deadline_ts: self.deadline_ts(STAGE_WITHIN),
            ..Part::default()
        };
        let mut commit = self.two_phase_of_large(parts, decisive, large.record);
        self.prepare_all(&mut commit).await?;
        let sent = self.send_numbered(holds.id, large.chunks);
        let sent = before(sent, self.keep_staged(holds.id, &commit.others)).await;
        let ended = match sent {
            Some(Ok(())) => self.decide(&mut commit).await,
            // No commit was requested, so a lost response leaves no doubt.
            Some(Err(error)) if error.class() == Class::Request => Err(error),
            _ => Err(lost()),
        };
        holds.forget();
        self.finish_large(&commit, ended).await
    }

    /// Never returns. A participant that hears nothing asks the coordinator, which aborts.
    async fn keep_staged(&self, txn: TxnId, groups: &[u32]) {
        loop {
            self.sleep(KEEP_ALIVE_EVERY).await;
            for group in groups {
                self.send(*group, Work::KeepAlive(KeepAlive { txns: vec![txn] }));
            }
        }
    }

    async fn send_numbered(
        &self,
        txn: TxnId,
        chunks: impl Iterator<Item = Result<EncodedChunk>>,
    ) -> Result<()> {
        let send = |(number, chunk): (u64, Result<EncodedChunk>)| async move {
            let chunk = chunk?;
            let append = Append {
                txn,
                number,
                chunk: chunk.bytes,
                ..Append::default()
            };
            self.when_log_has_room(chunk.group, Work::Append(append))
                .await
                .map(drop)
        };
        let sent = stream::iter((1..).zip(chunks)).map(send);
        sent.buffer_unordered(CHUNKS_IN_FLIGHT).try_collect().await
    }
}
