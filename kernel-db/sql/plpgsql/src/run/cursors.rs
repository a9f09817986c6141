//! The cursors of one call, whose end closes them. A cursor keeps the rows that it has fetched, so
//! that it can scroll.

use std::sync::Arc;

use super::execute::as_query;
use super::{Flow, Run};
use crate::code::{Code, CursorCode, CursorSource, OpenCode, Target};
use crate::field::Field;
use crate::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::exec::compiled::Rows;
use kernel_sql_engine::exec::cursor::QueryCursor;
use kernel_sql_engine::exec::{ExecCtx, row_bytes};
use kernel_sql_engine::plan::Plan;
use kernel_sql_engine::prepare::Prepared;
use kernel_sql_syntax::plpgsql::ast::Motion;
use kernel_sql_types::Value;

/// The rows of a cursor that are not fetched yet.
enum Rest {
    Query(Box<QueryCursor>),
    /// A statement that writes, with its parameters. It runs whole at the first fetch.
    Write(Arc<Prepared>, Vec<Value>),
    Nothing,
    /// A fetch has failed.
    Lost,
}

struct Cursor {
    name: String,
    /// Counts the OPENs of the call.
    number: u64,
    columns: Vec<Field>,
    rows: Rows,
    /// Of `rows`.
    bytes: u64,
    rest: Rest,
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
    /// Fetches until it has `needed` rows, or all.
    fn fill(&mut self, needed: i64, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let count = usize::try_from(needed).map_or(0, |all| all.saturating_sub(self.rows.len()));
        if count == 0 && !matches!(self.rest, Rest::Lost) {
            return Ok(());
        }
        let (rows, rest) = match std::mem::replace(&mut self.rest, Rest::Lost) {
            Rest::Query(mut query) => (query.fetch(count, ctx)?, Rest::Query(query)),
            Rest::Write(statement, params) if statement.dependencies.hold_in(ctx.catalog()) => {
                (statement.run_quiet(ctx, &params)?.rows, Rest::Nothing)
            }
            Rest::Write(..) => {
                let message = format!("an object that cursor \"{}\" uses was changed", self.name);
                return Err(Error::new(sqlstate::OBJECT_IN_USE, message));
            }
            Rest::Nothing => (Vec::new(), Rest::Nothing),
            Rest::Lost => {
                let message = format!("portal \"{}\" cannot be run", self.name);
                return Err(Error::new(
                    sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    message,
                ));
            }
        };
        self.rest = rest;
        for row in rows {
            self.bytes += row_bytes(&row);
            self.rows.add(row);
        }
        ctx.env.budget.check_result(self.bytes)
    }

    /// Returns the number of the rows that the motion yields.
    fn advance(&mut self, motion: Motion, count: i64, ctx: &mut ExecCtx<'_>) -> Result<i64> {
        let from = self.position;
        let needed = match motion {
            Motion::Absolute if count < 0 && self.scrolls => i64::MAX,
            Motion::Absolute => count,
            Motion::Relative | Motion::Forward => from.saturating_add(count),
            Motion::Backward => from.saturating_sub(count),
        };
        self.fill(needed, ctx)?;
        let last = self.rows.len() as i64;
        let to = match motion {
            Motion::Absolute if count < 0 => (last + 1).saturating_add(count),
            _ => needed,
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
                self.row_count = self.cursors.open[index].advance(*motion, count, ctx)?;
                if let Some(targets) = targets {
                    self.store_current(ctx, index, targets)?;
                }
                self.set_found(self.row_count > 0);
            }
            CursorCode::Close => self.close(ctx, slot)?,
            CursorCode::Loop {
                open,
                record,
                target,
                body,
            } => {
                self.open(ctx, slot, open)?;
                let flow = self.for_cursor(ctx, slot, *record, *target, body)?;
                return self.close(ctx, slot).map(|()| flow);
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
        if !code.arguments.is_empty() {
            // PostgreSQL assigns the arguments with SELECT INTO.
            self.set_found(true);
        }
        let (statement, columns, params) = match &code.query {
            CursorSource::Static(query, columns) => {
                (Arc::clone(query), columns.clone(), self.frame.to_vec())
            }
            CursorSource::Dynamic(command) => {
                let query = as_query(self.prepare_command(ctx, command)?)?;
                (Arc::new(query.statement), query.columns, query.params)
            }
        };
        let rest = match statement.plan {
            Plan::Query(_) => Rest::Query(Box::new(QueryCursor::open(&statement, &params, ctx)?)),
            _ => Rest::Write(statement, params),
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
            rows: Rows::none(),
            bytes: 0,
            rest,
            position: 0,
            scrolls: code.scrolls,
        });
        Ok(())
    }

    fn close(&mut self, ctx: &mut ExecCtx<'_>, slot: usize) -> Result<()> {
        let index = self.cursors.index(&self.frame[slot])?;
        if let Rest::Query(query) = self.cursors.open.swap_remove(index).rest {
            query.close(ctx);
        }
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
            if self.cursors.open[index].advance(Motion::Relative, 1, ctx)? == 0 {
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
