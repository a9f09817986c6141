//! `dbos history table`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use dbos_text::escape;
use serde_json::{Value, json};

use super::catalog::{self, Table};
use super::description::{Column, Description, Format, Options};
use super::source::{File, Location};
use super::{SCHEMA, bad_file, infer, scan, text};
use crate::cli::Global;
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;
use crate::output::{print, print_rows, tell, with_progress};

#[derive(Subcommand)]
pub enum Command {
    /// Describe a CSV, JSON Lines or Parquet file in dbfs, or a directory of them, as a table
    Add(Box<Add>),
    /// List the file tables that you can see
    List,
    /// Show a table's columns and options
    Show {
        /// The table's name
        #[arg(value_parser = table_name)]
        name: String,
    },
    /// Remove a table's description, and keep its files
    #[command(name = "rm", visible_alias = "remove")]
    Remove {
        /// The table's name
        #[arg(value_parser = table_name)]
        name: String,
    },
}

#[derive(Args)]
pub struct Add {
    /// Queries read the table as files.NAME
    #[arg(value_parser = table_name)]
    name: String,
    /// The absolute path of a file or a directory in dbfs
    #[arg(value_parser = absolute_path)]
    path: String,
    /// The user whose tree holds PATH [default: as for `dbos fs`]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The format of the files [default: from their extension]
    #[arg(long)]
    format: Option<Format>,
    /// The type of a column, such as zip:text or 'price:numeric(12,2)'; may be repeated
    #[arg(long, value_name = "NAME:TYPE")]
    column: Vec<Column>,
    /// Do not read the files: the table has only the columns of --column
    #[arg(long, requires = "column")]
    no_infer: bool,
    /// Replace your table of this name
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    options: Options,
}

fn table_name(text: &str) -> Result<String> {
    let text = text.to_ascii_lowercase();
    let name = text.strip_prefix(&format!("{SCHEMA}.")).unwrap_or(&text);
    let is_word = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    ensure!(
        is_word && name.len() <= 63 && name.starts_with(|c: char| !c.is_ascii_digit()),
        "a name has up to 63 ASCII letters, digits and underscores, and does not start with a digit"
    );
    Ok(name.to_owned())
}

fn absolute_path(text: &str) -> Result<String> {
    ensure!(
        text.starts_with('/'),
        "a path in dbfs starts with /; `dbos fs put` copies a local file there"
    );
    let names: Vec<_> = text
        .split('/')
        .filter(|name| !matches!(*name, "" | "."))
        .collect();
    Ok(format!("/{}", names.join("/")))
}

pub async fn run(command: Command, global: &Global) -> Result<()> {
    let (kernel, json) = (&global.connect().await?, global.json);
    match command {
        Command::Add(args) => add(kernel, *args, json).await,
        Command::List => {
            let tables = catalog::list(kernel).await?.into_iter();
            let rows: Vec<_> = tables
                .map(|fields| fields.map(Value::from).to_vec())
                .collect();
            print_rows(json, &catalog::LIST_COLUMNS, &rows)
        }
        Command::Show { name } => show(kernel, &name, None, json).await,
        Command::Remove { name } => {
            catalog::remove(kernel, &name).await?;
            print(
                json,
                &json!({"removed": name}),
                format!("removed {SCHEMA}.{name}"),
            )
        }
    }
}

async fn add(kernel: &Kernel, args: Add, json: bool) -> Result<()> {
    let user = match args.user {
        Some(user) => user,
        None => {
            let identity = dbfs::identity(kernel.client().await?).await?;
            identity
                .and_then(|own| own.role)
                .unwrap_or_else(|| "dbos".into())
        }
    };
    let location = Location {
        user,
        path: args.path,
    };
    let files = location.files(kernel, &args.options).await?;
    let format = args.format.map_or_else(|| format_of(&files), Ok)?;
    let mut description = Description {
        format,
        columns: args.column,
        options: args.options,
    };
    if format == Format::Csv {
        for column in &mut description.columns {
            column.name = text::column_name(&column.name);
        }
    }
    let checked = description.check();
    checked.map_err(|error| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, error.to_string()))?;
    catalog::install(kernel).await?;
    if !args.replace && catalog::names(kernel).await?.contains(&args.name) {
        bail!(catalog::exists(&args.name));
    }
    let mut rows = None;
    if !args.no_infer {
        let (inferred, count) = examine(&files, description).await?;
        (description, rows) = (inferred, Some(count));
    }
    catalog::store(kernel, &args.name, &location, &description, args.replace).await?;
    show(kernel, &args.name, rows, json).await
}

/// Infers the columns, and then reads every value as a query would. Also returns the row count.
async fn examine(
    files: &[Arc<File>],
    mut description: Description,
) -> Result<(Description, usize)> {
    let passes = if description.format == Format::Parquet {
        1.0
    } else {
        2.0
    };
    let total: f64 = files.iter().map(|file| file.size as f64 * passes).sum();
    let status = || {
        let read: u64 = files
            .iter()
            .map(|file| file.bytes_read.load(Ordering::Relaxed))
            .sum();
        format!(
            "reading the files: {:.0} %",
            (100.0 * read as f64 / total).min(100.0)
        )
    };
    let files = files.to_vec();
    let work = tokio::task::spawn_blocking(move || {
        let notes = infer::complete(&mut description, &files)?;
        let mut rows = 0;
        scan::read(&files, &description, &mut |_, count| {
            rows += count;
            Ok(())
        })?;
        anyhow::Ok((description, rows, notes))
    });
    let (description, rows, notes) = with_progress(status, work)
        .await
        .context("cannot decode the files")??;
    for note in notes {
        tell(format!("note: {note}"));
    }
    Ok((description, rows))
}

fn format_of(files: &[Arc<File>]) -> Result<Format> {
    const HINT: &str =
        "pass --format csv, jsonl or parquet; --suffix .csv selects files of a directory";
    let mut found = None;
    for file in files {
        let (_, extension) = file.name.rsplit_once('.').unwrap_or_default();
        let format = match extension.to_lowercase().as_str() {
            "csv" | "tsv" | "tab" => Format::Csv,
            "jsonl" | "ndjson" | "json" => Format::Jsonl,
            "parquet" | "pq" => Format::Parquet,
            _ => {
                return Err(bad_file(
                    format!(
                        "{} has no extension of CSV, JSON Lines or Parquet",
                        file.path()
                    ),
                    HINT,
                ));
            }
        };
        if *found.get_or_insert(format) != format {
            return Err(bad_file(
                format!(
                    "{} and {} have different formats",
                    files[0].path(),
                    file.path()
                ),
                HINT,
            ));
        }
    }
    found.ok_or_else(|| {
        bad_file(
            "the directory has no files to read",
            "describe future files with --format, --column and --no-infer",
        )
    })
}

async fn show(kernel: &Kernel, name: &str, rows: Option<usize>, json: bool) -> Result<()> {
    let table: Table = catalog::find(kernel, name)
        .await?
        .ok_or_else(|| catalog::missing(name))?;
    let mut value = serde_json::to_value(&table)?;
    let (Location { user, path }, owner) = (&table.location, &table.owner);
    let format = value["format"].as_str().unwrap_or_default();
    let place = escape::line(&format!("{SCHEMA}.{name}: {path} in the tree of {user}"));
    let mut text = format!("{place}\nowner: {}\nformat: {format}", escape::line(owner));
    let defaults = serde_json::to_value(Options::default())?;
    for (option, given) in value["options"].as_object().into_iter().flatten() {
        if *given != defaults[option] {
            text += &format!("\n{}: {given}", option.replace('_', "-"));
        }
    }
    if let Some(rows) = rows {
        value["rows"] = rows.into();
        text += &format!("\nrows: {rows}");
    }
    print(json, &value, text)?;
    if json {
        return Ok(());
    }
    let fields = ["name", "type", "decimal", "date_order"];
    let row = |column: &Value| {
        fields
            .map(|field| json!(column[field].as_str().unwrap_or_default()))
            .to_vec()
    };
    let columns: Vec<_> = value["columns"]
        .as_array()
        .into_iter()
        .flatten()
        .map(row)
        .collect();
    print_rows(false, &fields, &columns)
}
