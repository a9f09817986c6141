//! The files of a segment: their columns, and how they are written and read.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::parquet::arrow::arrow_reader::{
    ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use datafusion::parquet::arrow::arrow_writer::{ArrowWriter, ArrowWriterOptions};
use datafusion::parquet::basic::{Compression, Encoding, ZstdLevel};
use datafusion::parquet::file::properties::WriterProperties;
use serde::{Deserialize, Serialize};

use super::columns::{Text, numbers, raw_bytes, schema};
use super::derive::derive;
use super::directory::{SEGMENTS, create_file};

/// The size in memory at which the drain and the compaction close a segment.
pub const RAW_BYTES_FULL: usize = 128 << 20;
const ROW_GROUP_ROWS: usize = 65_536;
const PAGE_ROWS: usize = 8192;

/// The columns of `dbos.provenance_events`.
pub const FEED: &str = "partition_id int4, position int8, at timestamptz, transaction_id int8, \
    kind text, database_name text, table_name text, table_oid int8, key text, old_row text, \
    new_row text, user_name text, procedure_name text, job text, workflow text, mount text, \
    lost int8";
/// The columns of `provenance.accesses`.
pub const ACCESSES: &str = "at timestamptz, transaction_id int8, actor text, action text, \
    object text, block int8, container text, identity text, user_name text, procedure_name text, \
    workflow text, mount text";
const NAMES: &str = "identity text, user_name text, parent text, name text, is_alias bool, \
    named_at timestamptz, kept_at timestamptz, table_oid int8";
const JOBS: &str = "pool int4, job_id int8, name text, user_name text, kind text, state text, \
    priority int4, cron text, tasks int8, succeeded int8, failed int8, cancelled int8, \
    aborted int8, submitted_at timestamptz, started_at timestamptz, cancelled_at timestamptz, \
    finished_at timestamptz, expired_at timestamptz";
const ATTEMPTS: &str = "pool int4, job_id int8, task_index int8, attempt int4, user_name text, \
    worker_id int4, host text, command text, cpus int4, started_at timestamptz, \
    finished_at timestamptz, cause text, exit_code int4, signal int4, cpu_s float8, \
    peak_memory int8, limits text, detail text, readers text, expired_at timestamptz";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Table {
    Events,
    /// A file's `object` is its inode here, because a later segment may rename it.
    Accesses,
    /// The names that files have had.
    Names,
    Jobs,
    Attempts,
}

impl Table {
    /// The tables that users query, and that other programs find by a glob.
    pub const PUBLIC: [Self; 3] = [Self::Events, Self::Jobs, Self::Attempts];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Events => "events",
            Self::Accesses => "accesses",
            Self::Names => "names",
            Self::Jobs => "jobs",
            Self::Attempts => "attempts",
        }
    }

    pub fn columns(self) -> String {
        match self {
            Self::Events => format!("{FEED}, actor text, identity text, queue text, message text"),
            Self::Accesses => format!("{ACCESSES}, table_oid int8"),
            Self::Names => NAMES.into(),
            Self::Jobs => JOBS.into(),
            Self::Attempts => ATTEMPTS.into(),
        }
    }

    pub fn schema(self) -> SchemaRef {
        schema(&self.columns())
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct FileSize {
    pub rows: usize,
    pub bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Segment {
    /// Random, so that no name is ever used for other content.
    pub id: String,
    /// The times of the first and the last event.
    pub first_at: i64,
    pub last_at: i64,
    pub raw_bytes: usize,
    /// The number of rows of the kinds `gap` and `expired`.
    pub gaps: usize,
    /// A table without rows has no file.
    pub files: BTreeMap<Table, FileSize>,
}

impl Segment {
    /// Writes and syncs the files for events with the columns [`FEED`]. None if there are no events.
    pub fn write(root: &Path, events: &RecordBatch) -> Result<Option<Self>> {
        let at = numbers(events, "at");
        let (Some(&first_at), Some(&last_at)) = (at.iter().min(), at.iter().max()) else {
            return Ok(None);
        };
        let kind = Text::of(events, "kind");
        let is_gap = |row: &usize| matches!(kind.value(*row), "gap" | "expired");
        let mut segment = Self {
            id: uuid::Uuid::new_v4().simple().to_string(),
            first_at,
            last_at,
            raw_bytes: raw_bytes(events),
            gaps: (0..at.len()).filter(is_gap).count(),
            files: BTreeMap::new(),
        };
        for (table, batch) in derive(events)? {
            let (path, rows) = (segment.path(root, table), batch.num_rows());
            if rows > 0 {
                let written = write_file(&path, &batch);
                let bytes = written.with_context(|| format!("cannot write {}", path.display()))?;
                segment.files.insert(table, FileSize { rows, bytes });
            }
        }
        Ok(Some(segment))
    }

    pub fn path(&self, root: &Path, table: Table) -> PathBuf {
        root.join(SEGMENTS)
            .join(format!("{}.{}", self.id, table.name()))
    }

    /// The events, with the columns [`FEED`].
    pub fn events(&self, root: &Path) -> Result<RecordBatch> {
        self.read(root, Table::Events, &schema(FEED))
    }

    /// Reads some columns of a table, which must be in the table's order.
    pub fn read(&self, root: &Path, table: Table, columns: &SchemaRef) -> Result<RecordBatch> {
        if !self.files.contains_key(&table) {
            return Ok(RecordBatch::new_empty(columns.clone()));
        }
        let path = self.path(root, table);
        read_file(&path, table, columns).with_context(|| format!("cannot read {}", path.display()))
    }
}

fn write_file(path: &Path, batch: &RecordBatch) -> Result<u64> {
    let mut properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(ZstdLevel::default()))
        .set_max_row_group_row_count(Some(ROW_GROUP_ROWS))
        .set_data_page_row_count_limit(PAGE_ROWS);
    // A dictionary of values that hardly repeat only costs time.
    for field in batch.schema().fields() {
        let name = field.name().as_str();
        let is_counter = matches!(field.data_type(), DataType::Timestamp(..)) || name == "position";
        if is_counter {
            properties = properties.set_column_encoding(name.into(), Encoding::DELTA_BINARY_PACKED);
        }
        if is_counter || ["transaction_id", "key", "old_row", "new_row"].contains(&name) {
            properties = properties.set_column_dictionary_enabled(name.into(), false);
        }
    }
    // With Arrow's metadata, pandas would get string views, which it cannot use.
    let options = ArrowWriterOptions::new().with_skip_arrow_metadata(true);
    let options = options.with_properties(properties.build());
    let mut writer =
        ArrowWriter::try_new_with_options(create_file(path)?, batch.schema(), options)?;
    writer.write(batch)?;
    let file = writer.into_inner()?;
    file.sync_all()?;
    Ok(file.metadata()?.len())
}

fn read_file(path: &Path, table: Table, columns: &SchemaRef) -> Result<RecordBatch> {
    let options = ArrowReaderOptions::new().with_schema(table.schema());
    let reader = ParquetRecordBatchReaderBuilder::try_new_with_options(File::open(path)?, options)?;
    let names = columns.fields().iter().map(|field| field.name().as_str());
    let mask = datafusion::parquet::arrow::ProjectionMask::columns(reader.parquet_schema(), names);
    let batches = reader
        .with_projection(mask)
        .with_batch_size(1 << 20)
        .build()?;
    Ok(concat_batches(
        columns,
        &batches.collect::<Result<Vec<_>, _>>()?,
    )?)
}
