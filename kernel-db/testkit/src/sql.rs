//! Plain connections and one-value queries, for a node or for PostgreSQL.

use std::time::Instant;

use tokio_postgres::{Client, Error, NoTls, SimpleQueryMessage};

use crate::PATIENCE;
use crate::wait::POLL;

/// Makes one attempt to connect.
pub async fn try_connect(url: &str) -> Result<Client, Error> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// Connects as soon as the server accepts clients.
pub async fn connect(url: &str) -> Client {
    let connected = connect_when_up(url).await;
    connected.unwrap_or_else(|error| panic!("{url}: {error:?}"))
}

/// The error is that of the last attempt within [`PATIENCE`].
pub(crate) async fn connect_when_up(url: &str) -> Result<Client, Error> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match try_connect(url).await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(POLL).await,
            result => return result,
        }
    }
}

/// The first value that is not NULL in the first column. Empty if there is none.
pub fn first(messages: &[SimpleQueryMessage]) -> String {
    let value = messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0),
        _ => None,
    });
    value.unwrap_or_default().to_owned()
}

/// The [`first`] value of a statement that must succeed.
pub async fn query(client: &Client, sql: &str) -> String {
    match client.simple_query(sql).await {
        Ok(messages) => first(&messages),
        Err(error) => panic!("{sql}: {error:?}"),
    }
}

/// The SQLSTATE of a statement that must fail.
pub async fn state(client: &Client, sql: &str) -> String {
    match client.simple_query(sql).await {
        Ok(_) => panic!("{sql} succeeded"),
        Err(error) => match error.code() {
            Some(code) => code.code().to_owned(),
            None => format!("{error:?}"),
        },
    }
}

/// Repeats a query, also after errors, until its [`first`] value is `wanted`. Returns that value.
/// System tables need this: they omit a node that responds late.
pub async fn eventually(client: &Client, sql: &str, wanted: impl Fn(&str) -> bool) -> String {
    let value = poll(client, sql, wanted).await;
    value.unwrap_or_else(|last| panic!("{last}"))
}

/// Waits until every partition has a leader. If all nodes were started, it also waits until they
/// use the newest protocol version, as `dbos up` does. The caller must say so, because the cluster
/// cannot tell a slow start from an absence. The error describes the last response.
pub(crate) async fn leaders_elected(client: &Client, all_started: bool) -> Result<(), String> {
    let leaderless = "SELECT count(*) FROM dbos.partitions WHERE leader IS NULL";
    poll(client, leaderless, |count| count == "0").await?;
    if all_started {
        let behind = "SELECT min(active) < min(newest) FROM dbos.versions";
        poll(client, behind, |is_behind| is_behind == "f").await?;
    }
    Ok(())
}

async fn poll(client: &Client, sql: &str, wanted: impl Fn(&str) -> bool) -> Result<String, String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let response = client.simple_query(sql).await;
        match response.map(|messages| first(&messages)) {
            Ok(value) if wanted(&value) => return Ok(value),
            last if Instant::now() > deadline => return Err(format!("{sql}: {last:?}")),
            _ => tokio::time::sleep(POLL).await,
        }
    }
}
