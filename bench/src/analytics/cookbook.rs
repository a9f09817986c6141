//! The cookbook's questions about all jobs and all files.
//!
//! The texts come from the manual, and the view `fs.files` from the file system's migration. They
//! run on copies of the services' tables, so a cluster's own jobs and files stay as they are.
//! `now()` becomes a constant, which makes the answers repeatable.

use std::path::Path;

use anyhow::Context;

use super::generated::{Generator, Key, Schema};
use super::workload::{Query, Shape, Tables, Workload, check_rows};
use crate::Progress;

const COOKBOOK: &str = include_str!("../../../docs/guides/cookbook.md");
const FILE_SYSTEM: &str = include_str!("../../../dbfs/sql/0003_posix.sql");
const DATA: &str = include_str!("../../sql/analytics/cookbook/data.sql");
const MACROS: &str = include_str!("../../sql/analytics/cookbook/duckdb.sql");
const NOW: &str = "TIMESTAMPTZ '2026-01-31 12:02:00+00'";

const KEYS: [Key; 3] = [
    ("job", "pool, job_id"),
    ("attempt", "pool, job_id, task_index, attempt"),
    ("directory", "home, user_name, parent, name"),
];

/// Each question's number in the cookbook, its name, and its sort column if rows can tie. The other
/// questions need running services, file contents, or history.
pub const QUESTIONS: [(u32, &str, Option<usize>); 8] = [
    (9, "last-jobs", None),
    (11, "waits", None),
    (12, "failures", Some(3)),
    (13, "usage", Some(2)),
    (14, "per-5-min", None),
    (16, "space", None),
    (17, "file-types", Some(1)),
    (18, "changed", None),
];

/// What DuckDB spells differently.
const DIALECT: [(&str, &str); 5] = [
    (
        "waits[1] AS median, waits[2]",
        "to_microseconds(waits[1]::int8) AS median, to_microseconds(waits[2]::int8)",
    ),
    (
        "started_at - submitted_at)",
        "epoch_us(started_at) - epoch_us(submitted_at))",
    ),
    (") AS bin\n", ") AS bins(bin)\n"),
    (
        r"substring(name FROM '\.([^.]+)$')",
        r"regexp_extract(name, '\.([^.]+)$', 1)",
    ),
    (
        "changed_at::time(0)",
        "changed_at::timestamp::timestamp_s::timestamp::time",
    ),
];

/// The text between `start` and the next `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> anyhow::Result<&'a str> {
    let found = text
        .split_once(start)
        .and_then(|(_, rest)| rest.split_once(end));
    Ok(found
        .with_context(|| format!("no {start:?} in the embedded text"))?
        .0)
}

/// Makes a statement use the copies and the fixed time.
fn on_copies(sql: &str) -> String {
    sql.replace("sched.", "")
        .replace("fs.", "")
        .replace("os.files", "files")
        .replace("now()", NOW)
}

fn question(number: u32, name: &str, tie_column: Option<usize>) -> anyhow::Result<Query> {
    let section = between(COOKBOOK, &format!("\n### {number}. "), "\n```\n")?;
    let (_, sql) = section
        .split_once("```sql\n")
        .context("a question has no query")?;
    let mut query = Query::new(name.into(), on_copies(sql));
    query.tie_column = tie_column;
    for (postgres, duckdb) in DIALECT {
        query.duckdb_sql = query.duckdb_sql.replace(postgres, duckdb);
    }
    Ok(query)
}

fn schema() -> anyhow::Result<Schema> {
    let view = between(FILE_SYSTEM, "VIEW fs.files AS", ";")?;
    let function = between(FILE_SYSTEM, "FUNCTION fs.stored_bytes", "$$;")?;
    let (_, body) = function
        .split_once("SELECT")
        .context("stored_bytes has no body")?;
    let view = format!("CREATE VIEW files AS {}", on_copies(view));
    Ok(Schema {
        indexes: include_str!("../../sql/analytics/cookbook/indexes.sql"),
        server: format!("CREATE FUNCTION stored_bytes{function}$$; {view}"),
        duckdb: format!(
            "{MACROS} CREATE MACRO stored_bytes(in_size, in_blocks, in_block_size) AS {body}; {view}"
        ),
    })
}

impl Workload {
    /// The questions over `rows` jobs and as many files. `python` must have DuckDB.
    pub async fn cookbook(
        rows: u32,
        python: &Path,
        progress: Progress<'_>,
    ) -> anyhow::Result<Self> {
        check_rows(rows)?;
        let questions = QUESTIONS
            .iter()
            .map(|&(number, name, ties)| question(number, name, ties));
        let mut queries = questions.collect::<anyhow::Result<Vec<_>>>()?;
        let mut generator = Generator::start(python).await?;
        progress(format!("generating {rows} jobs and files"));
        let data = DATA
            .replace(":rows", &rows.to_string())
            .replace(":now", NOW);
        generator.texts(&data).await?;
        let tables = generator.finish(&KEYS, schema()?, &mut queries, progress);
        Ok(Self {
            shape: Shape::Cookbook,
            rows,
            scale: None,
            tables: Tables::Generated(tables.await?),
            queries,
        })
    }
}
