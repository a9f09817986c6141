//! The cursors of one call. OPEN reads all rows, as a FOR loop does, and the call's end closes them.

use super::execute::Executed;
use super::{Flow, Run};
use crate::Value;
use crate::exec::ExecCtx;
use crate::exec::compiled::Rows;
use crate::plpgsql::code::{Code, CursorCode, CursorSource, OpenCode, Target};
use crate::plpgsql::field::Field;
use crate::plpgsql::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::plpgsql::ast::Motion;

struct Cursor {
    name: String,
    /// Counts the OPENs of the call.
    number: u64,
    columns: Vec<Field>,
    rows: Rows,
    /// From 0, before the first row, to one after the last row.
    position: i64,
    scrolls: bool,
}

#[derive(Default)]
pub(super) struct Cursors {
    open: Vec<Cursor>,
    /// The number of the last OPEN.
    pub opened: u64,
}

impl Cursors {
    /// Closes those that a failed block has opened.
    pub fn close_after(&mut self, opened: u64) {
        self.open.retain(|cursor| cursor.number <= opened);
    }

    fn index(&self, name: &Value) -> Result<usize> {
        let Some(name) = name.as_str() else {
            return Err(Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "cursor variable is null",
            ));
        };
        let found = self.open.iter().position(|cursor| cursor.name == name);
        found.ok_or_else(|| {
            Error::new(
                sqlstate::INVALID_CURSOR_NAME,
                format!("cursor \"{name}\" does not exist"),
            )
            .hint("a function can use only the cursors that it has opened in this call")
        })
    }
}

impl Cursor {
    /// Returns the number of the rows that the motion yields.
    fn advance(&mut self, motion: Motion, count: i64) -> Result<i64> {
        let last = self.rows.len() as i64;
        let from = self.position;
        let to = match motion {
            Motion::Absolute if count < 0 => (last + 1).saturating_add(count),
            Motion::Absolute => count,
            Motion::Relative | Motion::Forward => from.saturating_add(count),
            Motion::Backward => from.saturating_sub(count),
        };
        let is_backward = to <= from && from > 0 || motion == Motion::Absolute && count < 0;
        if is_backward && !self.scrolls {
            let message = "cursor can only scan forward";
            return Err(
                Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .hint("Declare it with SCROLL option to enable backward scan."),
            );
        }
        self.position = to.clamp(0, last + 1);
        Ok(match motion {
            Motion::Forward | Motion::Backward if to > from => (to.min(last) - from).max(0),
            Motion::Forward | Motion::Backward if to < from => (from - to.max(1)).max(0),
            _ => i64::from((1..=last).contains(&to)),
        })
    }

    /// Empty outside the rows.
    fn row(&mut self) -> Vec<Value> {
        let index = usize::try_from(self.position - 1).ok();
        let index = index.filter(|index| *index < self.rows.len());
        index.map_or_else(Vec::new, |index| self.rows.row(index).to_vec())
    }
}

impl Run<'_> {
    /// `slot` holds the cursor's name.
    pub(super) fn cursor(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        slot: usize,
        code: &CursorCode,
    ) -> Result<Flow> {
        match code {
            CursorCode::Open(open) => self.open(ctx, slot, open)?,
            CursorCode::Fetch {
                motion,
                count,
                targets,
            } => {
                let count = self.value(ctx, count)?.as_int().ok_or_else(|| {
                    let message = "relative or absolute cursor position is null";
                    Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message)
                })?;
                let index = self.cursors.index(&self.frame[slot])?;
                self.row_count = self.cursors.open[index].advance(*motion, count)?;
                if let Some(targets) = targets {
                    self.store_current(ctx, index, targets)?;
                }
                self.set_found(self.row_count > 0);
            }
            CursorCode::Close => self.close(slot)?,
            CursorCode::Loop {
                open,
                record,
                target,
                body,
            } => {
                self.open(ctx, slot, open)?;
                let flow = self.for_cursor(ctx, slot, *record, *target, body)?;
                return self.close(slot).map(|()| flow);
            }
        }
        Ok(Flow::Next)
    }

    fn open(&mut self, ctx: &mut ExecCtx<'_>, slot: usize, code: &OpenCode) -> Result<()> {
        if self.cursors.index(&self.frame[slot]).is_ok() {
            let name = self.frame[slot].as_str().unwrap_or_default();
            let message = format!("cursor \"{name}\" already in use");
            return Err(Error::new(sqlstate::DUPLICATE_CURSOR, message));
        }
        for (place, value) in &code.arguments {
            let value = self.value(ctx, value)?;
            self.store(ctx, place, value)?;
        }
        let (columns, rows) = match &code.query {
            CursorSource::Static(query, columns) => (
                columns.clone(),
                query.run_first(usize::MAX, ctx, &self.frame)?,
            ),
            CursorSource::Dynamic(command) => {
                let Executed { columns, rows } = self.run_command(ctx, command)?;
                let message = "cannot open this command as a cursor";
                let no_rows = || Error::new(sqlstate::INVALID_CURSOR_DEFINITION, message);
                (columns.ok_or_else(no_rows)?, rows.into())
            }
        };
        self.cursors.opened += 1;
        let number = self.cursors.opened;
        let name = self.frame[slot].as_str().map(String::from);
        let name = name.unwrap_or_else(|| format!("<unnamed portal {number}>"));
        self.frame[slot] = Value::text(&*name);
        self.cursors.open.push(Cursor {
            name,
            number,
            columns,
            rows,
            position: 0,
            scrolls: code.scrolls,
        });
        Ok(())
    }

    fn close(&mut self, slot: usize) -> Result<()> {
        let index = self.cursors.index(&self.frame[slot])?;
        self.cursors.open.swap_remove(index);
        Ok(())
    }

    fn store_current(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        index: usize,
        targets: &[Variable],
    ) -> Result<()> {
        let cursor = &mut self.cursors.open[index];
        let mut row = cursor.row();
        let columns = cursor.columns.clone();
        let places = self.places(targets, &columns)?;
        self.store_result(ctx, &places, &mut row)
    }

    /// The body may move the cursor too.
    fn for_cursor(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        slot: usize,
        record: Variable,
        target: Target,
        body: &[Code],
    ) -> Result<Flow> {
        let mut found = false;
        let flow = loop {
            let index = self.cursors.index(&self.frame[slot])?;
            if self.cursors.open[index].advance(Motion::Relative, 1)? == 0 {
                break Flow::Next;
            }
            found = true;
            self.store_current(ctx, index, &[record])?;
            if let Some(flow) = self.round(ctx, target, body)? {
                break flow;
            }
        };
        self.set_found(found);
        Ok(flow)
    }
}
