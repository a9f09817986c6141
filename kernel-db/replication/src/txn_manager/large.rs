//! Commits a transaction whose writes are too many for one step of a leader (I12).
//!
//! The gateway sends the writes in chunks. A leader locks a chunk's keys and logs it, without
//! showing it. Two-phase commit follows, with small prepares. After the decision, each leader
//! attaches its chunks with one entry, and then moves them into their tables
//! (`partition/executor/chunks.rs`). Until the decision nothing has happened; after it the
//! partitions finish without the gateway.

mod protocol_15;
mod sending;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use kernel_base::error::{Class, Error, Result};
use kernel_base::format::Format;
use kernel_base::journal::is_journal_key;
use kernel_base::link::Link;
use kernel_base::transaction::RowLock;

use super::buffer::Written;
use super::commit::{DECIDE_WITHIN, Recorded};
use super::drive::Work;
use super::fetch::lock_request;
use super::holds::Holds;
use super::{Bounds, TxnManager, unexpected};
use crate::partition::chunk_codec::{EncodedChunk, chunks_of};
use crate::txn::messages::{
    Answer, Forget, Guard, Lock, LockMode, Part, Settle, Span, TxnId, WaitPolicy, Work as Message,
    user_table_of,
};
use crate::txn::two_phase::{Ended, TwoPhase};
pub(super) use protocol_15::WholeTables;
pub(super) use sending::SentChunks;

/// More writes are staged, so that no step holds a leader's event loop for long.
const DIRECT_WRITES_MAX: usize = 4096;
const CHUNKS_IN_FLIGHT: usize = 8;
/// Steps of the resolution that are under way in one partition.
const STEPS_IN_FLIGHT: usize = 2;
/// For a partition without a leader to get one.
const LEADER_WITHIN: Duration = Duration::from_secs(20);
/// Before a request is repeated that found the log full.
const BUSY_PAUSE: Duration = Duration::from_millis(5);

/// What a large transaction commits.
pub(super) struct LargeCommit<'a> {
    /// Those that were not sent yet.
    pub chunks: Box<dyn Iterator<Item = Result<EncodedChunk>> + 'a>,
    /// The users' tables that it writes.
    pub tables: Vec<u32>,
    /// Its other writes and its reads, by group.
    pub parts: BTreeMap<u32, Part>,
    pub guards: &'a [Guard],
    pub record: Option<Recorded>,
}

/// True if a large transaction sends its write of `key` in a chunk, and not with its prepare.
fn is_chunked(key: &[u8]) -> bool {
    is_journal_key(key) || user_table_of(key).is_some()
}

impl Work {
    /// True if it commits by [`TxnManager::commit_large`].
    pub(super) fn needs_staging(&self) -> bool {
        self.buffer.is_large()
            || (self.buffer.len() > DIRECT_WRITES_MAX && Format::AttachedChunks.is_active())
    }

    /// The writes that travel in chunks, apart from those that have left with the early ones.
    pub(super) fn chunks(&self, has_early: bool) -> impl Iterator<Item = Result<EncodedChunk>> {
        let writes = self.buffer.writes_to_send(has_early);
        let writes = writes.filter(|write| write.as_ref().map_or(true, |(key, _)| is_chunked(key)));
        chunks_of(writes.map(|write| write.map(|(key, written)| written.into_chunk_write(key))))
    }

    /// The writes that travel in no chunk. It does not read the runs of the others.
    pub(super) fn direct_writes(&self, is_staged: bool) -> Result<Vec<(Bytes, Written)>> {
        let mut writes = Vec::new();
        let mut from = Vec::new();
        'tables: loop {
            let start = std::mem::take(&mut from);
            for version in self.buffer.writes_from(&start) {
                let (key, written) = version?;
                let table = key.first_chunk().copied().map(u32::from_be_bytes);
                match table.filter(|_| is_staged && is_chunked(&key)) {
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

/// True if the partition's log is full until more of it is flushed, or its queue is.
fn is_busy(error: &Error) -> bool {
    error.class() == Class::Retry && error.sqlstate().starts_with("53")
}

impl TxnManager {
    /// Locks a whole table in every partition, in their order. True if it has changed after `since`.
    pub(super) async fn lock_whole_table(
        self: &Rc<Self>,
        holds: &Holds,
        table: u32,
        mode: LockMode,
        since: Option<u64>,
        bounds: &Bounds,
    ) -> Result<bool> {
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
        Ok(changed)
    }

    /// Returns when all partitions have the writes in their tables, so that the client's next
    /// statement does not wait for them. `bounds` count until the last chunk is sent.
    pub(super) async fn commit_large(
        self: &Rc<Self>,
        holds: &Holds,
        large: LargeCommit<'_>,
        bounds: &Bounds,
    ) -> Result<Ended> {
        if !Format::AttachedChunks.is_active() {
            return self.commit_in_protocol_15(holds, large, bounds).await;
        }
        let LargeCommit {
            chunks,
            mut parts,
            guards,
            record,
            ..
        } = large;
        self.send_chunks(holds, chunks, bounds).await?;
        holds.stamp(&mut parts);
        for (group, part) in &mut parts {
            part.chunk_set = holds.chunks.borrow().set_in(*group);
        }
        let decisive = Part {
            txn: holds.id,
            guards: guards.to_vec(),
            deadline_ts: self.deadline_ts(DECIDE_WITHIN),
            ..Part::default()
        };
        let mut commit = self.two_phase_of_large(parts, decisive, record);
        holds.forget();
        self.prepare_all(&mut commit).await?;
        let ended = self.decide(&mut commit).await;
        self.finish_large(&commit, ended).await
    }

    fn two_phase_of_large(
        &self,
        mut parts: BTreeMap<u32, Part>,
        decisive: Part,
        record: Option<Recorded>,
    ) -> TwoPhase {
        let waits = parts.values().all(|part| part.reads.is_empty());
        for part in parts.values_mut() {
            part.waits_for_readers = waits;
        }
        let home = record.as_ref().map(|record| record.home);
        let coordinator = home.unwrap_or_else(|| self.coordinator(&parts));
        let mut commit = TwoPhase::prepare_all(coordinator, parts, decisive);
        if let Some(record) = record {
            commit.record(record.request, record.outcome);
        }
        commit
    }

    async fn finish_large(
        self: &Rc<Self>,
        commit: &TwoPhase,
        ended: Result<Ended>,
    ) -> Result<Ended> {
        let Ok(Ended::Committed(commit_ts)) = ended else {
            self.tell_all(commit, &ended);
            return ended;
        };
        let txn = commit.txn;
        let steps = commit
            .others
            .iter()
            .flat_map(|group| [*group; STEPS_IN_FLIGHT]);
        let settled = steps.map(|group| self.settle_chunks(txn, group, commit_ts));
        if join_all(settled).await.iter().all(Result::is_ok) {
            let more = Vec::new();
            self.send(commit.coordinator, Message::Forget(Forget { txn, more }));
        }
        ended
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

    /// Repeats `work` while the partition is busy.
    async fn when_log_has_room(&self, group: u32, work: Message) -> Result<Answer> {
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
