//! Adds sorted keys to a table, on the condition that the table has not changed since a snapshot.
//!
//! An index build derives the keys from that snapshot. Each load is a staged commit of its own,
//! which locks the table only for as long as it takes. It waits for no lock on rows.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures::future::LocalBoxFuture;

use kernel_base::error::{Error, Result};
use kernel_base::transaction::RowLock;

use super::fetch::lock_request;
use super::large::table_range;
use super::{Bounds, TxnManager};
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::messages::{Lock, LockMode, Part, Requester, WaitPolicy};

pub struct SortedLoad<'a> {
    pub table: u32,
    /// The timestamp of the snapshot, or of the previous load.
    pub since: u64,
    /// The schema version in which the load is valid. A newer one gives DB001.
    pub schema_version: u64,
    /// None of their keys exists.
    pub chunks: &'a [EncodedChunk],
}

impl SortedLoad<'_> {
    /// Returns the commit timestamp. 40001 if the table has changed, and 55P03 if it is in use.
    pub fn commit<'a>(
        self,
        manager: &'a Rc<TxnManager>,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<u64>>
    where
        Self: 'a,
    {
        Box::pin(async move {
            let holds = manager.open(Requester::default());
            let mode = LockMode::Update;
            let wait = WaitPolicy::NoWait;
            for group in 1..=manager.partitions() {
                let request = Lock {
                    ranges: vec![table_range(self.table)],
                    tables: holds.unlocked_tables(std::iter::once(self.table)),
                    since: Some(self.since),
                    ..lock_request(&holds, RowLock { mode, wait })
                };
                manager
                    .within(bounds, manager.lock(&holds, group, request, bounds))
                    .await?;
            }
            if holds.schema_version.get() > self.schema_version {
                return Err(Error::retry(
                    sqlstate::SCHEMA_CHANGED,
                    "schema changed during a load",
                ));
            }
            let txn = holds.id;
            let mut parts = BTreeMap::new();
            holds.epochs(|epochs| {
                epochs.stamp(&mut parts, || Part {
                    txn,
                    ..Part::default()
                })
            });
            manager
                .commit_large(&holds, self.chunks.iter().cloned().map(Ok), parts, None)
                .await?
                .timestamp()
        })
    }
}
