//! The rows of a cursor: the first ones in a temporary file, and the last batch in memory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kernel_base::error::{Error, Result};
use kernel_base::scratch::{Scratch, ScratchFile};
use kernel_sql_types::Value;
use kernel_sql_types::codec::value;
use kernel_sql_types::stream::{BATCH_BYTES, RowStream};
use tokio::sync::watch;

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
    /// Threads hold this lock while they use the file, so the event loop reads `rows` instead.
    pages: Mutex<Pages>,
    rows: watch::Sender<i64>,
    /// The client may fetch rows before the query ends, so the query cannot start over.
    is_read_early: bool,
    is_closed: AtomicBool,
}

impl Spool {
    pub fn new(scratch: Scratch, is_read_early: bool) -> Arc<Self> {
        Arc::new(Self {
            scratch,
            pages: Mutex::default(),
            rows: watch::Sender::new(0),
            is_read_early,
            is_closed: AtomicBool::new(false),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Pages> {
        self.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn rows(&self) -> i64 {
        *self.rows.borrow()
    }

    /// Returns when the file has `count` rows, which may be never.
    pub async fn reach(&self, count: i64) {
        // The sender is alive, so the wait cannot fail.
        let _ = self.rows.subscribe().wait_for(|rows| *rows >= count).await;
    }

    /// Makes the query end at its next batch.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }
}

impl RowStream for Spool {
    fn begin(&self) -> Result<()> {
        if self.is_read_early && self.rows() > 0 {
            let message =
                "could not serialize access: a table changed while a cursor was reading it";
            return Err(Error::new(sqlstate::SERIALIZATION_FAILURE, message)
                .hint("run the transaction again"));
        }
        *self.lock() = Pages::default();
        self.rows.send_replace(0);
        Ok(())
    }

    fn send(&self, rows: Vec<Row>) -> Result<bool> {
        if self.is_closed.load(Ordering::Relaxed) {
            return Ok(false);
        }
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
        pages.file.insert(file).append(&encoded)?;
        self.rows.send_replace(pages.end().rows);
        Ok(true)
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
    spool: Option<Arc<Spool>>,
    /// The rows before `last`.
    skipped: i64,
    last: Vec<Row>,
}

impl CursorRows {
    /// The rest of a result whose first rows are not needed again.
    pub fn after(skipped: i64, last: Vec<Row>) -> Self {
        Self {
            spool: None,
            skipped,
            last,
        }
    }

    /// The rows that `spool` has now. `last` is empty unless the query has ended.
    pub fn spooled(spool: &Arc<Spool>, last: Vec<Row>) -> Self {
        let skipped = spool.rows();
        Self {
            spool: (skipped > 0).then(|| Arc::clone(spool)),
            skipped,
            last,
        }
    }

    /// Returns the memory that the rows take.
    pub fn append(&mut self, mut rows: Vec<Row>) -> usize {
        let bytes = rows.iter().map(|row| kept_bytes(row)).sum();
        self.last.append(&mut rows);
        bytes
    }

    /// Drops the rows up to number `last`. The result must have no file.
    pub fn forget(&mut self, last: i64) {
        let count = (last - self.skipped).clamp(0, self.last.len() as i64);
        self.last.drain(..count as usize);
        self.skipped += count;
    }

    pub fn count(&self) -> i64 {
        self.skipped + self.last.len() as i64
    }

    /// A file and its index count as one batch, which also bounds the number of open files.
    pub fn memory(&self) -> usize {
        let file = self.spool.as_ref().map_or(0, |_| BATCH_BYTES as usize);
        file + self.last.iter().map(|row| kept_bytes(row)).sum::<usize>()
    }

    /// The rows `first..=last`, counted from 1.
    pub async fn read(&self, first: i64, last: i64, bytes_max: usize) -> Result<Vec<Row>> {
        let (mut rows, last_in_file) = (Vec::new(), last.min(self.skipped));
        if first <= last_in_file {
            let lost = || Error::internal("the file of a cursor cannot be read");
            let spool = self.spool.clone().ok_or_else(lost)?;
            let read = move || spool.lock().read(first, last_in_file, bytes_max);
            rows = (tokio::task::spawn_blocking(read).await).map_err(|_| lost())??;
        }
        let in_memory = first.max(self.skipped + 1)..=last;
        rows.extend(in_memory.map(|n| self.last[(n - self.skipped - 1) as usize].clone()));
        Ok(rows)
    }
}
