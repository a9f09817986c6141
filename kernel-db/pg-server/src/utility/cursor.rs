//! DECLARE, FETCH, MOVE and CLOSE.
//!
//! DECLARE starts the [query](cursor_query), which streams a large result into a temporary file. A
//! cursor is therefore insensitive, and can scroll. Its last rows count against `kept_bytes_max`.
//! A query with locks or volatile functions is [paced](super::paced_query) by FETCH instead.
//!
//! Portals and cursors share their names, as in PostgreSQL. Execute reads from a cursor, and the
//! first FETCH or MOVE turns a portal into a cursor. So does a large result that the client
//! executes in parts, which is how most drivers implement a fetch size.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;

use super::cursor_query::{self, RunningQuery};
use super::paced_query::PacedQuery;
use super::spool::CursorRows;
use kernel_base::error::{Error, Result};

use crate::backend::{Bound, Column, Effect, Notice, Outcome};
use crate::budget::Held;
use crate::explicit::{OpenExplicit, aborted, done};
use crate::format::Formats;
use crate::portals::Portal;
use crate::queue::{Cursor, Reply};
use crate::reader::{Reader, StatementKind, wait};
use kernel_sql_syntax::utility::{Declare, Direction, Fetch};
use kernel_sql_types::stream::Effects;

/// The most memory that one FETCH reads from a cursor's file.
const FETCH_BYTES_MAX: usize = 256 << 20;
/// Memory of a cursor without its rows.
const CURSOR_OVERHEAD: usize = 512;

pub(crate) struct OpenCursor {
    pub columns: Rc<[Column]>,
    pub is_binary: bool,
    /// Of the rows that Execute returns.
    pub formats: Formats,
    rows: CursorRows,
    /// Present while further rows may come from it, with the memory of `rows`.
    paced: Option<(PacedQuery, usize)>,
    /// The number of the current row, from 1. It is 0 before the first row, and one more than the
    /// number of rows after the last.
    position: i64,
    forward_only: bool,
    with_hold: bool,
    /// The savepoints that existed at DECLARE. `None` once its transaction has committed.
    savepoints: Option<usize>,
    /// Notices of the query that the next FETCH or MOVE reports.
    notices: Vec<Notice>,
    held: Held,
}

impl OpenCursor {
    /// How many rows must be known before a move.
    fn rows_needed(&self, direction: Direction) -> i64 {
        match direction {
            Direction::Rows(n) | Direction::Relative(n) => self.position.saturating_add(n),
            Direction::Absolute(..0) => i64::MAX,
            Direction::Absolute(n) => n,
        }
    }

    /// Moves the cursor, and returns the numbers of the rows that FETCH shows.
    fn advance(&mut self, direction: Direction) -> Result<RangeInclusive<i64>> {
        let (from, count) = (self.position, self.rows.count());
        let to = match direction {
            Direction::Rows(n) | Direction::Relative(n) => from.saturating_add(n),
            Direction::Absolute(n) if n < 0 => count + 1 + n,
            Direction::Absolute(n) => n,
        };
        let is_on_row = (1..=count).contains(&from);
        if self.forward_only && (to < from || to == from && is_on_row) {
            return Err(Error::new(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "cursor can only scan forward",
            )
            .hint("Declare it with SCROLL option to enable backward scan."));
        }
        let to = to.clamp(0, count + 1);
        self.position = to;
        let (first, last) = match direction {
            Direction::Rows(n) if n > 0 => (from + 1, to),
            Direction::Rows(n) if n < 0 => (to, from - 1),
            _ => (to, to),
        };
        Ok(first.max(1)..=last.min(count))
    }
}

/// The cursors of one connection.
#[derive(Default)]
pub(crate) struct Cursors {
    by_name: HashMap<String, OpenCursor>,
    /// The one query whose end the connection has not seen yet.
    pub(super) running: Option<RunningQuery>,
}

impl Cursors {
    pub fn get(&self, name: &str) -> Option<&OpenCursor> {
        self.by_name.get(name)
    }

    fn open(&mut self, name: &str) -> Result<&mut OpenCursor> {
        self.by_name.get_mut(name).ok_or_else(|| no_cursor(name))
    }

    /// Replaces the rows of a cursor by a longer part of its result, unless it is closed.
    pub(super) fn fill(
        &mut self,
        name: &str,
        rows: CursorRows,
        notices: Vec<Notice>,
    ) -> Result<()> {
        if let Some(cursor) = self.by_name.get_mut(name) {
            cursor.held.resize(CURSOR_OVERHEAD + rows.memory())?;
            cursor.rows = rows;
            cursor.notices.extend(notices);
        }
        Ok(())
    }

    /// Closes one cursor, or all. Returns false if there is none of that name.
    pub fn close(&mut self, name: Option<&str>) -> bool {
        match name {
            Some(name) => return self.by_name.remove(name).is_some(),
            None => self.by_name.clear(),
        }
        true
    }

    /// Only cursors WITH HOLD outlive their transaction, and only if it commits.
    pub fn end_transaction(&mut self, committed: bool) {
        self.by_name.retain(|_, cursor| {
            cursor.savepoints.take().is_none() || committed && cursor.with_hold
        });
    }

    /// After RELEASE has left `count` savepoints.
    pub fn release(&mut self, count: usize) {
        for savepoints in self.by_name.values_mut().flat_map(|c| &mut c.savepoints) {
            *savepoints = count.min(*savepoints);
        }
    }

    /// Closes the cursors that were declared after the newest of the `count` savepoints.
    pub fn rollback_to(&mut self, count: usize) {
        self.by_name
            .retain(|_, c| c.savepoints.is_none_or(|n| n < count));
    }
}

impl Reader {
    pub(super) async fn declare(&mut self, declare: &Declare, query: Bound) -> Result<Outcome> {
        let name = &declare.name;
        if !declare.with_hold && !self.in_transaction() {
            let message = "DECLARE CURSOR can only be used in transaction blocks";
            return Err(Error::new(sqlstate::NO_ACTIVE_SQL_TRANSACTION, message));
        }
        if self.cursors.get(name).is_some() || self.portals.get_mut(name).is_some() {
            let message = format!("cursor \"{name}\" already exists");
            return Err(Error::new(sqlstate::DUPLICATE_CURSOR, message));
        }
        let columns = query.statement.columns.as_deref().map(Rc::from);
        let columns = columns.ok_or_else(|| {
            Error::new(
                sqlstate::INVALID_CURSOR_DEFINITION,
                "a cursor needs a query",
            )
        })?;
        self.enter_transaction().await?;
        let text: Arc<str> = declare.query.trim().into();
        let mut opened = None;
        if !declare.with_hold && PacedQuery::suits(&query.statement, Effects::AtStart, self) {
            let paced = PacedQuery::new(query.clone(), Arc::clone(&text));
            opened = paced.open(0, self).await?.map(|outcome| (paced, outcome));
        }
        let (paced, rows, notices) = if let Some((paced, outcome)) = opened {
            (
                Some((paced, 0)),
                CursorRows::after(0, Vec::new()),
                outcome.notices,
            )
        } else {
            let started = cursor_query::start(self, name, (query, text), !declare.with_hold);
            let (spool, outcome) = started.await?;
            (
                None,
                CursorRows::spooled(&spool, outcome.rows),
                outcome.notices,
            )
        };
        let cursor = OpenCursor {
            columns,
            is_binary: declare.is_binary,
            formats: Formats::All(declare.is_binary),
            held: self.remembered.hold(CURSOR_OVERHEAD + rows.memory())?,
            rows,
            paced,
            position: 0,
            forward_only: declare.forward_only,
            with_hold: declare.with_hold,
            savepoints: Some(self.explicit.as_ref().map_or(0, OpenExplicit::savepoints)),
            notices: Vec::new(),
        };
        self.cursors.by_name.insert(name.clone(), cursor);
        Ok(Outcome {
            notices,
            ..done("DECLARE CURSOR", None)
        })
    }

    /// Runs the statements that were collected before a use of the cursor `name`, or of any cursor.
    /// If one of them fails, a cursor WITH HOLD must stay as it is.
    pub(crate) async fn run_before_cursor(&mut self, name: Option<&str>) -> Result<()> {
        let exists = |name: &str| self.cursors.get(name).is_some();
        if self.txn.is_empty() || !name.map_or(!self.cursors.by_name.is_empty(), exists) {
            return Ok(());
        }
        self.run_schema_change().await
    }

    /// Replaces the portal `name`, if there is one, by a cursor at the same position.
    async fn adopt_portal(&mut self, name: &str) -> Result<()> {
        let Some(mut portal) = self.portals.take_named(name) else {
            return Ok(());
        };
        let prepared = &portal.prepared;
        let (StatementKind::Query(statement), Some(_)) = (&prepared.kind, &prepared.shape.columns)
        else {
            return Err(Error::unsupported(
                "FETCH or MOVE in a portal that is not a query",
            ));
        };
        self.enter_transaction().await?;
        if portal.cursor.is_none()
            && portal.paced.is_none()
            && PacedQuery::suits(statement, Effects::Locks, self)
        {
            prepared.allow_reshape(false);
            let bound = Bound {
                statement: Rc::clone(statement),
                params: std::mem::take(&mut portal.params),
            };
            let query = PacedQuery::new(self.in_context(bound).await?, prepared.sql.clone());
            portal.paced = Some((query, 0));
        }
        if let Some((_, sent)) = portal.paced {
            let rows = CursorRows::after(sent, Vec::new());
            return self.replace_portal(name, portal, (rows, sent), Vec::new());
        }
        let result = match portal.cursor.take() {
            Some(result) => {
                // The responses to earlier Execute messages take their rows first.
                self.flush_part().await;
                wait(|| self.queue.is_idle()).await;
                result
            }
            None => {
                prepared.allow_reshape(false);
                let (statement, params) =
                    (Rc::clone(statement), std::mem::take(&mut portal.params));
                self.run_query(Bound { statement, params }, prepared.sql.clone())
                    .await?
            }
        };
        let (rest, notices) = result.take_rest()?;
        // The cursor cannot return to the rows that were sent.
        let sent = result.sent.get() as i64;
        self.replace_portal(name, portal, (CursorRows::after(sent, rest), sent), notices)
    }

    fn replace_portal(
        &mut self,
        name: &str,
        portal: Portal,
        (rows, position): (CursorRows, i64),
        notices: Vec<Notice>,
    ) -> Result<()> {
        let cursor = OpenCursor {
            columns: portal.prepared.shape.columns.clone().unwrap_or_default(),
            is_binary: false,
            formats: portal.formats,
            held: self.remembered.hold(CURSOR_OVERHEAD + rows.memory())?,
            rows,
            paced: portal.paced.map(|(query, _)| (query, 0)),
            position,
            forward_only: true,
            with_hold: false,
            savepoints: Some(portal.savepoints),
            notices,
        };
        self.cursors.by_name.insert(name.to_owned(), cursor);
        Ok(())
    }

    /// Before the first Execute of at most `max_rows` in an explicit transaction, runs the portal's
    /// query as a stream. A small result stays with the portal, and a large one makes it a cursor.
    pub(crate) async fn stream_portal(&mut self, name: &str, max_rows: usize) -> Result<()> {
        let (Some(open), Some(portal)) = (&self.explicit, self.portals.get_mut(name)) else {
            return Ok(());
        };
        let prepared = Rc::clone(&portal.prepared);
        let (StatementKind::Query(statement), None) = (&prepared.kind, &portal.cursor) else {
            return Ok(());
        };
        if !matches!(statement.effect, Effect::Reads | Effect::Past) || statement.columns.is_none()
        {
            return Ok(());
        }
        // A return to a savepoint stops the query, so it must close the cursor too.
        let may_go_on = portal.savepoints == open.savepoints();
        let (statement, params) = (Rc::clone(statement), portal.take_params()?);
        prepared.allow_reshape(false);
        let query = self.in_context(Bound { statement, params }).await?;
        let query = (query, prepared.sql.clone());
        let (spool, outcome) = cursor_query::start(self, name, query, may_go_on).await?;
        let mut portal = (self.portals.take_named(name)).ok_or_else(|| no_cursor(name))?;
        if spool.rows() > 0 {
            let rows = CursorRows::spooled(&spool, outcome.rows);
            return self.replace_portal(name, portal, (rows, 0), outcome.notices);
        }
        let result = portal.cursor.insert(Cursor::done(outcome));
        result.keep_rest(max_rows, &self.remembered)?;
        self.portals.insert(name, portal);
        Ok(())
    }

    pub(super) async fn fetch(&mut self, fetch: &Fetch) -> Result<Outcome> {
        let name = &fetch.name;
        self.run_before_cursor(Some(name)).await?;
        self.adopt_portal(name).await?;
        if !fetch.is_move {
            return self.read_cursor(name, fetch.direction, "FETCH").await;
        }
        let numbers = self.move_cursor(name, fetch.direction).await?;
        Ok(Outcome {
            notices: std::mem::take(&mut self.cursors.open(name)?.notices),
            ..done(&format!("MOVE {}", numbers.size_hint().0), None)
        })
    }

    /// As [`OpenCursor::advance`], once the query has come far enough.
    async fn move_cursor(
        &mut self,
        name: &str,
        direction: Direction,
    ) -> Result<RangeInclusive<i64>> {
        let needed = self.cursors.open(name)?.rows_needed(direction);
        if self
            .cursors
            .running
            .as_ref()
            .is_some_and(|query| query.cursor == name)
        {
            cursor_query::await_rows(self, needed).await?;
        }
        let fetched = self.fetch_paced(name, needed).await;
        fetched.inspect_err(|_| _ = self.cursors.close(Some(name)))?;
        self.cursors.open(name)?.advance(direction)
    }

    /// Fetches from a paced query until the cursor has `needed` rows, or all.
    async fn fetch_paced(&mut self, name: &str, needed: i64) -> Result<()> {
        let cursor = self.cursors.open(name)?;
        let count = usize::try_from(needed.saturating_sub(cursor.rows.count())).unwrap_or(0);
        let Some((query, mut bytes)) = cursor.paced.clone().filter(|_| count > 0) else {
            return Ok(());
        };
        let outcome = Box::pin(query.fetch(count, self)).await?;
        let cursor = self.cursors.open(name)?;
        let has_more = outcome.rows.len() == count;
        if cursor.forward_only {
            cursor.rows.forget(cursor.position);
            bytes = cursor.rows.memory();
        }
        bytes += cursor.rows.append(outcome.rows);
        cursor.paced = has_more.then_some((query, bytes));
        cursor.notices.extend(outcome.notices);
        cursor.held.resize(CURSOR_OVERHEAD + bytes)
    }

    /// The message Execute on a cursor. With `max_rows` 0, it returns all remaining rows.
    pub(crate) async fn execute_cursor(&mut self, name: &str, max_rows: usize) -> Result<()> {
        if self.explicit_failed() {
            return Err(aborted());
        }
        self.run_before_cursor(Some(name)).await?;
        let count = if max_rows == 0 {
            i64::MAX
        } else {
            max_rows as i64
        };
        let outcome = self
            .read_cursor(name, Direction::Rows(count), "SELECT")
            .await?;
        let cursor = self.cursors.open(name)?;
        self.part.replies.push(Reply::Result {
            cursor: Cursor::done(outcome),
            columns: Some(Rc::clone(&cursor.columns)),
            formats: cursor.formats.clone(),
            max_rows,
            describe: false,
            context: self.info.context(),
        });
        Ok(())
    }

    async fn read_cursor(
        &mut self,
        name: &str,
        direction: Direction,
        verb: &str,
    ) -> Result<Outcome> {
        let (first, last) = self.move_cursor(name, direction).await?.into_inner();
        let cursor = self.cursors.open(name)?;
        let mut rows = cursor.rows.read(first, last, FETCH_BYTES_MAX).await?;
        if matches!(direction, Direction::Rows(..0)) {
            rows.reverse();
        }
        let mut outcome = done(&format!("{verb} {}", rows.len()), None);
        (outcome.rows, outcome.notices) = (rows, std::mem::take(&mut cursor.notices));
        Outcome::hold(std::slice::from_mut(&mut outcome), &self.queue.unsent)?;
        Ok(outcome)
    }

    pub(super) async fn close_cursor(&mut self, name: Option<&str>) -> Result<Outcome> {
        self.run_before_cursor(name).await?;
        let was_cursor = self.cursors.close(name);
        cursor_query::stop_if_closed(self).await?;
        let Some(name) = name else {
            self.portals.clear_named();
            return Ok(done("CLOSE CURSOR ALL", None));
        };
        if !was_cursor && self.portals.take_named(name).is_none() {
            return Err(no_cursor(name));
        }
        Ok(done("CLOSE CURSOR", None))
    }
}

fn no_cursor(name: &str) -> Error {
    Error::new(
        sqlstate::INVALID_CURSOR_NAME,
        format!("cursor \"{name}\" does not exist"),
    )
}
