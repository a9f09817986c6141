//! Has the history service erase the subjects from its Parquet files.

use std::process::Stdio;

use dbos_operation::{Failure, Result};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Child;

use super::Copies;
use super::events::Journals;
use super::report::Report;
use super::trail::Trail;
use crate::governance as sql;
use crate::governance::Session;

#[derive(Deserialize)]
struct Erased {
    files_rewritten: u64,
    events_erased: u64,
}

/// A rollback may have removed the table that names an archive.
pub async fn may_exist(session: &mut Session<'_>, copies: &dyn Copies) -> Result<bool> {
    Ok(copies.has_local_archive()? || session.value(sql::HAS_ARCHIVE, &[]).await?)
}

pub async fn erase(
    all: &[Journals],
    session: &mut Session<'_>,
    copies: &dyn Copies,
    report: &mut Report,
) -> Result<()> {
    for Journals {
        subject, linked, ..
    } in all
    {
        let request: String = session
            .value(sql::ARCHIVE_REQUEST, &[subject, linked])
            .await?;
        let output = finish(start(copies, "erase", &request).await?).await?;
        let erased: Erased = serde_json::from_slice(&output).map_err(not_erased)?;
        report.parquet_files += erased.files_rewritten;
        report.archived_events += erased.events_erased;
    }
    Ok(())
}

/// Passes the archived events that the trail wants to it. `request` is that of its erasure.
pub async fn search(trail: &mut Trail, request: &str, copies: &dyn Copies) -> Result<()> {
    let mut request: serde_json::Value = serde_json::from_str(request).map_err(not_erased)?;
    request["rows"] = serde_json::json!(trail.wanted.rows);
    request["transactions"] = serde_json::json!(trail.wanted.transactions);
    let mut child = start(copies, "search", &request.to_string()).await?;
    if let Some(output) = child.stdout.take() {
        let mut lines = BufReader::new(output).lines();
        while let Some(line) = lines.next_line().await? {
            trail.observe(&serde_json::from_str(&line).map_err(not_erased)?);
        }
    }
    finish(child).await.map(drop)
}

async fn start(copies: &dyn Copies, verb: &str, request: &str) -> Result<Child> {
    let mut command = tokio::process::Command::from(copies.history()?);
    command.args([verb, "--json"]).stdin(Stdio::piped());
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    if let Some(mut input) = child.stdin.take() {
        // If the program has ended early, its own message says why.
        let _ = input.write_all(request.as_bytes()).await;
    }
    Ok(child)
}

/// Returns the rest of the program's output.
async fn finish(child: Child) -> Result<Vec<u8>> {
    let output = child.wait_with_output().await?;
    if !output.status.success() {
        return Err(not_erased(String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(output.stdout)
}

fn not_erased(cause: impl std::fmt::Display) -> Failure {
    Failure::new(format!("the Parquet files are not erased: {cause}"))
}
