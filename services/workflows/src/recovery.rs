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

/// Workflows of one application version that have not ended.
#[derive(Clone, Debug)]
pub struct Unfinished {
    pub application_version: String,
    pub executor: Option<String>,
    /// They have started. Otherwise they wait in a queue.
    pub is_pending: bool,
    /// When the executor last started or enqueued one, in milliseconds since 1970.
    pub at_ms: i64,
    /// No other application version has been registered since.
    pub is_latest: bool,
}

impl Workflows {
    pub async fn unfinished(&self) -> Result<Vec<Unfinished>> {
        let sql = self.schema.render(include_str!("../sql/unfinished.sql"));
        let rows = self.client.query(&sql, &[]).await?;
        rows.iter()
            .map(|row| {
                Ok(Unfinished {
                    application_version: row.try_get(0)?,
                    executor: row.try_get(1)?,
                    is_pending: row.try_get(2)?,
                    at_ms: row.try_get(3)?,
                    is_latest: row.try_get(4)?,
                })
            })
            .collect()
    }

    /// As [`Workflows::recover`], for one application version.
    pub async fn recover_version(&self, group: &Unfinished) -> Result<u64> {
        let sql = self.schema.render(include_str!("../sql/recover.sql"));
        Ok(self
            .client
            .execute(
                &sql,
                &[&group.executor, &group.at_ms, &group.application_version],
            )
            .await?)
    }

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
        Ok(self
            .client
            .execute(&sql, &[id, updated_ms, &None::<&str>])
            .await?)
    }
}
