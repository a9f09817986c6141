//! `dbos cluster rollback`.

use cli_console::confirm;
use cli_console::output::{ColumnType, Rows};
use dbos_cluster::ClusterSpec;
use dbos_cluster::members::any_running;
use dbos_cluster::rollback::roll_back;
use dbos_operation::{Failure, Result};
use dbos_text::{escape, times};
use kernel_api::admin::{RestoredTable, RollbackProgress};
use serde_json::json;

pub async fn run(
    spec: &ClusterSpec,
    to: &str,
    tables: &[String],
    restore_access: bool,
    yes: bool,
    json: bool,
) -> Result<()> {
    // A stopped cluster fails before the question.
    any_running(spec)?;
    let to = &times::past_utc(to).map_err(Failure::usage)?;
    if !yes {
        let what = described(tables);
        let action = format!("block all clients, and roll back {what} to {to}");
        confirm(&spec.target(), &action)?;
    }
    let progress = roll_back(spec, to, tables, restore_access).await?;
    print(spec, &progress, tables, json)
}

fn described(tables: &[String]) -> String {
    match tables {
        [] => "all tables".to_owned(),
        _ => format!("the chosen tables ({})", escape::line(&tables.join(", "))),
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
                "kept": progress.kept,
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
    for (objects, heading) in [(&progress.objects, "change"), (&progress.kept, "kept")] {
        if objects.is_empty() {
            continue;
        }
        let columns = ["kind", "name", heading].map(|name| (name, ColumnType::Text));
        let objects = objects.iter().cloned();
        let rows = objects.map(|o| vec![cell(o.kind), cell(o.name), cell(o.change)]);
        Rows::new(&columns, rows.collect()).print(false)?;
    }
    if !progress.kept.is_empty() {
        println!("with --restore-access, privileges, owners, policies and shares go back too");
    }
    let (what, time) = (described(chosen), times::shown_stamp(progress.to));
    println!("{what} are as they were at {} ({time})", progress.to);
    let options: String = chosen.iter().map(|table| table_option(table)).collect();
    println!(
        "to undo this: dbos cluster rollback --name {} --yes --to {before}{}",
        spec.name,
        escape::line(&options)
    );
    Ok(())
}
