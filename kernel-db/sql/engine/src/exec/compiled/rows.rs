//! The result of a statement or of a function, in one buffer of the arena.

use super::scalar::{self, Scalar};
use crate::Value;
use crate::exec::arena::Pooled;
use crate::exec::{Done, ExecCtx, Frame};
use kernel_base::error::Result;

/// What a statement gave, with all rows in one buffer.
#[derive(Debug)]
pub struct Rows {
    /// The rows one after another. The first row takes a buffer.
    pub(super) values: Pooled<Value>,
    pub(super) len: usize,
    /// Rows returned or changed.
    pub count: u64,
    pub(in crate::exec) verb: &'static str,
}

impl Rows {
    #[inline]
    pub(super) fn new(verb: &'static str) -> Self {
        Self {
            values: Vec::new().into(),
            len: 0,
            count: 0,
            verb,
        }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The rows of a query, before it has any.
    pub fn none() -> Self {
        Self::new("SELECT")
    }

    /// The number of values in a row; 0 without rows.
    pub fn width(&self) -> usize {
        self.values.len().checked_div(self.len).unwrap_or(0)
    }

    pub fn iter(&self) -> impl Iterator<Item = &[Value]> {
        let width = self.width();
        (0..self.len).map(move |n| &self.values[n * width..][..width])
    }

    /// Appends a row, which must be as wide as the others.
    pub fn add(&mut self, row: impl IntoIterator<Item = Value>) {
        self.values.make_room();
        self.values.extend(row);
        self.len += 1;
        self.count += 1;
    }

    /// Moves the rows of `other` here. They must be as wide as these.
    #[inline]
    pub fn append(&mut self, other: &mut Self) {
        if self.len == 0 {
            std::mem::swap(&mut self.values, &mut other.values);
        } else {
            self.values.append(&mut other.values);
        }
        self.count += other.len as u64;
        self.len += std::mem::take(&mut other.len);
    }

    /// The first row. It is empty if there is none.
    #[inline]
    pub fn first(&mut self) -> &mut [Value] {
        match self.len {
            0 | 1 => &mut self.values,
            _ => self.row(0),
        }
    }

    /// The values of all rows.
    pub fn values(&self) -> &[Value] {
        &self.values
    }

    /// Row number `n`. The caller may take its values.
    #[inline]
    pub fn row(&mut self, n: usize) -> &mut [Value] {
        let width = self.values.len() / self.len;
        &mut self.values[n * width..][..width]
    }

    /// Makes the ascending `columns` of `count` rows the result. It has no rows yet.
    #[inline]
    pub(super) fn take_columns(
        &mut self,
        mut values: Pooled<Value>,
        count: usize,
        columns: &[usize],
    ) {
        let width = values.len().checked_div(count).unwrap_or(0);
        let mut kept = 0;
        for row in 0..count {
            for column in columns {
                values.swap(kept, row * width + column);
                kept += 1;
            }
        }
        values.truncate(kept);
        self.values = values;
        self.len = count;
        self.count = count as u64;
    }

    /// Appends the row that `list` computes.
    #[inline(always)]
    pub(super) fn push(
        &mut self,
        list: &[Scalar],
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        self.len += 1;
        self.values.make_room();
        scalar::extend(&mut self.values, list, frame, ctx)
    }
}

/// Moves a value out of a row.
#[inline]
pub fn take(value: &mut Value) -> Value {
    std::mem::replace(value, Value::Null)
}

impl From<Vec<Vec<Value>>> for Rows {
    fn from(list: Vec<Vec<Value>>) -> Self {
        let mut rows = Self::new("SELECT");
        (rows.len, rows.count) = (list.len(), list.len() as u64);
        rows.values.make_room();
        rows.values.reserve(list.iter().map(Vec::len).sum());
        list.into_iter().for_each(|row| rows.values.extend(row));
        rows
    }
}

impl From<Done> for Rows {
    fn from(done: Done) -> Self {
        Self {
            verb: done.verb,
            count: done.count,
            ..done.rows.into()
        }
    }
}

impl From<Rows> for Done {
    fn from(mut rows: Rows) -> Self {
        let own = (0..rows.len).map(|n| rows.row(n).iter_mut().map(take).collect());
        let own = own.collect();
        Self::new(rows.verb, rows.count, own)
    }
}
