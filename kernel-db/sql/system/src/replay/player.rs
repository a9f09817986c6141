//! A store that answers from a call's tape, and ignores writes. The tape also has what the call
//! read of its own writes.

use std::cell::Cell;

use bytes::Bytes;

use kernel_base::error::{Error, Result};
use kernel_base::journal::Entry;
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{Property, RowLock, RowWrite, Scan, Slot, Store, StoreKind};
use kernel_sql_engine::exec::replay::call::{self, Call, take_shared};
use kernel_sql_engine::exec::replay::recorder::{check_of, first_key};
use kernel_sql_types::codec::value::{take_count, take_len};

pub(super) struct Player<'a> {
    call: &'a Call,
    /// None once the replay has asked for something else than the call did.
    rest: Cell<Option<&'a [u8]>>,
}

fn take_flag(rest: &mut &[u8]) -> Option<bool> {
    let byte = rest.split_off_first()?;
    (*byte <= 1).then_some(*byte == 1)
}

fn take_row(tape: &Bytes, rest: &mut &[u8]) -> Option<Option<Bytes>> {
    match take_flag(rest)? {
        true => take_shared(tape, rest).map(Some),
        false => Some(None),
    }
}

impl<'a> Player<'a> {
    pub fn new(call: &'a Call) -> Self {
        let rest = Cell::new(Some(&call.parts.tape[..]));
        Self { call, rest }
    }

    /// True if the replay has asked for exactly what the call did.
    pub fn is_at_end(&self) -> bool {
        self.rest.get().is_some_and(<[u8]>::is_empty)
    }

    fn take<T>(&self, take: impl FnOnce(&mut &'a [u8]) -> Option<T>) -> Option<T> {
        let mut rest = self.rest.take()?;
        let answer = take(&mut rest)?;
        self.rest.set(Some(rest));
        Some(answer)
    }

    fn answer<T>(
        &self,
        key: &[u8],
        take: impl FnOnce(&Bytes, &mut &[u8]) -> Option<T>,
    ) -> Result<T> {
        let answer = self.take(|rest| {
            *rest = rest.strip_prefix(&check_of(key)[..])?;
            take(&self.call.parts.tape, rest)
        });
        // No exception handler catches this class.
        answer.ok_or_else(|| {
            Error::retry(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the recorded call did not read this row",
            )
        })
    }

    fn flag(&self) -> bool {
        self.take(take_flag).unwrap_or(false)
    }
}

impl Store for Player<'_> {
    fn kind(&self) -> StoreKind {
        if self.call.has(call::IS_OVERLAY) {
            StoreKind::Overlay
        } else if self.call.has(call::TAKES_LOCKS) {
            StoreKind::Transaction
        } else {
            StoreKind::Plain
        }
    }

    fn get(&mut self, key: &[u8], _: Option<Slot>) -> Result<Option<Bytes>> {
        self.answer(key, take_row)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        self.answer(scan.from, |tape, rest| {
            for _ in 0..take_count(rest)? {
                out.push((take_shared(tape, rest)?, take_shared(tape, rest)?));
            }
            Some(())
        })
    }

    fn insert(&mut self, key: &[u8], _: Bytes, _: Option<Slot>) -> Result<bool> {
        self.answer(key, |_, rest| take_flag(rest))
    }

    fn has(&self, property: Property<'_>) -> bool {
        match property {
            Property::Prefetches
            | Property::SeesOneMoment
            | Property::MayBeLocked
            | Property::ReadsApart => self.flag(),
            _ => property.default_for(self.kind()),
        }
    }

    fn write(&mut self, _: &[u8], _: Option<Slot>, _: RowWrite) -> Result<()> {
        Ok(())
    }

    fn get_referenced(&mut self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<Option<Bytes>>> {
        self.answer(first_key(rows), |tape, rest| {
            rows.iter().map(|_| take_row(tape, rest)).collect()
        })
    }

    fn lock_rows(&mut self, rows: &[(Bytes, Option<Slot>)], _: RowLock) -> Result<Vec<bool>> {
        self.answer(first_key(rows), |_, rest| {
            rows.iter().map(|_| take_flag(rest)).collect()
        })
    }

    fn draw(&mut self, key: &[u8], _: Slot) -> Result<u64> {
        self.answer(key, |_, rest| take_len(rest))
    }

    fn next_value(&mut self, key: &[u8], _: Slot, _: Series) -> Result<Option<i64>> {
        self.answer(key, |_, rest| {
            Some(take_flag(rest)?.then_some(take_len(rest)?.cast_signed()))
        })
    }

    fn set_position(&mut self, _: &[u8], _: Slot, _: Position) -> Result<()> {
        Ok(())
    }

    fn journal_writes(&mut self, _: Entry<'_>, _: (u64, u64), _: Slot, _: bool) -> Result<()> {
        Ok(())
    }
}
