//! What the services' commands share: a client for the target, and errors as exit codes.

use dbos_client::{Class, Client, Error, Options};

use crate::args::TargetArgs;
use crate::db;
use crate::exit::{Failure, Result};

/// For a service whose tables or procedures are missing, perhaps only those that are new.
pub const NOT_INSTALLED: &str = "the service is not installed: run `dbos up` to install all services on a local cluster, or run `dbos install`, `dbos task install`, `dbos msg install` or `dbos fs install`. Use the same --name or --target as in this command";

/// For a command that shares something in a database without the services' access rules.
pub const NO_ACCESS_CONTROL: &str = "nothing can be shared, because this database has no access control for the service; `dbos up --secure` and `dbos install --access-rules` install it";

/// A client of the command's target.
pub async fn client(target: &TargetArgs) -> Result<Client> {
    client_at(&db::urls(target)?, target).await
}

/// As [`client`], with `urls` in place of the target's own.
pub async fn client_at(urls: &[String], target: &TargetArgs) -> Result<Client> {
    let options = Options {
        application_name: "dbos".into(),
        ..Options::default()
    };
    connect(urls, target, options).await
}

pub async fn client_with(target: &TargetArgs, options: Options) -> Result<Client> {
    connect(&db::urls(target)?, target, options).await
}

/// A client whose provenance events name the mount `id`.
pub async fn mount_client(target: &TargetArgs, id: i64) -> Result<Client> {
    let servers = servers(&db::urls(target)?)?.for_mount(id);
    connect_to(&servers, target, dbfs_mount::client_options()).await
}

fn servers(urls: &[String]) -> Result<dbos_client::Target> {
    urls.join(",").parse().map_err(failure)
}

async fn connect(urls: &[String], target: &TargetArgs, options: Options) -> Result<Client> {
    connect_to(&servers(urls)?, target, options).await
}

async fn connect_to(
    servers: &dbos_client::Target,
    target: &TargetArgs,
    options: Options,
) -> Result<Client> {
    let connected = Client::connect_with(servers, options).await;
    connected.map_err(|error| match error.class() {
        Class::Environment => db::unanswered(failure(error), target),
        _ => failure(error),
    })
}

/// Class, SQLSTATE and hint of a client error, as an exit code and a message.
pub fn failure(error: Error) -> Failure {
    let code = match (error.class(), error.sqlstate()) {
        (Class::Unknown, _) => 5,
        (Class::Retry, _) => 6,
        (_, Some("58P01" | "P0002")) => 4,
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
    let failure = Failure::with_code(code, text);
    match (error.sqlstate(), error.get_hint()) {
        // Undefined table, undefined function: the server's own hint is about SQL that the user did not write.
        (Some("42P01" | "42883" | "3F000"), _) => failure.hint(NOT_INSTALLED),
        (_, Some(hint)) => failure.hint(hint),
        _ => failure,
    }
}
