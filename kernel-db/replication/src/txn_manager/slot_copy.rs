//! Moves slots by copying tables while clients write them. Nothing here knows SQL.
//!
//! The copy has storage ids that no table has yet, so nobody reads it. Each source partition has a
//! cursor row. A step is one transaction: it locks the cursor, reads what follows it, writes that
//! to the new owners, and advances the cursor. Steps therefore survive any crash, and any number of
//! gateways may run them.
//!
//! The switch is a schema change. It stops the writers with [`Explicit::freeze`], copies their last
//! changes, and commits the new storage ids together with the removal of the cursors.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::future::try_join_all;
use prost::Message;

use super::schema::EXCLUSIVE;
use super::{Bounds, Explicit, TxnManager, may_pass, unexpected};
use crate::partition::change_log::decode;
use crate::partition::records::copy_cursor_key;
use crate::txn::LargeCommits;
use crate::txn::messages::{
    Answer, CopyCursor, Export, Read, Span, TxnId, Work, Write, table_lock_key,
};
use kernel_base::error::{Error, Result};

/// Between two rounds of the last steps.
const DRAIN_PAUSE: Duration = Duration::from_millis(1);

/// What is copied.
#[derive(Clone, Debug)]
pub struct SlotCopy {
    /// Storage ids, ascending. They must not include those of the copy.
    pub tables: Vec<Range<u32>>,
    /// The groups from 1 to this one hold the rows.
    pub sources: u32,
    /// As [`Export::keys_max`].
    pub step_keys: u32,
}

/// How far a partition is copied after a step. Later variants are further.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Copied {
    /// Changes of copied rows are waiting.
    Behind,
    Scanning,
    /// Only the newest changes are missing.
    Nearly,
    All,
}

impl SlotCopy {
    fn spans(&self, key: impl Fn(u32) -> Bytes) -> Vec<Span> {
        let span = |ids: &Range<u32>| Span::range(key(ids.start), key(ids.end));
        self.tables.iter().map(span).collect()
    }

    fn ranges(&self) -> Vec<Span> {
        self.spans(|id| Bytes::copy_from_slice(&id.to_be_bytes()))
    }
}

impl Explicit {
    /// Adds the first cursors to the commit. Partitions that have a cursor keep it.
    pub fn begin_copy<'a>(
        &'a mut self,
        copy: &'a SlotCopy,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let cursor = CopyCursor {
                ranges: copy.ranges(),
                scan_from: Some(Bytes::new()),
                ..CopyCursor::default()
            };
            for group in 1..=copy.sources {
                if self.lock_cursor(group, bounds).await?.is_none() {
                    self.write_cursor(group, &cursor);
                }
            }
            Ok(())
        })
    }

    /// Adds the removal of the cursors to the commit. No step commits after that.
    pub fn end_copy<'a>(
        &'a mut self,
        copy: &'a SlotCopy,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            try_join_all((1..=copy.sources).map(|group| self.lock_cursor(group, bounds))).await?;
            (1..=copy.sources).for_each(|group| self.write(group, copy_cursor_key(), None));
            Ok(())
        })
    }

    /// Locks all copied tables exclusively, in the order of [`Explicit::lock_tables`].
    pub fn freeze<'a>(
        &'a self,
        copy: &'a SlotCopy,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            for ranges in [copy.spans(table_lock_key), copy.ranges()] {
                let lock = |group| self.lock(group, Vec::new(), ranges.clone(), EXCLUSIVE, bounds);
                try_join_all((1..=copy.sources).map(lock)).await?;
            }
            Ok(())
        })
    }

    async fn lock_cursor(&self, group: u32, bounds: &Bounds) -> Result<Option<CopyCursor>> {
        let keys = vec![copy_cursor_key()];
        let mut rows = self
            .lock(group, keys, Vec::new(), EXCLUSIVE, bounds)
            .await?;
        rows.pop().flatten().map(decode).transpose()
    }

    fn write_cursor(&mut self, group: u32, cursor: &CopyCursor) {
        let row = cursor.encode_to_vec().into();
        self.write(group, copy_cursor_key(), Some(row));
    }
}

impl TxnManager {
    /// A transaction that no deadlock with a client ends.
    pub fn begin_oldest(self: &Rc<Self>) -> Explicit {
        let mut txn = self.begin(0);
        txn.holds = self.registry.open(TxnId::OLDEST, txn.holds.requester);
        txn
    }

    /// One step in one source partition. `relocate` turns its writes into those of the copy, each
    /// with its group.
    pub fn copy_step<'a>(
        self: &'a Rc<Self>,
        copy: &'a SlotCopy,
        group: u32,
        relocate: &'a impl AsyncFn(Vec<Write>) -> Result<Vec<(u32, Write)>>,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Copied>> {
        Box::pin(async move {
            let mut txn = self.begin(0);
            let cursor = txn.lock_cursor(group, bounds).await?;
            let Some(mut cursor) = cursor.filter(|cursor| cursor.ranges == copy.ranges()) else {
                return Err(Error::retry(
                    sqlstate::LOCK_NOT_AVAILABLE,
                    "the slot move has ended",
                ));
            };
            if !std::mem::replace(&mut cursor.started, true) {
                txn.write_cursor(group, &cursor);
                return txn.commit(&[], bounds).await.map(|_| Copied::Behind);
            }
            let export = Work::Export(Export {
                cursor: cursor.clone(),
                keys_max: copy.step_keys,
            });
            let Answer::Exported(exported) = self.call_until(group, export, bounds.end()).await?
            else {
                return Err(unexpected(group));
            };
            if exported.cursor != cursor {
                for (owner, write) in relocate(exported.writes).await? {
                    txn.write(owner, write.key, write.value);
                }
                txn.write_cursor(group, &exported.cursor);
            }
            // Even without writes, this proves that one leader has served the whole step.
            txn.commit(&[], bounds).await?;
            Ok(match (exported.caught_up, exported.cursor.scan_from) {
                _ if exported.complete => Copied::All,
                (false, _) => Copied::Behind,
                (true, Some(_)) => Copied::Scanning,
                (true, None) => Copied::Nearly,
            })
        })
    }

    /// Runs steps until the copy is complete. A transaction of the caller has frozen the tables.
    pub fn drain_copy<'a>(
        self: &'a Rc<Self>,
        copy: &'a SlotCopy,
        relocate: &'a impl AsyncFn(Vec<Write>) -> Result<Vec<(u32, Write)>>,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let drain = |group: u32| async move {
                while !self.is_over(bounds) {
                    // A snapshot makes the leader apply its last entries at once.
                    self.snapshot(&[group], LargeCommits::Await, None, bounds.end())
                        .await?;
                    match self.copy_step(copy, group, relocate, bounds).await {
                        Ok(Copied::All) => return Ok(()),
                        Err(error) if !may_pass(&error) => return Err(error),
                        _ => self.sleep(DRAIN_PAUSE).await,
                    }
                }
                Err(Error::cancelled())
            };
            try_join_all((1..=copy.sources).map(drain)).await?;
            Ok(())
        })
    }

    /// The rows and index entries that the scans of these source partitions have read.
    pub fn rows_copied<'a>(
        &'a self,
        sources: u32,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let scanned = |group: u32| async move {
                let read = Work::Read(Read {
                    from: copy_cursor_key(),
                    limit: 1,
                    ..Read::default()
                });
                let Answer::Rows(mut rows) = self.call_until(group, read, bounds.end()).await?
                else {
                    return Err(unexpected(group));
                };
                let cursor: Option<CopyCursor> = rows.values.pop().map(decode).transpose()?;
                Ok(cursor.map_or(0, |cursor| cursor.scanned))
            };
            let counts = try_join_all((1..=sources).map(scanned)).await?;
            Ok(counts.into_iter().sum())
        })
    }
}
