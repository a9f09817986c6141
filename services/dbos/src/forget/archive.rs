//! Has the history service erase the subjects from its Parquet files.

use std::process::Stdio;

use provenance::governance as sql;
use serde::Deserialize;
use tokio::io::AsyncWriteExt;

use super::events::Journals;
use super::report::Report;
use crate::cluster::ClusterSpec;
use crate::exit::{Failure, Result};
use crate::governance::Session;
use crate::history;

#[derive(Deserialize)]
struct Erased {
    files_rewritten: u64,
    events_erased: u64,
}

/// A rollback may have removed the table that names an archive.
async fn may_exist(session: &mut Session<'_>) -> Result<bool> {
    let mut is_local = false;
    if session.target.target.is_none() {
        let spec = ClusterSpec::existing(session.target.name.as_deref().unwrap_or("default"))?;
        is_local = !spec.archives()?.is_empty();
    }
    Ok(is_local || session.value(sql::HAS_ARCHIVE, &[]).await?)
}

pub async fn erase(all: &[Journals], session: &mut Session<'_>, report: &mut Report) -> Result<()> {
    if !may_exist(session).await? {
        return Ok(());
    }
    for Journals {
        subject, linked, ..
    } in all
    {
        let request: String = session
            .value(sql::ARCHIVE_REQUEST, &[subject, linked])
            .await?;
        let erased = run(history::command(session.target)?, &request).await?;
        report.parquet_files += erased.files_rewritten;
        report.archived_events += erased.events_erased;
    }
    Ok(())
}

async fn run(command: std::process::Command, request: &str) -> Result<Erased> {
    let mut command = tokio::process::Command::from(command);
    command.args(["erase", "--json"]).stdin(Stdio::piped());
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    if let Some(mut input) = child.stdin.take() {
        // If the program has ended early, its own message says why.
        let _ = input.write_all(request.as_bytes()).await;
    }
    let output = child.wait_with_output().await?;
    let erased = serde_json::from_slice(&output.stdout).ok();
    erased.filter(|_| output.status.success()).ok_or_else(|| {
        let cause = String::from_utf8_lossy(&output.stderr);
        Failure::new(format!(
            "the Parquet files are not erased: {}",
            cause.trim()
        ))
    })
}
