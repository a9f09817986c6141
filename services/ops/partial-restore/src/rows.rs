//! Copies what pg_dump's definitions lack: rows, the positions of sequences, and the kernel's options.

use std::pin::pin;

use bytes::Bytes;
use dbos_operation::{Progress, Result};
use futures::{SinkExt, TryStreamExt};
use indicatif::HumanBytes;

use crate::columns::Columns;
use crate::connection::Connection;

const OPTIONS: &str = include_str!("../sql/options.sql");
const PROGRESS_STEP_BYTES: u64 = 1 << 20;

/// Fills a new table, gives it its marks and its level of capture, and returns the number of rows.
pub async fn fill(
    source: &Connection,
    target: &Connection,
    table: &str,
    columns: &Columns,
) -> Result<u64> {
    let options = source.texts(OPTIONS, &[&table]).await?;
    let rows = copy(source, target, table, columns).await?;
    target.run_all(&options).await?;
    Ok(rows)
}

/// Streams the rows of a table, and returns their number.
pub async fn copy(
    source: &Connection,
    target: &Connection,
    table: &str,
    columns: &Columns,
) -> Result<u64> {
    let progress = Progress::start(format!("copying {table}"));
    // The temporary node need not record these reads.
    source
        .run(&format!("ALTER TABLE {table} RESET (dbos.provenance)"))
        .await?;
    let Some((read, write)) = columns.statements(target, table).await? else {
        let rows: i64 = source
            .value(&format!("SELECT count(*) FROM {table}"), &[])
            .await?;
        for _ in 0..rows {
            target
                .run(&format!("INSERT INTO {table} DEFAULT VALUES"))
                .await?;
        }
        return Ok(rows.unsigned_abs());
    };
    let mut output = pin!(target.client.copy_in::<_, Bytes>(&write).await?);
    let mut input = pin!(source.client.copy_out(&read).await?);
    let (mut bytes, mut shown) = (0, 0);
    while let Some(piece) = input.try_next().await? {
        bytes += piece.len() as u64;
        output.feed(piece).await?;
        if bytes >= shown + PROGRESS_STEP_BYTES {
            shown = bytes;
            progress.update(format!("copying {table}: {}", HumanBytes(bytes)));
        }
    }
    Ok(output.finish().await?)
}

/// The position of a sequence.
pub struct Position {
    value: i64,
    is_called: bool,
}

impl Position {
    pub async fn read(database: &Connection, sequence: &str) -> Result<Self> {
        let sql = format!("SELECT last_value, is_called FROM {sequence}");
        let row = database.client.query_one(&sql, &[]).await?;
        Ok(Self {
            value: row.try_get(0)?,
            is_called: row.try_get(1)?,
        })
    }

    pub async fn write(&self, database: &Connection, sequence: &str) -> Result<()> {
        let sql = "SELECT setval($1::text::regclass, $2::int8, $3::bool)";
        database
            .client
            .execute(sql, &[&sequence, &self.value, &self.is_called])
            .await?;
        Ok(())
    }

    /// As [`Position::write`], unless the sequence would then repeat a value.
    pub async fn advance(&self, database: &Connection, sequence: &str) -> Result<()> {
        let sql = "SELECT seqincrement FROM pg_sequence WHERE seqrelid = $1::text::regclass";
        let direction = i128::from(database.value::<i64>(sql, &[&sequence]).await?.signum());
        let rank = |own: &Self| (i128::from(own.value) * direction, own.is_called);
        if rank(self) > rank(&Self::read(database, sequence).await?) {
            self.write(database, sequence).await?;
        }
        Ok(())
    }
}
