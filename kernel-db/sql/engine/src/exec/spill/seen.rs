//! A set of rows that says at once whether a row is new, also when it has outgrown its memory.
//!
//! A full set moves to a table on disk, together with the tables of a similar size. So the number of
//! tables, and with it the reads for each row, grows with the logarithm of the set's size.
//! [`Distinct`](super::Distinct) is faster where rows may wait for the end of the input.

use std::borrow::Borrow;
use std::ops::ControlFlow;

use foldhash::HashSet;

use super::{DiskTable, DiskTableBuilder, damaged};
use crate::Value;
use crate::compare::GroupKey;
use crate::exec::ExecCtx;
use crate::exec::kept::Kept;
use kernel_base::error::Result;

pub struct SeenRows {
    what: &'static str,
    recent: HashSet<GroupKey>,
    kept: Kept,
    /// The largest comes first. Each row holds its key as a byte string.
    tables: Vec<DiskTable>,
}

impl SeenRows {
    pub fn new(what: &'static str) -> Self {
        Self {
            what,
            recent: HashSet::default(),
            kept: Kept::new(what),
            tables: Vec::new(),
        }
    }

    /// True if the row is new.
    pub fn insert(&mut self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<bool> {
        let key = GroupKey::new(row);
        if self.recent.contains(&key) {
            return Ok(false);
        }
        for table in &self.tables {
            let found = table.each(Some(key.borrow()), ctx, &mut |_, _, _| {
                Ok(ControlFlow::Break(()))
            })?;
            if found.is_break() {
                return Ok(false);
            }
        }
        if !self.kept.fits(ctx, row)
            && let Some(mut table) = DiskTableBuilder::new(ctx)?
        {
            self.recent.insert(key);
            self.move_to(&mut table, ctx)?;
            self.tables.push(table.finish(ctx)?);
            return Ok(true);
        }
        self.kept.add(ctx, row)?;
        Ok(self.recent.insert(key))
    }

    fn move_to(&mut self, table: &mut DiskTableBuilder, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let mut rows = self.recent.len();
        self.kept = Kept::new(self.what);
        for key in std::mem::take(&mut self.recent) {
            let key: &[u8] = key.borrow();
            table.push(key, &[Value::bytea(key.to_vec())], ctx)?;
        }
        while let Some(older) = self.tables.pop_if(|older| older.rows < 2 * rows) {
            rows += older.rows;
            let _ = older.each(None, ctx, &mut |ctx, _, row| match row {
                [Value::Bytea(key)] => table.push(key, row, ctx).map(ControlFlow::Continue),
                _ => Err(damaged()),
            })?;
        }
        Ok(())
    }
}
