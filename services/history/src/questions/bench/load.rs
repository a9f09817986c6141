//! Writes the archive, and copies each of its files into PostgreSQL.

use std::path::{Path, PathBuf};

use anyhow::Result;
use bytes::{BufMut, Bytes};
use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{
    DataType, Float64Type, Int32Type, Int64Type, TimestampMicrosecondType,
};
use dbos_client::Target;
use futures::{SinkExt, StreamExt, TryStreamExt};

use super::generate::Workload;
use crate::archive::directory::Writer;
use crate::archive::segment::{Segment, Table};
use crate::archive::sql;
use crate::kernel::connect;
use crate::output::tell;

/// About what the drain puts into a full segment.
const SEGMENT_EVENTS: usize = 300_000;
/// PostgreSQL counts microseconds from the year 2000.
const POSTGRES_EPOCH: i64 = 946_684_800_000_000;

pub async fn load(workload: Workload, root: &Path, postgres: &Target, cores: usize) -> Result<()> {
    let client = connect(postgres).await?;
    for table in Table::PUBLIC
        .into_iter()
        .chain([Table::Accesses, Table::Names])
    {
        let create = format!(
            "CREATE UNLOGGED TABLE {} ({})",
            table.name(),
            table.columns()
        );
        client.batch_execute(&create).await?;
    }
    for script in [
        sql!("0001_archive"),
        sql!("bench/kernel"),
        sql!("../../provenance/sql/subjects"),
        sql!("bench/questions"),
    ] {
        client.batch_execute(script).await?;
    }
    client
        .execute(sql!("archive/set_directory"), &[&root.to_str(), &true])
        .await?;
    let database = client
        .query_one(sql!("archive/session"), &[])
        .await?
        .try_get(0)?;
    Writer::create(root, database).await?;
    let mut writer = Writer::open(root, database).await?;
    let starts = futures::stream::iter((0..workload.events).step_by(SEGMENT_EVENTS));
    let mut segments = starts
        .map(|start| load_segment(workload, start, root.into(), postgres))
        .buffered(cores + 1);
    while let Some(segment) = segments.try_next().await? {
        writer.manifest.segments.extend(segment);
        let done = workload
            .events
            .min(writer.manifest.segments.len() * SEGMENT_EVENTS);
        tell(format!("loaded {done} of {} events", workload.events));
    }
    writer.commit()?;
    tell("building PostgreSQL's indexes");
    for statement in sql!("bench/indexes").split(';') {
        client.batch_execute(statement).await?;
    }
    Ok(())
}

async fn load_segment(
    workload: Workload,
    start: usize,
    root: PathBuf,
    postgres: &Target,
) -> Result<Option<Segment>> {
    let write = move || {
        let events = workload.generate(start..workload.events.min(start + SEGMENT_EVENTS))?;
        let (segment, mut copies) = (Segment::write(&root, &events)?, Vec::new());
        if let Some(segment) = &segment {
            for &table in segment.files.keys() {
                copies.push((table, encode(&segment.read(&root, table, &table.schema())?)));
            }
        }
        anyhow::Ok((segment, copies))
    };
    let (segment, copies) = tokio::task::spawn_blocking(write).await??;
    let client = connect(postgres).await?;
    for (table, mut data) in copies {
        let copy = format!("COPY {} FROM STDIN (FORMAT binary)", table.name());
        let mut sink = Box::pin(client.copy_in(&copy).await?);
        while !data.is_empty() {
            sink.send(data.split_to(data.len().min(1 << 20))).await?;
        }
        sink.as_mut().finish().await?;
    }
    Ok(segment)
}

/// The rows in the binary format of COPY.
fn encode(rows: &RecordBatch) -> Bytes {
    let mut out = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0".to_vec();
    for row in 0..rows.num_rows() {
        out.put_i16(rows.num_columns() as i16);
        for column in rows.columns() {
            if column.is_null(row) {
                out.put_i32(-1);
                continue;
            }
            let value: &[u8] = match column.data_type() {
                DataType::Boolean => &[column.as_boolean().value(row).into()],
                DataType::Int32 => &column.as_primitive::<Int32Type>().value(row).to_be_bytes(),
                DataType::Int64 => &column.as_primitive::<Int64Type>().value(row).to_be_bytes(),
                DataType::Float64 => &column
                    .as_primitive::<Float64Type>()
                    .value(row)
                    .to_be_bytes(),
                DataType::Timestamp(..) => {
                    let at = column.as_primitive::<TimestampMicrosecondType>().value(row);
                    &(at - POSTGRES_EPOCH).to_be_bytes()
                }
                _ => column.as_string_view().value(row).as_bytes(),
            };
            out.put_i32(value.len() as i32);
            out.extend_from_slice(value);
        }
    }
    out.put_i16(-1);
    out.into()
}
