//! Cancel, resume and fork. Each is one transaction that writes what the libraries write.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use tokio_postgres::error::SqlState;
use tokio_postgres::{IsolationLevel, Row, Transaction};

use crate::error::{Error, Result};
use crate::schema::{Schema, Workflows};

/// Attempts of a transaction that deadlocks or fails to serialise.
const ATTEMPTS_MAX: u32 = 8;
/// The pause after a failed attempt grows by this much each time.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The statements that copy a workflow's progress to its fork.
const FORK_COPIES: [&str; 4] = [
    include_str!("../sql/fork/steps.sql"),
    include_str!("../sql/fork/event_history.sql"),
    include_str!("../sql/fork/events.sql"),
    include_str!("../sql/fork/streams.sql"),
];

/// What cancel or resume did to one workflow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub id: String,
    /// The status after the operation.
    pub status: String,
    /// False if the workflow had already ended.
    pub changed: bool,
}

/// Where a resumed or forked workflow is enqueued. `None` leaves the choice to the library's rules.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    pub queue: Option<String>,
    pub partition_key: Option<String>,
}

/// A new workflow that continues from another one's recorded steps.
#[derive(Clone, Debug)]
pub struct Fork {
    pub original_id: String,
    pub new_id: String,
    /// The first step that runs again. The results of earlier steps are copied.
    pub step: i32,
    pub application_version: Option<String>,
    pub timeout_ms: Option<i64>,
    pub placement: Placement,
}

impl Workflows {
    /// Cancels the workflows, and with `children` all their descendants. An executor notices the
    /// cancellation at the workflow's next step. If an id is unknown, nothing is cancelled.
    ///
    /// With `status`, only the workflows that have it change.
    pub async fn cancel(
        &mut self,
        ids: &[String],
        children: bool,
        status: Option<&str>,
    ) -> Result<Vec<Outcome>> {
        self.transact(async |transaction, schema| {
            let mut seen = HashSet::new();
            let mut outcomes = Vec::new();
            let mut level = unseen(ids.to_vec(), &mut seen);
            // Each level is cancelled before its children are read, so it cannot start more.
            while !level.is_empty() {
                let sql = schema.render(include_str!("../sql/cancel.sql"));
                let cancelled = transaction.query(&sql, &[&level, &status]).await?;
                wake_waiters(transaction, schema, &cancelled).await?;
                outcomes.extend(report(transaction, schema, &level, &cancelled).await?);
                if !children {
                    break;
                }
                let sql = schema.render(include_str!("../sql/children.sql"));
                let rows = transaction.query(&sql, &[&level]).await?;
                level = unseen(first_column(&rows)?, &mut seen);
            }
            Ok(outcomes)
        })
        .await
    }

    /// Enqueues the workflows again, unless they ended with a result or an error. They continue
    /// after their last recorded step. If an id is unknown, nothing is resumed.
    ///
    /// With `status`, only the workflows that have it change.
    pub async fn resume(
        &mut self,
        ids: &[String],
        placement: &Placement,
        status: Option<&str>,
    ) -> Result<Vec<Outcome>> {
        let ids = unseen(ids.to_vec(), &mut HashSet::new());
        self.transact(async |transaction, schema| {
            let sql = schema.render(include_str!("../sql/resume.sql"));
            let resumed = transaction
                .query(
                    &sql,
                    &[&ids, &placement.queue, &placement.partition_key, &status],
                )
                .await?;
            report(transaction, schema, &ids, &resumed).await
        })
        .await
    }

    /// Enqueues the fork, and returns the number of steps that it has inherited.
    pub async fn fork(&mut self, fork: &Fork) -> Result<u64> {
        let (original, new) = (&fork.original_id, &fork.new_id);
        self.transact(async |transaction, schema| {
            let sql = schema.render(include_str!("../sql/fork/mark_original.sql"));
            if transaction.execute(&sql, &[original]).await? == 0 {
                return Err(Error::NoSuchWorkflow(original.clone()));
            }
            insert_fork(transaction, schema, fork).await?;
            if schema.has("workflow_input.inputs") {
                let sql = schema.render(include_str!("../sql/fork/input.sql"));
                transaction.execute(&sql, &[original, new]).await?;
            }
            let mut copied = [0; FORK_COPIES.len()];
            for (template, count) in FORK_COPIES.iter().zip(&mut copied) {
                let sql = schema.render(template);
                *count = transaction
                    .execute(&sql, &[original, new, &fork.step])
                    .await?;
            }
            let [steps, ..] = copied;
            Ok(steps)
        })
        .await
    }

    /// Runs `work` at READ COMMITTED, as the libraries do, and retries it after a conflict.
    async fn transact<T>(
        &mut self,
        work: impl AsyncFn(&Transaction<'_>, &Schema) -> Result<T>,
    ) -> Result<T> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let attempt = async {
                let builder = self.client.build_transaction();
                let builder = builder.isolation_level(IsolationLevel::ReadCommitted);
                let transaction = builder.start().await?;
                let result = work(&transaction, &self.schema).await?;
                transaction.commit().await.map_err(commit_error)?;
                Ok(result)
            };
            match attempt.await {
                Err(Error::Database(error)) if is_conflict(&error) && attempts < ATTEMPTS_MAX => {
                    tokio::time::sleep(RETRY_PAUSE * attempts).await;
                }
                result => return result,
            }
        }
    }
}

fn is_conflict(error: &tokio_postgres::Error) -> bool {
    matches!(
        error.code().map(SqlState::code),
        Some(sqlstate::SERIALIZATION_FAILURE | sqlstate::DEADLOCK_DETECTED)
    )
}

/// A COMMIT that the server did not clearly refuse may have succeeded.
fn commit_error(error: tokio_postgres::Error) -> Error {
    match error.code().map(SqlState::code) {
        None | Some(sqlstate::TRANSACTION_RESOLUTION_UNKNOWN | sqlstate::ADMIN_SHUTDOWN) => {
            Error::CommitUnknown(error)
        }
        Some(_) => Error::Database(error),
    }
}

/// Removes duplicates and the ids in `seen`, and adds the rest to `seen`.
fn unseen(mut ids: Vec<String>, seen: &mut HashSet<String>) -> Vec<String> {
    ids.retain(|id| seen.insert(id.clone()));
    ids
}

fn first_column(rows: &[Row]) -> Result<Vec<String>> {
    rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
}

/// The outcome for each of `ids`. `changed` holds the rows that the update returned.
async fn report(
    transaction: &Transaction<'_>,
    schema: &Schema,
    ids: &[String],
    changed: &[Row],
) -> Result<Vec<Outcome>> {
    let changed: HashSet<String> = first_column(changed)?.into_iter().collect();
    let sql = schema.render(include_str!("../sql/statuses.sql"));
    let mut statuses = HashMap::<String, String>::new();
    for row in transaction.query(&sql, &[&ids]).await? {
        statuses.insert(row.try_get(0)?, row.try_get(1)?);
    }
    let outcome = |id: &String| match statuses.remove(id) {
        Some(status) => Ok(Outcome {
            id: id.clone(),
            status,
            changed: changed.contains(id),
        }),
        None => Err(Error::NoSuchWorkflow(id.clone())),
    };
    ids.iter().map(outcome).collect()
}

/// Wakes the suspended workflows that wait for the result of a cancelled one.
async fn wake_waiters(
    transaction: &Transaction<'_>,
    schema: &Schema,
    cancelled: &[Row],
) -> Result<()> {
    if !schema.has("workflow_status.result_waiter_ids") {
        return Ok(());
    }
    let sql = schema.render(include_str!("../sql/wake_waiters.sql"));
    for row in cancelled {
        let id: &str = row.try_get(0)?;
        if let Some(waiters) = row.try_get::<_, Option<Vec<String>>>(1)? {
            transaction.execute(&sql, &[&id, &waiters]).await?;
        }
    }
    Ok(())
}

async fn insert_fork(transaction: &Transaction<'_>, schema: &Schema, fork: &Fork) -> Result<()> {
    let sql = schema.render(include_str!("../sql/fork/status.sql"));
    let inserted = transaction
        .execute(
            &sql,
            &[
                &fork.original_id,
                &fork.new_id,
                &fork.application_version,
                &fork.placement.queue,
                &fork.placement.partition_key,
                &fork.timeout_ms,
            ],
        )
        .await;
    match inserted {
        Ok(_) => Ok(()),
        Err(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION) => {
            Err(Error::WorkflowExists(fork.new_id.clone()))
        }
        Err(error) => Err(error.into()),
    }
}
