//! Clients for the services, and their errors as failures.

use dbos_client::{Class, Client, Error, Options};

use crate::{Failure, Result, Servers};

/// For a service whose tables, columns or procedures are missing, perhaps only those that are new.
pub const NOT_INSTALLED: &str = "the service is not installed, or not migrated: finish the upgrade if one is under way, then run `dbos up` on a local cluster, or `dbos install`. Use the same --name or --target as in this command";

/// For a command that shares something in a database without the services' access rules.
pub const NO_ACCESS_CONTROL: &str = "nothing can be shared, because this database has no access control for the service; `dbos up --secure` and `dbos install --access-rules` install it";

/// The default options of a command's client.
pub fn options() -> Options {
    Options {
        application_name: "dbos".into(),
        ..Options::default()
    }
}

/// A client of the target.
pub async fn client(target: &dyn Servers) -> Result<Client> {
    client_with(target, options()).await
}

/// As [`client`], with `urls` in place of the target's own.
pub async fn client_at(urls: &[String], target: &dyn Servers) -> Result<Client> {
    connect_to(&servers(urls)?, target, options()).await
}

pub async fn client_with(target: &dyn Servers, options: Options) -> Result<Client> {
    connect_to(&servers(&target.urls()?)?, target, options).await
}

/// As [`client_with`], for statements that look up the user's tables by the user's `search_path`.
pub async fn client_for_names(target: &dyn Servers, options: Options) -> Result<Client> {
    connect_to(&parse(&target.urls()?)?.for_command(), target, options).await
}

/// The servers at `urls`, with the settings under which the services' procedures run.
pub fn servers(urls: &[String]) -> Result<dbos_client::Target> {
    Ok(parse(urls)?.for_service())
}

fn parse(urls: &[String]) -> Result<dbos_client::Target> {
    Ok(urls.join(",").parse()?)
}

/// A client of `servers`, which are those of `target`.
pub async fn connect_to(
    servers: &dbos_client::Target,
    target: &dyn Servers,
    options: Options,
) -> Result<Client> {
    let connected = Client::connect_with(servers, options).await;
    connected.map_err(|error| not_connected(error, target))
}

/// A client for a few calls. See [`Client::connect_briefly`].
pub async fn brief_client(target: &dyn Servers, options: Options) -> Result<Client> {
    let connected = Client::connect_briefly(&servers(&target.urls()?)?, options).await;
    connected.map_err(|error| not_connected(error, target))
}

fn not_connected(error: Error, target: &dyn Servers) -> Failure {
    match error.class() {
        Class::Environment => target.unanswered(error.into()),
        _ => error.into(),
    }
}

/// Class, SQLSTATE and hint of a client error, as an exit code and a message.
impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match (error.class(), error.sqlstate()) {
            (Class::Unknown, _) => 5,
            (Class::Retry, _) => 6,
            (_, Some(sqlstate::UNDEFINED_FILE | sqlstate::NO_DATA_FOUND)) => 4,
            _ => 1,
        };
        let mut text = error.message().to_owned();
        if error.is_unknown() {
            text = format!("outcome unknown: {text}");
        }
        if let Some(sqlstate) = error.sqlstate() {
            text = format!("{text} ({sqlstate})");
        }
        if let Some(detail) = error.get_detail() {
            text = format!("{text}; {detail}");
        }
        let failure = Self::with_code(code, text);
        match (error.sqlstate(), error.get_hint()) {
            // Undefined table, undefined function: the server's own hint is about SQL that the user did not write.
            (
                Some(
                    sqlstate::UNDEFINED_TABLE
                    | sqlstate::UNDEFINED_FUNCTION
                    | sqlstate::INVALID_SCHEMA_NAME,
                ),
                _,
            ) => failure.hint(NOT_INSTALLED),
            (_, Some(hint)) => failure.hint(hint),
            (Some(sqlstate::UNDEFINED_COLUMN), None) => failure.hint(NOT_INSTALLED),
            _ => failure,
        }
    }
}
