//! The build side of a hash join in a temporary file.
//!
//! The rows are sorted by the hash of their key and cut into blocks. Memory holds the first hash of
//! each block, so a probe usually reads one block. The probing rows keep their order and need no
//! file. The price is random reads, which are slow if the file exceeds the page cache.

use std::ops::ControlFlow;

use xxhash_rust::xxh3::xxh3_64;

use super::rows::Held;
use super::sorter::{put_record, record_at};
use super::{RowSorter, damaged};
use crate::Value;
use crate::exec::ExecCtx;
use crate::exec::hashed::Visit;
use kernel_base::error::Result;
use kernel_base::scratch::ScratchFile;

const BLOCK_BYTES: usize = 2 << 10;
const WRITE_BYTES: usize = 256 << 10;

fn put_hashed(out: &mut Vec<u8>, key: &[u8]) {
    out.clear();
    out.extend_from_slice(&xxh3_64(key).to_be_bytes());
    out.extend_from_slice(key);
}

fn hash_of(hashed: &[u8]) -> u64 {
    hashed
        .first_chunk()
        .map_or(0, |hash| u64::from_be_bytes(*hash))
}

pub struct DiskTableBuilder {
    sorter: RowSorter,
    file: Box<dyn ScratchFile>,
    hashed: Vec<u8>,
}

impl DiskTableBuilder {
    /// None if the store has no temporary files.
    pub fn new(ctx: &mut ExecCtx<'_>) -> Result<Option<Self>> {
        let parts = RowSorter::new("a join", ctx)?.zip(ctx.store.scratch_file()?);
        let hashed = Vec::new();
        Ok(parts.map(|(sorter, file)| Self {
            sorter,
            file,
            hashed,
        }))
    }

    /// Rows of one key keep their order.
    pub fn push(&mut self, key: &[u8], row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        put_hashed(&mut self.hashed, key);
        self.sorter.push(&self.hashed, row, ctx)
    }

    pub fn finish(mut self, ctx: &mut ExecCtx<'_>) -> Result<DiskTable> {
        let mut input = self.sorter.finish()?;
        let (mut blocks, mut out) = (Vec::<Block>::new(), Vec::new());
        let (mut written, mut rows) = (0, 0);
        while let Some(record) = input.sorted.next(ctx)? {
            let start = written + out.len() as u64;
            if blocks
                .last()
                .is_none_or(|last| start - last.start >= BLOCK_BYTES as u64)
            {
                blocks.push(Block {
                    first_hash: hash_of(record.key),
                    first_row: rows,
                    start,
                });
            }
            put_record(&mut out, record.key, record.payload)?;
            rows += 1;
            if out.len() >= WRITE_BYTES {
                self.file.append(&out)?;
                written += out.len() as u64;
                out.clear();
            }
        }
        self.file.append(&out)?;
        Ok(DiskTable {
            file: self.file,
            bytes: written + out.len() as u64,
            blocks,
            held: input.held,
            rows,
        })
    }
}

struct Block {
    first_hash: u64,
    first_row: usize,
    start: u64,
}

pub struct DiskTable {
    file: Box<dyn ScratchFile>,
    bytes: u64,
    blocks: Vec<Block>,
    held: Held,
    pub rows: usize,
}

impl DiskTable {
    /// Visits the rows with this key, or all rows.
    pub fn each(
        &self,
        key: Option<&[u8]>,
        ctx: &mut ExecCtx<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<ControlFlow<()>> {
        let (mut hashed, mut blocks) = (Vec::new(), 0..self.blocks.len());
        if let Some(key) = key {
            put_hashed(&mut hashed, key);
            let hash = hash_of(&hashed);
            let first = self.blocks.partition_point(|block| block.first_hash < hash);
            let end = self
                .blocks
                .partition_point(|block| block.first_hash <= hash);
            blocks = first.saturating_sub(1)..end;
        }
        let mut row = Vec::new();
        for index in blocks {
            ctx.step()?;
            let block = &self.blocks[index];
            let end = self
                .blocks
                .get(index + 1)
                .map_or(self.bytes, |next| next.start);
            let data = self.file.read(block.start, (end - block.start) as usize)?;
            let (mut at, mut number) = (0, block.first_row);
            while let Some((own, payload)) = record_at(&data, at) {
                at = payload.end;
                if key.is_none() || data.get(own) == Some(&hashed) {
                    let payload = data.get(payload).ok_or_else(damaged)?;
                    self.held.decode(&data, payload, &mut row)?;
                    if visit(ctx, number, &row)?.is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
                number += 1;
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
