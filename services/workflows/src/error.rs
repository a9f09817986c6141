//! The errors of workflow operations.

/// Nothing was changed, unless the error is [`Error::CommitUnknown`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("there is no workflow {0}")]
    NoSuchWorkflow(String),
    #[error("the workflow {0} already exists")]
    WorkflowExists(String),
    #[error("the workflow tables in schema {schema} are too old: {column} is missing")]
    OldSchema { schema: String, column: String },
    #[error("the server returned invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("outcome unknown: {0}")]
    CommitUnknown(tokio_postgres::Error),
    #[error(transparent)]
    Database(#[from] tokio_postgres::Error),
}

pub type Result<T, E = Error> = std::result::Result<T, E>;
