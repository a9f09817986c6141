//! `dbos branch diff`.

use branches::{failure, text};
use clap::Args;
use cli_console::{TargetArgs, table};
use dbos_operation::{Result, db};
use dbos_text::escape;
use futures::TryStreamExt;
use serde_json::{Value, json};
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

use super::rows;

const SHOWN_DEFAULT: usize = 20;
const PAYLOAD_CHARS_SHOWN: usize = 200;
/// The rows stay text, which keeps all digits of their numbers.
const ROWS: &str = "SELECT action, key::text, old_row::text, new_row::text \
    FROM dbos_branch_diff($1, $2::text::oid) ORDER BY dbos_branch_diff.key LIMIT $3";

#[derive(Args)]
pub struct DiffArgs {
    /// Its name
    branch: String,
    /// Show only the counts of rows and the names of files
    #[arg(long, conflicts_with = "limit")]
    stat: bool,
    /// Show at most this many rows of each table, text diffs and effects; 0 shows all [default:
    /// 20, or all with --json]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

struct Diff<'a> {
    client: &'a Client,
    branch: &'a str,
    limit: usize,
    as_json: bool,
}

pub async fn run(
    client: &Client,
    args: &DiffArgs,
    target: &TargetArgs,
    as_json: bool,
) -> Result<()> {
    let limit = match args.limit {
        None if args.stat => 0,
        None if !as_json => SHOWN_DEFAULT,
        None | Some(0) => usize::MAX,
        Some(limit) => limit,
    };
    let diff = Diff {
        client,
        branch: &args.branch,
        limit,
        as_json,
    };
    let schema = diff.call("dbos_branch_schema_changes").await?;
    for change in &schema {
        let text = format!(
            "schema: {} has changed, so the branch cannot be merged",
            field(change, "object")
        );
        diff.print("schema", change, &text);
    }
    let parts =
        schema.len() + diff.tables().await? + diff.files(target).await? + diff.effects().await?;
    if parts == 0 && !as_json {
        println!("branch {} has no changes", args.branch);
    }
    Ok(())
}

fn field<'r>(row: &'r Value, name: &str) -> &'r str {
    row[name].as_str().unwrap_or_default()
}

impl Diff<'_> {
    async fn call(&self, function: &str) -> Result<Vec<Value>> {
        rows(
            self.client,
            &format!("SELECT * FROM {function}($1)"),
            &[&self.branch],
        )
        .await
    }

    fn print(&self, kind: &str, row: &Value, text: &str) {
        if self.as_json {
            let mut row = row.clone();
            row["kind"] = kind.into();
            println!("{row}");
        } else {
            println!("{}", escape::line(text));
        }
    }

    fn print_rest(&self, total: usize, what: &str) {
        if total > self.limit && self.limit > 0 && !self.as_json {
            println!(
                "  ... and {} more {what}; --limit 0 shows all",
                total - self.limit
            );
        }
    }

    async fn tables(&self) -> Result<usize> {
        let tables = self.call("dbos_branch.tables").await?;
        for table in &tables {
            let name = format!(
                "table {} in {}",
                field(table, "table_name"),
                field(table, "database_name")
            );
            let counts = ["inserted", "updated", "deleted"].map(|count| table[count].as_u64());
            let [Some(inserted), Some(updated), Some(deleted)] = counts else {
                self.print(
                    "table",
                    table,
                    &format!("{name}: changed, but this role may not read it"),
                );
                continue;
            };
            self.print(
                "table",
                table,
                &format!("{name}: {inserted} inserted, {updated} updated, {deleted} deleted"),
            );
            self.rows(table).await?;
            self.print_rest((inserted + updated + deleted) as usize, "rows");
        }
        Ok(tables.len())
    }

    async fn rows(&self, table: &Value) -> Result<()> {
        let (oid, limit) = (
            table::cell("", &table["table_oid"]),
            i64::try_from(self.limit).ok(),
        );
        let params: [&(dyn ToSql + Sync); 3] = [&self.branch, &oid, &limit];
        let mut rows = std::pin::pin!(self.client.query_raw(ROWS, params).await?);
        while let Some(row) = rows.try_next().await? {
            let (database, name) = (&table["database_name"], &table["table_name"]);
            let [action, key, old, new] =
                [0, 1, 2, 3].map(|at| row.get::<_, Option<&str>>(at).unwrap_or("null"));
            if self.as_json {
                let place =
                    format!(r#""kind":"row","database_name":{database},"table_name":{name}"#);
                println!(
                    r#"{{{place},"action":"{action}","key":{key},"old_row":{old},"new_row":{new}}}"#
                );
                continue;
            }
            for (sign, row) in [('-', old), ('+', new)]
                .into_iter()
                .filter(|(_, row)| *row != "null")
            {
                println!("  {sign} {}", escape::line(row));
            }
        }
        Ok(())
    }

    async fn files(&self, target: &TargetArgs) -> Result<usize> {
        let mut files = self.call("dbos_branch.files").await?;
        let has_content =
            |file: &Value| file["type"] != "directory" && file["action"] != "attributes";
        let (mut sides, mut compared) = (None, 0);
        if self.limit > 0 && files.iter().any(has_content) {
            sides = Some(self.open_sides(target).await?);
        }
        for file in &mut files {
            compared += usize::from(has_content(file));
            if let Some((base, own)) = sides
                .as_ref()
                .filter(|_| has_content(file) && compared <= self.limit)
            {
                let (user, path) = (field(file, "user_name"), field(file, "path"));
                let old_path = file["old_path"].as_str().unwrap_or(path);
                let (old, new) = tokio::try_join!(
                    text::read(base, user, old_path),
                    text::read(own, user, path)
                )?;
                file["diff"] = json!(old.zip(new).map(|(old, new)| text::unified(&old, &new)));
            }
            self.print("file", file, &described(file));
            for line in field(file, "diff")
                .split_terminator('\n')
                .filter(|_| !self.as_json)
            {
                println!("  {}", escape::lines(line));
            }
        }
        self.print_rest(compared, "text diffs");
        Ok(files.len())
    }

    /// Connections to the base and to the branch.
    async fn open_sides(&self, target: &TargetArgs) -> Result<(Client, Client)> {
        let (stamp, _) = branches::locate(self.client, self.branch)
            .await
            .map_err(failure)?;
        let (base, mut inside) = (db::connect_to(target).await?, target.clone());
        base.batch_execute(&format!("SET dbos.as_of = '{stamp}'"))
            .await?;
        inside.branch = Some(self.branch.to_owned());
        Ok((base, db::connect_to(&inside).await?))
    }

    async fn effects(&self) -> Result<usize> {
        let sql = "SELECT action, target, payload, command::text FROM dbos_branch.effects($1)";
        let mut rows = std::pin::pin!(self.client.query_raw(sql, [self.branch]).await?);
        let mut total = 0;
        while let Some(row) = rows.try_next().await? {
            total += 1;
            if total > self.limit {
                continue;
            }
            let (action, target): (&str, &str) = (row.get(0), row.get(1));
            let mut effect = json!({"action": action, "target": target});
            let mut text = format!("at the merge: {action}, {target}");
            if let Some(payload) = row.get::<_, Option<&[u8]>>(2) {
                match str::from_utf8(payload) {
                    Ok(text) => effect["text"] = text.into(),
                    Err(_) => effect["hex"] = hex::encode(payload).into(),
                }
                text += &format!(": {:.PAYLOAD_CHARS_SHOWN$}", escape::bytes(payload));
            } else if let Some(command) = row.get::<_, Option<&str>>(3) {
                effect["command"] = serde_json::from_str(command).unwrap_or_default();
                text += &format!(": {}", table::cell("command", &effect["command"]));
            }
            self.print("effect", &effect, &text);
        }
        if self.limit == 0 && total > 0 {
            self.print(
                "effects",
                &json!({"count": total}),
                &format!("at the merge: {total} effects"),
            );
        }
        self.print_rest(total, "effects");
        Ok(total)
    }
}

fn described(file: &Value) -> String {
    let path = |name| escape::bytes(&dbfs::posix::name::decode(field(file, name)));
    let action = match field(file, "action") {
        "renamed" => format!("renamed from {}", path("old_path")),
        "attributes" => "attributes changed".to_owned(),
        other => other.to_owned(),
    };
    let size = match (file["old_size"].as_i64(), file["new_size"].as_i64()) {
        _ if file["type"] == "directory" => String::new(),
        (Some(old), Some(new)) if old != new => format!(", {old} to {new} bytes"),
        (old, new) => format!(", {} bytes", new.or(old).unwrap_or(0)),
    };
    format!(
        "{} {} of {}: {action}{size}",
        field(file, "type"),
        path("path"),
        field(file, "user_name")
    )
}
