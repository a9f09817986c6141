//! Downloads of a file and of a job's output. Each is one statement, so it shows one moment.

use futures::{FutureExt, TryStreamExt};
use serde::Deserialize;
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

use crate::database::{Database, Purpose, Scope};
use crate::error::{Error, Result};

/// The server and the browser both hold a download in memory.
const BYTES_MAX: usize = 64 << 20;

#[derive(Deserialize)]
pub struct Request {
    #[serde(flatten)]
    source: Source,
    at: Option<String>,
}

#[derive(Clone, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Source {
    File {
        user: String,
        path: String,
    },
    Output {
        pool: i32,
        job: i64,
        task: Option<i64>,
    },
}

pub async fn run(database: &Database, Request { source, at }: Request) -> Result<Vec<u8>> {
    let scope = Scope {
        at,
        ..Scope::default()
    };
    let content = database.read(&scope, Purpose::Read, |client| match source.clone() {
        Source::File { user, path } => file(client, user, path).boxed(),
        Source::Output { pool, job, task } => output(client, pool, job, task).boxed(),
    });
    content.await
}

async fn file(client: &Client, user: String, path: String) -> Result<Vec<u8>> {
    let missing = || Error::refused(format!("there is no file {path}"));
    let (parent, name) = path.rsplit_once('/').ok_or_else(missing)?;
    let parent = if parent.is_empty() { "/" } else { parent };
    let params: [&(dyn ToSql + Sync); 4] = [&user, &parent, &name, &(BYTES_MAX as i64)];
    let mut blocks = std::pin::pin!(
        client
            .query_raw(include_str!("sql/file.sql"), params)
            .await?
    );
    let mut content = None;
    while let Some(block) = blocks.try_next().await? {
        let size = block.try_get::<_, i64>(0)? as usize;
        if size > BYTES_MAX {
            return Err(too_large().hint("use `dbos fs get`"));
        }
        let offset = size.min(block.try_get::<_, i64>(1)? as usize);
        let data = block.try_get::<_, Option<&[u8]>>(2)?.unwrap_or_default();
        let length = data.len().min(size - offset);
        let bytes = content.get_or_insert_with(|| vec![0; size]);
        bytes[offset..offset + length].copy_from_slice(&data[..length]);
    }
    content.ok_or_else(missing)
}

async fn output(client: &Client, pool: i32, job: i64, task: Option<i64>) -> Result<Vec<u8>> {
    let params: [&(dyn ToSql + Sync); 3] = [&pool, &job, &task];
    let mut chunks = std::pin::pin!(
        client
            .query_raw(include_str!("sql/output.sql"), params)
            .await?
    );
    let mut content = Vec::new();
    let mut labelled = None;
    while let Some(chunk) = chunks.try_next().await? {
        if let Some(task) = chunk.try_get::<_, Option<i64>>(1)?
            && labelled.replace(task) != Some(task)
        {
            content.extend(
                content
                    .last()
                    .is_some_and(|last| *last != b'\n')
                    .then_some(b'\n'),
            );
            content.extend(format!("==> task {task} <==\n").bytes());
        }
        content.extend_from_slice(chunk.try_get::<_, &[u8]>(0)?);
        if content.len() > BYTES_MAX {
            return Err(too_large().hint("use `dbos job logs`"));
        }
    }
    if content.is_empty() {
        return Err(Error::refused(format!(
            "job {job} has no output that you may read"
        )));
    }
    Ok(content)
}

fn too_large() -> Error {
    Error::refused(format!("a download has at most {} MiB", BYTES_MAX >> 20))
}
