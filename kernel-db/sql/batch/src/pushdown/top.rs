//! Top-N in a partition: only the rows of a slice that sort first are sent.
//!
//! The slice finds their keys in the columns that the sort reads, and fetches their stored rows last.
//! It [skips a row group](crate::top) only if the bounds show that no expression fails on its rows.

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_sql_columns::{Batch, BooleanBuffer, KEY, PackedBatch, TableReader};
use kernel_sql_engine::exec::ExecCtx;

use super::fragment::{Fragment, Top};
use super::slice::{Operator, isolating_errors, key_of, put_row};
use crate::bounds::Known;
use crate::evaluate::{all_values, passing, places_of};
use crate::selection::Selection;
use crate::top::{Position, Postponed, key_values, promising, rank};

/// A cached row group may stand for rows of any size. The slice ends before the row that follows so
/// many bytes, and the next slice finds that row again.
const COPIED_BYTES_MAX: usize = if cfg!(test) { 64 << 10 } else { 32 << 20 };

#[derive(Clone)]
struct Candidate {
    position: Position,
    key: Vec<u8>,
}

impl Candidate {
    /// Of rows with equal sort keys, the earlier ones win.
    fn order(&self) -> (&[u8], &[u8]) {
        (&self.position.sort_key, &self.key)
    }
}

pub struct TopRows<'f> {
    fragment: &'f Fragment,
    top: &'f Top,
    candidates: Vec<Candidate>,
    /// Enough rows are known that are not behind this one.
    cutoff: Option<Candidate>,
    postponed: Postponed,
    out: Vec<u8>,
}

impl<'f> TopRows<'f> {
    pub fn new(fragment: &'f Fragment, top: &'f Top) -> Self {
        Self {
            fragment,
            top,
            candidates: Vec::new(),
            cutoff: None,
            postponed: Postponed::default(),
            out: Vec::new(),
        }
    }

    fn wants(&self, sort_key: &[u8], key: &[u8]) -> bool {
        let cutoff = self.cutoff.as_ref();
        cutoff.is_none_or(|last| (sort_key, key) < last.order())
    }

    fn check_and_offer(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let all = BooleanBuffer::new_set(batch.rows);
        let mask = passing(self.fragment.filter.as_slice(), batch, all, ctx)?;
        let batch = batch.clone().filter(&mask)?;
        all_values(&self.top.checks, &batch, ctx)?;
        self.offer_all(&batch, ctx)
    }

    /// Takes rows that have passed the filter.
    fn offer_all(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let keys = key_values(&self.top.keys, batch, ctx)?;
        let cutoff = self.cutoff.as_ref().map(|last| &last.position);
        for row in promising(&keys, batch.rows, self.top.count, cutoff, ctx)? {
            let row = row as usize;
            self.offer(Position::of(&keys, row), key_of(batch, row)?);
        }
        Ok(())
    }

    fn offer(&mut self, position: Position, key: &[u8]) {
        if !self.wants(&position.sort_key, key) {
            return;
        }
        let key = key.to_vec();
        self.candidates.push(Candidate { position, key });
        if self.candidates.len() / 2 >= self.top.count {
            self.prune();
        }
    }

    fn prune(&mut self) {
        let count = self.top.count;
        if self.candidates.len() >= count {
            let order = |a: &Candidate, b: &Candidate| a.order().cmp(&b.order());
            let (_, last, _) = self.candidates.select_nth_unstable_by(count - 1, order);
            self.cutoff = Some(last.clone());
            self.candidates.truncate(count);
        }
    }

    fn read_postponed(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let mut needed = places_of(self.top.keys.iter().map(|(key, ..)| key));
        needed.insert(KEY);
        self.prune();
        while let Some((rank, group)) = self.postponed.pop() {
            if !self.wants(&rank, group.key(0)) {
                continue;
            }
            ctx.steps(group.rows() as u64)?;
            let filter = self.fragment.filter.as_slice();
            let batch = Selection::new(&group, &Vec::new(), filter, ctx)?.rows(&needed)?;
            self.offer_all(&batch, ctx)?;
            self.prune();
        }
        Ok(())
    }
}

impl Operator for TopRows<'_> {
    fn postpone(&mut self, group: &PackedBatch, ctx: &mut ExecCtx<'_>) -> Result<bool> {
        let known = Known::of(group);
        let rank = rank(&self.top.keys, &known);
        let keys = self.top.keys.iter().map(|(key, ..)| key);
        let mut exprs = keys.chain(&self.top.checks).chain(&self.fragment.filter);
        if rank.is_empty() || exprs.any(|expr| known.bounds(expr).is_none()) {
            return Ok(false);
        }
        if self.wants(&rank, group.key(0)) && !self.postponed.push(rank, group.clone()) {
            self.read_postponed(ctx)?;
        }
        Ok(true)
    }

    /// The empty sort key comes first, so the gateway gets a row that has failed and meets the same error.
    fn add(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        isolating_errors(batch, &mut |batch, has_failed| {
            if !has_failed {
                return self.check_and_offer(batch, ctx);
            }
            self.offer(Position::default(), key_of(batch, 0)?);
            Ok(())
        })
    }

    /// Copies the stored rows of the candidates.
    fn complete(
        &mut self,
        reader: &mut TableReader<'_>,
        scanned: usize,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Bytes>> {
        self.read_postponed(ctx)?;
        let mut keys = Vec::from_iter(self.candidates.iter().map(|row| &row.key[..]));
        keys.sort_unstable();
        let mut resume = None;
        reader.stored_rows((&keys, scanned), &mut |key, stored| {
            if self.out.len() > COPIED_BYTES_MAX {
                resume = Some(Bytes::copy_from_slice(key));
                return Ok(false);
            }
            ctx.step()?;
            put_row(&mut self.out, &self.fragment.columns, key, stored).map(|()| true)
        })?;
        Ok(resume)
    }

    fn bytes(&self) -> usize {
        let bytes = |row: &Candidate| row.position.sort_key.len();
        self.candidates.iter().map(bytes).sum()
    }

    fn finish(&mut self) -> Result<Vec<u8>> {
        Ok(std::mem::take(&mut self.out))
    }
}
