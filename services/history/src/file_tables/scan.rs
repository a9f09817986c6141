//! A file table as DataFusion sees it.

use std::sync::Arc;

use anyhow::{Context, Result};
use async_trait::async_trait;
use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::{ExecutionPlan, SendableRecordBatchStream};

use super::catalog::{self, Table};
use super::description::{Description, Format, schema};
use super::source::File;
use super::{parquet, text};
use crate::error::{SqlError, external};
use crate::kernel::Kernel;

/// How many files a scan decodes at once.
const PARTITIONS_MAX: usize = 4;
/// A batch ends at either of these sizes.
pub const BATCH_ROWS: usize = 4096;
pub const BATCH_BYTES: usize = 1 << 20;

/// Takes the columns of a batch and its number of rows. An error ends the scan.
pub type Sink<'a> = &'a mut dyn FnMut(Vec<ArrayRef>, usize) -> Result<()>;

/// The table `files.NAME`, or `None` if the caller sees no such description.
pub async fn provider(kernel: &Kernel, name: &str) -> Result<Option<Arc<dyn TableProvider>>> {
    let Some(table) = catalog::find(kernel, name).await? else {
        return Ok(None);
    };
    Ok(Some(Arc::new(Provider {
        kernel: kernel.clone(),
        schema: schema(&table.description.columns),
        table,
    })))
}

/// Decodes the description's columns of the files. It blocks the thread.
pub fn read(files: &[Arc<File>], description: &Description, sink: Sink<'_>) -> Result<()> {
    for file in files {
        let done = match description.format {
            Format::Parquet => parquet::read(file, description, sink),
            Format::Csv | Format::Jsonl => text::read(file, description, sink),
        };
        done.with_context(|| file.path())?;
    }
    Ok(())
}

#[derive(Debug)]
struct Provider {
    kernel: Kernel,
    schema: SchemaRef,
    table: Table,
}

#[async_trait]
impl TableProvider for Provider {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&[usize]>,
        _filters: &[Expr],
        limit: Option<usize>,
    ) -> datafusion::error::Result<Arc<dyn ExecutionPlan>> {
        let mut description = self.table.description.clone();
        if let Some(projection) = projection {
            description.columns = projection
                .iter()
                .map(|index| description.columns[*index].clone())
                .collect();
        }
        let files = self
            .table
            .location
            .files(&self.kernel, &description.options);
        let files = files.await.map_err(external)?;
        let schema = schema(&description.columns);
        let count = state
            .config()
            .target_partitions()
            .min(files.len())
            .clamp(1, PARTITIONS_MAX);
        let partition = |first: usize| -> Arc<dyn PartitionStream> {
            Arc::new(Partition {
                schema: Arc::clone(&schema),
                description: description.clone(),
                files: files.iter().skip(first).step_by(count).cloned().collect(),
            })
        };
        let partitions = (0..count).map(partition).collect();
        Ok(Arc::new(StreamingTableExec::try_new(
            schema,
            partitions,
            None,
            [],
            false,
            limit,
        )?))
    }
}

#[derive(Clone, Debug)]
struct Partition {
    schema: SchemaRef,
    description: Description,
    files: Vec<Arc<File>>,
}

impl PartitionStream for Partition {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _context: Arc<TaskContext>) -> SendableRecordBatchStream {
        // The decoder is at most two batches ahead: one in the channel, and one that waits for it.
        let mut stream = RecordBatchReceiverStreamBuilder::new(Arc::clone(&self.schema), 1);
        let (sender, partition) = (stream.tx(), self.clone());
        stream.spawn_blocking(move || {
            let mut send = |columns: Vec<ArrayRef>, rows: usize| -> Result<()> {
                let size = RecordBatchOptions::new().with_row_count(Some(rows));
                let batch = RecordBatch::try_new_with_options(
                    Arc::clone(&partition.schema),
                    columns,
                    &size,
                )?;
                sender
                    .blocking_send(Ok(batch))
                    .ok()
                    .context("the query has ended")
            };
            read(&partition.files, &partition.description, &mut send)
                .map_err(|error| external(in_query(&error)))
        });
        stream.build()
    }
}

/// Names the command that takes the options of a hint.
fn in_query(error: &anyhow::Error) -> SqlError {
    let mut error = SqlError::of(error);
    if let Some(hint) = error.hint.as_mut().filter(|hint| hint.contains("--")) {
        hint.insert_str(0, "with `dbos history table add --replace`: ");
    }
    error
}
