//! Gives the Parquet decoder a file page by page, so that memory does not grow with a row group.

use std::io::{self, Read};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Result, ensure};
use bytes::Bytes;
use datafusion::parquet::errors::{self, ParquetError};
use datafusion::parquet::file::reader::{ChunkReader, Length};

use crate::file_tables::source::File;

/// The largest stored page, and the largest footer.
const CHUNK_BYTES_MAX: usize = 64 << 20;
/// The decoder reads a page's header byte by byte.
const READ_AHEAD_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub struct Chunks {
    file: Arc<File>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    offset: u64,
    cached: Bytes,
    /// The decoder turns errors into text, which would lose the kernel's SQLSTATE.
    failure: Option<anyhow::Error>,
}

impl Chunks {
    pub fn new(file: &Arc<File>) -> Self {
        Self {
            file: Arc::clone(file),
            state: Arc::default(),
        }
    }

    /// Exactly `length` bytes.
    pub fn range(&self, start: u64, length: usize) -> Result<Bytes> {
        let end = start.saturating_add(length as u64);
        ensure!(end <= self.file.size, "it refers to bytes beyond its end");
        ensure!(
            length <= CHUNK_BYTES_MAX,
            "a page or the footer has more than {CHUNK_BYTES_MAX} bytes"
        );
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if start < state.offset || end > state.offset + state.cached.len() as u64 {
            match self.file.read(start, length.max(READ_AHEAD_BYTES)) {
                Ok(data) => (state.offset, state.cached) = (start, data.into()),
                Err(error) => anyhow::bail!("{}", state.failure.insert(error)),
            }
        }
        let first = (start - state.offset) as usize;
        Ok(state.cached.slice(first..first + length))
    }

    /// The cause of the decoder's error: a failed read, or else the file's content.
    pub fn cause(&self, error: impl std::fmt::Display) -> anyhow::Error {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.failure.take().unwrap_or_else(|| {
            crate::file_tables::bad_file(
                format!("cannot read the file as Parquet: {error}"),
                "write the file again, or pass another --format",
            )
        })
    }
}

impl Length for Chunks {
    fn len(&self) -> u64 {
        self.file.size
    }
}

impl ChunkReader for Chunks {
    type T = Cursor;

    fn get_read(&self, offset: u64) -> errors::Result<Cursor> {
        Ok(Cursor {
            chunks: self.clone(),
            offset,
        })
    }

    fn get_bytes(&self, start: u64, length: usize) -> errors::Result<Bytes> {
        self.range(start, length)
            .map_err(|error| ParquetError::General(error.to_string()))
    }
}

pub struct Cursor {
    chunks: Chunks,
    offset: u64,
}

impl Read for Cursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self
            .chunks
            .len()
            .saturating_sub(self.offset)
            .min(buffer.len() as u64);
        let data = self
            .chunks
            .range(self.offset, length as usize)
            .map_err(io::Error::other)?;
        buffer[..data.len()].copy_from_slice(&data);
        self.offset += length;
        Ok(data.len())
    }
}
