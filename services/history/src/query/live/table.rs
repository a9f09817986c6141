//! Finds a live table in the kernel's catalogue, and plans its scans.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::streaming::StreamingTableExec;
use postgres_protocol::escape::escape_identifier;

use super::column::LiveColumn;
use super::filter;
use super::scan::Scan;
use crate::error::external;
use crate::query::snapshot::Snapshot;

#[derive(Debug)]
pub struct LiveTable {
    snapshot: Arc<Snapshot>,
    /// Quoted and qualified.
    name: String,
    columns: Vec<LiveColumn>,
    key: Vec<String>,
}

impl LiveTable {
    pub async fn find(
        snapshot: &Arc<Snapshot>,
        schema: &str,
        name: &str,
    ) -> anyhow::Result<Option<Self>> {
        let sql = include_str!("../sql/columns.sql");
        let rows = snapshot.kernel.sql().query(sql, &[&schema, &name]).await?;
        let (mut columns, mut key) = (Vec::new(), BTreeMap::new());
        for row in &rows {
            let column = LiveColumn::new(row)?;
            if let Some(position) = row.try_get::<_, Option<i32>>("key_position")? {
                key.insert(position, column.sql.clone());
            }
            columns.push(column);
        }
        Ok((!rows.is_empty()).then(|| Self {
            snapshot: snapshot.clone(),
            name: [schema, name].map(escape_identifier).join("."),
            columns,
            key: key.into_values().collect(),
        }))
    }
}

fn schema_of(columns: &[LiveColumn]) -> SchemaRef {
    let fields: Vec<_> = columns.iter().map(|column| column.field.clone()).collect();
    Arc::new(Schema::new(fields))
}

#[async_trait]
impl TableProvider for LiveTable {
    fn schema(&self) -> SchemaRef {
        schema_of(&self.columns)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = |expr: &&Expr| match filter::to_sql(expr, &self.columns) {
            Some(_) => TableProviderFilterPushDown::Exact,
            None => TableProviderFilterPushDown::Unsupported,
        };
        Ok(filters.iter().map(support).collect())
    }

    async fn scan(
        &self,
        _: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let columns = match projection {
            Some(indexes) => indexes
                .iter()
                .map(|&index| self.columns[index].clone())
                .collect(),
            None => self.columns.clone(),
        };
        // The optimiser may have rewritten a filter since it was accepted.
        let condition = |expr: &Expr| {
            let lost =
                || datafusion::common::plan_datafusion_err!("cannot send {expr} to the kernel");
            filter::to_sql(expr, &self.columns).ok_or_else(lost)
        };
        let schema = schema_of(&columns);
        let mut scan = Scan {
            snapshot: self.snapshot.clone(),
            table: self.name.clone(),
            key: self.key.clone(),
            conditions: filters.iter().map(condition).collect::<Result<_>>()?,
            schema: schema.clone(),
            columns,
            limit,
        };
        scan.choose_paging().await.map_err(external)?;
        Ok(Arc::new(StreamingTableExec::try_new(
            schema,
            vec![Arc::new(scan)],
            None,
            [],
            false,
            limit,
        )?))
    }
}
