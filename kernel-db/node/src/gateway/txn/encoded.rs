//! The batches of COPY FROM that threads have encoded before their statement runs.
//!
//! Such a batch travels as the handle of its INSERT, so no client can send one.

use std::any::Any;
use std::sync::Arc;

use kernel_base::error::Result;
use kernel_pg_server::{self as pg, Bound, ConnInfo};
use kernel_sql::exec::encoded::{EncodedRows, NextRow, RowEncoder};

use crate::gateway::plans::CachedPlan;
use crate::gateway::submit::plan_of;

struct Encoder {
    plan: Arc<CachedPlan>,
    rows: RowEncoder,
}

struct Batch {
    plan: Arc<CachedPlan>,
    rows: Arc<EncodedRows>,
}

/// See [`pg::Backend::row_encoder`].
pub fn row_encoder(info: &ConnInfo, insert: &pg::Statement) -> Option<Arc<dyn pg::RowEncoder>> {
    // I11: a repeated request must have the same fingerprint, which is made of its parameters.
    if info.session.is_some() {
        return None;
    }
    let plan = Arc::clone(&insert.handle).downcast::<CachedPlan>().ok()?;
    let rows = RowEncoder::new(&plan.prepared, info.context())?;
    Some(Arc::new(Encoder { plan, rows }))
}

impl pg::RowEncoder for Encoder {
    fn encode(&self, next: &mut NextRow<'_>) -> Result<Arc<dyn Any + Send + Sync>> {
        Ok(Arc::new(Batch {
            plan: Arc::clone(&self.plan),
            rows: Arc::new(self.rows.encode(next)?),
        }))
    }
}

/// The plan of a statement, and its rows if it is such a batch.
pub(super) fn plan_and_rows(bound: &Bound) -> Result<(Arc<CachedPlan>, Option<Arc<EncodedRows>>)> {
    Ok(match bound.statement.handle.downcast_ref::<Batch>() {
        Some(batch) => (Arc::clone(&batch.plan), Some(Arc::clone(&batch.rows))),
        None => (plan_of(bound)?, None),
    })
}
