//! The rows of a cursor: the first ones in a temporary file, and the last batch in memory.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kernel_base::error::{Error, Result};
use kernel_base::scratch::{Scratch, ScratchFile};
use kernel_sql_types::Value;
use kernel_sql_types::codec::value;
use kernel_sql_types::stream::RowStream;

use crate::queue::kept_bytes;

/// A page ends with the row that exceeds this size. A FETCH reads whole pages.
const PAGE_BYTES: usize = 32 << 10;

type Row = Vec<Value>;

/// Where a page ends: the rows and bytes up to there.
#[derive(Clone, Copy, Default)]
struct Mark {
    rows: i64,
    bytes: u64,
}

#[derive(Default)]
struct Pages {
    file: Option<Box<dyn ScratchFile>>,
    ends: Vec<Mark>,
}

/// Takes the batches of a running query.
pub(super) struct Spool {
    scratch: Scratch,
    pages: Mutex<Pages>,
}

impl Spool {
    pub fn new(scratch: Scratch) -> Arc<Self> {
        let pages = Mutex::default();
        Arc::new(Self { scratch, pages })
    }

    fn lock(&self) -> MutexGuard<'_, Pages> {
        self.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn finish(&self, last: Vec<Row>) -> CursorRows {
        let pages = Arc::new(std::mem::take(&mut *self.lock()));
        CursorRows {
            skipped: pages.end().rows,
            pages,
            last,
        }
    }
}

impl RowStream for Spool {
    fn begin(&self) -> Result<()> {
        *self.lock() = Pages::default();
        Ok(())
    }

    fn send(&self, rows: Vec<Row>) -> Result<()> {
        let mut pages = self.lock();
        let (start, mut encoded, mut page_start) = (pages.end(), Vec::new(), 0);
        for (row, count) in rows.iter().zip(1..) {
            value::put_all(&mut encoded, row);
            if encoded.len() - page_start >= PAGE_BYTES || count == rows.len() {
                page_start = encoded.len();
                pages.ends.push(Mark {
                    rows: start.rows + count as i64,
                    bytes: start.bytes + encoded.len() as u64,
                });
            }
        }
        let file = pages.file.take().map_or_else(|| (self.scratch)(), Ok)?;
        pages.file.insert(file).append(&encoded)
    }
}

impl Pages {
    fn end(&self) -> Mark {
        self.ends.last().copied().unwrap_or_default()
    }

    /// The rows `first..=last`, counted from 1. 54000 if they exceed `bytes_max`.
    fn read(&self, first: i64, last: i64, bytes_max: usize) -> Result<Vec<Row>> {
        let damaged = || {
            Error::new(
                sqlstate::DATA_CORRUPTED,
                "the temporary file of a cursor is damaged",
            )
        };
        let file = self.file.as_ref().ok_or_else(damaged)?;
        let page = self.ends.partition_point(|end| end.rows < first);
        let mut at = page
            .checked_sub(1)
            .map_or_else(Mark::default, |before| self.ends[before]);
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for end in &self.ends[page..] {
            let encoded = file.read(at.bytes, (end.bytes - at.bytes) as usize)?;
            let mut rest = &encoded[..];
            for number in at.rows + 1..=end.rows.min(last) {
                let row = value::take_all(&encoded, &mut rest).ok_or_else(damaged)?;
                if number >= first {
                    bytes += kept_bytes(&row);
                    rows.push(row);
                }
            }
            if bytes > bytes_max {
                let message = format!("a FETCH of more than {bytes_max} bytes");
                return Err(Error::limit_exceeded(message).hint("fetch fewer rows at a time"));
            }
            at = *end;
            if at.rows >= last {
                break;
            }
        }
        Ok(rows)
    }
}

pub(super) struct CursorRows {
    pages: Arc<Pages>,
    /// The rows before `last`.
    skipped: i64,
    last: Vec<Row>,
}

impl CursorRows {
    /// The rest of a result whose first rows are not needed again.
    pub fn after(skipped: i64, last: Vec<Row>) -> Self {
        let pages = Arc::default();
        Self {
            pages,
            skipped,
            last,
        }
    }

    pub fn count(&self) -> i64 {
        self.skipped + self.last.len() as i64
    }

    /// A file counts as one batch, which also bounds the number of open files.
    pub fn memory(&self) -> usize {
        let file = self
            .pages
            .file
            .as_ref()
            .map_or(0, |_| kernel_sql_types::stream::BATCH_BYTES as usize);
        let rows: usize = self.last.iter().map(|row| kept_bytes(row)).sum();
        file + size_of_val(&self.pages.ends[..]) + rows
    }

    /// The rows `first..=last`, counted from 1.
    pub async fn read(&self, first: i64, last: i64, bytes_max: usize) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        if first <= last.min(self.skipped) {
            let pages = Arc::clone(&self.pages);
            let read = tokio::task::spawn_blocking(move || pages.read(first, last, bytes_max));
            rows =
                (read.await).map_err(|_| Error::internal("the read of a cursor has stopped"))??;
        }
        let in_memory = first.max(self.skipped + 1)..=last;
        rows.extend(in_memory.map(|n| self.last[(n - self.skipped - 1) as usize].clone()));
        Ok(rows)
    }
}
