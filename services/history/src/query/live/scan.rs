//! Reads a live table page by page.
//!
//! The kernel builds each result in memory, also that of a cursor. A scan therefore continues after
//! the last primary key that it has read. The kernel's planner finds no key range in a comparison
//! of rows, so after the key (1, 2) the scan reads `a = 1 AND b > 2`, and then `a > 1`. A relation
//! without a primary key needs a cursor.

use std::sync::Arc;

use anyhow::{Context, Result};
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::{TryStreamExt, stream};
use postgres_protocol::escape::escape_literal;
use tokio_postgres::Row;

use super::column::LiveColumn;
use crate::error::external;
use crate::query::snapshot::Snapshot;

/// So many of the largest rows fit into one result of the kernel.
const FIRST_PAGE_ROWS: usize = 16;
const PAGE_GROWTH: usize = 32;
const PAGE_ROWS_MAX: usize = 8192;
const PAGE_BYTES_TARGET: usize = 4 << 20;

#[derive(Clone, Debug)]
pub struct Scan {
    pub snapshot: Arc<Snapshot>,
    pub table: String,
    pub columns: Vec<LiveColumn>,
    pub schema: SchemaRef,
    /// The quoted columns of the primary key. Empty for a scan with a cursor.
    pub key: Vec<String>,
    pub conditions: Vec<String>,
    pub limit: Option<usize>,
}

impl Scan {
    /// Selects the columns and then the key as text, from the rows after the key prefix `after`.
    fn select(&self, after: &[String]) -> String {
        let columns = self.columns.iter().map(LiveColumn::selected);
        let key = self
            .key
            .iter()
            .map(|name| format!("{name}::pg_catalog.text"));
        let mut list: Vec<String> = columns.chain(key).collect();
        if list.is_empty() {
            list.push("true".into());
        }
        let mut conditions = Vec::new();
        for (index, value) in after.iter().enumerate() {
            let operator = if index + 1 < after.len() { "=" } else { ">" };
            conditions.push(format!("{} {operator} {value}", self.key[index]));
        }
        // Of several lower bounds on a key, the kernel starts its scan at the first.
        conditions.extend_from_slice(&self.conditions);
        let select = format!("SELECT {} FROM {} live", list.join(", "), self.table);
        match conditions.is_empty() {
            true => select,
            false => format!("{select} WHERE {}", conditions.join(" AND ")),
        }
    }

    /// Gives up the key if the kernel would read and sort all remaining rows for each page. It does
    /// that for a filter on another index, and for a table with personal columns under a purpose.
    pub async fn choose_paging(&mut self) -> Result<()> {
        if self.key.is_empty() {
            return Ok(());
        }
        let explain = format!("EXPLAIN {}", self.page(&[], PAGE_ROWS_MAX));
        let plan = self.snapshot.read(&explain).await?;
        let mut operators = plan
            .iter()
            .filter_map(|line| line.try_get::<_, &str>(0).ok());
        if operators.any(|operator| operator.trim_start().starts_with("Sort")) {
            self.key.clear();
        }
        Ok(())
    }

    fn page(&self, after: &[String], count: usize) -> String {
        // A bare name would mean the select list's text.
        let order = Vec::from_iter(self.key.iter().map(|name| format!("live.{name}")));
        let (select, order) = (self.select(after), order.join(", "));
        format!("{select} ORDER BY {order} LIMIT {count}")
    }

    fn batch(&self, rows: &[Row]) -> Result<RecordBatch> {
        let columns = self.columns.iter().enumerate();
        let arrays = columns.map(|(index, column)| column.decode(rows, index));
        let arrays = arrays.collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
        Ok(RecordBatch::try_new_with_options(
            self.schema.clone(),
            arrays,
            &options,
        )?)
    }
}

impl PartitionStream for Scan {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let pager = Pager {
            scan: self.clone(),
            rows_left: self.limit.unwrap_or(usize::MAX),
            page_rows: FIRST_PAGE_ROWS,
            after: Vec::new(),
            cursor: None,
        };
        let batches = stream::try_unfold(pager, Pager::advance).map_err(external);
        Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), batches))
    }
}

struct Pager {
    scan: Scan,
    /// Zero at the end of the table.
    rows_left: usize,
    page_rows: usize,
    /// A prefix of the last key, as literals.
    after: Vec<String>,
    cursor: Option<String>,
}

impl Pager {
    async fn advance(mut self) -> Result<Option<(RecordBatch, Self)>> {
        while self.rows_left > 0 {
            let count = self.page_rows.min(self.rows_left);
            let rows = match self.scan.key.is_empty() {
                true => self.read_by_cursor(count).await?,
                false => self.read_by_key(count).await?,
            };
            if rows.is_empty() {
                continue;
            }
            let batch = self.scan.batch(&rows)?;
            let fitting = PAGE_BYTES_TARGET * rows.len() / batch.get_array_memory_size().max(1);
            self.page_rows = fitting.clamp(1, PAGE_ROWS_MAX.min(count * PAGE_GROWTH));
            self.rows_left = self.rows_left.saturating_sub(rows.len());
            return Ok(Some((batch, self)));
        }
        Ok(None)
    }

    async fn read_by_key(&mut self, count: usize) -> Result<Vec<Row>> {
        let sql = self.scan.page(&self.after, count);
        let rows = self.scan.snapshot.read(&sql).await?;
        if let Some(last) = rows.get(count - 1) {
            let key = (self.scan.columns.len()..last.len())
                .map(|index| last.try_get(index).ok().map(escape_literal));
            let withheld = || format!("the kernel withholds a key of {}", self.scan.table);
            self.after = key.collect::<Option<_>>().with_context(withheld)?;
        } else {
            self.after.pop();
            if self.after.is_empty() {
                self.rows_left = 0;
            }
        }
        Ok(rows)
    }

    async fn read_by_cursor(&mut self, count: usize) -> Result<Vec<Row>> {
        let snapshot = &self.scan.snapshot;
        let is_new = self.cursor.is_none();
        let cursor = self.cursor.get_or_insert_with(|| snapshot.cursor_name());
        if is_new {
            let mut sql = format!(
                "DECLARE {cursor} NO SCROLL CURSOR FOR {}",
                self.scan.select(&[])
            );
            sql.extend(self.scan.limit.map(|limit| format!(" LIMIT {limit}")));
            snapshot.read(&sql).await?;
        }
        let rows = snapshot
            .read(&format!("FETCH {count} FROM {cursor}"))
            .await?;
        if rows.len() < count {
            snapshot.read(&format!("CLOSE {cursor}")).await?;
            self.rows_left = 0;
        }
        Ok(rows)
    }
}
