//! `dbos branch diff`.

mod attributes;
mod files;
mod folded;

use branches::listing::{field, is_at_or_below, names_object, names_table, rows};
use clap::Args;
use cli_console::exit::tell;
use cli_console::{TargetArgs, table};
use console::Style;
use dbos_operation::{Failure, Result};
use dbos_text::escape;
use futures::TryStreamExt;
use serde_json::{Value, json};
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

const SHOWN_DEFAULT: usize = 20;
const PAYLOAD_CHARS_SHOWN: usize = 200;
/// The rows stay text, which keeps all digits of their numbers.
const ROWS: &str = "SELECT action, key::text, old_row::text, new_row::text \
    FROM dbos_branch_diff($1, $2::text::oid) d WHERE $4::text IS NULL \
    OR d.key IN (SELECT k.key FROM dbos_branch.other_keys($1, $4, $2::text::oid) k) \
    ORDER BY d.key LIMIT $3";
/// The path `$1`, which has the name `$3` in `$2`, exists in some user's tree.
const HAS_PATH: &str = "SELECT $1 = '/' OR EXISTS (SELECT 1 FROM public.fs_user u CROSS JOIN LATERAL ( \
    SELECT 1 FROM public.directory d \
    WHERE d.home = u.home AND d.user_name = u.user_name AND d.parent = $2 AND d.name = $3) e)";
const HAS_TABLE: &str = "SELECT EXISTS (SELECT 1 FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.relname = $2 AND n.nspname = $1)";

#[derive(Args)]
pub struct DiffArgs {
    /// Its name
    branch: String,
    /// Show only these tables, and the files at and below these absolute paths. A folded directory is
    /// listed
    #[arg(value_name = "PATH|TABLE")]
    only: Vec<String>,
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
    only: &'a [String],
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
        only: &args.only,
        limit,
        as_json,
    };
    let version = branches::version(client, &args.branch)
        .await
        .map_err(branches::failure)?;
    let changes = Changes {
        objects: diff.call("dbos_branch_schema_changes").await?,
        tables: diff.call("dbos_branch.tables").await?,
        files: diff.call("dbos_branch.files").await?,
    };
    for name in &args.only {
        diff.require_known(name, &changes).await?;
    }
    let mut parts = diff.schema(changes.objects);
    parts += diff.tables(changes.tables).await?;
    parts += diff.files(changes.files, target).await?;
    if args.only.is_empty() {
        parts += diff.effects().await?;
    }
    if parts == 0 && !as_json {
        let scope = if args.only.is_empty() { "" } else { " there" };
        println!("branch {} has no changes{scope}", args.branch);
    }
    if args.only.is_empty() {
        diff.changed_inputs().await?;
    }
    diff.print_version(&version).await
}

/// The rows of the functions that list a branch's changes.
struct Changes {
    objects: Vec<Value>,
    tables: Vec<Value>,
    files: Vec<Value>,
}

/// Prints a line below a heading. On a terminal, its sign gives it a colour.
fn print_detail(line: &str) {
    let style = match line.chars().next() {
        Some('+') => Style::new().green(),
        Some('-') => Style::new().red(),
        Some('@') => Style::new().cyan(),
        _ => Style::new(),
    };
    println!("  {}", style.apply_to(escape::line(line)));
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
            println!("{}", Style::new().bold().apply_to(escape::line(text)));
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

    fn shows_table(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|wanted| names_table(wanted, name))
    }

    /// A misspelt name must not look like a part without changes.
    async fn require_known(&self, name: &str, changes: &Changes) -> Result<()> {
        let is_below = |file: &Value| {
            [field(file, "path"), files::old_path(file)]
                .iter()
                .any(|path| is_at_or_below(path, name))
        };
        if changes
            .objects
            .iter()
            .any(|row| names_object(name, field(row, "object")))
            || changes
                .tables
                .iter()
                .any(|row| names_table(name, field(row, "table_name")))
            || changes.files.iter().any(is_below)
        {
            return Ok(());
        }
        let found = if name.starts_with('/') {
            let path = format!("/{}", name.trim_matches('/'));
            let (parent, entry) = path.rsplit_once('/').unwrap_or_default();
            let parent = if parent.is_empty() { "/" } else { parent };
            self.client
                .query_one(HAS_PATH, &[&path, &parent, &entry])
                .await?
        } else {
            let (schema, table) = name.split_once('.').unwrap_or(("public", name));
            self.client.query_one(HAS_TABLE, &[&schema, &table]).await?
        };
        if found.get(0) {
            return Ok(());
        }
        let message = format!(
            "{} is no table and no path of the cluster's files",
            escape::line(name)
        );
        Err(Failure::not_found(message)
            .hint("a path begins at the root of the files, as in /app/src.py, and not at a mount"))
    }

    /// A version stands for what was shown only if the branch has not changed meanwhile.
    async fn print_version(&self, version: &str) -> Result<()> {
        let branch = self.branch;
        if branches::version(self.client, branch).await? != version {
            tell(format!(
                "warning: branch {branch} was written during this diff, which therefore has no version"
            ));
        } else if self.as_json {
            self.print("version", &json!({"version": version}), "");
        } else {
            println!("version {version}");
        }
        Ok(())
    }

    fn schema(&self, mut changes: Vec<Value>) -> usize {
        changes.retain(|change| {
            let is_wanted = |wanted: &String| names_object(wanted, field(change, "object"));
            self.only.is_empty() || self.only.iter().any(is_wanted)
        });
        for change in &changes {
            let text = format!(
                "schema: {} is {}",
                field(change, "object"),
                field(change, "action")
            );
            self.print("schema", change, &text);
            let lines = change["differences"]
                .as_array()
                .filter(|_| self.limit > 0 && !self.as_json);
            for line in lines.into_iter().flatten() {
                println!("  {}", escape::line(line.as_str().unwrap_or_default()));
            }
        }
        changes.len()
    }

    async fn tables(&self, mut tables: Vec<Value>) -> Result<usize> {
        tables.retain(|table| {
            let is_folded = table["is_in_files"] == true && self.only.is_empty() && !self.as_json;
            self.shows_table(field(table, "table_name")) && !is_folded
        });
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
        let partial = table["table_name"]
            .as_str()
            .filter(|_| table["is_partial"] == true);
        let params: [&(dyn ToSql + Sync); 4] = [&self.branch, &oid, &limit, &partial];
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
                print_detail(&format!("{sign} {row}"));
            }
        }
        Ok(())
    }

    async fn changed_inputs(&self) -> Result<()> {
        let inputs = self.call("dbos_branch.changed_inputs").await?;
        for input in inputs.iter().take(self.limit) {
            let table = field(input, "table_name");
            let name = match (input["path"].as_str(), &input["key"]) {
                (Some(path), _) => format!("{path} of {}", field(input, "user_name")),
                (None, Value::Null) => table.to_owned(),
                (None, key) => format!("{table} {key}"),
            };
            let text = format!("changed input: {name}: {}", field(input, "reason"));
            self.print("input", input, &text);
        }
        let count = inputs.len();
        if self.limit == 0 && count > 0 {
            let text = format!("{count} inputs have changed");
            self.print("inputs", &json!({"count": count}), &text);
        }
        self.print_rest(count, "changed inputs");
        Ok(())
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
