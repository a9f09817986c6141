//! Plain SQL connections for commands that only ask: status, tables, the shell.

use std::future::poll_fn;
use std::time::Duration;

use dbos_client::{Error, Login, url_encode, without_password};
use tokio_postgres::error::DbError;
use tokio_postgres::{AsyncMessage, Client};

use crate::args::TargetArgs;
use crate::cluster::ClusterSpec;
use crate::exit::{Failure, Result, code_of, tell};
use crate::output::{Rows, late_spinner};
use crate::sql::query;

/// How long to wait for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The URLs that a command's `--target` or `--name` stands for.
pub fn urls(target: &TargetArgs) -> Result<Vec<String>> {
    match (&target.target, &target.name) {
        (Some(_), Some(_)) => Err(
            Failure::usage("--name and --target cannot be used together")
                .hint("use --name for a local cluster, or --target for any other server"),
        ),
        (Some(url), None) => match Login::parse(url) {
            Ok(_) => Ok(vec![url.clone()]),
            Err(error) => Err(Failure::usage(format!(
                "--target {:?}: {error}",
                without_password(url)
            ))
            .hint("use postgres://USER@HOST:PORT/DATABASE")),
        },
        (None, name) => {
            let name = name.as_deref().unwrap_or("default");
            Ok(ClusterSpec::existing(name)?.urls())
        }
    }
}

/// Connects to what a command's `--target` or `--name` stands for.
pub async fn connect_to(target: &TargetArgs) -> Result<Client> {
    connect_to_database(target, None).await
}

/// As [`connect_to`], with `database` in place of the one in the URLs.
pub async fn connect_to_database(target: &TargetArgs, database: Option<&str>) -> Result<Client> {
    let mut urls = urls(target)?;
    if let Some(database) = database {
        urls = in_database(urls, database);
    }
    log_in(&urls).await.map_err(|error| match error.sqlstate() {
        Some(_) => not_connected(&urls, &error),
        None => unanswered(not_connected(&urls, &error), target),
    })
}

/// The same URLs with another database.
pub fn in_database(mut urls: Vec<String>, database: &str) -> Vec<String> {
    for url in &mut urls {
        let separator = if url.contains('?') { '&' } else { '?' };
        *url += &format!("{separator}dbname={}", url_encode(database));
    }
    urls
}

/// Nothing answered there: says what to do.
pub fn unanswered(failure: Failure, target: &TargetArgs) -> Failure {
    match &target.target {
        // It may be no cluster of this machine.
        Some(_) => failure,
        None => failure.hint(format!(
            "`dbos cluster status{0}` shows which nodes are running. `dbos up{0}` starts \
             everything, `dbos cluster up{0}` only the nodes",
            target.flags()
        )),
    }
}

/// Connects to the first URL that answers. A node that is paused delays this only briefly.
pub async fn connect(urls: &[String]) -> Result<Client> {
    let connected = log_in(urls).await;
    connected.map_err(|error| not_connected(urls, &error))
}

/// As [`connect`], for a caller that must tell a refused login from a node that is down.
pub async fn log_in(urls: &[String]) -> Result<Client, Error> {
    let _progress = late_spinner("connecting");
    let attempts = urls.iter().map(|url| async move {
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connect_one(url)).await;
        let silent = |_| Error::environment(format!("no answer within {CONNECT_TIMEOUT:?}"));
        connected.map_err(silent)?
    });
    dbos_client::first_login(attempts.collect()).await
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
                Ok(AsyncMessage::Notice(notice)) => tell(noticed(&notice)),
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

/// Runs one statement and returns its rows.
pub async fn rows(client: &Client, sql: &str) -> Result<Rows> {
    let mut last = Rows::default();
    query(client, sql, true, |answer| last = answer.rows)
        .await
        .map_err(|e| failure(&e))?;
    Ok(last)
}
