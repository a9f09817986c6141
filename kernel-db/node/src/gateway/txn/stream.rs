//! Keeps the node's default timeout from limiting the size of a streamed result.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kernel_base::error::Result;
use kernel_replication::txn_manager::Overtime;
use kernel_sql::Value;
use kernel_sql::stream::{BATCH_BYTES, RowStream};

/// Each batch earns a microsecond for each byte, and the time for which its receiver blocks.
pub(super) struct Earning {
    pub stream: Arc<dyn RowStream>,
    pub overtime: Overtime,
}

impl RowStream for Earning {
    fn begin(&self) -> Result<()> {
        self.stream.begin()
    }

    fn send(&self, rows: Vec<Vec<Value>>) -> Result<bool> {
        let began = Instant::now();
        let wants_more = self.stream.send(rows)?;
        self.overtime
            .earn(Duration::from_micros(BATCH_BYTES) + began.elapsed());
        Ok(wants_more)
    }
}
