//! Parts larger than an entry: going back to an earlier time, and large transactions (`chunks`).
//!
//! For a rollback, what the locked range must become is staged first, as rows of the records' table, which nobody reads: what has been
//! overwritten or deleted since is put back, what is new is deleted. When it is decided, entries of bounded size move staged
//! writes to their keys, all at the commit timestamp. What holds (I12): from the prepare to the last of these entries nobody
//! reads or writes the range, and no snapshot of it at or above the prepare's timestamp is promised, so nothing half done is seen;
//! both stages are in the log, so another leader goes on where this one ended.
//!
//! The same entries move the attached chunks of a large transaction, which snapshots read meanwhile.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Executor;
use super::commit::own;
use super::work::Step;
use crate::partition::records::{
    heard_key, is_chunk_key, prepared_key, staged_key, staged_range, staged_row, staged_write,
};
use crate::partition::replica::{Now, ReplicaConfig};
use crate::partition::runs::Run;
use crate::partition::{Scan, Store};
use crate::txn::messages::{
    Answer, COUNT_PREFIX, Chunk, ChunkWrite, Count, LockMode, Nothing, Settle, Span, Stage, Staged,
    TxnId, Write,
};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::link::Link;
use kernel_storage::{StateStore, Versioned};

/// Rows looked at, and bytes read or written, in one step: the event loop is held for milliseconds.
/// One row may be larger.
const STEP_ROWS: usize = 1024;
const STEP_BYTES: usize = 1 << 20;
/// Rows read together, if they are small, and the first ones of a step, which may be large.
const READ_ROWS: usize = 32;
const FIRST_ROWS: usize = 2;
/// A step of a commit waits while the open batch has this many rows, or this many wait for apply.
/// Recovery tasks send steps too, and without a bound all would run in one turn of the event loop.
const OPEN_ROWS_MAX: usize = 4096;
const UNAPPLIED_ROWS_MAX: usize = 32_768;

/// The bytes of the runs of one step, and the most runs that wait for apply.
const STEP_RUN_BYTES: usize = 2 << 20;
const UNAPPLIED_RUNS_MAX: usize = 16;

/// What one step of a commit or an abort takes from the staged rows.
#[derive(Default)]
struct Unstaged {
    /// Writes for the overlay, each with whether its key is known to be absent.
    rows: Vec<(Bytes, Option<Bytes>, bool)>,
    runs: Vec<Run>,
    /// The keys of the staged rows, in order.
    gone: Vec<Bytes>,
    is_last: bool,
}

/// What one step has found to write.
#[derive(Default)]
struct Found {
    writes: Vec<(Bytes, Option<Bytes>)>,
    looked_at: usize,
    bytes: usize,
    /// None: there is no more.
    next: Option<Bytes>,
}

impl Found {
    fn of(writes: &[Write]) -> Self {
        let writes = writes.iter().map(own).map(|write| (write.key, write.value));
        Self {
            writes: writes.collect(),
            ..Self::default()
        }
    }

    fn is_full(&self) -> bool {
        self.looked_at >= STEP_ROWS || self.bytes >= STEP_BYTES
    }

    fn look_at(&mut self, key: &Bytes, row: &Versioned) {
        self.looked_at += 1;
        self.bytes += key.len() + row.value.len();
    }

    fn counts(&self) -> Vec<Count> {
        let mut counts: BTreeMap<&[u8], u64> = BTreeMap::new();
        for (key, _) in &self.writes {
            *counts
                .entry(&key[..key.len().min(COUNT_PREFIX)])
                .or_default() += 1;
        }
        let count = |(prefix, rows): (&[u8], u64)| Count {
            prefix: Bytes::copy_from_slice(prefix),
            rows,
        };
        counts.into_iter().map(count).collect()
    }
}

/// How many rows a step reads next, going by those that it has read.
fn next_rows(read: usize, bytes: usize) -> usize {
    let Some(mean) = bytes.checked_div(read) else {
        return FIRST_ROWS;
    };
    let left = STEP_BYTES.saturating_sub(bytes);
    (left / mean.max(1)).clamp(1, READ_ROWS)
}

fn table_of(key: &[u8]) -> u32 {
    key.first_chunk().copied().map_or(0, u32::from_be_bytes)
}

fn is_among(tables: &[u32], key: &[u8]) -> bool {
    tables.binary_search(&table_of(key)).is_ok()
}

/// The keys from `from` on in the next of `tables`, or in all of `range` if no table is named.
fn next_part(tables: &[u32], from: &Bytes, range: &Span) -> Option<Span> {
    let mut part = Span::range(from.clone(), range.to.clone());
    if !tables.is_empty() {
        let start = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
        let table = *tables.get(tables.partition_point(|table| *table < table_of(from)))?;
        part.from = part.from.max(start(table));
        part.to = part.to.min(start(table.saturating_add(1)));
    }
    (part.from < part.to).then_some(part)
}

impl<S: StateStore> Executor<S> {
    /// The gateway of a staged part goes on: the next leader is to know that, too.
    pub(super) fn keep(&mut self, txn: TxnId, now: Now) -> Result<()> {
        if self.doubt.keep(txn, now) {
            // Another value each time: what changes nothing is not written, and the row's timestamp is what counts.
            let value = Bytes::copy_from_slice(&now.wall_us.to_be_bytes());
            self.put_all(std::iter::once((heard_key(txn), Some(value))))?;
        }
        Ok(())
    }

    pub(super) fn stage(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        stage: &Stage,
    ) -> Result<Step> {
        let txn = stage.txn;
        self.keep(txn, now)?;
        let prepared = self.doubt.prepared(txn);
        let Some(prepared) = prepared.filter(|p| p.record.staged && p.settled_to.is_none()) else {
            return Err(Error::retry(
                sqlstate::SERIALIZATION_FAILURE,
                "the rollback to an earlier time was aborted on this partition",
            )
            .hint("run the rollback again"));
        };
        // The store knows everything before the prepare; behind that nothing of the range changes.
        let applied = self.overlay.store.meta().last_ts;
        let Some(prepared_ts) = prepared.ts.filter(|ts| *ts <= applied) else {
            return Ok(Step::Settled(Answer::Staged(Staged {
                next: Some(stage.after.clone()),
                counts: Vec::new(),
            })));
        };
        let exclusive = |mode: i32| LockMode::try_from(mode).is_ok_and(LockMode::is_exclusive);
        let kept = prepared.record.locks.iter();
        let mut ranges = kept.filter(|lock| !lock.span.is_key() && exclusive(lock.mode));
        let Some(range) = ranges.next().map(|lock| lock.span.clone()) else {
            return Err(Error::internal("a staged part without a locked range"));
        };
        let found = match stage.inserted {
            _ if !stage.amendments.is_empty() => Found::of(&stage.amendments),
            false => self.overwritten_since(stage, prepared_ts, &range)?,
            true => self.new_since(stage, prepared_ts, &range)?,
        };
        if found
            .writes
            .iter()
            .any(|w| is_among(&stage.unchanged, &w.0))
        {
            return Err(Error::new(
                sqlstate::DEPENDENT_OBJECTS_STILL_EXIST,
                "a table that must stay has changed",
            ));
        }
        let answer = Answer::Staged(Staged {
            next: found.next.clone(),
            counts: found.counts(),
        });
        let early = config.injected.is(InjectedBug::RollbackBeforeDecided);
        let rows = found.writes.iter().map(|(key, value)| match early {
            true => (key.clone(), value.clone()),
            false => (staged_key(txn, key), Some(staged_row(value.as_ref()))),
        });
        match self.put_all(rows)? {
            Some(step) => Ok(step),
            None => Ok(Step::Settled(answer)),
        }
    }

    fn is_staged(&mut self, txn: TxnId, key: &[u8]) -> Result<bool> {
        let staged = self.overlay.begin().get(&staged_key(txn, key), None)?;
        Ok(staged.is_some())
    }

    /// What was current then and is not any more, with its value.
    fn overwritten_since(
        &mut self,
        stage: &Stage,
        prepared_ts: u64,
        range: &Span,
    ) -> Result<Found> {
        let mut found = Found::default();
        let mut cursor = stage.after.clone();
        loop {
            let read_rows = next_rows(found.looked_at, found.bytes);
            let mut ended = Vec::new();
            let store = &self.overlay.store;
            store.ended_after(stage.to_ts, &cursor, read_rows, &mut ended)?;
            let over = ended.len() < read_rows;
            for version in ended {
                // What ended later is this transaction's own doing, if it is being settled already.
                let wanted = version.row.ts <= stage.to_ts && version.end <= prepared_ts;
                cursor = version.cursor(stage.to_ts);
                found.look_at(&version.key, &version.row);
                let is_chosen = stage.tables.is_empty() || is_among(&stage.tables, &version.key);
                if wanted
                    && is_chosen
                    && range.contains(&version.key)
                    && !(stage.is_amended && self.is_staged(stage.txn, &version.key)?)
                {
                    let value = (!version.is_hidden).then_some(version.row.value);
                    found.writes.push((version.key, value));
                }
                if found.is_full() {
                    found.next = Some(cursor);
                    return Ok(found);
                }
            }
            if over {
                return Ok(found);
            }
        }
    }

    /// What is current and was written since, but for keys that had a version then: those are staged already.
    fn new_since(&mut self, stage: &Stage, prepared_ts: u64, range: &Span) -> Result<Found> {
        let mut found = Found::default();
        let mut from = match stage.after.is_empty() {
            true => range.from.clone(),
            false => stage.after.clone(),
        };
        while let Some(part) = next_part(&stage.tables, &from, range) {
            let read_rows = next_rows(found.looked_at, found.bytes);
            let mut rows = Vec::new();
            let store = &self.overlay.store;
            store.scan(&part.from, &part.to, false, read_rows, &mut rows)?;
            let over = rows.len() < read_rows;
            for (key, row) in rows {
                from = [&key[..], &[0]].concat().into();
                let is_new = row.ts > stage.to_ts && row.ts <= prepared_ts;
                found.look_at(&key, &row);
                if is_new && !self.is_staged(stage.txn, &key)? {
                    found.writes.push((key, None));
                }
                if found.is_full() {
                    found.next = Some(from);
                    return Ok(found);
                }
            }
            if over {
                from = part.to;
                // An empty table costs a seek too.
                found.looked_at += 1;
                if found.is_full() && from < range.to {
                    found.next = Some(from);
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Writes, or drops, the next of the staged writes; with the last of them the record goes.
    pub(super) fn settle_staged(&mut self, now: Now, settle: &Settle) -> Result<Step> {
        let txn = settle.txn;
        self.keep(txn, now)?;
        let Some(prepared) = self.doubt.prepared(txn) else {
            return Ok(Step::Settled(Answer::Done(Nothing {})));
        };
        let coordinator = prepared.record.coordinator;
        let (prepared_ts, from) = (prepared.ts, prepared.settled_to.clone());
        if let Some(ts) = settle.commit_ts {
            self.observe_commit(now, prepared_ts, ts)?;
        }
        // The change log of a repartitioning needs each key.
        let takes_runs = !self.change_log.is_active();
        let Unstaged {
            mut rows,
            runs,
            mut gone,
            is_last: last,
        } = self.next_staged(settle, from, takes_runs)?;
        for (_, value, _) in &mut rows {
            if let Some(link) = value.as_deref().and_then(Link::of) {
                *value = Some(link.resolve(self.overlay.begin().get(link.source, None)?)?);
            }
        }
        let place = gone.last().cloned();
        if place.is_none() && !last {
            return Ok(Step::ApplyFirst);
        }
        let mut detached = None;
        if last && self.doubt.is_attached(txn) {
            let mut attachments = self.doubt.attachments();
            attachments.txns.retain(|attachment| attachment.txn != txn);
            detached = Some(attachments.into_write());
        } else if last && settle.commit_ts.is_some() {
            let prepared = self.doubt.prepared(txn);
            let writes = prepared.iter().flat_map(|p| &p.record.writes).map(own);
            rows.extend(writes.map(|write| (write.key, write.value, false)));
        }
        if last {
            gone.push(prepared_key(txn));
            if self.overlay.begin().get(&heard_key(txn), None)?.is_some() {
                gone.push(heard_key(txn));
            }
        }
        let keys: Vec<Bytes> = rows.iter().map(|(key, ..)| key.clone()).collect();
        let records = gone.into_iter().map(|key| (key, None)).chain(detached);
        let records = records.map(|(key, row)| (key, row, false));
        if let Some(step) = self.put_rows(rows.into_iter().chain(records))? {
            return Ok(step);
        }
        if let Some(ts) = settle.commit_ts {
            self.overlay.stamp(keys.into_iter(), ts);
            self.partners.resolved(coordinator, ts);
        }
        if self.overlay.watched {
            self.overlay
                .written
                .extend(runs.iter().map(|run| run.span.clone()));
        }
        self.staged_runs.add(runs);
        if last {
            self.overlay.reload_after_runs();
            self.doubt.settle(txn);
            self.release(txn);
            return Ok(Step::Settled(Answer::Done(Nothing {})));
        }
        if let Some(place) = place {
            self.doubt.settle_up_to(txn, place);
        }
        Ok(Step::Settled(Answer::More(Nothing {})))
    }

    /// The staged rows of one step, behind the one at `from`. After a run, the transaction's writes
    /// through the overlay and its last step wait until the run is applied.
    fn next_staged(
        &mut self,
        settle: &Settle,
        from: Option<Bytes>,
        takes_runs: bool,
    ) -> Result<Unstaged> {
        let (txn, mut step) = (settle.txn, Unstaged::default());
        let mut has_runs = self.staged_runs.has(txn);
        let (mut bytes, mut run_bytes) = (0, 0);
        loop {
            let (start, end) = staged_range(txn, step.gone.last().or(from.as_ref()));
            let limit = next_rows(step.gone.len(), bytes + run_bytes);
            let mut staged = Vec::new();
            self.overlay
                .begin()
                .scan(Scan::forward(&start, &end, limit, None), &mut staged)?;
            let is_over = staged.len() < limit;
            for (at, row) in staged {
                let may_be_run = takes_runs && is_chunk_key(&at);
                let chunk = if may_be_run {
                    Chunk::of_row(row.clone())?
                } else {
                    Chunk::default()
                };
                match (settle.commit_ts, chunk.span) {
                    (Some(commit_ts), Some(span)) => {
                        let keys = chunk.writes.into_iter().map(|write| write.key).collect();
                        (run_bytes, has_runs) = (run_bytes + row.len(), true);
                        let (chunk, table) = (at.clone(), table_of(&span.from));
                        step.runs.push(Run {
                            txn,
                            commit_ts,
                            chunk,
                            table,
                            span,
                            keys,
                        });
                    }
                    _ if has_runs => return Ok(step),
                    (commit_ts, _) => {
                        bytes += at.len() + row.len();
                        if commit_ts.is_some() {
                            unstage(&at, row, &mut step.rows)?;
                        }
                    }
                }
                step.gone.push(at);
                let is_full = step.rows.len() + step.gone.len() >= STEP_ROWS || bytes >= STEP_BYTES;
                if is_full
                    || run_bytes >= STEP_RUN_BYTES
                    || step.runs.len() >= UNAPPLIED_RUNS_MAX / 2
                {
                    // The next step finds out whether there are more.
                    return Ok(step);
                }
            }
            if is_over {
                step.is_last = !has_runs;
                return Ok(step);
            }
        }
    }

    /// If this is true, an entry will be applied without any further request.
    pub(super) fn is_ahead_of_apply(&self) -> bool {
        (self.overlay.records.len() >= OPEN_ROWS_MAX && self.has_batch())
            || self.overlay.unapplied_rows >= UNAPPLIED_ROWS_MAX
            || self.staged_runs.count() >= UNAPPLIED_RUNS_MAX
    }

    /// Moves the clock past a commit timestamp, so that every later commit here is above it.
    pub(super) fn observe_commit(
        &mut self,
        now: Now,
        prepared_ts: Option<u64>,
        ts: u64,
    ) -> Result<()> {
        if prepared_ts.is_none_or(|prepared| prepared >= ts) {
            return Err(Error::internal("a commit at or before its own prepare"));
        }
        self.clock.observe(ts, now.wall_us)?;
        Ok(())
    }
}

/// Adds the writes that are staged in one row, each with whether its key is known to be absent.
fn unstage(at: &Bytes, row: Bytes, rows: &mut Vec<(Bytes, Option<Bytes>, bool)>) -> Result<()> {
    if !is_chunk_key(at) {
        let (key, value) = staged_write(at, &row)?;
        rows.push((key, value, false));
        return Ok(());
    }
    for ChunkWrite { key, value, fresh } in Chunk::of_row(row)?.writes {
        let Write { key, value } = own(&Write { key, value });
        rows.push((key, value, fresh));
    }
    Ok(())
}
