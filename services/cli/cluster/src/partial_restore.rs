//! `dbos backup restore` with `--database`, `--table` or `--path`.

use clap::{ArgGroup, Args};
use cli_console::output::report;
use dbos_backup::{Catalogues, Claimant, Location, Restored, time};
use dbos_operation::Result;
use dbos_partial_restore::{Copied, Count, Filled, Part, Request};
use dbos_text::escape;
use serde_json::{Value, json};

use crate::backup::RestoreArgs;

#[derive(Args)]
#[command(group(ArgGroup::new("part").multiple(true)))]
pub struct PartArgs {
    /// Restore only this database, into a running cluster; with --table or --path, the database that holds it
    #[arg(long, group = "part")]
    database: Option<String>,
    /// Restore only this table, into a running cluster
    #[arg(long, value_name = "[SCHEMA.]TABLE", group = "part", conflicts_with_all = ["path", "user"])]
    table: Option<String>,
    /// Restore only this directory or file of the cluster's file system, into a running cluster
    #[arg(long, group = "part")]
    path: Option<String>,
    /// Whose directory tree holds --path [default: as for `dbos fs`]
    #[arg(long, requires = "path")]
    user: Option<String>,
    /// Give the database, table or path this name
    #[arg(long = "as", value_name = "NEW", requires = "part")]
    new_name: Option<String>,
    /// Replace all rows of an existing table, or whatever is at the path
    #[arg(long, requires = "part")]
    replace: bool,
    /// Give a new table or database the backup's owner and privileges, although they may have been revoked since
    #[arg(long, requires = "part", conflicts_with = "path")]
    restore_access: bool,
}

impl PartArgs {
    /// `None` for a restore of the whole cluster.
    pub fn request(&self) -> Option<Request<'_>> {
        let part = match (&self.table, &self.path, &self.database) {
            (Some(table), ..) => Part::Table(table),
            (_, Some(path), _) => Part::Path {
                path,
                user: self.user.as_deref(),
            },
            (.., Some(_)) => Part::Database,
            _ => return None,
        };
        Some(Request {
            database: self.database.as_deref(),
            part,
            new_name: self.new_name.as_deref(),
            replace: self.replace,
            restores_access: self.restore_access,
        })
    }
}

pub async fn run(
    args: &RestoreArgs,
    request: &Request<'_>,
    catalogues: &dyn Catalogues,
) -> Result<()> {
    let (path, access) = (&args.store, &args.access.access());
    let done = dbos_partial_restore::restore(&args.target, request, async |node, known| {
        let location = Location { path, access };
        let result = dbos_backup::restore(node, location, args.wanted(), known, catalogues).await?;
        let is_of_target = Claimant::read(&args.target)
            .await?
            .knows(result.summary.stamp);
        Ok(Filled {
            result,
            is_of_target,
        })
    });
    let (restored, copied) = Box::pin(done).await?;
    print(&restored, &copied, args.json);
    Ok(())
}

fn print(restored: &Restored, copied: &Copied, as_json: bool) {
    let (summary, erasures) = (&restored.summary, restored.erasures);
    let mut json = summary.json();
    json["repeated_erasures"] = erasures.into();
    if let (Some(all), Value::Object(more)) = (json.as_object_mut(), json!(copied)) {
        all.extend(more);
    }
    let count = match copied.count {
        Count::Rows(rows) => format!("rows: {rows}"),
        Count::Entries(entries) => format!("entries: {entries}"),
    };
    let mut text = format!(
        "restored {} ({count}) from {summary}",
        escape::line(&copied.restored_as)
    );
    if let Some(to) = restored.to {
        (json["to"], json["to_stamp"]) = (time(to).into(), to.into());
        text += &format!(" with the changes up to {}", time(to));
    }
    if erasures > 0 {
        text += &format!("; repeated the later erasures: {erasures}");
    }
    report(as_json, json, text);
}
