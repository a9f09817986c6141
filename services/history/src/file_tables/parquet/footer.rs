//! Loads a file's metadata. The library parses a schema recursively and without a limit, so this
//! module bounds the schema's size first, and its depth before any other code sees it.

use anyhow::{Context, Result, ensure};
use bytes::Buf;
use datafusion::arrow::datatypes::TimeUnit;
use datafusion::datasource::file_format::parquet::Int96Coercer;
use datafusion::parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use datafusion::parquet::file::metadata::ParquetMetaDataReader;
use datafusion::parquet::file::reader::Length;
use datafusion::parquet::schema::types::Type;

use super::chunks::Chunks;

const ELEMENTS_MAX: u64 = 5000;
const DEPTH_MAX: usize = 32;
/// Enough for a schema in which each element is inside the one before it.
const STACK_BYTES: usize = 64 << 20;

pub fn load(chunks: &Chunks) -> Result<ArrowReaderMetadata> {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let source = chunks.clone();
    let loaded = thread.spawn(move || parse(&source))?.join();
    let loaded = loaded.map_err(|_| chunks.cause("its footer is damaged"))?;
    loaded.map_err(|error| chunks.cause(error))
}

fn parse(chunks: &Chunks) -> Result<ArrowReaderMetadata> {
    let end = chunks.len().checked_sub(8).context("it is too short")?;
    let mut tail = chunks.range(end, 8)?;
    ensure!(
        tail.ends_with(b"PAR1"),
        "it is incomplete, encrypted or of another format"
    );
    let length = tail.get_u32_le();
    let start = end.checked_sub(length.into()).context("it is too short")?;
    let footer = chunks.range(start, length as usize)?;
    let elements = schema_elements(&footer).context("its footer is damaged")?;
    ensure!(
        elements <= ELEMENTS_MAX,
        "its schema has more than {ELEMENTS_MAX} elements"
    );
    let metadata = ParquetMetaDataReader::decode_metadata(&footer)?;
    ensure!(
        depth(metadata.file_metadata().schema()) <= DEPTH_MAX,
        "its schema has more than {DEPTH_MAX} levels"
    );
    // Parquet's own types are the same for all writers; an embedded Arrow schema is not.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let loaded = ArrowReaderMetadata::try_new(metadata.into(), options.clone())?;
    // As nanoseconds, Spark's INT96 timestamps would wrap around after the year 2262.
    let coercer = Int96Coercer::new(
        loaded.parquet_schema(),
        loaded.schema(),
        &TimeUnit::Microsecond,
    );
    Ok(match coercer.coerce() {
        Some(schema) => ArrowReaderMetadata::try_new(
            loaded.metadata().clone(),
            options.with_schema(schema.into()),
        )?,
        None => loaded,
    })
}

/// A footer starts with its version and the list of schema elements, in Thrift's compact protocol.
fn schema_elements(footer: &[u8]) -> Option<u64> {
    const NEXT_I32: u8 = 0x15;
    const NEXT_LIST: u8 = 0x19;
    let [NEXT_I32, 0..0x80, NEXT_LIST, header, varint @ ..] = footer else {
        return None;
    };
    if header >> 4 < 15 {
        return Some((header >> 4).into());
    }
    let last = varint.iter().take(5).position(|byte| *byte < 0x80)?;
    Some(
        varint[..=last]
            .iter()
            .rfold(0, |high, byte| (high << 7) | u64::from(byte & 0x7f)),
    )
}

fn depth(element: &Type) -> usize {
    match element.is_group() {
        true => {
            1 + element
                .get_fields()
                .iter()
                .map(|field| depth(field))
                .max()
                .unwrap_or(0)
        }
        false => 0,
    }
}
