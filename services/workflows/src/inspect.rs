//! Reads workflows and their steps as JSON objects.

use serde_json::Value;
use tokio_postgres::types::ToSql;

use crate::error::{Error, Result};
use crate::schema::Workflows;

/// Selects workflows. An empty field selects all.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// In upper case, such as `PENDING`.
    pub statuses: Vec<String>,
    pub name: Option<String>,
    pub queue: Option<String>,
    pub executor: Option<String>,
}

impl Workflows {
    /// The newest `limit` workflows that match, without their values.
    pub async fn list(&self, filter: &Filter, limit: i64) -> Result<Vec<Value>> {
        let statuses = Some(&filter.statuses).filter(|statuses| !statuses.is_empty());
        self.objects(
            include_str!("../sql/list.sql"),
            &[
                &statuses,
                &filter.name,
                &filter.queue,
                &filter.executor,
                &limit,
            ],
        )
        .await
    }

    /// One workflow with its stored input, output and error.
    pub async fn show(&self, id: &str) -> Result<Value> {
        let mut found = self
            .objects(include_str!("../sql/show.sql"), &[&id])
            .await?;
        found.pop().ok_or_else(|| Error::NoSuchWorkflow(id.into()))
    }

    /// Up to `limit` recorded steps of a workflow, beginning with the step number `first`.
    pub async fn steps(&self, id: &str, first: i32, limit: i64) -> Result<Vec<Value>> {
        let sql = include_str!("../sql/steps.sql");
        let steps = self.objects(sql, &[&id, &first, &limit]).await?;
        if steps.is_empty() {
            self.show(id).await?;
        }
        Ok(steps)
    }

    /// The ids of the workflows that an executor has started and not finished.
    pub async fn pending(&self, executor: &str) -> Result<Vec<String>> {
        let sql = self.schema.render(include_str!("../sql/pending.sql"));
        let rows = self.client.query(&sql, &[&executor]).await?;
        rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    /// False if no application has registered the queue. It may still exist in one's memory.
    pub async fn has_queue(&self, name: &str) -> Result<bool> {
        let sql = self.schema.render(include_str!("../sql/has_queue.sql"));
        Ok(self.client.query_one(&sql, &[&name]).await?.try_get(0)?)
    }

    async fn objects(&self, template: &str, params: &[&(dyn ToSql + Sync)]) -> Result<Vec<Value>> {
        let query = self.schema.render(template);
        let sql = format!("SELECT to_jsonb(q)::text FROM (\n{query}\n) q");
        let rows = self.client.query(&sql, params).await?;
        rows.iter()
            .map(|row| Ok(dbos_text::json::parse(row.try_get(0)?)?))
            .collect()
    }
}
