//! The sources of batches: a table's replicas and partitions, and the rows of the row executor.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::{Pace, Request};
use kernel_sql_columns::{Batch, Builder, Kind, Places, ROW_GROUP_ROWS, Vector};
use kernel_sql_engine::exec::source::{self, Fill};
use kernel_sql_engine::exec::{ExecCtx, Frame, query, scan};
use kernel_sql_engine::plan::{Access, Expr};
use kernel_sql_types::Value;

use super::execute::Memory;
use super::plan::{RowSource, Scan};
use super::threads::{LocalScan, Source};
use crate::pushdown::{RemoteRows, columns_of};

/// A batch of wide rows ends at this size.
const BATCH_BYTES: usize = 1 << 20;

/// The places `read` of a table's rows. Other nodes apply the conditions before they send rows.
pub fn scan(
    scan: &Scan<'_>,
    read: &Places,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Source> {
    let unsupported = || Error::internal("a batch plan cannot scan this table");
    let Access::Range(range) = scan.access else {
        return Err(unsupported());
    };
    let Some((from, to, slot)) = scan::bounds(scan.table, range, frame, ctx)? else {
        return Ok(Source::default());
    };
    let (from, to) = (Bytes::copy_from_slice(&from), Bytes::copy_from_slice(&to));
    let columns = columns_of(scan.table, scan.base, |place| read.contains(&place))?;
    let pushdown = ctx.store.pushdown().ok_or_else(unsupported)?;
    let here = pushdown.replicas(slot).into_iter();
    let (except, replicas) = here.filter_map(|(group, own)| Some((group, own?))).unzip();
    let local = LocalScan {
        replicas,
        from: from.clone(),
        to: to.clone(),
        columns: columns.clone(),
        quota: Some(pushdown.quota()),
        skipped: Arc::clone(&scan.skipped),
    };
    let request = Request {
        fragment: Bytes::new(),
        from,
        to,
        slot,
        pace: Pace::Large,
        except,
    };
    let filter = Expr::all(scan.conditions.clone());
    Ok(Source {
        batches: Vec::new(),
        scan: Some(local),
        remote: Some(RemoteRows::start(request, columns, filter, ctx)?),
    })
}

/// Makes batches of rows whose columns have the places from `base` on. The place before it gets each
/// row's position.
pub struct Collected<'m> {
    base: usize,
    builders: Vec<(usize, Builder)>,
    has_positions: bool,
    /// The positions of the rows in `builders`.
    rows: std::ops::Range<i64>,
    row: Vec<Value>,
    batches: Vec<Batch>,
    memory: &'m Memory,
}

impl<'m> Collected<'m> {
    pub fn new(base: usize, needed: &Places, memory: &'m Memory) -> Self {
        let columns = needed
            .range(base..)
            .map(|place| (*place, Builder::default()));
        Self {
            base,
            builders: columns.collect(),
            has_positions: needed.range(..base).next().is_some(),
            rows: 0..0,
            row: Vec::new(),
            batches: Vec::new(),
            memory,
        }
    }

    pub fn read(
        &mut self,
        source: RowSource<'_>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        match source {
            RowSource::Step(step) => {
                source::rows(step, frame, ctx, &mut |_, fill| self.add(fill)).map(drop)
            }
            RowSource::Query(query) => query::run(query, &frame.inner(), ctx, &mut |_, own| {
                let added = self.add(&|row| {
                    row.clone_from(&own);
                    Ok(())
                });
                added.map(|_| true)
            }),
        }
    }

    pub fn add(&mut self, fill: Fill<'_>) -> Result<ControlFlow<()>> {
        self.row.clear();
        fill(&mut self.row)?;
        let mut bytes = 0;
        for (place, builder) in &mut self.builders {
            let value = self.row.get_mut(*place - self.base);
            builder.push(value.map_or(Value::Null, |own| std::mem::replace(own, Value::Null)));
            bytes += builder.bytes();
        }
        self.rows.end += 1;
        if bytes > BATCH_BYTES || self.rows.end - self.rows.start == ROW_GROUP_ROWS as i64 {
            self.flush()?;
        }
        Ok(ControlFlow::Continue(()))
    }

    fn flush(&mut self) -> Result<()> {
        let finish = |(place, own): &mut (usize, Builder)| (*place, std::mem::take(own).finish());
        let mut batch = Batch {
            rows: (self.rows.end - self.rows.start) as usize,
            columns: self.builders.iter_mut().map(finish).collect(),
        };
        if self.has_positions {
            let positions = Vector::of_ints(Kind::Int8, Vec::from_iter(self.rows.clone()));
            batch.columns.push((self.base - 1, positions));
        }
        self.rows.start = self.rows.end;
        self.memory.charge(batch.bytes() + batch.rows)?;
        self.batches.push(batch);
        Ok(())
    }

    pub fn finish(mut self) -> Result<Vec<Batch>> {
        self.flush().map(|()| self.batches)
    }
}
