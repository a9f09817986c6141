//! One connection to a database that is measured: a cluster, PostgreSQL or DuckDB.

use std::path::Path;
use std::pin::pin;
use std::time::Instant;

use anyhow::bail;
use bytes::{Bytes, BytesMut};
use futures::SinkExt;
use tokio::io::AsyncReadExt;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::Target;
use crate::peers::duckdb::{self, Answer, Cell};
use crate::target::Peer;

const POSTGRES_SETTINGS: &str = include_str!("../../sql/analytics/postgres.sql");
/// Bytes of one message of `COPY`.
const CHUNK_BYTES: usize = 256 << 10;

pub(super) enum Session {
    Server { client: Client, version: String },
    Duckdb(Box<duckdb::Connection>),
}

impl Session {
    pub async fn open(target: &Target) -> anyhow::Result<Self> {
        let mut session = match &target.peer {
            Some(Peer::Duckdb(database)) => Self::Duckdb(Box::new(database.connect().await?)),
            Some(_) => bail!("analytics needs a database"),
            None => {
                let (client, version) = (target.connect().await?.client, target.version().await?);
                if !version.contains("DBOS") {
                    client.batch_execute(POSTGRES_SETTINGS).await?;
                }
                Self::Server { client, version }
            }
        };
        session.run("SET TimeZone = 'UTC'").await?;
        Ok(session)
    }

    pub fn is_duckdb(&self) -> bool {
        matches!(self, Self::Duckdb(_))
    }

    pub fn version(&self) -> &str {
        match self {
            Self::Server { version, .. } => version,
            Self::Duckdb(connection) => &connection.version,
        }
    }

    pub async fn run(&mut self, sql: &str) -> anyhow::Result<Answer> {
        let client = match self {
            Self::Server { client, .. } => client,
            Self::Duckdb(connection) => return connection.run(sql).await,
        };
        let start = Instant::now();
        let messages = client.simple_query(sql).await?;
        let ms = start.elapsed().as_secs_f64() * 1000.0;
        let cell = |text: Option<&str>| text.map_or(Cell::Null, |text| Cell::Text(text.into()));
        let rows = messages.iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|at| cell(row.get(at))).collect())
            }
            _ => None,
        });
        Ok(Answer {
            ms,
            rows: rows.collect(),
        })
    }

    /// Loads a CSV file with one `COPY`. `sent` is called with the bytes sent so far.
    pub async fn copy(
        &mut self,
        table: &str,
        path: &Path,
        sent: impl Fn(usize),
    ) -> anyhow::Result<()> {
        let Self::Server { client, .. } = self else {
            let path = literal(path);
            let copy = format!("COPY {table} FROM {path} (FORMAT csv, HEADER false)");
            return self.run(&copy).await.map(drop);
        };
        let copy = format!("COPY {table} FROM STDIN (FORMAT csv)");
        let mut sink = pin!(client.copy_in::<_, Bytes>(&copy).await?);
        let (mut file, mut total) = (tokio::fs::File::open(path).await?, 0);
        loop {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            if file.read_buf(&mut chunk).await? == 0 {
                break;
            }
            total += chunk.len();
            sink.send(chunk.freeze()).await?;
            sent(total);
        }
        sink.finish().await?;
        Ok(())
    }

    pub async fn close(self) -> anyhow::Result<()> {
        match self {
            Self::Server { .. } => Ok(()),
            Self::Duckdb(connection) => connection.close().await,
        }
    }
}

/// A path as a string of SQL.
pub(super) fn literal(path: &Path) -> String {
    format!("'{}'", path.to_string_lossy().replace('\'', "''"))
}
