//! A store that keeps its writes in memory, over a snapshot.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use kernel_base::error::{Error, Result};
use kernel_base::journal::{Entry, damaged};
use kernel_base::sequence::{Position, SequenceRow, Series, count_of};
use kernel_base::transaction::{Purpose, RowWrite, Scan, Slot, Store, StoreKind};
use kernel_sql_engine::exec::replay::call::take_shared;
use kernel_sql_types::codec::value::take_len;

/// What a buffered write takes beside its key and row.
const WRITE_BYTES: usize = 128;

/// What the sandboxes of one replay share.
pub(super) struct Base {
    /// At the start of the period.
    pub past: RefCell<Box<dyn Store + Send>>,
    /// Counters go on from their present values, which no recorded call has drawn.
    pub present: RefCell<Box<dyn Store + Send>>,
    /// The storage ids of tables whose rows are not in `past`.
    pub missing: BTreeSet<u32>,
    pub bytes_max: u64,
}

pub(super) struct Sandbox<'a> {
    base: &'a Base,
    /// None for a deleted row.
    pub written: BTreeMap<Bytes, Option<Bytes>>,
    undo: Vec<(Bytes, Option<Option<Bytes>>)>,
    bytes: usize,
    counters: HashMap<(Vec<u8>, Slot), Bytes>,
    /// What the running call drew when it was recorded, by the counter's key.
    drawn: HashMap<Bytes, VecDeque<u64>>,
    /// An error of the sandbox itself. It ends the replay, even if a function catches it.
    pub failure: Option<Error>,
}

impl<'a> Sandbox<'a> {
    pub fn new(base: &'a Base) -> Self {
        Self {
            base,
            written: BTreeMap::new(),
            undo: Vec::new(),
            bytes: 0,
            counters: HashMap::new(),
            drawn: HashMap::new(),
            failure: None,
        }
    }

    /// Starts a transaction. The savepoint 0 undoes it.
    pub fn begin(&mut self, drawn: &Bytes) -> Result<()> {
        self.undo.clear();
        self.drawn.clear();
        let mut rest = &drawn[..];
        while !rest.is_empty() {
            let key = take_shared(drawn, &mut rest).ok_or_else(damaged)?;
            let value = take_len(&mut rest).ok_or_else(damaged)?;
            self.drawn.entry(key).or_default().push_back(value);
        }
        Ok(())
    }

    fn checked<T>(&mut self, result: Result<T>) -> Result<T> {
        result.inspect_err(|error| self.failure = Some(error.clone()))
    }

    fn read<T>(&mut self, key: &[u8], read: impl FnOnce(&mut dyn Store) -> Result<T>) -> Result<T> {
        let table = key.first_chunk().copied().map(u32::from_be_bytes);
        let result = match table.is_some_and(|table| self.base.missing.contains(&table)) {
            true => {
                let message = "a table was created or rewritten after the start of the period";
                Err(
                    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                        .hint("start the period later"),
                )
            }
            false => read(&mut **self.base.past.borrow_mut()),
        };
        self.checked(result)
    }

    fn counter_row(&mut self, key: &[u8], slot: Slot) -> Result<Option<Bytes>> {
        if let Some(row) = self.counters.get(&(key.to_vec(), slot)) {
            return Ok(Some(row.clone()));
        }
        let row = self.base.present.borrow_mut().get(key, Some(slot));
        self.checked(row)
    }

    fn recorded(&mut self, key: &[u8]) -> Option<u64> {
        self.drawn.get_mut(key)?.pop_front()
    }
}

impl Store for Sandbox<'_> {
    /// The executor then treats it as the store of a gateway, which reaches all partitions.
    fn kind(&self) -> StoreKind {
        StoreKind::Transaction
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        match self.written.get(key) {
            Some(row) => Ok(row.clone()),
            None => self.read(key, |past| past.get(key, slot)),
        }
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        let end = out.len().saturating_add(scan.limit);
        let (mut from, mut to) = (scan.from.to_vec(), scan.to.to_vec());
        while out.len() < end && from < to {
            let mut stored = Vec::new();
            let piece = Scan {
                from: &from,
                to: &to,
                ..scan
            };
            self.read(scan.from, |past| past.scan(piece, &mut stored))?;
            // A full piece says nothing about the keys behind its last one.
            let (mut low, mut high) = (from.clone(), to.clone());
            match stored.last().filter(|_| stored.len() >= scan.limit) {
                Some((last, _)) if scan.reverse => low = last.to_vec(),
                Some((last, _)) => high = [&last[..], &[0]].concat(),
                None => {}
            }
            stored.retain(|(key, _)| !self.written.contains_key(key));
            let own = self
                .written
                .range::<[u8], _>((Included(&low[..]), Excluded(&high[..])));
            let own = own.filter_map(|(key, row)| Some((key.clone(), row.clone()?)));
            match scan.reverse {
                true => stored.extend(own.rev().take(scan.limit)),
                false => stored.extend(own.take(scan.limit)),
            }
            stored.sort_by(|a, b| a.0.cmp(&b.0));
            if scan.reverse {
                stored.reverse();
                to = low;
            } else {
                from = high;
            }
            stored.truncate(end - out.len());
            out.append(&mut stored);
        }
        Ok(())
    }

    fn get_for(
        &mut self,
        purpose: Purpose,
        key: &[u8],
        slot: Option<Slot>,
    ) -> Result<Option<Bytes>> {
        match purpose {
            Purpose::Counter => self.counter_row(key, slot.unwrap_or(0)),
            Purpose::Base(_) => self.checked(Err(Error::unsupported("replaying a branch's merge"))),
            _ => self.get(key, slot),
        }
    }

    fn write(&mut self, key: &[u8], _: Option<Slot>, write: RowWrite) -> Result<()> {
        let row = write.into_value();
        self.bytes += WRITE_BYTES + key.len() + row.as_ref().map_or(0, Bytes::len);
        let most = self.base.bytes_max;
        if self.bytes as u64 > most {
            let message = format!("the replayed period writes more than {most} bytes");
            let hint = "shorten the period, or raise result_bytes_max in the node's configuration";
            return self.checked(Err(Error::limit_exceeded(message).hint(hint)));
        }
        // The caller's bytes may be a part of a larger buffer.
        let key = Bytes::copy_from_slice(key);
        let row = row.map(|row| row.to_vec().into());
        self.undo.push((key.clone(), self.written.insert(key, row)));
        Ok(())
    }

    fn savepoint(&mut self) -> usize {
        self.undo.len()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        for (key, before) in self.undo.drain(savepoint..).rev() {
            match before {
                Some(row) => self.written.insert(key, row),
                None => self.written.remove(&key),
            };
        }
    }

    fn draw(&mut self, key: &[u8], slot: Slot) -> Result<u64> {
        if let Some(count) = self.recorded(key) {
            return Ok(count);
        }
        let count = count_of(self.counter_row(key, slot)?.as_ref())? + 1;
        let row = Bytes::copy_from_slice(&count.to_be_bytes());
        self.counters.insert((key.to_vec(), slot), row);
        Ok(count)
    }

    fn next_value(&mut self, key: &[u8], slot: Slot, series: Series) -> Result<Option<i64>> {
        if let Some(value) = self.recorded(key) {
            return Ok(Some(value.cast_signed()));
        }
        let row = SequenceRow::from_bytes(self.counter_row(key, slot)?.as_ref())?;
        let run = series.run(row.map_or(series.initial, |row| row.position), 1);
        if let Some(position) = run.position_after(1) {
            self.set_position(key, slot, position)?;
        }
        Ok(run.get(0))
    }

    fn set_position(&mut self, key: &[u8], slot: Slot, position: Position) -> Result<()> {
        let row = SequenceRow::after(None, position).to_bytes();
        self.counters.insert((key.to_vec(), slot), row);
        Ok(())
    }

    fn journal_writes(&mut self, _: Entry<'_>, _: (u64, u64), _: Slot, _: bool) -> Result<()> {
        Ok(())
    }
}
