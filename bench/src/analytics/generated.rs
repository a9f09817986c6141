//! Tables that DuckDB generates, and that every system loads from the same CSV files.

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::Context;

use super::answers::text;
use super::report::Load;
use super::session::{Session, literal};
use super::workload::Query;
use crate::Progress;
use crate::peers::duckdb::{Connection, Duckdb};

/// A table's name, and the columns of its primary key.
pub(super) type Key = (&'static str, &'static str);

/// Statements that follow the tables.
pub(super) struct Schema {
    /// One statement a line. DuckDB gets no keys and no indexes, because they only slow it down.
    pub indexes: &'static str,
    /// Views and functions.
    pub server: String,
    pub duckdb: String,
}

struct Table {
    name: &'static str,
    key: &'static str,
    columns: String,
    file: PathBuf,
}

pub(super) struct Generated {
    /// Its folder holds the files.
    _database: Duckdb,
    tables: Vec<Table>,
    schema: Schema,
}

/// A DuckDB that fills the tables, and then computes the expected answers.
pub(super) struct Generator {
    connection: Connection,
    database: Duckdb,
}

impl Generator {
    pub async fn start(python: &Path) -> anyhow::Result<Self> {
        let database = Duckdb::new(python)?;
        let mut connection = database.connect().await?;
        connection.run("SET TimeZone = 'UTC'").await?;
        Ok(Self {
            connection,
            database,
        })
    }

    /// Each row of the result, as text.
    pub async fn texts(&mut self, sql: &str) -> anyhow::Result<Vec<String>> {
        let answer = self.connection.run(sql).await?;
        Ok(answer.rows.iter().map(|row| text(row)).collect())
    }

    /// Writes the tables to files, and sets the expected answer of each query.
    pub async fn finish(
        mut self,
        keys: &[Key],
        schema: Schema,
        queries: &mut [Query],
        progress: Progress<'_>,
    ) -> anyhow::Result<Generated> {
        let mut tables = Vec::new();
        for &(name, key) in keys {
            progress(format!("writing the rows of {name}"));
            let file = self.database.folder().join(format!("{name}.csv"));
            let copy = format!("COPY {name} TO {} (HEADER false)", literal(&file));
            self.connection.run(&copy).await?;
            let columns = format!(
                "SELECT column_name || ' ' || replace(column_type, 'DOUBLE', 'float8') \
                 FROM (DESCRIBE {name})"
            );
            tables.push(Table {
                name,
                key,
                columns: self
                    .texts(&columns)
                    .await?
                    .join(", ")
                    .replace("VARCHAR", "text"),
                file,
            });
        }
        if !schema.duckdb.is_empty() {
            self.connection.run(&schema.duckdb).await?;
        }
        for query in queries {
            progress(format!("computing the expected result of {}", query.name));
            let answer = self.connection.run(&query.duckdb_sql).await;
            let answer = answer.with_context(|| format!("query {} on DuckDB", query.name))?;
            query.expected = query.normalized(answer.rows);
        }
        self.connection.close().await?;
        Ok(Generated {
            _database: self.database,
            tables,
            schema,
        })
    }
}

impl Generated {
    /// Creates and fills the tables in the session's current schema.
    pub async fn load(
        &self,
        session: &mut Session,
        progress: Progress<'_>,
    ) -> anyhow::Result<Load> {
        let is_server = !session.is_duckdb();
        for table in &self.tables {
            let key = is_server.then(|| format!(", PRIMARY KEY ({})", table.key));
            let (name, columns, key) = (table.name, &table.columns, key.unwrap_or_default());
            let create = format!("CREATE TABLE {name} ({columns}{key})");
            session.run(&create).await?;
        }
        let start = Instant::now();
        for Table { name, file, .. } in &self.tables {
            let mib = file.metadata()?.len() >> 20;
            let sent = |bytes| progress(format!("copying {name}: {} of {mib} MiB", bytes >> 20));
            sent(0);
            let copied = session.copy(name, file, sent).await;
            copied.with_context(|| format!("COPY {name}"))?;
        }
        let mut load = Load {
            copy_s: Some(start.elapsed().as_secs_f64()),
            ..Load::default()
        };
        let mut rest = &self.schema.duckdb;
        if is_server {
            let start = Instant::now();
            for index in self
                .schema
                .indexes
                .lines()
                .filter(|line| !line.starts_with("--"))
            {
                progress(index.into());
                session.run(index).await.context(index)?;
            }
            load.index_s = Some(start.elapsed().as_secs_f64());
            rest = &self.schema.server;
        }
        if !rest.is_empty() {
            session.run(rest).await?;
        }
        Ok(load)
    }

    pub fn table_names(&self) -> Vec<&'static str> {
        self.tables.iter().map(|table| table.name).collect()
    }
}
