//! Cancels, resumes and forks a workflow, as the role that owns its tables.

use serde::Deserialize;
use tokio_postgres::Client;
use workflows::{Caller, Fork, Outcome, Placement, Workflows, other_owner};

use super::Done;
use crate::database::{Database, Scope};
use crate::error::{Error, Result};

/// The status of a workflow that an executor runs.
const RUNNING: &str = "PENDING";

#[derive(Deserialize)]
pub struct Action {
    database: String,
    schema: String,
    id: String,
    #[serde(flatten)]
    change: Change,
}

#[derive(Deserialize)]
#[serde(tag = "change", rename_all = "snake_case")]
enum Change {
    Cancel { status: String },
    Resume { status: String },
    Fork { step: u32 },
}

impl Action {
    pub async fn run(&self, database: &Database) -> Result<Done> {
        let mut scope = Scope {
            database: Some(self.database.clone()),
            ..Scope::default()
        };
        let owner = |client: Client| async move {
            Ok(other_owner(&client, &self.schema, Caller::Person).await?)
        };
        scope.role = database.write(&scope, owner).await?;
        database.write(&scope, |client| self.apply(client)).await
    }

    async fn apply(&self, client: Client) -> Result<Done> {
        if !workflows::schemas(&client).await?.contains(&self.schema) {
            return Err(Error::refused(format!(
                "the schema {} has no workflows",
                self.schema
            )));
        }
        let mut workflows = Workflows::open(client, &self.schema).await?;
        let ids = [self.id.clone()];
        let placement = Placement::default();
        match &self.change {
            Change::Cancel { status } => {
                let outcomes = workflows.cancel(&ids, false, Some(status)).await?;
                report(&outcomes, "cancelled")
            }
            Change::Resume { status } if status == RUNNING => {
                let error = Error::refused("the workflow is running, and would repeat its step");
                Err(error.hint("if its executor is gone, cancel it, and then resume it"))
            }
            Change::Resume { status } => {
                let outcomes = workflows.resume(&ids, &placement, Some(status)).await?;
                report(&outcomes, "resumed")
            }
            Change::Fork { step } => {
                let fork = Fork {
                    original_id: self.id.clone(),
                    new_id: uuid::Uuid::new_v4().to_string(),
                    step: i32::try_from(*step)
                        .map_err(|_| Error::refused("the step is too large"))?,
                    application_version: None,
                    timeout_ms: None,
                    placement,
                };
                let copied = workflows.fork(&fork).await?;
                Ok(Done {
                    message: format!("workflow forked; steps copied: {copied}"),
                    id: Some(fork.new_id),
                })
            }
        }
    }
}

fn report(outcomes: &[Outcome], verb: &str) -> Result<Done> {
    match outcomes.iter().all(|outcome| outcome.changed) {
        true => Ok(format!("workflow {verb}").into()),
        false => Err(Error::outdated("the workflow")),
    }
}
