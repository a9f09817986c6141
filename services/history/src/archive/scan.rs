//! Scans the files of one table. The manifest names them, so no folder is listed.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::datasource::file_format::{FileFormat, parquet::ParquetFormat};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, ParquetSource};
use datafusion::error::Result;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::logical_expr::{Expr, TableType};
use datafusion::object_store::path::Path as Location;
use datafusion::physical_plan::ExecutionPlan;

use super::segment::{Segment, Table};

#[derive(Debug)]
pub struct Files {
    schema: SchemaRef,
    files: Vec<PartitionedFile>,
}

impl Files {
    pub fn new<'a>(
        root: &Path,
        table: Table,
        segments: impl Iterator<Item = &'a Segment>,
    ) -> anyhow::Result<Self> {
        let mut files = Vec::new();
        for segment in segments {
            if let Some(size) = segment.files.get(&table) {
                let mut file = PartitionedFile::new("", size.bytes);
                file.object_meta.location =
                    Location::from_absolute_path(segment.path(root, table))?;
                files.push(file);
            }
        }
        let schema = table.schema();
        Ok(Self { schema, files })
    }
}

#[async_trait]
impl TableProvider for Files {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    /// The physical optimiser passes the filters to the Parquet reader later.
    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&[usize]>,
        _filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let files = FileGroup::new(self.files.clone());
        let groups = match files.is_empty() {
            true => vec![files],
            false => files.split_files(state.config().target_partitions()),
        };
        let source = Arc::new(ParquetSource::new(self.schema()));
        let scan = FileScanConfigBuilder::new(ObjectStoreUrl::local_filesystem(), source)
            .with_file_groups(groups)
            .with_projection_indices(projection.map(<[usize]>::to_vec))?
            .with_limit(limit);
        ParquetFormat::new()
            .create_physical_plan(state, scan.build())
            .await
    }
}
