//! Bounds the reads of one statement that does not write.
//!
//! The rows that it visits are limited, as they are outside a transaction. Bytes count only for
//! rows that the cache cannot evict, so the size of a table does not limit a scan.

use crate::txn_manager::Limits;
use kernel_base::error::{Error, Result};

pub struct Quota {
    /// None for a statement that writes.
    limits: Option<Limits>,
    rows: u64,
    retained_bytes: u64,
}

impl Quota {
    pub fn new(limits: Limits, writes: bool) -> Self {
        Self {
            limits: (!writes).then_some(limits),
            rows: 0,
            retained_bytes: 0,
        }
    }

    /// A statement that starts over visits the same rows again.
    pub fn begin_run(&mut self) {
        self.rows = 0;
    }

    pub fn read(&mut self, rows: usize) -> Result<()> {
        self.rows += rows as u64;
        let Some(limits) = self.limits.filter(|limits| self.rows > limits.rows) else {
            return Ok(());
        };
        let message = format!("the statement reads more than {} rows", limits.rows);
        Err(Error::limit_exceeded(message)
            .hint("narrow the WHERE clause, or raise read_rows_max in the node's configuration"))
    }

    /// Counts a row that stays in memory because the statement locks it.
    pub fn retain(&mut self, bytes: usize) -> Result<()> {
        self.retained_bytes += bytes as u64;
        let exceeded = |limits: &Limits| self.retained_bytes > limits.bytes;
        let Some(limits) = self.limits.filter(exceeded) else {
            return Ok(());
        };
        let message = format!(
            "the statement locks more than {} bytes of rows",
            limits.bytes
        );
        Err(Error::limit_exceeded(message)
            .hint("narrow the WHERE clause, or raise result_bytes_max in the node's configuration"))
    }
}
