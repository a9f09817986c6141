//! Opens an application's workflows with no more rights than their owner has.

use tokio_postgres::Client;
use workflows::{Caller, other_owner};

use super::failure;
use crate::args::TargetArgs;
use crate::cluster::ClusterSpec;
use crate::db;
use crate::exit::{Failure, Result};

/// `client` if it may use `schema`, or else a connection to `database` as the schema's owner.
pub async fn connection(
    client: Client,
    target: &TargetArgs,
    (database, schema): (&str, &str),
    caller: Caller,
) -> Result<Client> {
    let owner = other_owner(&client, schema, caller).await;
    let Some(owner) = owner.map_err(failure)? else {
        return Ok(client);
    };
    if target.target.is_some() {
        return Err(Failure::new(format!(
            "the workflows in schema {schema} belong to the role {owner}, whose triggers would \
             run with your rights"
        ))
        .hint(format!("log in as {owner}")));
    }
    let spec = ClusterSpec::existing(target.name.as_deref().unwrap_or("default"))?;
    db::connect(&db::in_database(spec.urls_as(&owner)?, database)).await
}
