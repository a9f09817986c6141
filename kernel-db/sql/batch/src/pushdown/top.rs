//! Top-N in a partition: only the rows of a slice that sort first are sent.

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_sql_columns::{Batch, TableReader, Vector, kernels, selected};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::spill::put_sort_key;
use kernel_sql_types::Value;

use super::fragment::{Fragment, Top};
use super::malformed;
use super::slice::{Operator, filtered, isolating_errors, key_of, put_row};
use crate::evaluate::{all_values, values};
use crate::sort::sorted;

/// A cached row group may stand for rows of any size.
const COPIED_BYTES_MAX: usize = 256 << 20;

struct Candidate {
    sort_key: Vec<u8>,
    /// Of rows with equal sort keys, the earlier ones win.
    key: Vec<u8>,
    /// The value of the first sort key. It is NULL for a row that has failed.
    first: Value,
    /// Empty until the stored row has been copied.
    output: Vec<u8>,
}

pub struct TopRows<'f> {
    fragment: &'f Fragment,
    top: &'f Top,
    candidates: Vec<Candidate>,
    /// Enough rows are known whose sort keys are at most this. With its first value.
    cutoff: Option<(Vec<u8>, Value)>,
}

impl<'f> TopRows<'f> {
    pub fn new(fragment: &'f Fragment, top: &'f Top) -> Self {
        Self {
            fragment,
            top,
            candidates: Vec::new(),
            cutoff: None,
        }
    }

    fn offer_all(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let batch = &batch.take(&filtered(self.fragment.filter.as_slice(), batch, ctx)?)?;
        all_values(&self.top.checks, batch, ctx)?;
        let keys = self
            .top
            .keys
            .iter()
            .map(|(key, ..)| values(key, batch, ctx));
        let keys = keys.collect::<Result<Vec<_>>>()?;
        let mut sort_key = Vec::new();
        for row in self.first_of(self.promising(&keys, batch.rows), &keys, ctx)? {
            sort_key.clear();
            for (values, (_, desc, nulls_first)) in keys.iter().zip(&self.top.keys) {
                put_sort_key(
                    &mut sort_key,
                    &values.get(row as usize),
                    *desc,
                    *nulls_first,
                );
            }
            if self
                .cutoff
                .as_ref()
                .is_none_or(|(last, _)| sort_key < *last)
            {
                let first = keys
                    .first()
                    .map_or(Value::Null, |own| own.get(row as usize));
                self.offer(sort_key.clone(), key_of(batch, row as usize)?, first);
            }
        }
        Ok(())
    }

    /// Leaves out the rows whose first key sorts behind the cutoff's.
    fn promising(&self, keys: &[Vector], rows: usize) -> Vec<u32> {
        let behind = || {
            let ((_, last), (_, desc, _)) = (self.cutoff.as_ref()?, self.top.keys.first()?);
            let is_behind =
                |order: std::cmp::Ordering| if *desc { order.is_lt() } else { order.is_gt() };
            kernels::compare(
                is_behind,
                (keys.first()?, &Vector::Constant(last.clone())),
                rows,
            )
        };
        match behind() {
            Some(behind) => selected(&!&kernels::rows_where(&behind, true)),
            None => (0..rows as u32).collect(),
        }
    }

    /// The rows that sort first, in their original order. Without this step, every row would become a
    /// candidate if the rows come in the reverse of the wanted order, as when a query asks for the newest.
    fn first_of(&self, rows: Vec<u32>, keys: &[Vector], ctx: &mut ExecCtx<'_>) -> Result<Vec<u32>> {
        if rows.len() / 2 <= self.top.count {
            return Ok(rows);
        }
        let keys = keys.iter().zip(&self.top.keys);
        let keys = keys.map(|(own, (_, desc, first))| Ok((own.take(&rows)?, *desc, *first)));
        let keys = keys.collect::<Result<Vec<_>>>()?;
        let mut first = sorted(&keys, rows.len(), Some(self.top.count), ctx)?;
        first.sort_unstable();
        Ok(first.into_iter().map(|at| rows[at as usize]).collect())
    }

    fn offer(&mut self, sort_key: Vec<u8>, key: &[u8], first: Value) {
        self.candidates.push(Candidate {
            sort_key,
            key: key.to_vec(),
            first,
            output: Vec::new(),
        });
        if self.candidates.len() / 2 >= self.top.count {
            self.prune();
        }
    }

    fn prune(&mut self) {
        if self.candidates.len() > self.top.count {
            let order =
                |a: &Candidate, b: &Candidate| (&a.sort_key, &a.key).cmp(&(&b.sort_key, &b.key));
            let (_, last, _) = (self.candidates).select_nth_unstable_by(self.top.count - 1, order);
            self.cutoff = Some((last.sort_key.clone(), last.first.clone()));
            self.candidates.truncate(self.top.count);
        }
    }
}

impl Operator for TopRows<'_> {
    /// The empty sort key comes first, so the gateway gets a row that has failed and meets the same error.
    fn add(&mut self, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<()> {
        isolating_errors(batch, &mut |batch, has_failed| {
            if !has_failed {
                return self.offer_all(batch, ctx);
            }
            self.offer(Vec::new(), key_of(batch, 0)?, Value::Null);
            Ok(())
        })
    }

    /// Copies the stored rows of the new candidates.
    fn flush(&mut self, reader: &mut TableReader<'_>, scanned: usize) -> Result<Option<Bytes>> {
        self.prune();
        let mut new = Vec::from_iter(
            self.candidates
                .iter_mut()
                .filter(|own| own.output.is_empty()),
        );
        new.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        let (keys, outputs): (Vec<&[u8]>, Vec<_>) =
            (new.into_iter().map(|own| (&own.key[..], &mut own.output))).unzip();
        let (mut outputs, mut bytes) = (outputs.into_iter(), 0);
        reader.stored_rows((&keys, scanned), &mut |key, stored| {
            let out = outputs.next().ok_or_else(malformed)?;
            put_row(out, &self.fragment.columns, key, stored)?;
            bytes += out.len();
            if bytes > COPIED_BYTES_MAX {
                let message = format!("the first rows of a sort exceed {COPIED_BYTES_MAX} bytes");
                return Err(Error::limit_exceeded(message).hint("lower the LIMIT"));
            }
            Ok(true)
        })?;
        Ok(None)
    }

    fn bytes(&self) -> usize {
        let bytes = |own: &Candidate| own.sort_key.len() + own.output.len();
        self.candidates.iter().map(bytes).sum()
    }

    fn finish(&mut self) -> Result<Vec<u8>> {
        self.candidates.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        let outputs = self.candidates.iter().flat_map(|own| &own.output);
        Ok(outputs.copied().collect())
    }
}
