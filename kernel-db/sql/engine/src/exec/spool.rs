//! Rows that a write statement collects before it changes the first of them.
//!
//! Where the store offers scratch files, full batches go to one, so memory stays bounded.

use super::spill::damaged;
use kernel_base::error::Result;
use kernel_base::scratch::ScratchFile;

use super::{ExecCtx, row_bytes};
use crate::Value;
use crate::codec::value;

const BATCH_ROWS: usize = 8192;
const BATCH_BYTES: u64 = 4 << 20;

#[derive(Default)]
pub(super) struct Spool {
    file: Option<Box<dyn ScratchFile>>,
    /// The bytes of each batch in the file.
    lengths: Vec<usize>,
    /// The last batch.
    rows: Vec<Vec<Value>>,
    bytes: u64,
}

impl Spool {
    pub fn push(&mut self, row: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if let Some(last) = self.rows.last() {
            self.bytes += row_bytes(last);
            if self.rows.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES {
                self.write_batch(ctx)?;
            }
        }
        self.rows.push(row);
        Ok(())
    }

    fn write_batch(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.file.is_none() {
            self.file = ctx.store.scratch_file()?;
        }
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        let mut encoded = Vec::new();
        for row in self.rows.drain(..) {
            value::put_all(&mut encoded, &row);
        }
        self.bytes = 0;
        self.lengths.push(encoded.len());
        file.append(&encoded)
    }

    /// The rows in the order in which they were pushed.
    pub fn batches(self) -> impl Iterator<Item = Result<Vec<Vec<Value>>>> {
        let (file, mut offset) = (self.file, 0);
        let read = move |length: usize| {
            let encoded = file.as_ref().ok_or_else(damaged)?.read(offset, length)?;
            offset += length as u64;
            let (mut rest, mut rows) = (&encoded[..], Vec::new());
            while !rest.is_empty() {
                rows.push(value::take_all(&encoded, &mut rest).ok_or_else(damaged)?);
            }
            Ok(rows)
        };
        self.lengths.into_iter().map(read).chain([Ok(self.rows)])
    }
}
