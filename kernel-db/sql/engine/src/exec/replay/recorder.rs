//! Runs a call over a store that notes its answers, and adds the call's record to the journal.
//!
//! `replay/player.rs` of `kernel-sql-system` reads the tape. The two
//! must treat the same methods of [`Store`] in the same way.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::call::{self, Header, PART_BYTES_MAX, Parts, put_result};
use super::fingerprint::fingerprint;
use crate::Value;
use crate::catalog::{COUNTER_TABLE_ID, FunctionDef, Procedure, Returned};
use crate::codec::value::{length_max, put_all, put_bytes, put_len};
use crate::exec::arena::Pooled;
use crate::exec::{ExecCtx, capture, eval};
use kernel_base::branch::Space;
use kernel_base::error::{Class, Result};
use kernel_base::heartbeats::Heartbeats;
use kernel_base::journal::Entry;
use kernel_base::pushdown::Pushdown;
use kernel_base::scratch::ScratchFile;
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{
    Dropped, NewKey, Property, Purpose, RowLock, RowWrite, Scan, Slot, SlotKey, Store, StoreKind,
    StoreMode,
};

/// The length of `keys::counter_key`.
const COUNTER_KEY_BYTES: usize = 10;

/// Precedes an answer on the tape, so that a replay notices when it asks for another key.
pub fn check_of(key: &[u8]) -> [u8; 2] {
    (xxh3_64(key) as u16).to_le_bytes()
}

/// Runs an outermost call of a function whose calls are recorded.
#[inline(never)]
pub(in crate::exec) fn record(
    def: &Arc<FunctionDef>,
    compiled: &Arc<dyn Procedure>,
    args: Vec<Value>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Returned> {
    let Some(context) = ctx.env.context.clone().filter(|_| !ctx.reads_past()) else {
        return eval::invoke(def, compiled, args, ctx);
    };
    let mut header = header(def, ctx);
    let mut values = Pooled::<u8>::new();
    context.append_to(&mut values);
    let context_end = values.len();
    match args.iter().map(length_max).sum::<usize>() > PART_BYTES_MAX {
        true => header.flags |= call::LARGE_ARGUMENTS,
        false => put_all(&mut values, &args),
    }
    ctx.env.clock.record();
    ctx.env.random.record();
    let (result, noted) = run(def, compiled, args, ctx);
    let readings = ctx.env.clock.take_readings();
    let key = ctx.env.random.take_key();
    let error = result.as_ref().err();
    if error.is_some_and(|error| error.class() == Class::Retry) {
        return result;
    }
    let (tape, slot) = (
        noted.tape.into_inner(),
        noted.written.filter(|_| error.is_none()),
    );
    let is_cancelled = error.is_some_and(|error| error.sqlstate() == sqlstate::QUERY_CANCELED);
    let is_large = tape.len() > PART_BYTES_MAX || readings.is_none();
    let flags = [
        (call::COMMITTED, slot.is_some()),
        (call::LARGE_READS, is_large),
        (call::INTERRUPTED, noted.is_incomplete || is_cancelled),
        (call::OMITTED_COLUMNS, noted.has_omitted),
        (call::CHANGED_SCHEMA, ctx.state.schema.is_some()),
    ];
    header.flags |= flags_of(&flags);
    let readings = readings.into_iter().flatten().flat_map(i64::to_le_bytes);
    let arguments_end = values.len();
    put_result(&mut values, &result);
    let parts = Parts::<&[u8]> {
        context: &values[..context_end],
        arguments: &values[context_end..arguments_end],
        result: &values[arguments_end..],
        drawn: &noted.drawn,
        readings: &readings.collect::<Vec<u8>>(),
        tape: if header.flags < call::LARGE_ARGUMENTS {
            &tape[..]
        } else {
            &[]
        },
        key,
    };
    let put = |out: &mut Vec<u8>| {
        header.put(out);
        match header.flags & call::WITHOUT_VALUES {
            0 => parts.put(out),
            _ => Parts::<&[u8]>::default().put(out),
        }
    };
    capture::call(def.meta.oid, slot, put, ctx)?;
    result
}

fn flags_of(flags: &[(u64, bool)]) -> u64 {
    let set = flags.iter().filter(|(_, is_set)| *is_set);
    set.map(|(flag, _)| flag).sum()
}

fn header(def: &FunctionDef, ctx: &ExecCtx<'_>) -> Header {
    thread_local! {
        static CALLS: Cell<u64> = const { Cell::new(0) };
    }
    let (env, fingerprint) = (&*ctx.env, fingerprint(def, ctx.catalog()));
    let answer = |number: i64| number.cast_unsigned().wrapping_add(2);
    Header {
        flags: flags_of(&[
            (call::OMITTED_COLUMNS, fingerprint.omits_columns),
            (call::IS_OVERLAY, ctx.is_overlay),
            (call::TAKES_LOCKS, ctx.store.kind().takes_locks()),
            (call::COUNTS_APART, ctx.store.kind().shares_counters()),
        ]),
        function: def.meta.oid.into(),
        fingerprint: fingerprint.hash,
        schema_version: ctx.catalog().version,
        order: CALLS.replace(CALLS.get() + 1),
        number: ctx.state.captured.calls,
        wall_us: env.wall_us.cast_unsigned(),
        statement_us: env.clock.statement_us.unwrap_or(0).cast_unsigned(),
        seed: env.random.seed,
        partition: env.partition.into(),
        waited_us: env
            .wait
            .as_ref()
            .map_or(0, |wait| wait.waited_us.saturating_add(1)),
        lease: env
            .lease
            .as_ref()
            .map_or(0, |lease| lease.answer.map_or(1, answer)),
    }
}

/// An executor borrows its store for good, so the call gets an executor of its own.
fn run(
    def: &Arc<FunctionDef>,
    compiled: &Arc<dyn Procedure>,
    args: Vec<Value>,
    ctx: &mut ExecCtx<'_>,
) -> (Result<Returned>, Noted) {
    let mut store = Recorder {
        inner: &mut *ctx.store,
        omitting: ctx.committed.omitting_tables(),
        noted: Noted {
            tape: RefCell::new(Pooled::new()),
            drawn: Vec::new(),
            written: None,
            is_incomplete: false,
            has_omitted: false,
        },
    };
    let before = ctx.env.context.clone();
    let mut own = ExecCtx::new(&mut store, &mut *ctx.env, ctx.committed, ctx.system);
    own.is_taped = true;
    own.schema_access = ctx.schema_access.as_deref_mut();
    macro_rules! exchange {
        () => {
            exchange!(state notices notice_bytes raised sequences events queued answers captured snapshots)
        };
        ($($field:ident)*) => {{
            $(std::mem::swap(&mut own.$field, &mut ctx.$field);)*
        }};
    }
    exchange!();
    let result = eval::invoke(def, compiled, args, &mut own);
    exchange!();
    drop(own);
    if let (Some(before), Some(after)) = (&before, &ctx.env.context)
        && !Arc::ptr_eq(before, after)
    {
        crate::time::style::refresh(after);
    }
    (result, store.noted)
}

struct Noted {
    /// It stops growing once it exceeds its bound.
    tape: RefCell<Pooled<u8>>,
    drawn: Vec<u8>,
    /// The slot of the first write.
    written: Option<Slot>,
    /// The tape lacks an answer: an error, or rows of another moment.
    is_incomplete: bool,
    /// It has reached a table with omitted columns, perhaps through dynamic SQL or a trigger.
    has_omitted: bool,
}

/// Passes each call to `inner`, and appends the answers to the tape.
struct Recorder<'a> {
    inner: &'a mut dyn Store,
    /// `Catalog::omitting_tables`.
    omitting: &'a [u32],
    noted: Noted,
}

fn put_row(tape: &mut Vec<u8>, row: &Option<Bytes>) {
    tape.push(row.is_some().into());
    row.iter().for_each(|row| put_bytes(tape, row));
}

fn put_flag(tape: &mut Vec<u8>, flag: &bool) {
    tape.push((*flag).into());
}

pub fn first_key(rows: &[(Bytes, Option<Slot>)]) -> &[u8] {
    rows.first().map_or(&[], |(key, _)| &key[..])
}

impl Recorder<'_> {
    fn reach(&mut self, key: &[u8]) {
        let table = key.first_chunk().copied().map_or(0, u32::from_be_bytes);
        self.noted.has_omitted |= self.omitting.binary_search(&table).is_ok();
    }

    fn records(&mut self, purpose: Purpose) -> bool {
        match purpose {
            Purpose::Look | Purpose::Write | Purpose::Counter => true,
            Purpose::Unrecorded => false,
            Purpose::Base(_) => {
                self.noted.is_incomplete = true;
                false
            }
        }
    }

    fn checked<T>(&mut self, result: Result<T>) -> Result<T> {
        self.noted.is_incomplete |= result.is_err();
        result
    }

    fn answer<T>(
        &mut self,
        key: &[u8],
        result: Result<T>,
        put: impl FnOnce(&mut Vec<u8>, &T),
    ) -> Result<T> {
        self.reach(key);
        let tape = &mut **self.noted.tape.get_mut();
        if let Ok(answer) = &result
            && tape.len() <= PART_BYTES_MAX
        {
            tape.extend_from_slice(&check_of(key));
            put(tape, answer);
        }
        self.checked(result)
    }

    fn flag(&self, flag: bool) -> bool {
        let mut tape = self.noted.tape.borrow_mut();
        if tape.len() <= PART_BYTES_MAX {
            tape.push(flag.into());
        }
        flag
    }

    fn scanned(&mut self, from: &[u8], result: Result<()>, rows: &[(Bytes, Bytes)]) -> Result<()> {
        self.answer(from, result, |tape, ()| {
            put_len(tape, rows.len() as u64);
            for (key, row) in rows {
                if tape.len() <= PART_BYTES_MAX {
                    put_bytes(tape, key);
                    put_bytes(tape, row);
                }
            }
        })
    }

    fn wrote<T>(&mut self, slot: Option<Slot>, result: Result<T>) -> Result<T> {
        if result.is_ok() {
            self.noted.written.get_or_insert(slot.unwrap_or(0));
        }
        self.checked(result)
    }

    fn drew(&mut self, key: &[u8], value: u64) {
        if self.noted.drawn.len() <= PART_BYTES_MAX {
            put_bytes(&mut self.noted.drawn, key);
            put_len(&mut self.noted.drawn, value);
        }
    }
}

#[deny(clippy::missing_trait_methods)]
impl Store for Recorder<'_> {
    fn kind(&self) -> StoreKind {
        self.inner.kind()
    }

    /// A replay must take the same path, so it gets each answer from the tape or by default.
    fn has(&self, property: Property<'_>) -> bool {
        match property {
            Property::Prefetches
            | Property::SeesOneMoment
            | Property::MayBeLocked
            | Property::ReadsApart => self.flag(self.inner.has(property)),
            Property::AllowsBlindWrites | Property::SharesLookups | Property::MayPushDown(_) => {
                property.default_for(self.kind())
            }
            // These two lead only to an error, or to a call that cannot be replayed.
            Property::IsPast | Property::HasRead(..) => self.inner.has(property),
        }
    }

    fn set(&mut self, mode: StoreMode) {
        match mode {
            // The tape holds whole rows.
            StoreMode::AcceptHeads(_) => {}
            StoreMode::ReadNewest(_)
            | StoreMode::ExpectRows(_)
            | StoreMode::WriteAs(_)
            | StoreMode::SkipReads
            | StoreMode::KeepLeases { .. } => {
                self.inner.set(mode);
            }
        }
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.get_for(Purpose::Look, key, slot)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        self.scan_for(Purpose::Look, scan, out)
    }

    fn get_common(&mut self, key: &'static [u8]) -> Result<Option<Bytes>> {
        self.get(key, None)
    }

    fn get_for(
        &mut self,
        purpose: Purpose,
        key: &[u8],
        slot: Option<Slot>,
    ) -> Result<Option<Bytes>> {
        let result = self.inner.get_for(purpose, key, slot);
        if !self.records(purpose) {
            return result;
        }
        self.answer(key, result, put_row)
    }

    fn scan_for(
        &mut self,
        purpose: Purpose,
        scan: Scan<'_>,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        let start = out.len();
        let result = self.inner.scan_for(purpose, scan, out);
        if !self.records(purpose) {
            return result;
        }
        self.scanned(scan.from, result, &out[start..])
    }

    fn announce(&mut self, purpose: Purpose, keys: &[SlotKey], ranges: &[Scan<'_>]) -> Result<()> {
        let result = self.inner.announce(purpose, keys, ranges);
        self.checked(result)
    }

    /// A run with a guess is discarded, and so is its tape.
    fn guesses(&self) -> usize {
        self.inner.guesses()
    }

    /// Rows that are read elsewhere would not reach the tape.
    fn pushdown(&mut self) -> Option<&mut dyn Pushdown> {
        None
    }

    fn switch_time(&mut self) -> Result<()> {
        self.noted.is_incomplete = true;
        self.inner.switch_time()
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        self.inner.scratch_file()
    }

    fn write(&mut self, key: &[u8], slot: Option<Slot>, write: RowWrite) -> Result<()> {
        if let RowWrite::PutSplit(_) | RowWrite::PutCopy(_) = &write {
            self.reach(key);
        } else if let RowWrite::Put(value) | RowWrite::PutNew(value) = &write {
            self.reach(key);
            // A leader keeps the counters of row ids as plain rows.
            if key.len() == COUNTER_KEY_BYTES
                && key.starts_with(&COUNTER_TABLE_ID.to_be_bytes())
                && let Some(count) = value.first_chunk()
            {
                self.drew(key, u64::from_be_bytes(*count));
            }
        }
        let result = self.inner.write(key, slot, write);
        self.wrote(slot, result)
    }

    fn insert(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>) -> Result<bool> {
        let result = self.inner.insert(key, row, slot);
        if !self.answer(key, result, put_flag)? {
            return Ok(false);
        }
        self.wrote(slot, Ok(true))
    }

    fn drop_range(&mut self, from: &[u8], to: &[u8], dropped: Dropped) -> Result<()> {
        self.inner.drop_range(from, to, dropped)
    }

    fn write_note(&mut self, space: Space, key: &[u8], value: Bytes) -> Result<()> {
        let result = self.inner.write_note(space, key, value);
        self.checked(result)
    }

    fn savepoint(&mut self) -> usize {
        self.inner.savepoint()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        self.inner.rollback_to(savepoint);
    }

    fn will_lock(&mut self, lock: Option<RowLock>) -> Option<RowLock> {
        self.inner.will_lock(lock)
    }

    fn lock_rows(&mut self, rows: &[(Bytes, Option<Slot>)], lock: RowLock) -> Result<Vec<bool>> {
        let result = self.inner.lock_rows(rows, lock);
        self.answer(first_key(rows), result, |tape, taken| {
            taken.iter().for_each(|flag| put_flag(tape, flag));
        })
    }

    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        let result = self.inner.lock_advisory(key, slot, lock);
        self.answer(key, result, put_flag)
    }

    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        rows.iter().for_each(|(key, _)| self.reach(key));
        let result = self.inner.get_referenced(rows);
        self.answer(first_key(rows), result, |tape, found| {
            found.iter().for_each(|row| put_row(tape, row));
        })
    }

    /// Each key's check has its place on the tape.
    fn may_check_late(&mut self, _: &NewKey) -> Result<bool> {
        Ok(false)
    }

    fn first_taken(&mut self, _: &[NewKey]) -> Result<Option<usize>> {
        Ok(None)
    }

    fn draw(&mut self, key: &[u8], slot: Slot) -> Result<u64> {
        let result = self.inner.draw(key, slot);
        let count = self.answer(key, result, |tape, count| put_len(tape, *count))?;
        self.drew(key, count);
        Ok(count)
    }

    fn next_value(&mut self, key: &[u8], slot: Slot, series: Series) -> Result<Option<i64>> {
        let result = self.inner.next_value(key, slot, series);
        let next = self.answer(key, result, |tape, next| {
            tape.push(next.is_some().into());
            put_len(tape, next.unwrap_or(0).cast_unsigned());
        })?;
        if let Some(value) = next {
            self.drew(key, value.cast_unsigned());
        }
        Ok(next)
    }

    fn set_position(&mut self, key: &[u8], slot: Slot, position: Position) -> Result<()> {
        let result = self.inner.set_position(key, slot, position);
        self.checked(result)
    }

    fn journal_writes(
        &mut self,
        entry: Entry<'_>,
        id: (u64, u64),
        slot: Slot,
        is_essential: bool,
    ) -> Result<()> {
        let result = self.inner.journal_writes(entry, id, slot, is_essential);
        self.checked(result)
    }

    fn journal_reads(&mut self, entry: Entry<'_>) -> bool {
        self.inner.journal_reads(entry)
    }

    fn heartbeats(&mut self) -> Option<&mut Heartbeats> {
        self.inner.heartbeats()
    }
}
