//! Rows that a part of a query keeps in memory, within bounds.

use super::{ExecCtx, cost, row_bytes};
use crate::Value;
use kernel_base::error::{Error, Result};

/// Most rows that a sort, a grouping, a DISTINCT or the like keeps.
const ROWS_MAX: usize = 2_000_000;
/// What a row takes in a hash table, beside its values.
const ENTRY_BYTES: usize = 128;

/// Counts what one part of a query keeps: at most `ROWS_MAX` rows, and as many bytes as a result may have.
pub struct Kept {
    what: &'static str,
    rows: usize,
    bytes: u64,
    /// See [`Kept::charge`].
    other_bytes: u64,
}

impl Kept {
    pub fn new(what: &'static str) -> Self {
        Self {
            what,
            rows: 0,
            bytes: 0,
            other_bytes: 0,
        }
    }

    /// False if the row should go to disk.
    #[inline]
    pub fn fits(&self, ctx: &ExecCtx<'_>, row: &[Value]) -> bool {
        let bytes = self.bytes + row_bytes(row);
        let overhead = self.rows * (ENTRY_BYTES + size_of_val(row));
        self.rows < ROWS_MAX
            && bytes <= ctx.env.budget.result_bytes_max()
            && bytes + overhead as u64 + self.other_bytes <= kernel_base::meter::spill_bytes()
    }

    /// Counts memory beside the rows. It makes later rows spill sooner, but never fail.
    pub fn charge(&mut self, bytes: u64) {
        self.other_bytes += bytes;
    }

    /// One more; 54000 past a bound.
    pub fn add(&mut self, ctx: &mut ExecCtx<'_>, row: &[Value]) -> Result<()> {
        self.rows += 1;
        let bytes = row_bytes(row);
        ctx.steps(cost::of_row(bytes as usize))?;
        self.bytes += bytes;
        let bytes_max = ctx.env.budget.result_bytes_max();
        let most = match (self.rows > ROWS_MAX, self.bytes > bytes_max) {
            (true, _) => format!("{ROWS_MAX} rows"),
            (_, true) => format!("{bytes_max} bytes"),
            _ => return Ok(()),
        };
        let message = format!("{} would keep more than {most} in memory", self.what);
        Err(Error::limit_exceeded(message)
            .hint("narrow the WHERE clause, or raise result_bytes_max in the node's configuration"))
    }
}
