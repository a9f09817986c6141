//! Runs a query whose rows go to a [`RowStream`].
//!
//! The gateway checks a plan against the schema after its run. Rows that were sent cannot be taken
//! back, so a stream checks before its first batch that the snapshot has no newer schema.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_base::schema_version::version_of;
use kernel_base::transaction::{Purpose, Slot};
use kernel_sql_types::stream::{BATCH_BYTES, RowStream};

use super::{Done, ExecCtx, Frame, capture, query, row_bytes};
use crate::Value;
use crate::plan::Query;
use crate::transaction::{schema_changed, schema_version_key};

/// The most memory that a row takes beside its values.
const ROW_OVERHEAD_BYTES: usize = 256;

pub struct Stream {
    pub rows: Arc<dyn RowStream>,
    /// A schema version in which the plan is valid. None if the caller has checked the plan since
    /// the time of the snapshot.
    pub planned: Option<u64>,
    /// Homes that it reads besides the first partition. They may have newer versions than that one.
    pub homes: Vec<Slot>,
}

pub(super) fn run(
    query: &Query,
    params: &[Value],
    mut stream: Stream,
    ctx: &mut ExecCtx<'_>,
) -> Result<Done> {
    stream.rows.begin()?;
    if let Some(scans) = ctx.store.pushdown() {
        scans.quota().lift();
    }
    let (mut rows, mut bytes, mut count) = (Vec::new(), 0, 0);
    query::run(query, &Frame::new(params), ctx, &mut |ctx, row| {
        if bytes >= BATCH_BYTES {
            ctx.env.budget.leave_event_loop()?;
            if let Some(planned) = stream.planned.take() {
                for slot in stream.homes.iter().copied().map(Some).chain([None]) {
                    let key = schema_version_key();
                    let row = ctx.store.get_for(Purpose::Unrecorded, &key, slot)?;
                    let version = version_of(row.as_deref());
                    if version > planned {
                        return Err(schema_changed(planned, version));
                    }
                }
            }
            // The rows must not leave a statement that was refused.
            kernel_base::meter::reserve(0)?;
            kernel_base::meter::hand_over(2 * bytes as usize + rows.len() * ROW_OVERHEAD_BYTES);
            capture::send_reads(ctx);
            if !stream.rows.send(std::mem::take(&mut rows))? {
                return Ok(false);
            }
            bytes = 0;
        }
        (bytes, count) = (bytes + row_bytes(&row), count + 1);
        rows.push(row);
        Ok(true)
    })?;
    Ok(Done::new("SELECT", count, rows))
}
