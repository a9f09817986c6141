//! Opens an application's workflows with no more rights than their owner has.

use dbos_cluster::Target;
use dbos_operation::{Failure, Result, UNKNOWN, db};
use tokio_postgres::Client;
use workflows::{Caller, Error, other_owner};

/// `client` if it may use `schema`, or else a connection to `database` as the schema's owner.
pub async fn connection(
    client: Client,
    target: &Target,
    (database, schema): (&str, &str),
    caller: Caller,
) -> Result<Client> {
    let owner = other_owner(&client, schema, caller).await;
    let Some(owner) = owner.map_err(failure)? else {
        return Ok(client);
    };
    let Some(spec) = target.cluster()? else {
        return Err(Failure::new(format!(
            "the workflows in schema {schema} belong to the role {owner}, whose triggers would \
             run with your rights"
        ))
        .hint(format!("log in as {owner}")));
    };
    db::connect(&db::in_database(spec.urls_as(&owner)?, database)).await
}

/// An error of the `workflows` crate as a failure.
pub fn failure(error: Error) -> Failure {
    match &error {
        Error::Database(error) => db::failure(error),
        Error::NoSuchWorkflow(_) => Failure::not_found(error),
        Error::CommitUnknown(_) => Failure::with_code(UNKNOWN, error),
        Error::OldSchema { .. } => Failure::new(error)
            .hint("a current library migrates the tables when the application launches"),
        Error::WorkflowExists(_) | Error::Json(_) => Failure::new(error),
    }
}
