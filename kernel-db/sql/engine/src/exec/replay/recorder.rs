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
use kernel_base::error::{Class, Result};
use kernel_base::journal::Entry;
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::scratch::ScratchFile;
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{
    JournalStore, LockStore, RowLock, RowStore, Scan, SequenceStore, Slot, Store, StoreKind,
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
    let (result, noted) = run(def, compiled, args, ctx);
    let readings = ctx.env.clock.take_readings();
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
        (call::INTERRUPTED, noted.has_failed || is_cancelled),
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
        seed: env.seed,
        partition: env.partition.into(),
        waited_us: (env.wait.as_ref()).map_or(0, |wait| wait.waited_us.saturating_add(1)),
        lease: (env.lease.as_ref()).map_or(0, |lease| lease.answer.map_or(1, answer)),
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
            has_failed: false,
            has_omitted: false,
        },
    };
    let before = ctx.env.context.clone();
    let mut own = ExecCtx::new(&mut store, &mut *ctx.env, ctx.committed, ctx.system);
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
    /// The store has returned an error. The tape cannot hold one.
    has_failed: bool,
    /// It has reached a table with omitted columns, perhaps through dynamic SQL or a trigger.
    has_omitted: bool,
}

/// It offers no pushdown, because rows that are read elsewhere would not reach the tape.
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

    fn checked<T>(&mut self, result: Result<T>) -> Result<T> {
        self.noted.has_failed |= result.is_err();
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

impl RowStore for Recorder<'_> {
    fn kind(&self) -> StoreKind {
        self.inner.kind()
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        let result = self.inner.get(key, slot);
        self.answer(key, result, put_row)
    }

    fn get_unrecorded(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.inner.get_unrecorded(key, slot)
    }

    fn get_to_write(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        let result = self.inner.get_to_write(key, slot);
        self.answer(key, result, put_row)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        let (start, result) = (out.len(), self.inner.scan(scan, out));
        self.scanned(scan.from, result, &out[start..])
    }

    fn scan_to_write(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        let (start, result) = (out.len(), self.inner.scan_to_write(scan, out));
        self.scanned(scan.from, result, &out[start..])
    }

    fn insert(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>) -> Result<bool> {
        let result = self.inner.insert(key, row, slot);
        let is_free = self.answer(key, result, put_flag)?;
        match is_free {
            true => self.wrote(slot, Ok(true)),
            false => Ok(false),
        }
    }

    fn prefetches(&self) -> bool {
        self.flag(self.inner.prefetches())
    }

    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.reach(&key);
        let result = self.inner.put(key, value);
        self.wrote(None, result)
    }

    fn put_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        // A leader keeps the counters of row ids as plain rows.
        if key.len() == COUNTER_KEY_BYTES
            && key.starts_with(&COUNTER_TABLE_ID.to_be_bytes())
            && let Some(count) = value.first_chunk()
        {
            self.drew(&key, u64::from_be_bytes(*count));
        }
        self.reach(&key);
        let result = self.inner.put_at(key, value, slot);
        self.wrote(slot, result)
    }

    fn put_new_at(&mut self, key: Bytes, value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.reach(&key);
        let result = self.inner.put_new_at(key, value, slot);
        self.wrote(slot, result)
    }

    fn put_row(&mut self, key: &[u8], row: Bytes, slot: Option<Slot>, is_new: bool) -> Result<()> {
        self.reach(key);
        let result = self.inner.put_row(key, row, slot, is_new);
        self.wrote(slot, result)
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        let result = self.inner.delete(key);
        self.wrote(None, result)
    }

    fn delete_at(&mut self, key: &[u8], slot: Option<Slot>) -> Result<()> {
        let result = self.inner.delete_at(key, slot);
        self.wrote(slot, result)
    }

    fn expect(&mut self, keys: &[(Bytes, Option<Slot>)]) -> Result<()> {
        let result = self.inner.expect(keys);
        self.checked(result)
    }

    fn expect_ranges(&mut self, ranges: &[Scan<'_>]) -> Result<()> {
        let result = self.inner.expect_ranges(ranges);
        self.checked(result)
    }

    fn prefetch(&mut self, keys: &[(Bytes, Option<Slot>)], ranges: &[Scan<'_>]) -> Result<()> {
        let result = self.inner.prefetch(keys, ranges);
        self.checked(result)
    }

    fn delete_range(&mut self, from: &[u8], to: &[u8]) -> Result<()> {
        self.inner.delete_range(from, to)
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        self.inner.scratch_file()
    }

    fn savepoint(&mut self) -> usize {
        self.inner.savepoint()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        self.inner.rollback_to(savepoint);
    }
}

impl LockStore for Recorder<'_> {
    fn has_read(&self, key: &[u8], slot: Option<Slot>) -> bool {
        self.inner.has_read(key, slot)
    }

    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        rows.iter().for_each(|(key, _)| self.reach(key));
        let result = self.inner.get_referenced(rows);
        self.answer(first_key(rows), result, |tape, found| {
            found.iter().for_each(|row| put_row(tape, row));
        })
    }

    fn lock(
        &mut self,
        key: &[u8],
        slot: Option<Slot>,
        mode: LockMode,
        wait: WaitPolicy,
    ) -> Result<bool> {
        let result = self.inner.lock(key, slot, mode, wait);
        self.answer(key, result, put_flag)
    }

    fn lock_advisory(&mut self, key: &[u8], slot: Slot, lock: RowLock) -> Result<bool> {
        let result = self.inner.lock_advisory(key, slot, lock);
        self.answer(key, result, put_flag)
    }

    fn lock_rows(&mut self, rows: &[(Bytes, Option<Slot>)], lock: RowLock) -> Result<Vec<bool>> {
        let result = self.inner.lock_rows(rows, lock);
        self.answer(first_key(rows), result, |tape, taken| {
            taken.iter().for_each(|flag| put_flag(tape, flag));
        })
    }

    fn sees_one_moment(&self) -> bool {
        self.flag(self.inner.sees_one_moment())
    }

    fn may_be_locked(&self) -> bool {
        self.flag(self.inner.may_be_locked())
    }

    fn reads_apart(&self) -> bool {
        self.flag(self.inner.reads_apart())
    }

    fn will_lock(&mut self, lock: Option<RowLock>) -> Option<RowLock> {
        self.inner.will_lock(lock)
    }

    fn leave_range(&mut self, from: &[u8], to: &[u8]) -> Result<()> {
        self.inner.leave_range(from, to)
    }
}

impl SequenceStore for Recorder<'_> {
    fn counter_row(&mut self, key: &[u8], slot: Slot) -> Result<Option<Bytes>> {
        let result = self.inner.counter_row(key, slot);
        self.answer(key, result, put_row)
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
}

impl JournalStore for Recorder<'_> {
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
}
