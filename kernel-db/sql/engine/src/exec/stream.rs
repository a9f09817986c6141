//! Runs a query whose rows go to a [`RowStream`].

use kernel_base::error::Result;
use kernel_sql_types::stream::{BATCH_BYTES, RowStream};

use super::{Done, ExecCtx, Frame, query, row_bytes};
use crate::Value;
use crate::plan::Query;

pub(super) fn run(
    query: &Query,
    params: &[Value],
    stream: &dyn RowStream,
    ctx: &mut ExecCtx<'_>,
) -> Result<Done> {
    stream.begin()?;
    if let Some(scans) = ctx.store.pushdown() {
        scans.quota().lift();
    }
    let (mut rows, mut bytes, mut count) = (Vec::new(), 0, 0);
    query::run(query, &Frame::new(params), ctx, &mut |ctx, row| {
        if bytes >= BATCH_BYTES {
            ctx.env.budget.leave_event_loop()?;
            stream.send(std::mem::take(&mut rows))?;
            bytes = 0;
        }
        (bytes, count) = (bytes + row_bytes(&row), count + 1);
        rows.push(row);
        Ok(true)
    })?;
    Ok(Done::new("SELECT", count, rows))
}
