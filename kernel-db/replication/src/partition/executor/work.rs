//! Work of transactions that run elsewhere: locks, reads under a lock, and who waits for them.

use bytes::Bytes;

use super::Executor;
use super::queueing::{Asker, Patience};
use super::session_locks::PASSED_BY_RECLAIM;
use super::vacancy::Gaps;
use crate::partition::Store;
use crate::partition::batch::{Held, Rests};
use crate::partition::change_log;
use crate::partition::changes::{Changed, Open};
use crate::partition::locks::{Conflict, LockLimits, too_many_locks};
use crate::partition::overlay::view::Blocked;
use crate::partition::queues::{Parked, Wait};
use crate::partition::reads::Answer as ReadAnswer;
use crate::partition::records::copy_cursor_key;
use crate::partition::replica::{Now, Output, ReplicaConfig, Request};
use crate::txn::messages::{
    Answer, Kept, Lock, LockMode, Locked, LockedRow, Nothing, Requester, SessionLock, Span, TxnId,
    Undone, WaitPolicy, Withdraw, Work, schema_version_key, table_lock_key,
};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::transaction::{RowWrite, StoreMode};
use kernel_storage::StateStore;

/// A transaction's bulk locks may take this multiple of the memory at which escalation begins.
const BULK_OVERRUN_MAX: usize = 8;

/// What a piece of work came to.
pub(super) enum Step {
    /// Rests on the overlay as it is.
    Answer(Answer),
    /// Rests on no uncommitted entry, and needs only the leader lease.
    Leased(Answer),
    /// Is, or may be, in the log: certain when that is committed.
    Settled(Answer),
    /// A step after a decision is done. It is certain when the log is committed, which may wait.
    Resolved,
    /// As `Settled`, and tells the timestamp of the entry.
    Stamped(fn(u64) -> Answer),
    Wait(Wait),
    /// Run again when the open batch is closed.
    BatchFirst,
    /// Run again when another entry has been applied.
    ApplyFirst,
}

impl<S: StateStore> Executor<S> {
    pub(super) fn work(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        request: Request,
        work: &Work,
        out: &mut Vec<Output>,
    ) {
        let id = request.id;
        let step = match work {
            Work::Lock(lock) => self.lock(config, now, id, lock),
            Work::Read(read) => self.read(config, now, id, read),
            Work::Counter(counter) => self.counter(now, counter),
            Work::EndReservations(_) => match self.end_reservations_on_request().transpose() {
                Some(step) => step,
                None => return self.tell(id, Answer::Done(Nothing {}), out),
            },
            Work::Inspect(inspect) => {
                let mut table = self.lock_table(config.group, inspect.held);
                if inspect.held {
                    table.change_waiters = self.waits.listed(now.mono_us);
                }
                Ok(Step::Leased(Answer::LockTable(table)))
            }
            Work::Interrupt(interrupt) => {
                self.interrupt(interrupt, out);
                return self.tell(id, Answer::Done(Nothing {}), out);
            }
            Work::Withdraw(withdraw) => {
                self.withdraw(config, withdraw, out);
                // A deposed leader must not confirm it: the request may wait at its successor.
                Ok(Step::Leased(Answer::Done(Nothing {})))
            }
            Work::Prepare(prepare) => self.prepare_request(config, now, id, prepare),
            Work::Commit(commit) => {
                // A lock that was given up is not for a transaction that is over.
                self.end_waits(commit.part.txn, out);
                let local = self.check_local(config, commit);
                local.and_then(|()| self.commit(config, now, commit))
            }
            Work::Settle(settle) => {
                self.end_waits(settle.txn, out);
                self.settle(config, now, settle)
            }
            Work::Resolve(resolve) => self.resolve(now, resolve),
            Work::Forget(forget) => {
                for txn in std::iter::once(&forget.txn).chain(&forget.more) {
                    self.doubt.forget(*txn);
                }
                Ok(Step::Resolved)
            }
            Work::Release(release) => {
                self.end_waits(release.txn, out);
                self.release(release.txn);
                return self.tell(id, Answer::Done(Nothing {}), out);
            }
            Work::KeepAlive(alive) => {
                let kept = alive.txns.iter().try_for_each(|txn| self.keep(*txn, now));
                let lost = |txn: &&TxnId| {
                    let waits = self.queues.keep_alive(**txn, now.mono_us);
                    !self.locks.keep_alive(**txn, now.mono_us) && !waits
                };
                let lost = alive.txns.iter().filter(lost).copied().collect();
                // I4: locks in memory say something only while nobody else leads.
                kept.map(|()| Step::Answer(Answer::Kept(Kept { lost })))
            }
            Work::LookUp(ask) => self.look_up(ask),
            Work::Append(append) => self.append(config, now, id, append),
            // The copy would miss the rows of a run until they are applied.
            Work::Export(_) if self.staged_runs.count() > 0 => Ok(Step::ApplyFirst),
            Work::Export(export) => self.export(config, export),
            Work::Stage(stage) => self.stage(config, now, stage),
        };
        self.take_step(now, request, step);
    }

    pub(super) fn take_step(&mut self, now: Now, request: Request, step: Result<Step>) {
        let id = request.id;
        match step {
            // I13: the timestamp that the sender has seen must outlive this leader.
            Ok(Step::Leased(answer)) if request.seen <= self.ceiling_committed => {
                self.reads.push(ReadAnswer::Reply {
                    id,
                    result: Ok(answer.into_bytes()),
                    resolved_ts: self.resolved_ts,
                });
            }
            Ok(Step::Answer(answer) | Step::Leased(answer)) => {
                self.hold(id, Ok(answer.into_bytes()), Rests::Overlay);
            }
            Ok(Step::Settled(answer)) => self.hold(id, Ok(answer.into_bytes()), Rests::Effect),
            Ok(Step::Resolved) => {
                let done = Answer::Done(Nothing {}).into_bytes();
                self.hold(id, Ok(done), Rests::Resolution);
            }
            Ok(Step::Stamped(answer)) => self.hold_stamped(id, answer),
            Ok(Step::Wait(wait)) => self.queues.park(request, wait, now.mono_us),
            Ok(Step::BatchFirst) => self.batch_first(request),
            Ok(Step::ApplyFirst) => self.paced.push_back(request),
            Err(error) => self.hold(id, Err(error), Rests::Overlay),
        }
    }

    /// Answers what rests on nothing but this leader's memory.
    fn tell(&mut self, id: u64, answer: Answer, out: &mut Vec<Output>) {
        self.requests -= 1;
        out.push(Output::Reply {
            id,
            result: Ok(answer.into_bytes()),
            ts: self.committed_ts,
        });
    }

    fn hold_stamped(&mut self, id: u64, answer: fn(u64) -> Answer) {
        let (rests, result) = (Rests::Effect, |ts| Ok(answer(ts).into_bytes()));
        if self.is_dirty() || self.seen > self.ceiling_proposed {
            self.batch.held.push(Held {
                id,
                result: Ok(Bytes::new()),
                rests,
                stamped: Some(answer),
            });
        } else if let Some(newest) = self.in_flight.back_mut() {
            let result = result(newest.ts);
            newest.held.push(Held {
                id,
                result,
                rests,
                stamped: None,
            });
        } else {
            let result = result(self.committed_ts);
            self.reads.push(ReadAnswer::reply(id, result));
        }
    }

    /// Runs the request again once the open batch is closed, before anything else.
    pub(super) fn batch_first(&mut self, request: Request) {
        self.close_first = true;
        self.queue.push_front(request);
    }

    /// Ends locks of `txn`; those who waited for them run again, before what came later.
    pub(super) fn release(&mut self, txn: TxnId) {
        // I12: what is prepared is settled first, whatever a message that comes late says.
        if self.doubt.prepared(txn).is_some() {
            return;
        }
        self.locks.release(txn);
        self.staging.abandon(txn);
        self.queues.released(txn);
        self.requeue_woken();
    }

    /// The transaction does not want any more what it waits for.
    fn end_waits(&mut self, txn: TxnId, out: &mut Vec<Output>) {
        let left = self
            .queues
            .remove(|parked| parked.wait.want.txn == Some(txn));
        self.refuse_all(left, cancelled, out);
    }

    fn withdraw(&mut self, config: &ReplicaConfig, withdraw: &Withdraw, out: &mut Vec<Output>) {
        if let Some(undone) = withdraw.undone {
            return self.release_undone(config, withdraw.txn, undone, out);
        }
        let left = self.queues.remove(|Parked { wait, .. }| {
            wait.want.txn == Some(withdraw.txn) && wait.want.requester.request == withdraw.request
        });
        self.refuse_all(left, cancelled, out);
    }

    /// ROLLBACK TO: ends the waits and the locks of the undone subtransactions.
    fn release_undone(
        &mut self,
        config: &ReplicaConfig,
        txn: TxnId,
        undone: Undone,
        out: &mut Vec<Output>,
    ) {
        let left = self.queues.remove(|Parked { wait, .. }| {
            wait.want.txn == Some(txn) && wait.want.requester.subtransaction < undone.next
        });
        // A later request that has overtaken this message may rely on one of the locks.
        let is_late = self.locks.newest_subtransaction(txn) >= undone.next;
        if !is_late || config.injected.is(InjectedBug::LateUnlockObeyed) {
            self.locks.release_since(txn, undone.first);
            self.queues.released(txn);
        }
        self.refuse_all(left, cancelled, out);
    }

    pub(super) fn asker(&self, now: Now, request: u64, txn: TxnId, requester: Requester) -> Asker {
        let turn = self.queues.turn(request);
        Asker {
            txn,
            requester,
            patience: Patience::of(turn, now),
            turn,
            overtakes: false,
            kept: Vec::new(),
        }
    }

    /// The transaction keeps its table locks while the request waits for rows.
    pub(super) fn lock_tables(
        &mut self,
        now: Now,
        asker: &Asker,
        tables: &[u32],
    ) -> Result<Option<Wait>> {
        if tables.is_empty() {
            return Ok(None);
        }
        let keys = tables.iter().map(|table| Span::key(table_lock_key(*table)));
        let (spans, mode): (Vec<Span>, _) = (keys.collect(), LockMode::KeyShare);
        let wait = self.contend(asker, &spans, mode, WaitPolicy::Wait)?;
        if wait.is_none() {
            self.grant(now, asker, spans, mode);
        }
        Ok(wait)
    }

    pub(super) fn grant(&mut self, now: Now, asker: &Asker, spans: Vec<Span>, mode: LockMode) {
        let spans = spans.into_iter().map(|span| (span, mode));
        self.locks
            .grant(asker.txn, asker.requester, spans, now.mono_us);
    }

    pub(super) fn lock(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        id: u64,
        lock: &Lock,
    ) -> Result<Step> {
        let (txn, mode, policy) = (lock.txn, lock.mode(), lock.wait());
        self.check_unprepared(txn)?;
        let mut asker = self.asker(now, id, txn, lock.requester);
        if let Some(wait) = self.lock_tables(now, &asker, &lock.tables)? {
            return Ok(Step::Wait(wait));
        }
        asker.overtakes = lock.overtakes;
        asker.kept = self.passed(lock.kept.as_deref());
        if lock.session() == SessionLock::Reclaimed {
            asker.kept.extend(PASSED_BY_RECLAIM);
        }
        if lock.session() != SessionLock::No
            && let Some(step) = self.record_session_lock(now)?
        {
            return Ok(step);
        }
        let mut spans = Vec::with_capacity(lock.keys.len());
        let mut skipped = vec![false; lock.keys.len()];
        for (key, skipped) in lock.keys.iter().zip(&mut skipped) {
            // Copied: the message's bytes belong to a larger buffer.
            let span = Span::key(Bytes::copy_from_slice(key));
            *skipped = policy == WaitPolicy::SkipLocked && self.skips(&asker, lock, &span);
            if !*skipped {
                spans.push(span);
            }
        }
        spans.extend(lock.ranges.iter().map(|range| Span {
            from: Bytes::copy_from_slice(&range.from),
            to: Bytes::copy_from_slice(&range.to),
        }));
        self.check_room_for(config, txn, &spans)?;
        let is_held = spans.iter().all(|span| self.locks.covers(txn, span, mode));
        if !is_held && let Some(wait) = self.contend(&asker, &spans, mode, policy)? {
            return Ok(Step::Wait(wait));
        }
        let changed = self.check_since(lock, &spans)?;
        let changes = (changed && lock.lists_changes).then(|| self.changed_rows(lock));
        let mut rows = Vec::with_capacity(lock.keys.len());
        let gaps = if lock.omits_rows {
            Gaps::default()
        } else {
            self.gaps_around(&spans)?
        };
        let mut view = self.overlay.begin();
        view.set(StoreMode::AcceptHeads(lock.accepts_heads));
        for (key, skipped) in lock.keys.iter().zip(skipped) {
            let is_absent = skipped || gaps.contains(key);
            let value = if is_absent || lock.omits_rows {
                None
            } else {
                view.get(key, None)?
            };
            rows.push(LockedRow { value, skipped });
        }
        drop(view);
        let respond = self.response_about(&spans);
        self.grant(now, &asker, spans, mode);
        Ok(respond(Answer::Locked(Locked {
            term: self.term,
            rows,
            epoch: self.locks.epoch(txn),
            changed,
            changes: changes.flatten().unwrap_or_default(),
            schema_version: self.schema_version()?,
        })))
    }

    /// True if SKIP LOCKED leaves the key out.
    fn skips(&mut self, asker: &Asker, lock: &Lock, span: &Span) -> bool {
        let conflicts = self.locks.conflicts(Some(asker.txn), span, lock.mode());
        let waits = |c: &Conflict| self.waits_for(asker, WaitPolicy::SkipLocked, c);
        let since = lock.since.filter(|_| lock.changed_too);
        !conflicts.iter().all(waits)
            || since.is_some_and(|since| self.changed(span, since) == Changed::Yes)
    }

    pub(super) fn schema_version(&mut self) -> Result<u64> {
        let row = self.overlay.begin().get(&schema_version_key(), None)?;
        let version = row.and_then(|row| row.first_chunk().copied());
        Ok(version.map_or(0, u64::from_be_bytes))
    }

    /// I4: a response waits for the entries in flight only if they change what it shows.
    pub(super) fn response_about(&mut self, spans: &[Span]) -> fn(Answer) -> Step {
        if self.shows_uncommitted(spans) {
            Step::Answer
        } else {
            Step::Leased
        }
    }

    pub(super) fn shows_uncommitted(&mut self, spans: &[Span]) -> bool {
        if self.in_flight.is_empty() && self.overlay.batch_is_empty() {
            return false;
        }
        let open = Open {
            records: &self.overlay.records,
            ranges: &self.overlay.ranges,
            stamped: &self.overlay.stamped,
        };
        let schema = Span::key(schema_version_key());
        let mut shown = spans.iter().chain([&schema]);
        shown.any(|span| self.changes.is_uncommitted(span, self.committed_ts, &open))
    }

    /// A prepared transaction has ended its work.
    pub(super) fn check_unprepared(&self, txn: TxnId) -> Result<()> {
        let over = self.doubt.prepared(txn).is_some() || self.doubt.verdict(txn).is_some();
        if over {
            return Err(Error::new(
                sqlstate::INVALID_TRANSACTION_STATE,
                "the transaction is prepared or decided already",
            ));
        }
        Ok(())
    }

    pub(super) fn check_room_for(
        &self,
        config: &ReplicaConfig,
        txn: TxnId,
        spans: &[Span],
    ) -> Result<()> {
        // Escalation has failed, because others hold locks between those of the transaction.
        if self.locks.bulk_bytes_of(txn) / BULK_OVERRUN_MAX
            > LockLimits::of(config.locks_max).bulk_bytes
        {
            return Err(too_many_locks(config.locks_max));
        }
        self.check_room(config, txn, self.locks.singles_for(txn, spans))
    }

    pub(super) fn check_room(&self, config: &ReplicaConfig, txn: TxnId, more: usize) -> Result<()> {
        if self.locks.count_of(txn) + more > config.locks_max {
            return Err(too_many_locks(config.locks_max));
        }
        if self.locks.len() - self.leases.len() + more > config.locks_max {
            return Err(Error::retry(
                sqlstate::OUT_OF_MEMORY,
                "busy: too many locks at this partition",
            )
            .hint("lock fewer rows in one transaction, or raise locks_max"));
        }
        Ok(())
    }

    /// Writes rows and records of work that was checked already, all or none.
    pub(super) fn put_all(
        &mut self,
        rows: impl Iterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<Option<Step>> {
        self.put_rows(rows.map(|(key, value)| (key, value, false)))
    }

    /// As `put_all`. The flag says that the key is known to be absent.
    pub(super) fn put_rows(
        &mut self,
        rows: impl Iterator<Item = (Bytes, Option<Bytes>, bool)>,
    ) -> Result<Option<Step>> {
        let mut view = self.overlay.begin().unbounded();
        let (cursor_key, mut cursor) = (copy_cursor_key(), None);
        for (key, value, absent) in rows {
            if key == cursor_key {
                cursor = Some(value.clone().map(change_log::decode).transpose()?);
            }
            let written = match value {
                Some(value) if absent => view.write(&key, None, RowWrite::PutNew(value)),
                Some(value) => view.write(&key, None, RowWrite::Put(value)),
                None => view.write(&key, None, RowWrite::Delete),
            };
            if let Err(error) = written {
                return match view.blocked() {
                    Some(Blocked::Batch) => Ok(Some(Step::BatchFirst)),
                    _ => Err(error),
                };
            }
        }
        view.commit();
        if let Some(cursor) = cursor {
            self.change_log.follow(cursor);
        }
        Ok(None)
    }
}

/// 57014: whoever waited was told to stop.
pub(super) fn cancelled() -> Error {
    Error::new(sqlstate::QUERY_CANCELED, "canceled while waiting")
}
