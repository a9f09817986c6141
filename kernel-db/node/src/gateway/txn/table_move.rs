//! The wait of `ALTER TABLE ... SET (dbos.layout = ...)` for the move that is under way.
//!
//! The system group's leader does the work, so the move outlives this gateway. Only a cancel or a
//! timeout of the statement withdraws it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::Gateway;
use crate::cluster::MAINTENANCE_TIMEOUT;
use kernel_base::error::{Error, Result};
use kernel_replication::txn_manager::Bounds;
use kernel_sql::schema::withdraw_move;

const POLL: Duration = Duration::from_millis(10);
/// Between two looks at the progress of the copy.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

impl Gateway {
    /// Returns when the present move has ended, with or without success. `source` is the storage id
    /// of the statement's table, which may be waiting for its turn.
    pub(super) async fn await_table_move(&self, source: u32, bounds: &Bounds) -> Result<()> {
        let present = || self.schema.catalog().table_move().map(|found| found.copy);
        let awaited = present();
        let mut copied = 0;
        let mut checked_at = Instant::now();
        while awaited.is_some() && present() == awaited {
            if bounds.cancel.load(Ordering::Relaxed) || Instant::now().into_std() >= bounds.end() {
                let withdrawal = withdraw_move(&self.schema.catalog(), source)?;
                let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
                self.run_internal(withdrawal, None, deadline).await?;
                return Err(Error::cancelled());
            }
            sleep(POLL).await;
            if checked_at.elapsed() >= PROGRESS_INTERVAL {
                let began = std::mem::replace(&mut checked_at, Instant::now());
                // After an error, the next round asks again.
                let _ = self.schema.refresh(bounds.end().into()).await;
                let rows = self.txns.rows_copied(self.placement.partitions(), bounds);
                let rows = rows.await.unwrap_or(copied);
                if std::mem::replace(&mut copied, rows) < rows {
                    // The mover pauses between its steps, so progress earns more than it took.
                    bounds.overtime.earn(4 * began.elapsed());
                }
            }
        }
        Ok(())
    }
}
