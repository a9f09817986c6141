//! The tables and queries of one shape of the benchmark, and the loading of those tables.

use std::time::Instant;

use anyhow::ensure;

use super::answers::{self, Rows};
use super::generated::Generated;
use super::report::Load;
use super::session::Session;
use super::{ROWS_MAX, orders};
use crate::Progress;
use crate::peers::duckdb::Cell;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Orders,
    Tpch,
    Cookbook,
}

impl Shape {
    /// By the names that users give. The first is the default.
    pub const ALL: [(&str, Self); 3] = [
        (Self::Orders.name(), Self::Orders),
        (Self::Tpch.name(), Self::Tpch),
        (Self::Cookbook.name(), Self::Cookbook),
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Orders => "orders",
            Self::Tpch => "tpch",
            Self::Cookbook => "cookbook",
        }
    }

    pub(super) fn schema(self) -> &'static str {
        match self {
            Self::Orders => "bench_analytics",
            Self::Tpch => "bench_tpch",
            Self::Cookbook => "bench_cookbook",
        }
    }
}

pub(super) struct Query {
    pub name: String,
    pub sql: String,
    pub duckdb_sql: String,
    /// Rows that are equal in this column may come in any order.
    pub tie_column: Option<usize>,
    pub expected: Rows,
}

impl Query {
    pub fn new(name: String, sql: String) -> Self {
        Self {
            name,
            duckdb_sql: sql.clone(),
            sql,
            tie_column: None,
            expected: Rows::new(),
        }
    }

    pub fn normalized(&self, mut rows: Rows) -> Rows {
        if let Some(column) = self.tie_column {
            answers::order_ties(&mut rows, column);
        }
        rows
    }
}

pub(super) enum Tables {
    Orders,
    Generated(Generated),
}

/// Data, queries and expected answers, for any number of runs. Its files are removed on drop.
pub struct Workload {
    pub(super) shape: Shape,
    /// Of the largest table.
    pub(super) rows: u32,
    pub(super) scale: Option<f64>,
    pub(super) tables: Tables,
    pub(super) queries: Vec<Query>,
}

pub(super) fn check_rows(rows: u32) -> anyhow::Result<()> {
    ensure!(
        (1..=ROWS_MAX).contains(&rows),
        "the number of rows must be from 1 to {ROWS_MAX}"
    );
    Ok(())
}

impl Workload {
    /// Makes the workload's schema current. Loads it unless an earlier run has, or if `reload`.
    pub(super) async fn prepare(
        &self,
        session: &mut Session,
        reload: bool,
        progress: Progress<'_>,
    ) -> anyhow::Result<Load> {
        let schema = self.shape.schema();
        let enter = format!("SET search_path = '{schema}'");
        if !reload && self.is_loaded(session).await? {
            session.run(&enter).await?;
            return Ok(Load::default());
        }
        session
            .run(&format!("DROP SCHEMA IF EXISTS {schema} CASCADE"))
            .await?;
        let start = Instant::now();
        session.run(&format!("CREATE SCHEMA {schema}")).await?;
        session.run(&enter).await?;
        let (mut load, tables) = match &self.tables {
            Tables::Generated(tables) => {
                (tables.load(session, progress).await?, tables.table_names())
            }
            Tables::Orders => {
                orders::load(session, self.rows, progress).await?;
                (Load::default(), vec!["orders", "customers"])
            }
        };
        progress("analysing the tables".into());
        let analyze = if session.is_duckdb() {
            "ANALYZE; CHECKPOINT".into()
        } else {
            format!("VACUUM (ANALYZE) {}", tables.join(", "))
        };
        session.run(&analyze).await?;
        // This mark comes last, so an interrupted load is repeated.
        session
            .run("CREATE TABLE loaded (orders int8 PRIMARY KEY)")
            .await?;
        session
            .run(&format!("INSERT INTO loaded VALUES ({})", self.rows))
            .await?;
        load.load_s = start.elapsed().as_secs_f64();
        Ok(load)
    }

    async fn is_loaded(&self, session: &mut Session) -> anyhow::Result<bool> {
        let schema = self.shape.schema();
        let exists = format!(
            "SELECT 1 FROM pg_tables WHERE schemaname = '{schema}' AND tablename = 'loaded'"
        );
        if session.run(&exists).await?.rows.is_empty() {
            return Ok(false);
        }
        let mark = session
            .run(&format!("SELECT * FROM {schema}.loaded"))
            .await?;
        Ok(mark.rows == [[Cell::Text(self.rows.to_string())]])
    }
}
