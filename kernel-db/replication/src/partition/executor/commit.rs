//! Two-phase commit (I12): prepare, commit, settle, resolve; and what time does to them.

use bytes::Bytes;
use prost::Message as _;

use super::Executor;
use super::queueing::wait_aside;
use super::work::{Step, cancelled};
use crate::partition::Store;
use crate::partition::in_doubt::{self, Reminder, Verdict};
use crate::partition::locks::Conflict;
use crate::partition::named::{NAMED_BYTES_MIN, Named};
use crate::partition::patches;
use crate::partition::records::{
    DecisionRecord, KeptLock, PreparedRecord, decision_key, prepared_key,
};
use crate::partition::replica::{Now, Output, ReplicaConfig};
use crate::partition::sessions::{self, Seen};
use crate::txn::lock_epochs::lost;
use crate::txn::messages::{
    Answer, Commit, DEADLINE_AHEAD_US_MAX, Decision, LockMode, LookUp, Nothing, Part, Prepare,
    Requester, Resolve, ResponseRecord, STAGED_AHEAD_US_MAX, Settle, Span, Stamp, TxnId, Write,
};
use kernel_base::error::{Class, Error, Result};
use kernel_base::fingerprint::Fingerprint;
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::journal;
use kernel_base::schema_version::version_of;
use kernel_storage::StateStore;

/// Values from this length on share the memory of the message or record that they came in, which is mostly theirs.
const SHARED_BYTES_MIN: usize = 16 << 10;

const PREPARED: fn(u64) -> Answer = |ts| Answer::Prepared(Stamp { ts });
const COMMITTED: fn(u64) -> Answer = |ts| Answer::Committed(Stamp { ts });
const DECIDED: fn(u64) -> Answer = |ts| {
    Answer::Decided(Decision {
        commit_ts: Some(ts),
        forgotten: false,
    })
};

impl<S: StateStore> Executor<S> {
    pub(super) fn prepare(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        prepare: &Prepare,
    ) -> Result<Step> {
        let part = &prepare.part;
        if let Some(prepared) = self.doubt.prepared(part.txn) {
            return Ok(at(prepared.ts, PREPARED));
        }
        self.check_deadline(now, part)?;
        if let Some(holder) = self.check_part(config, part, true)? {
            return Ok(self.wait_behind(holder, part));
        }
        let mut locks: Vec<KeptLock> = Vec::new();
        for (span, mode) in self.locks.held(part.txn) {
            let mode = mode as i32;
            locks.push(KeptLock { span, mode });
        }
        let guards = part.guards.iter().map(|guard| Span::key(copy(&guard.key)));
        let reads = part.reads.iter().map(|span| Span {
            from: copy(&span.from),
            to: copy(&span.to),
        });
        for span in reads.chain(guards) {
            let mode = LockMode::Share as i32;
            locks.push(KeptLock { span, mode });
        }
        if config.injected.is(InjectedBug::PrepareWithoutReadLocks) {
            locks.retain(|lock| lock.mode >= LockMode::NoKeyUpdate as i32);
            self.release(part.txn);
        }
        // This leader keeps the bulk locks as they are, and only a new one takes their bounds.
        let exact = locks.len();
        for (span, mode) in self.locks.bulk_bounds(part.txn) {
            let mode = mode as i32;
            locks.push(KeptLock { span, mode });
        }
        let chunks = self.staging.summary(part.txn, part.chunk_set).cloned();
        if chunks.is_none() && part.chunk_set > 0 {
            return Err(lost());
        }
        let mut record = PreparedRecord {
            coordinator: prepare.coordinator,
            deadline_ts: part.deadline_ts,
            writes: part.writes.iter().map(own).collect(),
            locks,
            staged: part.staged || chunks.is_some(),
            patched: Vec::new(),
            chunks,
        };
        if !record.staged {
            record.shorten(&self.overlay)?;
        }
        let writes = std::mem::take(&mut record.writes);
        // The overlay gets the record without its writes, which the batch copies straight into the
        // log entry. Nothing reads a prepared record from the overlay.
        let key = prepared_key(part.txn);
        let row = (key.clone(), Some(record.encode_to_vec().into()));
        if let Some(step) = self.put_all(std::iter::once(row))? {
            return Ok(step);
        }
        record.writes = writes;
        record.locks.truncate(exact);
        self.staging.prepared(part.txn, part.chunk_set);
        self.batch.add_prepared(key, record.writes.clone());
        in_doubt::lock(&mut self.locks, part.txn, &record, now.mono_us);
        if config.injected.is(InjectedBug::EarlyLockRelease) {
            self.release(part.txn);
        }
        self.doubt.prepare(part.txn, record, now);
        Ok(Step::Stamped(PREPARED))
    }

    pub(super) fn commit(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        commit: &Commit,
    ) -> Result<Step> {
        let (part, txn) = (&commit.part, commit.part.txn);
        match self.doubt.verdict(txn) {
            Some(Verdict::Commit(ts)) => return Ok(at(ts, COMMITTED)),
            Some(Verdict::Abort) => return Err(decided_against()),
            None => {}
        }
        let mut session = session_of(&commit.session, commit.number)?;
        if let Some((key, number)) = &mut session {
            let asker = Fingerprint::of_stored(&commit.outcome);
            let seen;
            (*key, seen) = self.sessions.find(*key, *number, asker);
            // I11: the request was executed before, by another attempt.
            match seen {
                Seen::New => {}
                Seen::Done(recorded) => {
                    self.release(txn);
                    let recorded = Some(recorded.record());
                    return Ok(Step::Settled(Answer::Repeated(ResponseRecord { recorded })));
                }
                // It was executed, and nobody can read what it came to: only the others' parts of this attempt are to be given up.
                Seen::Refused(error) if error.class() == Class::Unknown => {
                    self.release(txn);
                    return Ok(Step::Settled(Answer::Repeated(ResponseRecord::default())));
                }
                Seen::Refused(error) => return Err(error),
            }
        }
        let outcome = session
            .map(|_| session_outcome(&commit.outcome))
            .transpose()?;
        if !commit.others.is_empty() {
            self.check_deadline(now, part)?;
            // The commit timestamp is above every prepare's.
            self.clock.observe(commit.prepared_ts, now.wall_us)?;
        }
        if let Some(holder) = self.check_part(config, part, false)? {
            return Ok(self.wait_behind(holder, part));
        }
        let decision = (!commit.others.is_empty()).then(|| {
            let record = DecisionRecord {
                commit: true,
                others: commit.others.clone(),
                deadline_ts: part.deadline_ts,
            };
            (decision_key(txn), Some(record.encode_to_vec().into()))
        });
        let rows = part.writes.iter().map(own).map(|w| (w.key, w.value));
        if let Some(step) = self.put_all(rows.chain(decision))? {
            return Ok(step);
        }
        if let (Some((session, number)), Some(outcome)) = (session, outcome) {
            self.record_outcome(session, number, outcome);
        }
        if !commit.others.is_empty() {
            let (others, deadline) = (commit.others.clone(), part.deadline_ts);
            self.partners.decided(&others);
            self.doubt.decide(txn, true, others, deadline, now.mono_us);
        }
        self.release(txn);
        Ok(Step::Stamped(COMMITTED))
    }

    pub(super) fn settle(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        settle: &Settle,
    ) -> Result<Step> {
        let txn = settle.txn;
        let Some(prepared) = self.doubt.prepared(txn) else {
            self.release(txn);
            // That it is not prepared is read: a leader that was deposed may not know.
            return Ok(Step::Answer(Answer::Done(Nothing {})));
        };
        let has_chunks = prepared.record.chunks.is_some();
        match (settle.commit_ts, self.doubt.is_attached(txn)) {
            (Some(ts), false) if has_chunks => return self.attach(config, now, txn, ts),
            (None, true) => return Err(Error::internal("an abort of a committed transaction")),
            _ => {}
        }
        if prepared.record.staged && (settle.commit_ts.is_some() || !has_chunks) {
            if self.is_ahead_of_apply() {
                return Ok(Step::ApplyFirst);
            }
            return self.settle_staged(now, settle);
        }
        let coordinator = prepared.record.coordinator;
        let mut rows = Vec::new();
        if let Some(ts) = settle.commit_ts {
            if prepared.ts.is_none_or(|prepared| prepared >= ts) {
                return Err(Error::internal("a commit at or before its own prepare"));
            }
            // Whatever commits here later, the entry of the settlement too, is above the commit timestamp.
            self.clock.observe(ts, now.wall_us)?;
            for (place, mut write) in (0..).zip(prepared.record.writes.iter().map(own)) {
                if let Some(patch) = prepared.record.patch_at(place)? {
                    let old = self.overlay.begin().get(&write.key, None)?;
                    write.value = Some(patches::apply(&patch, old)?);
                }
                rows.push((write.key, write.value));
            }
        }
        let keys: Vec<Bytes> = rows.iter().map(|(key, _)| key.clone()).collect();
        let record = prepared_key(txn);
        let mut named = Vec::new();
        for ((key, value), place) in rows.iter().zip(0..) {
            if value
                .as_ref()
                .is_some_and(|value| value.len() >= NAMED_BYTES_MIN)
            {
                let record = record.clone();
                named.push((key.clone(), Named { record, place }));
            }
        }
        rows.push((record, None));
        if let Some(step) = self.put_all(rows.into_iter())? {
            return Ok(step);
        }
        if let Some(ts) = settle.commit_ts {
            self.resolved_ts = self.resolved_ts.max(ts);
            self.partners.resolved(coordinator, ts);
            self.overlay.named.extend(named);
            self.overlay.stamp(keys.into_iter(), ts);
        }
        self.staging.garbage.extend(has_chunks.then_some(txn));
        self.doubt.settle(txn);
        self.release(txn);
        Ok(Step::Resolved)
    }

    pub(super) fn resolve(&mut self, now: Now, resolve: &Resolve) -> Result<Step> {
        let txn = resolve.txn;
        let abort = |forgotten| {
            let commit_ts = None;
            Step::Settled(Answer::Decided(Decision {
                commit_ts,
                forgotten,
            }))
        };
        match self.doubt.verdict(txn) {
            Some(Verdict::Commit(ts)) => return Ok(at(ts, DECIDED)),
            Some(Verdict::Abort) => return Ok(abort(false)),
            None => {}
        }
        // Past the deadline in the log's own time no leader commits it any more, and a commit that all have settled is forgotten.
        let forgotten = self.committed_ts > resolve.deadline_ts;
        if !forgotten {
            // I12: logged before anyone hears of it.
            let record = DecisionRecord {
                commit: false,
                others: Vec::new(),
                deadline_ts: resolve.deadline_ts,
            };
            let row = (decision_key(txn), Some(record.encode_to_vec().into()));
            if let Some(step) = self.put_all(std::iter::once(row))? {
                return Ok(step);
            }
            let (none, deadline) = (Vec::new(), resolve.deadline_ts);
            self.doubt.decide(txn, false, none, deadline, now.mono_us);
        }
        self.release(txn);
        Ok(abort(forgotten))
    }

    pub(super) fn look_up(&mut self, ask: &LookUp) -> Result<Step> {
        let Some((session, number)) = session_of(&ask.session, ask.number)? else {
            return Err(Error::invalid_parameter(
                "a request to look up a result must name a session",
            ));
        };
        let asker = Fingerprint::of_stored(&ask.fingerprint);
        match self.sessions.find(session, number, asker).1 {
            Seen::New => Ok(Step::Answer(Answer::Known(ResponseRecord {
                recorded: None,
            }))),
            Seen::Done(recorded) => {
                let recorded = Some(recorded.record());
                Ok(Step::Settled(Answer::Known(ResponseRecord { recorded })))
            }
            Seen::Refused(error) => Err(error),
        }
    }

    /// The wait ends when the lock is released, or when the transaction is settled before that.
    fn wait_behind(&mut self, holder: TxnId, part: &Part) -> Step {
        self.recall_leases(holder, &[]);
        Step::Wait(wait_aside(part.txn, Requester::default(), holder))
    }

    /// Commits nothing after the deadline; what the log's time has passed stays so under any leader.
    fn check_deadline(&self, now: Now, part: &Part) -> Result<()> {
        let deadline_ts = part.deadline_ts;
        let ahead_max = match part.staged {
            true => STAGED_AHEAD_US_MAX,
            false => DEADLINE_AHEAD_US_MAX,
        };
        let wall = u64::try_from(now.wall_us).unwrap_or(0);
        let now = wall.max(self.clock.last());
        if now > deadline_ts {
            return Err(Error::retry(
                sqlstate::SERIALIZATION_FAILURE,
                "the transaction's commit arrived after its deadline",
            )
            .hint("run the transaction again"));
        }
        if deadline_ts > now + ahead_max {
            return Err(Error::invalid_parameter(
                "the transaction's deadline is too far ahead",
            ));
        }
        Ok(())
    }

    /// Everything that can keep a part from committing. Some: it waits for this read lease or
    /// prepared reader, which waits for nobody (I12).
    fn check_part(
        &mut self,
        config: &ReplicaConfig,
        part: &Part,
        prepare: bool,
    ) -> Result<Option<TxnId>> {
        let txn = part.txn;
        let epoch = self.locks.epoch(txn);
        let is_other = |term| term != self.term || epoch == 0 || ![0, epoch].contains(&part.epoch);
        if part.term.is_some_and(is_other) {
            return Err(Error::retry(
                sqlstate::SERIALIZATION_FAILURE,
                "the transaction lost its locks: the leader changed, or the transaction did not renew them in time",
            )
            .hint("run the transaction again"));
        }
        let size = |w: &Write| w.key.len() + w.value.as_ref().map_or(0, Bytes::len);
        if part.writes.iter().map(size).sum::<usize>() > config.write_set_bytes_max {
            let max = config.write_set_bytes_max;
            return Err(crate::partition::overlay::view::write_set_too_large(max));
        }
        let needs_room = |write: &Write| journal::needs_room(&write.key);
        if self.overlay.journal.is_full() && part.writes.iter().any(needs_room) {
            return Err(journal::full());
        }
        let new = |write: &&Write| self.locks.mode_of(txn, &write.key).is_none();
        let new = part.writes.iter().filter(new).count();
        self.check_room(config, txn, part.reads.len() + new)?;
        for guard in &part.guards {
            let row = self.overlay.begin().get(&guard.key, None)?;
            if version_of(row.as_deref()) > version_of(guard.value.as_deref()) {
                return Err(Error::retry(
                    sqlstate::SCHEMA_CHANGED,
                    "schema changed since the transaction began",
                ));
            }
        }
        let (mut holder, kept) = (None, self.passed(part.kept.as_deref()));
        for write in &part.writes {
            let span = Span::key(write.key.clone());
            // What it has locked to write goes beside those that such a lock goes beside.
            let mode = self.locks.mode_of(txn, &write.key);
            let mode = mode.filter(|mode| mode.is_exclusive());
            let waits = part.waits_for_readers && mode.is_some();
            let mode = mode.unwrap_or_else(|| self.range_write_mode(txn, &span));
            let mut met = self.locks.conflicts(Some(txn), &span, mode);
            met.retain(|conflict| !kept.contains(&conflict.txn));
            let passes = |c: &Conflict| self.leases.is_lease(c.txn) || (waits && c.prepared);
            refuse(!met.iter().all(passes))?;
            holder = holder.or(met.first().map(|conflict| conflict.txn));
        }
        if part.chunk_set > 0
            && let Some(reader) = self.prepared_reader(txn)
        {
            refuse(!part.waits_for_readers)?;
            holder = Some(reader);
        }
        // A commit of one step keeps nobody from anything afterwards, so only what is not decided is in its way.
        let mode = prepare.then_some(LockMode::Share);
        for guard in &part.guards {
            self.refuse_read(txn, &Span::key(guard.key.clone()), mode)?;
        }
        for span in &part.reads {
            let Some(since) = part.since else {
                return Err(Error::invalid_parameter(
                    "the transaction's read set has no read timestamp",
                ));
            };
            self.refuse_read(txn, span, mode)?;
            self.check_unchanged(span, since)?;
        }
        Ok(holder)
    }

    /// The mode of a write whose key has no lock of its own. An update under a range lock leaves
    /// FOR KEY SHARE alone, because a delete or a change of a key takes a stronger lock first.
    fn range_write_mode(&self, txn: TxnId, key: &Span) -> LockMode {
        let covers = |mode| self.locks.covers(txn, key, mode);
        if covers(LockMode::NoKeyUpdate) && !covers(LockMode::Update) {
            LockMode::NoKeyUpdate
        } else {
            LockMode::Update
        }
    }

    /// What was read may be locked by somebody who has not prepared: the first to commit wins, and that one is refused when
    /// it comes to write.
    fn refuse_read(&self, txn: TxnId, span: &Span, mode: Option<LockMode>) -> Result<()> {
        let met = match mode {
            Some(mode) => self.locks.conflicts(Some(txn), span, mode),
            None => self.locks.undecided(Some(txn), span),
        };
        refuse(met.iter().any(|conflict| conflict.prepared))
    }

    /// What time brings: locks of the silent go, the doubtful is asked for, decisions nobody needs are dropped.
    pub fn tick(&mut self, config: &ReplicaConfig, now: Now, out: &mut Vec<Output>) -> Result<()> {
        let lease_us = config.lock_lease_ms * 1000;
        let before_us = now.mono_us.saturating_sub(lease_us);
        // Before the locks go, which these would get.
        let silent = self.queues.silent(before_us);
        self.refuse_all(silent, owner_silent, out);
        for txn in self.locks.silent(before_us) {
            self.release(txn);
        }
        let locks = &self.locks;
        self.queues.review(now.mono_us, |txn| locks.owns(txn));
        let mut given_up = self.queues.cancelled();
        given_up.extend(self.waits.cancelled());
        self.refuse_all(given_up, cancelled, out);
        self.deferred = 0;
        self.overlay.journal.tick();
        if self.overlay.reservations.is_full() {
            self.end_reservations()?;
        }
        self.end_parks(now, out);
        self.end_leases(now)?;
        self.delete_abandoned_chunks()?;
        self.review_session_locks(now)?;
        let committed_ts = match config.injected.is(InjectedBug::ToldBeforeCommit) {
            true => u64::MAX,
            false => self.committed_ts,
        };
        for reminder in self.doubt.remind(now.mono_us, committed_ts) {
            out.push(match reminder {
                Reminder::Resolve {
                    txn,
                    coordinator,
                    deadline_ts,
                } => Output::Resolve {
                    txn,
                    coordinator,
                    deadline_ts,
                },
                Reminder::Finish {
                    txn,
                    commit_ts,
                    others,
                } => Output::Finish {
                    txn,
                    commit_ts,
                    others,
                },
            });
        }
        let gone = self.doubt.drop_decisions(self.committed_ts);
        let rows = gone.into_iter().map(|txn| (decision_key(txn), None));
        self.put_all(rows).map(drop)
    }
}

fn refuse(conflict: bool) -> Result<()> {
    if !conflict {
        return Ok(());
    }
    Err(Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "could not serialize access: another transaction has locked a row",
    )
    .hint("run the transaction again"))
}

/// With the timestamp if it is known, else with the open batch's.
fn at(ts: Option<u64>, answer: fn(u64) -> Answer) -> Step {
    match ts {
        Some(ts) => Step::Settled(answer(ts)),
        None => Step::Stamped(answer),
    }
}

/// A write whose bytes do not keep a much larger buffer alive.
pub(super) fn own(write: &Write) -> Write {
    let value = |value: &Bytes| match value.len() {
        SHARED_BYTES_MIN.. => value.clone(),
        _ => copy(value),
    };
    Write {
        key: copy(&write.key),
        value: write.value.as_ref().map(value),
    }
}

fn copy(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

fn session_of(session: &Bytes, number: u64) -> Result<Option<(u128, u64)>> {
    if session.is_empty() {
        return Ok(None);
    }
    let bytes: [u8; 16] = session[..]
        .try_into()
        .map_err(|_| Error::internal("a session id must be 16 bytes long"))?;
    Ok(Some((u128::from_be_bytes(bytes), number)))
}

fn session_outcome(recorded: &Bytes) -> Result<sessions::StoredResponse> {
    sessions::StoredResponse::from_record(&copy(recorded))
}

fn owner_silent() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "the transaction's gateway stopped responding while it waited for a lock",
    )
    .hint("run the transaction again")
}

fn decided_against() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "the transaction was aborted: a partition timed out waiting for the commit decision",
    )
    .hint("run the transaction again")
}
