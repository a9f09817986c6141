//! Five simple queries over one large table. This workload needs no DuckDB: the database generates
//! the rows, and `expected.rs` computes the answers.

use super::expected;
use super::session::Session;
use super::workload::{Query, Shape, Tables, Workload, check_rows};
use crate::Progress;
use crate::peers::duckdb::Cell;

/// Orders that one transaction stores.
const BATCH_ROWS: u32 = 20_000;

const TABLES: &str = include_str!("../../sql/analytics/tables.sql");
const ORDERS: &str = include_str!("../../sql/analytics/orders.sql");
const QUERIES: &str = include_str!("../../sql/analytics/queries.sql");

impl Workload {
    pub async fn orders(rows: u32, progress: Progress<'_>) -> anyhow::Result<Self> {
        check_rows(rows)?;
        progress("computing the expected results".into());
        let expected = tokio::task::spawn_blocking(move || expected::results(rows)).await?;
        let cells = |row: &String| row.split('|').map(|text| Cell::Text(text.into())).collect();
        let query = |(name, sql): (&str, &str)| Query {
            expected: expected[name].iter().map(cells).collect(),
            ..Query::new(name.into(), sql.into())
        };
        let sections = QUERIES.split("-- name: ");
        let sections = sections.filter_map(|section| section.split_once('\n'));
        Ok(Self {
            shape: Shape::Orders,
            rows,
            scale: None,
            tables: Tables::Orders,
            queries: sections.map(query).collect(),
        })
    }
}

/// Creates and fills the tables in the session's current schema.
pub(super) async fn load(
    session: &mut Session,
    rows: u32,
    progress: Progress<'_>,
) -> anyhow::Result<()> {
    session.run(TABLES).await?;
    for first in (1..=rows).step_by(BATCH_ROWS as usize) {
        progress(format!("loading row {first} of {rows}"));
        let last = rows.min(first + BATCH_ROWS - 1);
        let insert = ORDERS.replace(":first", &first.to_string());
        session
            .run(&insert.replace(":last", &last.to_string()))
            .await?;
    }
    Ok(())
}
