//! OFFSET, LIMIT and FETCH ... WITH TIES.

use super::eval::{eval, peek, value};
use super::query::{Sink, order};
use super::{ExecCtx, Frame};
use crate::Value;
use crate::explain::Operator;
use crate::plan::{Expr, Query};
use kernel_base::error::{Error, Result};

pub struct Limit<'q> {
    query: &'q Query,
    skip: u64,
    left: u64,
    /// With ties: the last row within the limit, with its sort keys.
    last: Option<Vec<Value>>,
}

impl<'q> Limit<'q> {
    /// None if the limit is zero.
    #[inline]
    pub fn new(query: &'q Query, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Option<Self>> {
        let left = count(
            query.limit.as_ref(),
            "LIMIT",
            sqlstate::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE,
            frame,
            ctx,
        )?;
        let skip = count(
            query.offset.as_ref(),
            "OFFSET",
            sqlstate::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE,
            frame,
            ctx,
        )?;
        Ok((left != Some(0)).then(|| Self {
            query,
            skip: skip.unwrap_or(0),
            left: left.unwrap_or(u64::MAX),
            last: None,
        }))
    }

    /// The rows that OFFSET skips and those that LIMIT returns, before the first `pass`.
    pub fn rows(&self) -> usize {
        usize::try_from(self.skip.saturating_add(self.left)).unwrap_or(usize::MAX)
    }

    /// Gives the row to `sink` if it is within the limit. Returns whether more rows are wanted.
    #[inline]
    pub fn pass(
        &mut self,
        mut row: Vec<Value>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<bool> {
        let query = self.query;
        if self.skip > 0 {
            self.skip -= 1;
            return Ok(true);
        }
        if let Some(last) = &self.last {
            let mut keys = [&query.sort, &query.presorted].into_iter();
            if keys.any(|keys| order(last, &row, keys).is_ne()) {
                return Ok(false);
            }
        } else {
            self.left -= 1;
            if self.left == 0 && query.with_ties {
                self.last = Some(row.clone());
            }
        }
        row.truncate(query.columns.len());
        ctx.count(query, Operator::Output, 0, 1);
        Ok(sink(ctx, row)? && (self.left > 0 || query.with_ties))
    }
}

/// The value of LIMIT or OFFSET, which `what` names. `code` is the SQLSTATE of a negative one.
#[inline]
pub(super) fn count(
    e: Option<&Expr>,
    what: &str,
    code: &str,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<u64>> {
    let Some(e) = e else { return Ok(None) };
    value!(count, e, frame, ctx);
    let count = count.as_int().map(u64::try_from).transpose();
    count.map_err(|_| Error::new(code, format!("{what} must not be negative")))
}
