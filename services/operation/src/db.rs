//! Plain SQL connections: one session on the first server that responds.

use std::future::poll_fn;
use std::time::Duration;

use dbos_client::{Error, Login, ServerKind, url_encode, without_password};
use futures::future::BoxFuture;
use tokio_postgres::error::DbError;
use tokio_postgres::{AsyncMessage, Client, SimpleQueryMessage};

use crate::{Failure, Progress, Result, code_of, notify};

/// How long to wait for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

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
    let mut urls = target.urls()?;
    if let Some(database) = database {
        urls = in_database(urls, database);
    }
    log_in(&urls).await.map_err(|error| match error.sqlstate() {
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
        let separator = if url.contains('?') { '&' } else { '?' };
        *url += &format!("{separator}dbname={}", url_encode(database));
    }
    urls
}

/// Connects to the first URL that answers. A node that is paused delays this only briefly.
pub async fn connect(urls: &[String]) -> Result<Client> {
    let connected = log_in(urls).await;
    connected.map_err(|error| not_connected(urls, &error))
}

/// As [`connect`], for a caller that must tell a refused login from a node that is down.
pub fn log_in(urls: &[String]) -> BoxFuture<'_, Result<Client, Error>> {
    Box::pin(first_login(urls))
}

async fn first_login(urls: &[String]) -> Result<Client, Error> {
    let _progress = Progress::start_quietly("connecting");
    let attempts = urls.iter().map(|url| async move {
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connect_one(url)).await;
        let silent = |_| Error::environment(format!("no answer within {CONNECT_TIMEOUT:?}"));
        connected.map_err(silent)?
    });
    let attempts: Vec<_> = attempts.collect();
    dbos_client::first_login(attempts).await
}

pub fn not_connected(urls: &[String], error: &Error) -> Failure {
    // The paths of the certificates would bury the cause.
    let shorten = |url: &String| {
        let url = without_password(url);
        url.split("?ssl").next().unwrap_or_default().to_owned()
    };
    let urls: Vec<String> = urls.iter().map(shorten).collect();
    Failure::new(format!("cannot connect to {}: {error}", urls.join(", ")))
}

async fn connect_one(url: &str) -> Result<Client, Error> {
    let (client, mut connection) = Login::parse(url)?.connect().await?;
    tokio::spawn(async move {
        while let Some(message) = poll_fn(|cx| connection.poll_message(cx)).await {
            match message {
                Ok(AsyncMessage::Notice(notice)) => notify(noticed(&notice)),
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
fn noticed(notice: &DbError) -> String {
    let mut text = format!("{}:  {}", notice.severity(), notice.message());
    for (name, more) in [("DETAIL", notice.detail()), ("HINT", notice.hint())] {
        if let Some(more) = more {
            text += &format!("\n{name}:  {more}");
        }
    }
    text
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
