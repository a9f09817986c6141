//! `dbos cluster rollback`.

use std::io::IsTerminal;

use cli_console::exit::tell;
use cli_console::output::{ColumnType, Rows, confirmed};
use dbos_cluster::ClusterSpec;
use dbos_cluster::members::any_running;
use dbos_cluster::rollback::{RolledBack, Share, roll_back};
use dbos_operation::{Failure, Result};
use dbos_text::{escape, times};
use kernel_api::admin::{RestoredTable, RollbackProgress};
use serde_json::json;

pub async fn run(
    spec: &ClusterSpec,
    to: &str,
    tables: &[String],
    yes: bool,
    json: bool,
) -> Result<()> {
    // A stopped cluster fails before the question.
    any_running(spec)?;
    let to = &times::past_utc(to);
    if !yes && !wanted(spec, to, tables)? {
        println!("nothing was changed");
        return Ok(());
    }
    let RolledBack {
        progress,
        shares,
        erasures,
    } = roll_back(spec, to, tables).await?;
    print(spec, &progress, tables, shares.as_deref().ok(), json)?;
    warn_of_shares(&shares);
    erasures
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
    let row = |t: &RestoredTable| {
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

fn warn_of_shares(found: &Result<Vec<Share>>) {
    let shares = match found {
        Ok(shares) => shares,
        Err(failure) => {
            return tell(format!(
                "warning: revoked shares may have returned, and they cannot be listed: {}",
                failure.message
            ));
        }
    };
    for share in shares {
        let object = match share.kind.as_str() {
            "files" => format!("the files of {}", share.name),
            kind => format!("{kind} {}", share.name),
        };
        tell(escape::line(&format!(
            "warning: role {} has the right `{}` to {object} again",
            share.role, share.privilege
        )));
    }
    if !shares.is_empty() {
        tell(
            "hint: revoke a share with `dbos fs unshare`, `dbos queue unshare`, \
             `dbos topic unshare` or `dbos job unshare`",
        );
    }
}
