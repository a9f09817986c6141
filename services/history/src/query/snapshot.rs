//! The kernel transaction in which one query reads.

use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Result, bail};
use tokio::sync::Mutex;
use tokio_postgres::Row;

use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;

#[derive(Debug)]
pub struct Snapshot {
    pub kernel: Kernel,
    /// Why no more can be read. DataFusion's tasks can outlive their query for a moment, and must
    /// not reach the next transaction. After a failure, all scans report its cause and not 25P02.
    ended: Mutex<Option<SqlError>>,
    cursors: AtomicU32,
}

impl Snapshot {
    pub fn new(kernel: Kernel) -> Self {
        Self {
            kernel,
            ended: Mutex::default(),
            cursors: AtomicU32::new(0),
        }
    }

    pub async fn begin(&self) -> Result<()> {
        Ok(self
            .kernel
            .sql()
            .batch_execute(include_str!("sql/begin.sql"))
            .await?)
    }

    /// Runs one statement in one round trip. Its values come in the binary format.
    pub async fn read(&self, sql: &str) -> Result<Vec<Row>> {
        let mut ended = self.ended.lock().await;
        if let Some(cause) = &*ended {
            bail!(cause.clone());
        }
        let rows = self.kernel.sql().query_typed(sql, &[]).await;
        Ok(rows.map_err(|error| ended.insert(SqlError::of(&error.into())).clone())?)
    }

    pub fn cursor_name(&self) -> String {
        format!("scan_{}", self.cursors.fetch_add(1, Ordering::Relaxed))
    }

    pub async fn end(&self) -> Result<()> {
        *self.ended.lock().await = Some(SqlError::new(
            SqlState::QUERY_CANCELED,
            "the query has ended",
        ));
        Ok(self.kernel.sql().batch_execute("ROLLBACK").await?)
    }
}
