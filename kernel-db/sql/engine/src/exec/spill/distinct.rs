//! Removes duplicates from a stream of rows, and keeps the order of the others.
//!
//! A new row passes at once while its key fits into memory. Later rows wait for the end of the input.
//! One sort by key then finds the first of each, and a second one restores their order.

use foldhash::HashSet;

use super::{Overflow, RowSorter, damaged, no_file};
use crate::Value;
use crate::compare::GroupKey;
use crate::exec::ExecCtx;
use crate::exec::query::Sink;
use kernel_base::error::Result;

pub struct Distinct<'q> {
    what: &'static str,
    /// The places that are compared. Empty for all.
    places: &'q [usize],
    seen: HashSet<GroupKey>,
    /// Each row is followed by its number.
    overflow: Overflow,
    waiting_rows: i64,
    key: Vec<u8>,
    is_stopped: bool,
}

impl<'q> Distinct<'q> {
    pub fn new(what: &'static str, places: &'q [usize]) -> Self {
        Self {
            what,
            places,
            seen: HashSet::default(),
            overflow: Overflow::new(what),
            waiting_rows: 0,
            key: Vec::new(),
            is_stopped: false,
        }
    }

    /// Returns false if `sink` has stopped.
    pub fn push(
        &mut self,
        mut row: Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<bool> {
        match self.places {
            [] => GroupKey::write(&mut self.key, &row),
            places => GroupKey::write(&mut self.key, places.iter().map(|place| &row[*place])),
        }
        if self.seen.contains(&self.key[..]) {
            return Ok(true);
        }
        if self.overflow.admit(&row, ctx)? {
            self.seen.insert(GroupKey::from(&self.key[..]));
            self.is_stopped = !sink(ctx, row)?;
            return Ok(!self.is_stopped);
        }
        row.push(Value::Int8(self.waiting_rows));
        self.waiting_rows += 1;
        self.overflow.push(&self.key, &row, ctx).map(|()| true)
    }

    /// Passes on the rows that have waited.
    pub fn finish(self, ctx: &mut ExecCtx<'_>, sink: &mut Sink<'_>) -> Result<()> {
        drop(self.seen);
        if self.is_stopped {
            return Ok(());
        }
        let Some(mut by_key) = self.overflow.finish()? else {
            return Ok(());
        };
        let mut by_number = RowSorter::new(self.what, ctx)?.ok_or_else(no_file)?;
        let mut row = Vec::new();
        let mut previous: Option<Vec<u8>> = None;
        while let Some(key) = by_key.next(&mut row, ctx)? {
            if previous.as_deref() != Some(key) {
                key.clone_into(previous.get_or_insert_default());
                let number = row.pop().and_then(|number| number.as_int());
                by_number.push(&number.ok_or_else(damaged)?.to_be_bytes(), &row, ctx)?;
            }
        }
        drop(by_key);
        by_number.finish()?.pass(ctx, sink)
    }
}
