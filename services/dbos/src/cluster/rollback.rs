//! `cluster rollback`: the tables of a whole cluster as they were at an earlier moment.
//!
//! A node does the work, as one transaction; this command asks it to begin, and how far it is.

use std::io::IsTerminal;
use std::time::Duration;

use kernel_db::node::admin::{Administration, RollbackProgress, RollbackStage};
use serde_json::json;

use super::home::ClusterSpec;
use super::members::{any_running, with};
use super::process;
use super::restored_shares::{self, Share};
use crate::exit::{Failure, Result, UNKNOWN, code_of};
use crate::output::{ColumnType, Rows, confirmed, spinner};
use crate::times;

const LOOK: Duration = Duration::from_millis(100);

pub async fn run(
    spec: &ClusterSpec,
    to: &str,
    tables: &[String],
    yes: bool,
    json: bool,
) -> Result<()> {
    let node = any_running(spec)?;
    let to = &times::past_utc(to);
    if !yes && !wanted(spec, to, tables)? {
        println!("nothing was changed");
        return Ok(());
    }
    // Another one by then, if that one has died.
    let node = with(spec, node, async |a| {
        let begun = a.roll_back_tables(to, tables).await.map(|()| a.node as u16);
        begun.map_err(|error| match error.sqlstate() {
            "22007" => error
                .hint("--to is a time, an interval back from now such as -90s, or a commit stamp"),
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
        let failed =
            Failure::with_code(code, format!("{} ({})", failure.message, failure.sqlstate));
        return Err(match failure.hint {
            Some(hint) => failed.hint(hint),
            None => failed,
        });
    }
    let shares = restored_shares::find(spec, progress.before.unwrap_or_default()).await;
    print(spec, &progress, tables, shares.as_deref().ok(), json)?;
    restored_shares::warn(&shares);
    Ok(())
}

fn wanted(spec: &ClusterSpec, to: &str, tables: &[String]) -> Result<bool> {
    let what = described(tables);
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(format!(
            "rollback changes {what} of the cluster: pass --yes to confirm"
        )));
    }
    confirmed(&format!(
        "roll back {what} of cluster {} to {to}? All clients are blocked until it finishes.",
        spec.name
    ))
}

fn described(tables: &[String]) -> String {
    match tables {
        [] => "all tables".to_owned(),
        _ => format!("the chosen tables ({})", tables.join(", ")),
    }
}

/// The option that names `table`, as a shell reads it.
fn table_option(table: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.');
    match table.chars().all(is_plain) {
        true => format!(" --table {table}"),
        false => format!(" --table='{}'", table.replace('\'', r"'\''")),
    }
}

/// Until it has ended, in whichever way.
async fn watch(spec: &ClusterSpec, node: u16) -> Result<RollbackProgress> {
    let bar = spinner("rollback");
    loop {
        let progress = ask(spec, node).await?;
        bar.set_message(match progress.stage {
            RollbackStage::Waiting => "waiting for running transactions".to_owned(),
            RollbackStage::Staging => format!("{} rows and index entries staged", progress.staged),
            RollbackStage::Deciding => "committing".to_owned(),
            _ => format!("writing {} rows and index entries", progress.staged),
        });
        if matches!(progress.stage, RollbackStage::Done | RollbackStage::Failed) {
            bar.finish_and_clear();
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

fn print(
    spec: &ClusterSpec,
    progress: &RollbackProgress,
    chosen: &[String],
    shares: Option<&[Share]>,
    json: bool,
) -> Result<()> {
    let before = progress.before.unwrap_or_default();
    if json {
        let tables = serde_json::to_value(&progress.tables).unwrap_or_default();
        println!(
            "{}",
            json!({
                "to": progress.to,
                "before": before,
                "tables": tables,
                "objects": progress.objects,
                "restored_shares": shares,
            })
        );
        return Ok(());
    }
    let cell = |text: String| Some(text);
    let row = |t: &kernel_db::node::admin::RestoredTable| {
        vec![
            cell(t.table.clone()),
            cell(t.restored.to_string()),
            cell(t.removed.to_string()),
        ]
    };
    let columns = ["table", "restored", "removed"].map(|name| (name, ColumnType::Text));
    let rows = Rows::new(&columns, progress.tables.iter().map(row).collect());
    rows.print(false)?;
    if !progress.objects.is_empty() {
        let columns = ["kind", "name", "change"].map(|name| (name, ColumnType::Text));
        let objects = progress.objects.iter().cloned();
        let rows = objects.map(|o| vec![cell(o.kind), cell(o.name), cell(o.change)]);
        Rows::new(&columns, rows.collect()).print(false)?;
    }
    let (what, time) = (described(chosen), times::shown_stamp(progress.to));
    println!("{what} are as they were at {} ({time})", progress.to);
    let options: String = chosen.iter().map(|table| table_option(table)).collect();
    println!(
        "to undo this: dbos cluster rollback --name {} --yes --to {before}{options}",
        spec.name
    );
    Ok(())
}
