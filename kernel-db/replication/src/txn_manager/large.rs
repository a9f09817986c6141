//! Commits a transaction whose writes do not fit into one log entry (I12).
//!
//! The transaction owns the tables that hold most of its writes. It prepares in every partition
//! first, so that its locks outlive leaders. It then sends those writes in chunks, which the
//! leaders log without showing them. After the decision every replica applies its stored chunks.
//! Until the decision nothing has happened; after it the partitions finish without the gateway.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use super::buffer::Written;
use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt};
use kernel_base::error::{Class, Error, Result};
use kernel_base::journal::is_journal_key;
use kernel_base::link::Link;
use kernel_base::transaction::RowLock;

use super::commit::Recorded;
use super::drive::Work;
use super::env::before;
use super::fetch::lock_request;
use super::holds::Holds;
use super::known::{Got, Need, View};
use super::{Bounds, TxnManager, unexpected};
use crate::partition::chunk_codec::{ChunkWriter, EncodedChunk};
use crate::txn::lock_epochs::lost;
use crate::txn::messages::{
    Answer, Append, Forget, KeepAlive, Lock, LockMode, Part, Settle, Span, TxnId, WaitPolicy,
    Work as Message, user_table_of,
};
use crate::txn::two_phase::{Ended, TwoPhase};

const CHUNKS_IN_FLIGHT: usize = 8;
/// Steps of the resolution that are under way in one partition.
const STEPS_IN_FLIGHT: usize = 2;
/// From the prepare to the decision, and from there to the end.
const STAGE_WITHIN: Duration = Duration::from_secs(1_800);
/// For a partition without a leader to get one.
const LEADER_WITHIN: Duration = Duration::from_secs(20);
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(1);
/// Before a request is repeated that found the log full.
const BUSY_PAUSE: Duration = Duration::from_millis(5);

impl Work {
    /// True if the write of `key` travels in a chunk, and not in its partition's prepare.
    pub(super) fn is_staged(&self, key: &[u8]) -> bool {
        let is_owned = || user_table_of(key).is_some_and(|table| self.known.owns(table));
        self.buffer.is_large() && (is_journal_key(key) || is_owned())
    }

    /// The staged writes, as chunks.
    pub(super) fn staged_chunks(&self) -> impl Iterator<Item = Result<EncodedChunk>> {
        let (mut writes, mut writer) =
            (self.buffer.writes_from(&[]).fuse(), ChunkWriter::default());
        let mut next = move || {
            for version in &mut writes {
                let (key, own) = version?;
                if self.is_staged(&key)
                    && let Some(full) =
                        writer.push(own.group, &key, own.value.as_deref(), own.fresh)
                {
                    return Ok(Some(full));
                }
            }
            Ok(writer.pop())
        };
        std::iter::from_fn(move || next().transpose())
    }

    /// The writes that are not staged. It does not read the runs of the owned tables.
    pub(super) fn direct_writes(&self) -> Result<Vec<(Bytes, Written)>> {
        let (mut writes, mut from) = (Vec::new(), Vec::new());
        'tables: loop {
            let start = std::mem::take(&mut from);
            for version in self.buffer.writes_from(&start) {
                let (key, written) = version?;
                let table = key.first_chunk().copied().map(u32::from_be_bytes);
                match table.filter(|_| self.is_staged(&key)) {
                    None if written.value.as_deref().and_then(Link::of).is_some() => {
                        return Err(Error::internal("a linked value is not staged"));
                    }
                    None => writes.push((key, written)),
                    Some(table) => {
                        from = table_range(table).to.to_vec();
                        continue 'tables;
                    }
                }
            }
            return Ok(writes);
        }
    }
}

/// The rows and index entries of a table.
pub(super) fn table_range(table: u32) -> Span {
    let start = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
    Span::range(start(table), start(table + 1))
}

impl TxnManager {
    /// Locks a whole table in every partition, in their order.
    pub(super) async fn lock_whole_table(
        self: &Rc<Self>,
        holds: &Holds,
        (table, mode): (u32, LockMode),
        view: &View,
        bounds: &Bounds,
    ) -> Result<Got> {
        let since = match view {
            View::Snapshot(at) => Some(at.ts),
            _ => None,
        };
        let wait = WaitPolicy::Wait;
        let mut changed = false;
        for group in 1..=self.partitions() {
            let request = Lock {
                ranges: vec![table_range(table)],
                tables: holds.unlocked_tables(std::iter::once(table)),
                since,
                changed_too: true,
                ..lock_request(holds, RowLock { mode, wait })
            };
            changed |= self.lock(holds, group, request, bounds).await?.1;
        }
        Ok(Got::Owned { changed })
    }

    /// After a statement of a large transaction: takes its largest tables, until the writes to the
    /// others fit into a prepare.
    pub(super) fn own_large_tables<'a>(
        self: &'a Rc<Self>,
        holds: &'a Holds,
        work: &'a mut Work,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let tables = work
                .buffer
                .tables()
                .filter(|(table, _)| !work.known.owns(*table));
            let mut tables: Vec<_> = tables.collect();
            tables.sort_by_key(|(_, writes)| writes.bytes);
            let limits = work.buffer.limits();
            let (mut count_left, mut bytes_left) =
                (limits.entry_writes / 2, limits.memory_bytes / 4);
            for (table, writes) in tables {
                if !writes.has_links && writes.count <= count_left && writes.bytes <= bytes_left {
                    (count_left, bytes_left) =
                        (count_left - writes.count, bytes_left - writes.bytes);
                    continue;
                }
                let mode = LockMode::Update;
                let locked = self.lock_whole_table(holds, (table, mode), &work.known.view, bounds);
                let got = self.within(bounds, locked).await?;
                work.known
                    .learn(vec![Need::Table { table, mode }], vec![got])?;
            }
            Ok(())
        })
    }

    /// Returns when all partitions have applied the writes, so that the client's next statement
    /// does not wait for them.
    pub(super) async fn commit_large(
        self: &Rc<Self>,
        holds: &Holds,
        chunks: impl Iterator<Item = Result<EncodedChunk>>,
        mut parts: BTreeMap<u32, Part>,
        record: Option<Recorded>,
    ) -> Result<Ended> {
        let waits = parts.values().all(|part| part.reads.is_empty());
        parts
            .values_mut()
            .for_each(|part| part.waits_for_readers = waits);
        let txn = holds.id;
        let groups: Vec<u32> = parts.keys().copied().collect();
        let coordinator = record.as_ref().map_or(1, |record| record.home);
        let mut commit = TwoPhase::staged(txn, coordinator, parts, self.deadline_ts(STAGE_WITHIN));
        if let Some(record) = record {
            commit.record(record.request, record.outcome);
        }
        self.prepare_all(&mut commit).await?;
        let staged = before(
            self.send_chunks(txn, chunks),
            self.keep_staged(txn, &groups),
        )
        .await;
        let ended = match staged {
            Some(Ok(())) => self.decide(&mut commit).await,
            // No commit was requested, so a lost response leaves no doubt.
            Some(Err(error)) if error.class() == Class::Request => Err(error),
            _ => Err(lost()),
        };
        holds.forget();
        let Ok(Ended::Committed(commit_ts)) = ended else {
            self.tell_all(&commit, &ended);
            return ended;
        };
        let settled = groups.iter().flat_map(|group| [*group; STEPS_IN_FLIGHT]);
        let settled = settled.map(|group| self.settle_chunks(txn, group, commit_ts));
        if join_all(settled).await.iter().all(Result::is_ok) {
            let more = Vec::new();
            self.send(coordinator, Message::Forget(Forget { txn, more }));
        }
        ended
    }

    /// Never returns. A participant that hears nothing asks the coordinator, which aborts.
    async fn keep_staged(&self, txn: TxnId, groups: &[u32]) {
        loop {
            self.sleep(KEEP_ALIVE_EVERY).await;
            for group in groups {
                self.send(*group, Message::KeepAlive(KeepAlive { txns: vec![txn] }));
            }
        }
    }

    async fn send_chunks(
        &self,
        txn: TxnId,
        chunks: impl Iterator<Item = Result<EncodedChunk>>,
    ) -> Result<()> {
        let mut in_flight = FuturesUnordered::new();
        for (number, chunk) in (1..).zip(chunks) {
            let (group, chunk) = chunk.map(|chunk| (chunk.group, chunk.bytes))?;
            let append = Message::Append(Append { txn, number, chunk });
            in_flight.push(self.when_log_has_room(group, append));
            while in_flight.len() >= CHUNKS_IN_FLIGHT {
                in_flight.next().await.transpose()?;
            }
        }
        while in_flight.next().await.transpose()?.is_some() {}
        Ok(())
    }

    async fn settle_chunks(&self, txn: TxnId, group: u32, commit_ts: u64) -> Result<()> {
        let commit_ts = Some(commit_ts);
        loop {
            match self
                .when_log_has_room(group, Message::Settle(Settle { txn, commit_ts }))
                .await?
            {
                Answer::More(_) => {}
                Answer::Done(_) => return Ok(()),
                _ => return Err(unexpected(group)),
            }
        }
    }

    /// Repeats `work` while the partition is busy. Its log is full until more of it is flushed.
    async fn when_log_has_room(&self, group: u32, work: Message) -> Result<Answer> {
        let is_busy = |e: &Error| e.class() == Class::Retry && e.sqlstate().starts_with("53");
        let deadline = self.now() + LEADER_WITHIN;
        loop {
            match self.call_until(group, work.clone(), deadline).await {
                Err(error) if is_busy(&error) && self.now() < deadline => {
                    self.sleep(BUSY_PAUSE).await
                }
                result => return result,
            }
        }
    }
}
