//! Records the provenance events of a running statement.
//!
//! The events of writes go to the transaction's store, in the partition of their rows, so they are
//! undone and committed with those rows. They reach the store before each savepoint and at the end
//! of the statement. The events of reads are no part of the transaction: a rollback must not hide
//! what it has seen.
//!
//! A job, a workflow and a merge can be undone as a whole. They therefore also leave a [`Note`] for
//! each change that has no events of rows.

use std::cell::Cell;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::arena::Pooled;
use super::{ExecCtx, keys};
use crate::Value;
use crate::catalog::{Capture, CaptureLevel, FunctionDef, Object, PG_CATALOG, PG_TEMP, Table};
use crate::plan::RowRules;
use crate::provenance::{ACTS_FOR, CALL, EventKind, Note, NoteKind, Origin, put_event};
use kernel_base::error::{Class, Result};
use kernel_base::format::Format;
use kernel_base::journal::Entry;
use kernel_base::transaction::Slot;
use kernel_sql_types::quote::qualified;

/// A record ends with the event that exceeds this size.
const RECORD_BYTES: usize = 256 << 10;
/// The `SET` clause that marks a function as essential. It is a custom setting, so PostgreSQL
/// accepts it.
const ESSENTIAL: &str = "dbos_provenance.essential TO 'on'";

/// True if the function's writes pass a full journal. Only a superuser can exempt a function.
pub(super) fn is_essential(def: &FunctionDef, ctx: &ExecCtx<'_>) -> bool {
    let clauses = &def.options.settings;
    clauses.iter().any(|clause| clause == ESSENTIAL)
        && ctx.catalog().is_superuser_role(def.meta.owner)
}

/// What a transaction's records share from statement to statement.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Numbers {
    /// 0 until the first event.
    pub(super) transaction: u64,
    pub(super) records: u64,
    pub(super) calls: u64,
}

impl Numbers {
    /// For a transaction whose id must not change when a savepoint is restored.
    pub fn with_id() -> Self {
        Self {
            transaction: new_id(),
            ..Self::default()
        }
    }
}

/// Each thread counts from a random start.
fn new_id() -> u64 {
    thread_local! {
        static NEXT: Cell<u64> = Cell::new((RandomState::new().hash_one(0) >> 2) + 1);
    }
    NEXT.replace(NEXT.get() + 1)
}

/// The events that have not left the executor yet.
pub(super) struct Pending {
    transaction: u64,
    /// At most one for each partition.
    writes: Vec<Draft>,
    reads: Option<Draft>,
    /// The records of calls that have failed or have not written, and their size.
    calls: (Vec<Draft>, usize),
    /// Hashes of the events in `reads` that a join may repeat.
    joined: HashSet<u64>,
    /// The tables without capture whose writes the statement has noted.
    noted: Vec<u32>,
}

struct Draft {
    partition: u32,
    procedure: u32,
    is_essential: bool,
    shapes: Pooled<Bytes>,
    body: Pooled<u8>,
    events: u32,
}

impl Draft {
    fn new(partition: u32, transaction: u64, ctx: &ExecCtx<'_>) -> Self {
        let (catalog, context) = (ctx.catalog(), ctx.env.context.as_deref());
        let procedure = match catalog.object(ctx.procedure).filter(|_| ctx.procedure != 0) {
            Some(Object::Function(def)) => {
                let schema = catalog.object(def.meta.parent).map(Object::name);
                [schema.unwrap_or_default(), def.name.as_str()]
            }
            _ => [""; 2],
        };
        let setting = |name| context.and_then(|c| c.setting(name)).unwrap_or_default();
        let mut acts_for = ACTS_FOR.map(setting);
        acts_for[0] = context.and_then(|own| own.job()).unwrap_or_default();
        let origin = Origin {
            transaction,
            database: context.map_or("", |context| &context.database),
            user: ctx.env.user(),
            procedure,
            acts_for,
        };
        let mut body = Pooled::new();
        origin.put(&mut body);
        Self {
            partition,
            procedure: ctx.procedure,
            is_essential: ctx.is_essential,
            shapes: Pooled::new(),
            body,
            events: 0,
        }
    }

    fn add(
        &mut self,
        (table, capture): (&Table, &Capture),
        kind: EventKind,
        rows: &[&[Value]],
    ) -> Result<()> {
        let shape = capture.shape(table);
        if !self.shapes.contains(&shape.encoded) {
            self.shapes.push(shape.encoded.clone());
        }
        let with_data = match kind {
            EventKind::Read => capture.level >= CaptureLevel::ReadData,
            _ => capture.level >= CaptureLevel::WriteData,
        };
        self.events += 1;
        put_event(&mut self.body, (kind, with_data), (table, shape), rows)
    }

    fn entry(&self) -> Entry<'_> {
        Entry {
            ts: 0,
            events: self.events,
            shapes: &self.shapes,
            body: &self.body,
        }
    }
}

impl Pending {
    fn with<T>(ctx: &mut ExecCtx<'_>, work: impl FnOnce(&mut Self, &mut ExecCtx<'_>) -> T) -> T {
        let mut pending = ctx.captured.take().unwrap_or_else(|| {
            let known = Some(ctx.state.captured.transaction).filter(|id| *id != 0);
            Box::new(Self {
                transaction: known.unwrap_or_else(new_id),
                writes: Vec::new(),
                reads: None,
                calls: Default::default(),
                joined: HashSet::new(),
                noted: Vec::new(),
            })
        });
        ctx.state.captured.transaction = pending.transaction;
        let result = work(&mut pending, ctx);
        ctx.captured = Some(pending);
        result
    }

    fn add_write(
        &mut self,
        table: (&Table, &Capture),
        kind: EventKind,
        rows: &[&[Value]],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let slot = rows.first().filter(|_| !ctx.is_overlay);
        let partition = partition_of(slot.and_then(|row| keys::slot_of(table.0, row)), ctx);
        let mut found = self.writes.iter().position(|d| d.partition == partition);
        let is_complete = |d: &Draft| {
            d.procedure != ctx.procedure
                || d.is_essential != ctx.is_essential
                || d.body.len() > RECORD_BYTES
        };
        if let Some(index) = found.take_if(|index| is_complete(&self.writes[*index])) {
            store(&self.writes.swap_remove(index), self.transaction, ctx)?;
        }
        let index = found.unwrap_or_else(|| {
            self.writes
                .push(Draft::new(partition, self.transaction, ctx));
            self.writes.len() - 1
        });
        self.writes[index].add(table, kind, rows)
    }

    fn store_writes(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let transaction = self.transaction;
        (self.writes.drain(..)).try_for_each(|draft| store(&draft, transaction, ctx))
    }

    fn add_read(
        &mut self,
        table: (&Table, &Capture),
        row: &[Value],
        may_repeat: bool,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        if let Some(draft) = &self.reads {
            let is_large = draft.body.len() > RECORD_BYTES;
            if is_large && ctx.is_overlay {
                // The events would hold up the partition's log. A gateway sends them in pieces.
                ctx.env.budget.leave_event_loop()?;
            }
            if is_large || draft.procedure != ctx.procedure {
                self.send_reads(ctx);
            }
        }
        let transaction = self.transaction;
        let draft = self
            .reads
            .get_or_insert_with(|| Draft::new(0, transaction, ctx));
        let start = draft.body.len();
        draft.add(table, EventKind::Read, &[row])?;
        if may_repeat && !self.joined.insert(xxh3_64(&draft.body[start..])) {
            draft.body.truncate(start);
            draft.events -= 1;
        }
        Ok(())
    }

    fn send_reads(&mut self, ctx: &mut ExecCtx<'_>) {
        self.joined.clear();
        let (calls, _) = std::mem::take(&mut self.calls);
        let reads = self.reads.take();
        // The store repeats a run that has guessed, and its client sees nothing of it.
        if ctx.store.guesses() > 0 {
            return;
        }
        for draft in reads.into_iter().chain(calls) {
            if !ctx.store.journal_reads(draft.entry())
                && let Some(system) = ctx.system
            {
                system.journal_reads(draft.entry());
            }
        }
    }
}

fn partition_of(slot: Option<Slot>, ctx: &ExecCtx<'_>) -> u32 {
    u32::from(slot.unwrap_or(0)) % ctx.env.partitions
}

fn store(draft: &Draft, transaction: u64, ctx: &mut ExecCtx<'_>) -> Result<()> {
    ctx.state.captured.records += 1;
    let id = (transaction, ctx.state.captured.records);
    // Partition p owns the slot p.
    let slot = draft.partition as Slot;
    ctx.store
        .journal_writes(draft.entry(), id, slot, draft.is_essential)
}

/// Records the insertion, update or deletion of a row.
#[inline]
pub(super) fn write(
    rules: &RowRules,
    old: Option<&[Value]>,
    new: Option<&[Value]>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let table = &rules.table;
    match &table.capture {
        Some(capture) if ctx.committed.branch.is_none() => {
            write_captured((table, capture), old, new, ctx)
        }
        Some(_) => Ok(()),
        None => write_uncaptured(rules, || keys::slot_of(table, new.or(old)?), ctx),
    }
}

/// Notes a write to a table without capture. `slot` gives the slot of the row.
#[inline]
pub(super) fn write_uncaptured(
    rules: &RowRules,
    slot: impl FnOnce() -> Option<Slot>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let context = ctx.env.context.as_deref();
    if rules.is_merged || context.is_some_and(|own| own.has_job_or_workflow) {
        note_table(&rules.table, slot(), ctx)?;
    }
    Ok(())
}

#[inline(never)]
fn note_table(table: &Table, slot: Option<Slot>, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let oid = table.meta.oid;
    let pending = ctx.captured.as_ref();
    if pending.is_some_and(|own| own.noted.contains(&oid))
        || ctx.committed.branch.is_some()
        || table.schema.starts_with(PG_TEMP)
        || table.schema == PG_CATALOG
    {
        return Ok(());
    }
    let written = Note {
        kind: NoteKind::Uncaptured,
        oid,
        name: qualified(&table.schema, &table.name),
    };
    note(vec![written], slot, ctx)?;
    Pending::with(ctx, |pending, _| pending.noted.push(oid));
    Ok(())
}

/// Stores notes in the journal of the slot's partition. They pass a full journal, which must stop
/// only the writers of captured tables. There are none until an upgrade has finished.
pub fn note(notes: Vec<Note>, slot: Option<Slot>, ctx: &mut ExecCtx<'_>) -> Result<()> {
    if !Format::Notes.is_active() {
        return Ok(());
    }
    Pending::with(ctx, |pending, ctx| {
        let mut draft = Draft::new(partition_of(slot, ctx), pending.transaction, ctx);
        draft.is_essential = true;
        for note in notes {
            let shape = note.put(&mut draft.body);
            draft.shapes.push(shape);
            draft.events += 1;
        }
        store(&draft, pending.transaction, ctx)
    })
}

fn write_captured(
    table: (&Table, &Capture),
    old: Option<&[Value]>,
    new: Option<&[Value]>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    Pending::with(ctx, |pending, ctx| {
        if let (Some(old), Some(new)) = (old, new)
            && table.0.primary_key.iter().all(|at| old[*at] == new[*at])
        {
            return pending.add_write(table, EventKind::Update, &[old, new], ctx);
        }
        // A row with another key may be in another partition, and is another row to its readers.
        for (kind, row) in [(EventKind::Delete, old), (EventKind::Insert, new)] {
            row.map_or(Ok(()), |row| pending.add_write(table, kind, &[row], ctx))?;
        }
        Ok(())
    })
}

/// Adds the record of a call, which `put` encodes. With the slot of a row that the call has written,
/// it commits with that row. Otherwise it is treated as the events of reads are.
pub(super) fn call(
    function: u32,
    slot: Option<Slot>,
    put: impl FnOnce(&mut Vec<u8>),
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    ctx.state.captured.calls += 1;
    Pending::with(ctx, |pending, ctx| {
        let partition = partition_of(slot, ctx);
        let outer = std::mem::replace(&mut ctx.procedure, function);
        let mut draft = Draft::new(partition, pending.transaction, ctx);
        ctx.procedure = outer;
        if let Some(Object::Function(def)) = ctx.catalog().object(function) {
            draft.is_essential = is_essential(def, ctx);
        }
        draft.events = 1;
        draft.body.push(CALL);
        put(&mut draft.body);
        if slot.is_some() {
            pending.store_writes(ctx)?;
            return store(&draft, pending.transaction, ctx);
        }
        if pending.calls.1 > RECORD_BYTES {
            if ctx.is_overlay {
                ctx.env.budget.leave_event_loop()?;
            }
            pending.send_reads(ctx);
        }
        pending.calls.1 += draft.body.len();
        pending.calls.0.push(draft);
        Ok(())
    })
}

pub fn truncate(table: &Table, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let Some(capture) = &table.capture else {
        return Ok(());
    };
    Pending::with(ctx, |pending, ctx| {
        pending.add_write((table, capture), EventKind::Truncate, &[], ctx)
    })
}

/// Records that a row has met a statement's conditions on its table. `may_repeat`: in a join.
#[inline]
pub(super) fn read(
    table: &Table,
    row: &[Value],
    may_repeat: bool,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    match &table.capture {
        Some(capture) if capture.level >= CaptureLevel::Reads => {
            Pending::with(ctx, |pending, ctx| {
                pending.add_read((table, capture), row, may_repeat, ctx)
            })
        }
        _ => Ok(()),
    }
}

/// Passes the events of writes to the store. A savepoint and a nested executor need that first.
#[inline]
pub fn store_writes(ctx: &mut ExecCtx<'_>) -> Result<()> {
    match ctx.captured {
        Some(_) => Pending::with(ctx, Pending::store_writes),
        None => Ok(()),
    }
}

/// Forgets the events of the writes since the last savepoint.
pub(super) fn discard_writes(ctx: &mut ExecCtx<'_>) {
    if let Some(pending) = &mut ctx.captured {
        pending.writes.clear();
        pending.noted.clear();
    }
}

/// Records the reads so far. A stream calls this before rows leave, because [`finish`] discards the
/// reads of a run that fails with a retryable error.
pub(super) fn send_reads(ctx: &mut ExecCtx<'_>) {
    if ctx.captured.is_some() {
        Pending::with(ctx, Pending::send_reads);
    }
}

/// Ends a statement that has this result.
#[inline]
pub fn finish<T>(result: Result<T>, ctx: &mut ExecCtx<'_>) -> Result<T> {
    if ctx.captured.is_none() {
        return result;
    }
    let result = result.and_then(|value| store_writes(ctx).map(|()| value));
    // A run that is repeated shows nothing to its client. Any other error may quote a row.
    let is_repeated = result.as_ref().is_err_and(|e| e.class() == Class::Retry);
    // A gateway's store ends a run with this error in order to fetch a row, and then repeats it.
    let is_internal = !ctx.raised
        && result
            .as_ref()
            .is_err_and(|e| e.sqlstate() == sqlstate::INTERNAL_ERROR);
    Pending::with(ctx, |pending, ctx| {
        pending.writes.clear();
        pending.noted.clear();
        if is_internal {
            pending.calls = Default::default();
        }
        match is_repeated {
            true => (pending.reads, pending.joined, pending.calls) = Default::default(),
            false => pending.send_reads(ctx),
        }
    });
    result
}
