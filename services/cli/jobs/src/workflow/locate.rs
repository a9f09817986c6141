//! Finds the database and the schema that hold an application's workflows.

use cli_console::query;
use dbos_cluster::Target;
use dbos_operation::{Failure, Result, db};
use dbos_worker::workflow::{connection, failure};
use tokio_postgres::Client;
use workflows::{Caller, Workflows};

use super::args::WorkflowArgs;

const DATABASES: &str =
    "SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1";

/// A schema with workflow tables.
struct Location {
    database: String,
    schema: String,
}

/// Opens the only location that fits the arguments. A database that the user has named, with
/// `--database` or in `--target`, is never replaced by another.
pub async fn open(args: &WorkflowArgs) -> Result<Workflows> {
    let url = args.target.url.as_deref();
    let target = Target {
        name: args.target.name.clone(),
        url: url.map(|url| workflows::without_failover(url).to_owned()),
    };
    let client = connect(&target, args.database.as_deref()).await?;
    let current = current_database(&client).await?;
    let is_named = args.database.is_some() || url.is_some();
    let mut found = match is_named {
        true => in_database(&client, &current).await?,
        false => everywhere(&client, &target).await?,
    };
    found.retain(|location| args.schema.as_ref().is_none_or(|s| *s == location.schema));
    let location = match found.as_slice() {
        [location] => location,
        [] => {
            // The search only improves the hint, and may lack the right to connect.
            let others = everywhere(&client, &target).await.unwrap_or_default();
            let database = is_named.then_some(current.as_str());
            return Err(not_found(database, args.schema.as_deref(), &others));
        }
        several => {
            let failure = Failure::usage("workflows are stored in more than one place");
            return Err(failure.hint(format!("choose one with {}", flags(several))));
        }
    };
    let client = match location.database == current {
        true => client,
        false => connect(&target, Some(&location.database)).await?,
    };
    let names = (location.database.as_str(), location.schema.as_str());
    let client = connection(client, &target, names, Caller::Person).await?;
    let opened = Workflows::open(client, &location.schema).await;
    opened.map_err(failure)
}

/// Fails for a name that is only an alias of the database `dbos`, such as `postgres`.
async fn connect(target: &Target, database: Option<&str>) -> Result<Client> {
    let client = db::connect_to_database(target, database).await?;
    match database {
        Some(name) if current_database(&client).await? != name => {
            Err(Failure::not_found(format!("there is no database {name}")))
        }
        _ => Ok(client),
    }
}

async fn current_database(client: &Client) -> Result<String> {
    let row = client.query_one("SELECT current_database()::text", &[]);
    Ok(row.await?.try_get(0)?)
}

async fn in_database(client: &Client, database: &str) -> Result<Vec<Location>> {
    let schemas = workflows::schemas(client).await.map_err(failure)?;
    let location = |schema| Location {
        database: database.to_owned(),
        schema,
    };
    Ok(schemas.into_iter().map(location).collect())
}

async fn everywhere(client: &Client, target: &Target) -> Result<Vec<Location>> {
    let mut found = Vec::new();
    for row in query::rows(client, DATABASES).await?.rows {
        for database in row.iter().flatten() {
            let client = connect(target, Some(database)).await?;
            found.extend(in_database(&client, database).await?);
        }
    }
    Ok(found)
}

fn not_found(database: Option<&str>, schema: Option<&str>, others: &[Location]) -> Failure {
    let schema = schema.map_or(String::new(), |name| format!("schema {name} of "));
    let database = database.map_or("any database".into(), |name| format!("database {name}"));
    let failure = Failure::not_found(format!(
        "there are no workflow tables in {schema}{database}"
    ));
    match others {
        [] => failure.hint(
            "a DBOS Transact application creates them at its first launch: see docs/guides/workflows.md",
        ),
        _ => failure.hint(format!("try {}", flags(others))),
    }
}

/// The options that select each location, ready to paste.
fn flags(locations: &[Location]) -> String {
    let quote = |name: &str| shlex::try_quote(name).map_or_else(|_| name.to_owned(), Into::into);
    let flags = |location: &Location| {
        let (database, schema) = (quote(&location.database), quote(&location.schema));
        let neighbours = locations.iter().filter(|l| l.database == location.database);
        match schema == "dbos" && neighbours.count() == 1 {
            true => format!("`--database {database}`"),
            false => format!("`--database {database} --schema {schema}`"),
        }
    };
    locations.iter().map(flags).collect::<Vec<_>>().join(" or ")
}
