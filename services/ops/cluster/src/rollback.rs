//! Returns the tables of a whole cluster to an earlier moment.
//!
//! A node does the work, as one transaction. This module asks it to begin, and follows its
//! progress.

use std::time::Duration;

use dbos_operation::{Failure, Progress, Result, UNKNOWN, code_of};
use kernel_api::admin::{Administration, RollBack, RollbackProgress, RollbackStage};

use crate::home::ClusterSpec;
use crate::members::{any_running, with};
use crate::process;

const LOOK: Duration = Duration::from_millis(100);

/// Rolls back `tables`, or all if there are none. `to` is a result of `dbos_text::times::past_utc`.
/// Returns the final state, with the tables and objects that have changed.
pub async fn roll_back(
    spec: &ClusterSpec,
    to: &str,
    tables: &[String],
    restores_access: bool,
) -> Result<RollbackProgress> {
    let node = any_running(spec)?;
    let mut tables = with_block_claims(spec, to, tables).await?;
    if !restores_access && needs_made_private(spec, to, &tables).await? {
        tables.push("fs.made_private".to_owned());
    }
    let request = &RollBack {
        time: to.to_owned(),
        tables,
        restores_access,
    };
    // Another one by then, if that one has died.
    let node = with(spec, node, async |a| {
        let begun = a.roll_back(request.clone()).await.map(|()| a.node as u16);
        begun.map_err(|error| match error.sqlstate() {
            sqlstate::INVALID_DATETIME_FORMAT => error
                .hint("--to is a time, an interval back from now such as -90s, a commit stamp, or a snapshot"),
            _ => error,
        })
    })
    .await?;
    let progress = watch(spec, node).await?;
    if let Some(failure) = progress.failure {
        let code = match failure.unknown {
            true => UNKNOWN,
            false => code_of(&failure.sqlstate),
        };
        return Err(Failure {
            hint: failure.hint,
            ..Failure::with_code(code, format!("{} ({})", failure.message, failure.sqlstate))
        });
    }
    Ok(progress)
}

fn has_public_table(tables: &[String], wanted: &str) -> bool {
    tables.iter().any(|table| {
        let name = table.to_lowercase().replace('"', "");
        ["", "public.", "dbos.public."].contains(&name.strip_suffix(wanted).unwrap_or("?"))
    })
}

/// True if the entries of files return, and some were made private. The rule of `fs.made_private`
/// keeps those private, and runs only if that table returns too.
async fn needs_made_private(spec: &ClusterSpec, to: &str, tables: &[String]) -> Result<bool> {
    if !has_public_table(tables, "directory") {
        return Ok(false);
    }
    let client = dbos_operation::db::connect(&spec.urls()).await?;
    let now = "SELECT 1 FROM fs.made_private LIMIT 1";
    if !matches!(client.query_opt(now, &[]).await, Ok(Some(_))) {
        return Ok(false);
    }
    // The rollback would drop a table that is younger than the moment.
    let moment = to.replace('\'', "''");
    let then = format!("SELECT 1 FROM fs.made_private AS OF SYSTEM TIME '{moment}' LIMIT 1");
    let error = client.query_opt(&then, &[]).await.err();
    let code = error.as_ref().and_then(|error| error.code());
    if code.is_some_and(|code| code.code() == sqlstate::FEATURE_NOT_SUPPORTED) {
        let message = "cannot keep private files private: fs.made_private was created or rolled back after that time";
        return Err(Failure::new(message)
            .hint("use `dbos fs restore`, roll back all tables, or pass --restore-access"));
    }
    Ok(true)
}

/// Adds the claims of direct writes, if the blocks of parallel files return to a moment that had one.
/// Without its claim, nothing would delete an unrecorded block, and a later hole would show it.
async fn with_block_claims(spec: &ClusterSpec, to: &str, tables: &[String]) -> Result<Vec<String>> {
    let mut tables = tables.to_vec();
    if has_public_table(&tables, "parallel_file") {
        let client = dbos_operation::db::connect(&spec.urls()).await?;
        let moment = to.replace('\'', "''");
        let sql = format!("SELECT 1 FROM fs.block_claim AS OF SYSTEM TIME '{moment}' LIMIT 1");
        // The table may be younger than the moment. The rollback itself reports a wrong moment.
        if client
            .query_opt(&sql, &[])
            .await
            .is_ok_and(|row| row.is_some())
        {
            tables.extend(["fs.block_claim", "fs.block_permit"].map(String::from));
        }
    }
    Ok(tables)
}

/// Until it has ended, in whichever way.
async fn watch(spec: &ClusterSpec, node: u16) -> Result<RollbackProgress> {
    let bar = Progress::start("rollback");
    loop {
        let progress = ask(spec, node).await?;
        bar.update(match progress.stage {
            RollbackStage::Waiting => "waiting for running transactions".to_owned(),
            RollbackStage::Staging => format!("{} rows and index entries staged", progress.staged),
            RollbackStage::Deciding => "committing".to_owned(),
            _ => format!("writing {} rows and index entries", progress.staged),
        });
        if matches!(progress.stage, RollbackStage::Done | RollbackStage::Failed) {
            return Ok(progress);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Only this node knows.
async fn ask(spec: &ClusterSpec, node: u16) -> Result<RollbackProgress> {
    let config = spec.node_config(node);
    let administration = Administration {
        config: &config,
        node: node.into(),
        address: spec.node_address(node).peer,
    };
    administration.rollback_progress().await.map_err(|error| {
        let lost = match process::running(spec, node) {
            Some(_) => format!("node {node} did not report the result of the rollback: {error}"),
            None => format!("node {node}, which ran the rollback, has stopped"),
        };
        Failure::with_code(UNKNOWN, lost).hint(
            "the rollback is atomic, and the other nodes commit or abort it: query the tables to see which",
        )
    })
}
