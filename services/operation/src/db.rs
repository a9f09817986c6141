//! Plain SQL connections: one session on the first server that responds.
//!
//! A connection has the user's settings as [`Login::for_command`] leaves them, unless its function
//! says otherwise.

use std::future::poll_fn;

use dbos_client::{Error, Login, Parameters, ServerKind, with_parameters, without_password};
use futures::future::BoxFuture;
use tokio_postgres::error::DbError;
use tokio_postgres::{AsyncMessage, Client, SimpleQueryMessage};

use crate::{Failure, Progress, Result, code_of, notify};

/// Chooses a connection's settings for a URL.
type Parse = fn(&str) -> Result<Login, Error>;

/// The database of an operation.
pub trait Servers: Sync {
    /// The URLs of its servers. An operation calls this again whenever it reconnects.
    fn urls(&self) -> Result<Vec<String>>;

    /// Adds a hint to the failure that no server responds.
    fn unanswered(&self, failure: Failure) -> Failure {
        failure
    }
}

impl Servers for Vec<String> {
    fn urls(&self) -> Result<Vec<String>> {
        Ok(self.clone())
    }
}

/// Connects to the first of the target's servers that responds.
pub async fn connect_to(target: &dyn Servers) -> Result<Client> {
    connect_to_database(target, None).await
}

/// As [`connect_to`], with `database` in place of the one in the URLs.
pub async fn connect_to_database(target: &dyn Servers, database: Option<&str>) -> Result<Client> {
    connect_with(target, database, for_command).await
}

/// As [`connect_to`], for statements that name a service's tables without their schema.
pub async fn connect_to_service(target: &dyn Servers) -> Result<Client> {
    connect_with(target, None, |url| Ok(Login::parse(url)?.for_service())).await
}

/// As [`connect_to_database`], for the user's own statements. They get every setting.
pub async fn connect_for_user(target: &dyn Servers, database: Option<&str>) -> Result<Client> {
    connect_with(target, database, Login::parse).await
}

fn for_command(url: &str) -> Result<Login, Error> {
    Ok(Login::parse(url)?.for_command())
}

async fn connect_with(
    target: &dyn Servers,
    database: Option<&str>,
    parse: Parse,
) -> Result<Client> {
    let mut urls = target.urls()?;
    if let Some(database) = database {
        urls = in_database(urls, database);
    }
    let connected = first_login(&urls, parse).await;
    connected.map_err(|error| match error.sqlstate() {
        Some(_) => not_connected(&urls, &error),
        None => target.unanswered(not_connected(&urls, &error)),
    })
}

/// Tells a node from PostgreSQL.
pub async fn server_kind(client: &Client) -> Result<ServerKind> {
    let row = client.query_typed_one("SELECT version()", &[]).await?;
    Ok(ServerKind::of(row.try_get(0)?)?)
}

/// The same URLs with another database.
pub fn in_database(mut urls: Vec<String>, database: &str) -> Vec<String> {
    for url in &mut urls {
        *url = with_parameters(url, &[("dbname", database)]);
    }
    urls
}

/// Connects to the first URL that answers. A node that is paused delays this only briefly.
pub async fn connect(urls: &[String]) -> Result<Client> {
    let connected = first_login(urls, for_command).await;
    connected.map_err(|error| not_connected(urls, &error))
}

/// As [`connect`], for a caller that must tell a refused login from a node that is down. It reads
/// no variable, so that a wrong one cannot make a healthy node look down.
pub fn log_in(urls: &[String]) -> BoxFuture<'_, Result<Client, Error>> {
    first_login(urls, |url| Login::parse_with(url, |_| None))
}

fn first_login(urls: &[String], parse: Parse) -> BoxFuture<'_, Result<Client, Error>> {
    let attempt = move |url: &String| {
        let login = parse(url);
        async move {
            let login = login?;
            let limit = login.time_limit();
            let connected = tokio::time::timeout(limit, connect_one(&login)).await;
            connected.map_err(|_| Error::environment(format!("no answer within {limit:?}")))?
        }
    };
    let attempts: Vec<_> = urls.iter().map(attempt).collect();
    Box::pin(async {
        let _progress = Progress::start_quietly("connecting");
        dbos_client::first_login(attempts).await
    })
}

pub fn not_connected(urls: &[String], error: &Error) -> Failure {
    // The paths of the certificates would bury the cause.
    let shorten = |url: &String| {
        let Ok(mut parameters) = Parameters::parse(url) else {
            return without_password(url);
        };
        parameters.retain(|key, _| ["user", "host", "port", "dbname"].contains(&key));
        parameters.to_string()
    };
    let urls: Vec<String> = urls.iter().map(shorten).collect();
    let message = format!("cannot connect to {}: {error}", urls.join(", "));
    if error.sqlstate() == Some(sqlstate::INVALID_CATALOG_NAME) {
        return Failure::not_found(message);
    }
    Failure::new(message)
}

async fn connect_one(login: &Login) -> Result<Client, Error> {
    let (client, mut connection) = login.connect().await?;
    tokio::spawn(async move {
        while let Some(message) = poll_fn(|cx| connection.poll_message(cx)).await {
            match message {
                Ok(AsyncMessage::Notice(notice)) => report_notice(&notice),
                Ok(_) => {}
                Err(error) => {
                    tracing::debug!("connection ended: {error}");
                    return;
                }
            }
        }
    });
    Ok(client)
}

/// As psql has it.
fn report_notice(notice: &DbError) {
    notify(format!("{}:  {}", notice.severity(), notice.message()));
    for (name, more) in [("DETAIL", notice.detail()), ("HINT", notice.hint())] {
        if let Some(more) = more {
            notify(format!("{name}:  {more}"));
        }
    }
}

/// Message, SQLSTATE and hint of an error.
pub fn describe(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(db) => {
            let hint = db
                .hint()
                .map(|hint| format!("; hint: {hint}"))
                .unwrap_or_default();
            let detail = db
                .detail()
                .map(|detail| format!("; {detail}"))
                .unwrap_or_default();
            format!("{} ({}){detail}{hint}", db.message(), db.code().code())
        }
        None => match std::error::Error::source(error) {
            Some(source) => format!("{error}: {source}"),
            None => error.to_string(),
        },
    }
}

/// An error as an exit code and a message.
pub fn failure(error: &tokio_postgres::Error) -> Failure {
    let code = error.code().map_or(1, |code| code_of(code.code()));
    Failure::with_code(code, describe(error))
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        failure(&error)
    }
}

/// The rows of a query as text. `None` is NULL.
pub async fn text_rows(client: &Client, sql: &str) -> Result<Vec<Vec<Option<String>>>> {
    let messages = client.simple_query(sql).await?;
    let cells = |message: &SimpleQueryMessage| {
        let SimpleQueryMessage::Row(row) = message else {
            return None;
        };
        Some((0..row.len()).map(|i| row.get(i).map(Into::into)).collect())
    };
    Ok(messages.iter().filter_map(cells).collect())
}
