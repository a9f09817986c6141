//! The state of one COPY FROM: collects the client's records in batches, and has threads decode them.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::utility::copy::{Header, Options};
use tokio::task::JoinHandle;

use super::bad_format;
use super::decode::{Batch, Decoder, Rows};
use super::records::Records;
use crate::backend::{Column, Notice, RowEncoder, Statement};
use crate::budget::Held;
use crate::simple::Suspended;

/// A batch costs a request to each partition for its keys, and another for its unique values.
const BATCH_ROWS_MAX: usize = 2048;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// Batches that threads decode while an earlier one is inserted, and their bytes.
const AHEAD_BATCHES_MAX: usize = 4;
const AHEAD_BYTES_MAX: usize = 4 << 20;
/// Further notices of triggers are dropped.
const NOTICES_MAX: usize = 1000;

/// A batch that a thread decodes.
pub(super) struct Decoding {
    pub batch: Arc<Batch>,
    pub rows: JoinHandle<Rows>,
}

pub struct Load {
    pub(super) decoder: Arc<Decoder>,
    pub(super) encoder: Option<Arc<dyn RowEncoder>>,
    pub(super) records: Records,
    expects_header: bool,
    /// The first of the empty lines since the last row. They are an error only if a row follows.
    empty_line: Option<u64>,
    /// The batch that is being filled.
    pub(super) batch: Batch,
    /// Earlier batches that are not inserted yet, oldest first.
    pub(super) ahead: VecDeque<Decoding>,
    /// Planned INSERT statements, by their number of rows.
    pub(super) inserts: Vec<(usize, Rc<Statement>)>,
    pub(super) rows_inserted: u64,
    /// The table's foreign keys to itself are checked when the load ends.
    pub(super) defers_checks: bool,
    pub(super) has_triggers: bool,
    /// What the triggers have reported.
    pub(super) notices: Vec<Notice>,
    /// Memory of an incomplete record, and of the batches in `ahead`.
    held: Held,
    /// In a simple query, the statements that follow the COPY.
    pub(crate) query: Option<Suspended>,
}

impl Load {
    pub fn new(table: Vec<String>, columns: &[Column], options: Rc<Options>, held: Held) -> Self {
        Self {
            decoder: Arc::new(Decoder::new(table, columns, &options)),
            encoder: None,
            expects_header: options.header != Header::Absent,
            records: Records::new(options),
            empty_line: None,
            batch: Batch::default(),
            ahead: VecDeque::new(),
            inserts: Vec::new(),
            rows_inserted: 0,
            defers_checks: false,
            has_triggers: false,
            notices: Vec::new(),
            held,
            query: None,
        }
    }

    /// Collects records until the batch is full. Returns false if the data ran out first.
    pub(super) fn fill(&mut self, is_last: bool) -> Result<bool> {
        while self.batch.lines.len() < BATCH_ROWS_MAX && self.batch.bytes < BATCH_BYTES_MAX {
            let line = self.records.line;
            let record = self.records.next(is_last);
            match record.map_err(|error| error.context(self.decoder.context(line)))? {
                Some(record) => self.add(record, line)?,
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    fn add(&mut self, record: Bytes, line: u64) -> Result<()> {
        if std::mem::take(&mut self.expects_header) {
            return self.decoder.check_header(&record, line);
        }
        let columns = &self.decoder.columns;
        if record.is_empty() && columns.len() > 1 {
            self.empty_line.get_or_insert(line);
            return Ok(());
        }
        if let Some(line) = self.empty_line {
            let message = format!("missing data for column \"{}\"", columns[1].name);
            let error = bad_format(message).detail("The line is empty.");
            return Err(error.context(self.decoder.context(line)));
        }
        self.batch.bytes += record.len();
        self.batch.lines.push(line);
        self.batch.records.push(record);
        Ok(())
    }

    /// Gives the records that were collected to a thread.
    pub(super) fn end_batch(&mut self, session: Arc<Context>) {
        if !self.batch.lines.is_empty() {
            let batch = Arc::new(std::mem::take(&mut self.batch));
            let decoding = self.decode(batch, self.encoder.clone(), session);
            self.ahead.push_back(decoding);
        }
    }

    pub(super) fn decode(
        &self,
        batch: Arc<Batch>,
        encoder: Option<Arc<dyn RowEncoder>>,
        session: Arc<Context>,
    ) -> Decoding {
        let (decoder, own) = (Arc::clone(&self.decoder), Arc::clone(&batch));
        let decode = move || decoder.decode(&own, encoder.as_deref(), &session);
        let rows = tokio::task::spawn_blocking(decode);
        Decoding { batch, rows }
    }

    /// The oldest batch, if it is decoded or must be waited for. With `ends` every batch must.
    pub(super) fn next_due(&mut self, ends: bool) -> Option<Decoding> {
        let is_due = ends
            || self.ahead.front()?.rows.is_finished()
            || self.ahead.len() > AHEAD_BATCHES_MAX
            || self.bytes_ahead() > AHEAD_BYTES_MAX
            || self.hold_memory().is_err();
        is_due.then(|| self.ahead.pop_front())?
    }

    fn bytes_ahead(&self) -> usize {
        self.ahead.iter().map(|own| own.batch.bytes).sum()
    }

    /// 53200 if the node has no room for the data that waits.
    pub(super) fn hold_memory(&mut self) -> Result<()> {
        self.held
            .resize(self.bytes_ahead() + self.records.buffered_bytes())
    }

    pub(super) fn keep_notices(&mut self, notices: Vec<Notice>) {
        let room = NOTICES_MAX - self.notices.len();
        self.notices.extend(notices.into_iter().take(room));
    }

    /// The client gave up with CopyFail.
    pub fn aborted(&self, reason: &str) -> Error {
        Error::new(
            sqlstate::QUERY_CANCELED,
            format!("COPY from stdin failed: {reason}"),
        )
        .context(self.decoder.context(self.records.line))
    }
}
