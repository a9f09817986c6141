//! A leader's part in the commit of a large transaction (`txn_manager/large.rs`), up to the entry
//! that attaches its chunks. `staged` then moves them into their tables.
//!
//! 1. `Append` locks the keys of a chunk and logs it. That keeps out only other writers of these keys.
//! 2. `Prepare` is as small as any. From now on readers of these keys and new snapshots wait (I12).
//! 3. The first `Settle` attaches all chunks, and applies the writes of the prepare. Snapshots go on,
//!    and read the chunks (`partition::attached`). A reader at the leader that meets one of the keys
//!    is sent to a snapshot.

use bytes::Bytes;

use super::Executor;
use super::commit::own;
use super::work::Step;
use crate::partition::attached::Attachment;
use crate::partition::in_doubt;
use crate::partition::overlay::view::Blocked;
use crate::partition::records::{chunk_key, chunk_range};
use crate::partition::replica::{Now, ReplicaConfig};
use crate::txn::lock_epochs::lost;
use crate::txn::messages::{
    Answer, Append, Chunk, LockMode, Locked, Nothing, Span, TxnId, user_table_of,
};
use kernel_base::error::{Error, Restart, Result};
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::journal;
use kernel_base::transaction::{Dropped, Store};
use kernel_storage::StateStore;

impl<S: StateStore> Executor<S> {
    pub(super) fn append(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        id: u64,
        append: &Append,
    ) -> Result<Step> {
        let txn = append.txn;
        let chunk = Chunk::of_row(append.chunk.clone())?;
        if self.overlay.journal.is_full()
            && chunk
                .writes
                .iter()
                .any(|write| journal::needs_room(&write.key))
        {
            return Err(journal::full());
        }
        if append.set == 0 {
            return self.append_to_prepared(now, append);
        }
        self.check_unprepared(txn)?;
        let Some(last) = chunk
            .writes
            .last()
            .filter(|_| append.set >= self.staging.set_of(txn))
        else {
            return Err(Error::internal("a chunk is empty, or of a discarded set"));
        };
        let is_unlocked = |key: &&Bytes| {
            user_table_of(key).is_some()
                && !self
                    .locks
                    .mode_of(txn, key)
                    .is_some_and(LockMode::is_exclusive)
        };
        let unlocked = chunk
            .writes
            .iter()
            .map(|write| &write.key)
            .filter(is_unlocked);
        let spans: Vec<Span> = unlocked
            .map(|key| Span::key(Bytes::copy_from_slice(key)))
            .collect();
        self.check_room_for(config, txn, &spans)?;
        let mut asker = self.asker(now, id, txn, append.requester);
        asker.kept = self.passed(append.kept.as_deref());
        if let Some(wait) = self.contend(&asker, &spans, LockMode::Update, append.wait())? {
            return Ok(Step::Wait(wait));
        }
        if append.set > self.staging.set_of(txn) {
            self.staging.abandon(txn);
        }
        self.delete_abandoned_chunks()?;
        if self.staging.garbage.contains(&txn) {
            return Ok(Step::BatchFirst);
        }
        let row = (chunk_key(txn, &last.key), Some(append.chunk.clone()));
        if let Some(step) = self.put_all(std::iter::once(row))? {
            return Ok(step);
        }
        self.locks.enter(txn, now.mono_us);
        self.grant(now, &asker, spans, LockMode::Update);
        self.staging.add(txn, append.set, &chunk);
        Ok(Step::Settled(Answer::Locked(Locked {
            term: self.term,
            epoch: self.locks.epoch(txn),
            ..Locked::default()
        })))
    }

    /// Serves a coordinator that may not write `Format::AttachedChunks` yet: it prepares first.
    fn append_to_prepared(&mut self, now: Now, append: &Append) -> Result<Step> {
        self.keep(append.txn, now)?;
        let prepared = self.doubt.prepared(append.txn);
        if !prepared.is_some_and(|prepared| prepared.record.staged && prepared.settled_to.is_none())
        {
            return Err(lost());
        }
        let key = chunk_key(append.txn, &append.number.to_be_bytes());
        let step = self.put_all(std::iter::once((key, Some(append.chunk.clone()))))?;
        Ok(step.unwrap_or(Step::Settled(Answer::Done(Nothing {}))))
    }

    pub(super) fn delete_abandoned_chunks(&mut self) -> Result<()> {
        while let Some(txn) = self.staging.garbage.last() {
            let chunks = chunk_range(*txn);
            let mut view = self.overlay.begin();
            match view.drop_range(&chunks.from, &chunks.to, Dropped::Rows) {
                Err(_) if view.blocked() == Some(Blocked::Batch) => break,
                dropped => dropped?,
            }
            view.commit();
            self.staging.garbage.pop();
        }
        Ok(())
    }

    /// A prepared transaction that has read, without a lock, what `txn` may write in its chunks.
    pub(super) fn prepared_reader(&self, txn: TxnId) -> Option<TxnId> {
        let is_met = |(span, mode): &(Span, LockMode)| {
            *mode == LockMode::Share && self.locks.blocks(txn, span, *mode)
        };
        let mut others = self.doubt.undecided();
        others.find(|other| self.locks.held(*other).iter().any(is_met))
    }

    /// Commits a prepared transaction that has chunks.
    pub(super) fn attach(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        txn: TxnId,
        commit_ts: u64,
    ) -> Result<Step> {
        let Some(prepared) = self.doubt.prepared(txn) else {
            return Err(Error::internal("chunks are attached without a prepare"));
        };
        let coordinator = prepared.record.coordinator;
        let writes: Vec<_> = prepared.record.writes.iter().map(own).collect();
        let mut tables = prepared.tables().to_vec();
        if config.injected.is(InjectedBug::AttachedChunksUnread) {
            tables.clear();
        }
        self.observe_commit(now, prepared.ts, commit_ts)?;
        let mut attachments = self.doubt.attachments();
        attachments.txns.push(Attachment {
            txn,
            commit_ts,
            tables,
        });
        let rows = writes
            .iter()
            .map(|write| (write.key.clone(), write.value.clone()));
        if let Some(step) = self.put_all(rows.chain([attachments.into_write()]))? {
            return Ok(step);
        }
        self.overlay
            .stamp(writes.into_iter().map(|write| write.key), commit_ts);
        self.resolved_ts = self.resolved_ts.max(commit_ts);
        self.partners.resolved(coordinator, commit_ts);
        if let Some(prepared) = self.doubt.attach(txn, commit_ts) {
            in_doubt::unlock_attached(&mut self.locks, txn, &prepared.record);
        }
        self.queues.released(txn);
        self.requeue_woken();
        Ok(Step::Settled(Answer::More(Nothing {})))
    }
}

/// For a reader that has met a key of an attached transaction, and need not wait for it.
pub(super) fn read_on_snapshot() -> Error {
    Error::restart(
        Restart::TooLong,
        "a large commit is moving the row into its table",
    )
}
