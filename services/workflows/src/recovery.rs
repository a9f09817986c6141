//! Hands the workflows of an executor that will not launch again to the other executors.

use crate::error::Result;
use crate::schema::Workflows;

/// An executor with pending workflows.
#[derive(Clone, Debug)]
pub struct BusyExecutor {
    pub id: String,
    /// When the last of its pending workflows changed, in milliseconds since 1970.
    updated_ms: i64,
}

impl Workflows {
    pub async fn busy_executors(&self) -> Result<Vec<BusyExecutor>> {
        let sql = self
            .schema
            .render(include_str!("../sql/busy_executors.sql"));
        let mut executors = Vec::new();
        for row in self.client.query(&sql, &[]).await? {
            executors.push(BusyExecutor {
                id: row.try_get(0)?,
                updated_ms: row.try_get(1)?,
            });
        }
        Ok(executors)
    }

    /// Enqueues the workflows that were pending when `executor` was read, and returns their number.
    /// The caller must have learnt since then that the executor's process has ended.
    ///
    /// Unlike [`Workflows::resume`], this keeps deadlines and counts of attempts. It is idempotent.
    pub async fn recover(&self, executor: &BusyExecutor) -> Result<u64> {
        let sql = self.schema.render(include_str!("../sql/recover.sql"));
        let (id, updated_ms) = (&executor.id, &executor.updated_ms);
        Ok(self.client.execute(&sql, &[id, updated_ms]).await?)
    }
}
