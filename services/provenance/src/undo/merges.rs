//! Finds the merges of branches. Their events name the role that merged, and no branch.

use std::time::SystemTime;

use tokio_postgres::{Client, Error};

const MERGES: &str = include_str!("../../sql/undo/merges.sql");
const IS_INSTALLED: &str = "SELECT to_regclass('dbos_branch.merge') IS NOT NULL";

pub struct Merge {
    pub(super) transaction_id: i64,
    pub began_at: SystemTime,
    /// The objects that it has created, changed or dropped.
    pub(super) objects: Vec<String>,
}

/// From when, and until when.
type Period = (SystemTime, Option<SystemTime>);

impl Merge {
    /// The last merge of a branch with this name.
    pub async fn of_branch(
        client: &Client,
        name: &str,
        period: Period,
    ) -> Result<Option<Self>, Error> {
        let found = Self::find(client, Some(name), None, period).await?;
        Ok(found.into_iter().next())
    }

    /// The merges that have followed the reviews of the job `POOL/ID`.
    pub async fn of_job(client: &Client, job: &str, period: Period) -> Result<Vec<Self>, Error> {
        let prefix = format!("job-{}-", job.replace('/', "-"));
        Self::find(client, None, Some(&prefix), period).await
    }

    async fn find(
        client: &Client,
        name: Option<&str>,
        prefix: Option<&str>,
        (since, until): Period,
    ) -> Result<Vec<Self>, Error> {
        if !client.query_one(IS_INSTALLED, &[]).await?.get::<_, bool>(0) {
            return Ok(Vec::new());
        }
        let rows = client
            .query(MERGES, &[&since, &until, &name, &prefix])
            .await?;
        let merges = rows.iter().map(|row| Self {
            transaction_id: row.get(0),
            began_at: row.get(1),
            objects: row.get(2),
        });
        Ok(merges.collect())
    }
}
