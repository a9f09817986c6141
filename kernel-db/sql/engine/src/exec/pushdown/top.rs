//! Top-N in a partition: only the rows of a slice that sort first are sent.

use super::fragment::Top;
use super::slice::{Operator, Stored};
use crate::Value;
use crate::exec::eval::{eval, peek, value};
use crate::exec::spill::put_sort_key;
use crate::exec::{ExecCtx, Frame};
use crate::plan::Expr;
use kernel_base::error::{Error, Result};

struct Candidate {
    key: Vec<u8>,
    /// Of rows with equal keys, the earlier ones win.
    number: usize,
    output: Vec<u8>,
}

pub struct TopRows<'f> {
    top: &'f Top,
    candidates: Vec<Candidate>,
    /// Enough rows are known whose keys are at most this.
    cutoff: Option<Vec<u8>>,
    key: Vec<u8>,
    count: usize,
    bytes: usize,
}

impl<'f> TopRows<'f> {
    pub fn new(top: &'f Top) -> Self {
        Self {
            top,
            candidates: Vec::new(),
            cutoff: None,
            key: Vec::new(),
            count: 0,
            bytes: 0,
        }
    }

    #[inline]
    fn offer(&mut self, stored: &Stored<'_>) {
        if self
            .cutoff
            .as_ref()
            .is_some_and(|cutoff| self.key >= *cutoff)
        {
            return;
        }
        let (key, number, mut output) = (self.key.clone(), self.count, Vec::new());
        stored.write(&mut output);
        self.count += 1;
        self.bytes += key.len() + output.len();
        self.candidates.push(Candidate {
            key,
            number,
            output,
        });
        if self.candidates.len() / 2 >= self.top.count {
            self.prune();
        }
    }

    fn prune(&mut self) {
        if self.candidates.len() > self.top.count {
            let order = |a: &Candidate, b: &Candidate| (&a.key, a.number).cmp(&(&b.key, b.number));
            let (_, last, _) = self
                .candidates
                .select_nth_unstable_by(self.top.count - 1, order);
            self.cutoff = Some(last.key.clone());
            for dropped in self.candidates.drain(self.top.count..) {
                self.bytes -= dropped.key.len() + dropped.output.len();
            }
        }
    }
}

impl Operator for TopRows<'_> {
    fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        let keys = self.top.keys.iter().map(|(key, ..)| key);
        keys.chain(&self.top.checks).for_each(f);
    }

    #[inline]
    fn add(&mut self, stored: &Stored<'_>, row: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let frame = Frame::new(&[]).with_row(row);
        for check in &self.top.checks {
            eval(check, &frame, ctx)?;
        }
        self.key.clear();
        for (key, desc, nulls_first) in &self.top.keys {
            value!(value, key, &frame, ctx);
            put_sort_key(&mut self.key, value, *desc, *nulls_first);
        }
        self.offer(stored);
        Ok(())
    }

    /// The empty key sorts first, so the gateway gets the row and meets the same error.
    fn failed(&mut self, stored: &Stored<'_>, _: Error) -> Result<()> {
        self.key.clear();
        self.offer(stored);
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn finish(mut self) -> Vec<u8> {
        self.prune();
        self.candidates
            .sort_unstable_by_key(|candidate| candidate.number);
        self.candidates
            .into_iter()
            .flat_map(|candidate| candidate.output)
            .collect()
    }
}
