//! The result of one statement, from its submission until its last row is sent.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use super::backend::{Column, Notice, Outcome};
use super::budget::{Held, Share};
use kernel_base::error::{Error, Result};
use kernel_sql_types::Value;
use kernel_sql_types::reply::row_bytes;

/// Result of one Execute, kept while its portal may ask for more rows.
#[derive(Default)]
pub struct Cursor {
    pub(super) state: RefCell<CursorState>,
    /// Characters before the statement in the text it was sent in.
    pub(super) offset: u32,
    /// Rows that have been sent.
    pub(super) sent: Cell<usize>,
    /// As `Outcome::columns`.
    columns: OnceCell<Arc<Vec<Column>>>,
}

#[derive(Default)]
pub(super) enum CursorState {
    #[default]
    Running,
    Open {
        rows: std::vec::IntoIter<Vec<Value>>,
        tag: String,
        notices: Vec<Notice>,
        /// Memory of rows that stay behind the first Execute.
        held: Option<Held>,
        /// Memory of the result until it is written.
        unsent: Option<Box<Bytes>>,
    },
}

impl Cursor {
    /// Of a statement that has not run.
    pub fn new(offset: u32) -> Rc<Self> {
        Rc::new(Self {
            offset,
            ..Self::default()
        })
    }

    pub fn done(outcome: Outcome) -> Rc<Self> {
        let cursor = Rc::new(Self::default());
        cursor.fill(outcome);
        cursor
    }

    pub(super) fn fill(&self, outcome: Outcome) {
        let Outcome {
            rows,
            tag,
            notices,
            unsent,
            columns,
        } = outcome;
        if let Some(columns) = columns {
            self.columns.get_or_init(|| columns);
        }
        *self.state.borrow_mut() = CursorState::Open {
            rows: rows.into_iter(),
            tag,
            notices,
            held: None,
            unsent,
        };
    }

    /// The columns of the result, if a schema change has replaced those that were planned.
    pub(super) fn reshaped(&self) -> Option<&[Column]> {
        self.columns.get().map(|columns| columns.as_slice())
    }

    /// Takes the rows and the notices that have not been sent.
    pub(super) fn take_rest(&self) -> Result<(Vec<Vec<Value>>, Vec<Notice>)> {
        match self.state.take() {
            CursorState::Open { rows, notices, .. } => Ok((rows.collect(), notices)),
            CursorState::Running => Err(Error::internal("a portal has no result")),
        }
    }

    /// Takes memory for what an Execute of `max_rows` (0: all) leaves behind. An error if there is no room; then all rows go.
    pub(super) fn keep_rest(&self, max_rows: usize, share: &Rc<Share>) -> Result<()> {
        let mut state = self.state.borrow_mut();
        let CursorState::Open { rows, held, .. } = &mut *state else {
            return Ok(());
        };
        if max_rows == 0 || rows.len() <= max_rows || held.is_some() {
            return Ok(());
        }
        let bytes = rows.as_slice().iter().map(|row| kept_bytes(row)).sum();
        match share.hold(bytes) {
            Ok(memory) => *held = Some(memory),
            Err(error) => {
                *rows = Vec::new().into_iter();
                return Err(error);
            }
        }
        Ok(())
    }
}

/// Memory that a row of values takes.
pub(super) fn kept_bytes(row: &[Value]) -> usize {
    size_of_val(row) + usize::try_from(row_bytes(row)).unwrap_or(usize::MAX)
}
