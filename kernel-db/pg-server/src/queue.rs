//! Replies of one connection, in the order of its requests.
//!
//! A part is what one Sync, simple query or Flush asked for: replies, and for some of them a transaction that was submitted
//! and is not finished. Parts are answered strictly in order; everything that is answered when the writer looks goes out in
//! one write. What holds: at most `Limits::pending` parts and about `PENDING_BYTES` of requests wait; past that the reader
//! stops reading, so a client that does not read its replies is held back by TCP. Results that wait count for the whole node (`outcome`).

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures::future::LocalBoxFuture;
use pgwire::messages::extendedquery::{
    BindComplete, CloseComplete, ParseComplete, PortalSuspended,
};
use pgwire::messages::response::{EmptyQueryResponse, TransactionStatus};

use super::backend::{Column, ConnInfo, Failed, Lane, Notice, Outcome, Statement};
use super::budget::Share;
use super::copy;
use super::direct::{Call, DirectReply};
use super::format::Formats;
use super::names::NameChange;
use super::outcome;
use super::reply;
use super::results::CursorState;
pub(super) use super::results::{Cursor, kept_bytes};
use super::running::Running;
use super::settings::severity_rank;
use super::standing::{self, Awaited};
use kernel_base::error::{Error, Result};
use kernel_base::sequence::{Drawn, SessionValues};
use kernel_base::unsent::{Taken, Unsent};
use kernel_sql_syntax::utility::copy::Options;
use kernel_sql_types::DataType;
use kernel_sql_types::time::style;

type Observer = Box<dyn Fn(&Error)>;

/// Requests' bytes whose replies are outstanding, past which the reader waits: one message of the largest size more.
const PENDING_BYTES: usize = 64 << 20;
/// Bytes of the answers under way, if they are like the latest, past which the reader waits before it asks for more results.
const ANSWER_BYTES: usize = 64 << 20;
/// What the first answer is taken for: a client that begins by asking for many large results at once does not fill the node's memory.
const FIRST_ANSWER_BYTES: usize = 4 << 20;
/// Replies are written when so many bytes are ready.
pub(super) const WRITE_BYTES: usize = 256 << 10;

/// One reply or group of replies.
pub enum Reply {
    ParseComplete,
    BindComplete,
    CloseComplete,
    EmptyQuery,
    ParameterDescription(Rc<[DataType]>),
    /// RowDescription, or NoData if there are none.
    Rows {
        columns: Columns,
        formats: Formats,
    },
    /// RowDescription of a portal that was executed right after its Describe.
    RowsOf {
        cursor: Rc<Cursor>,
        columns: Rc<[Column]>,
        formats: Formats,
    },
    /// Rows and completion of an Execute. `describe`: with RowDescription before, as in simple queries.
    Result {
        cursor: Rc<Cursor>,
        columns: Columns,
        formats: Formats,
        max_rows: usize,
        describe: bool,
        /// The settings that the statement ran with. They decide how times are shown.
        context: Arc<kernel_base::context::Context>,
    },
    /// Asks for the data of COPY FROM.
    CopyIn {
        options: Rc<Options>,
        columns: usize,
    },
    /// The last rows and the completion of COPY TO.
    CopyOut {
        cursor: Rc<Cursor>,
        encoder: Arc<Mutex<copy::Encoder>>,
        context: Arc<kernel_base::context::Context>,
    },
    /// Whole messages.
    Encoded(Bytes),
    ParameterStatus {
        name: &'static str,
        value: String,
    },
    Error(Error),
    Fatal(Error),
    Ready(TransactionStatus),
}

/// Replies that go out together once the transaction they wait for, if any, is finished.
#[derive(Default)]
pub struct Part {
    pub replies: Vec<Reply>,
    /// Results to fill from the transaction's outcomes, in order. Empty: nothing was submitted.
    pub cursors: Vec<Rc<Cursor>>,
    /// The changes of statements' names that followed some of `cursors`.
    pub named: Vec<NameChange>,
    /// A call on the short path, in place of the fields above.
    pub call: Option<Call>,
    /// What fills the only one of `cursors`, in place of a transaction.
    pub awaited: Option<Awaited>,
    /// Request bytes, for the bound.
    pub bytes: usize,
}

impl Part {
    /// The statement of `cursors[done]` failed: its replies and all later ones go, but for those in the returned list.
    /// Returned too is the error as the client is to see it.
    pub fn cut(&mut self, done: usize, error: Error) -> (Error, Vec<Reply>) {
        let Some(failed) = self.cursors.get(done).or(self.cursors.last()) else {
            return (error, Vec::new());
        };
        let error = shifted(error, failed.offset);
        let is_failed = |reply: &Reply| match reply {
            Reply::Result { cursor, .. } | Reply::CopyOut { cursor, .. } => {
                Rc::ptr_eq(cursor, failed)
            }
            _ => false,
        };
        let first = self.replies.iter().position(is_failed);
        let mut rest = self.replies.split_off(first.unwrap_or(self.replies.len()));
        rest.retain(|reply| matches!(reply, Reply::Ready(_) | Reply::ParameterStatus { .. }));
        (error, rest)
    }

    /// The changes of names that a failure after `done` statements undoes. As in [`Self::cut`], a
    /// failed commit counts as a failure of the last statement.
    pub fn taken_back(&mut self, done: usize) -> Vec<NameChange> {
        let done = done.min(self.cursors.len().saturating_sub(1));
        let mut named = std::mem::take(&mut self.named);
        named.retain(|change| change.after > done);
        named
    }
}

/// The error of a statement that comes `offset` characters after the beginning of its text.
pub fn shifted(error: Error, offset: u32) -> Error {
    match error.position() {
        Some(position) => error.moved(position + offset),
        None => error,
    }
}

type Submitted = LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>>;

/// The parts that are not answered yet.
pub struct Queue {
    parts: RefCell<VecDeque<Part>>,
    pub running: Running,
    limit: usize,
    bytes: Cell<usize>,
    /// Memory of all requests of the connection, from when they begin to arrive.
    pub share: Share,
    /// Memory of results that clients have not read.
    pub unsent: Arc<Unsent>,
    /// Of what is being written to this one.
    writing: Cell<Option<Taken>>,
    /// Bytes of the largest of the latest answers; older ones count for less.
    answer_bytes: Cell<usize>,
    /// Replies wait for those that follow them. Set by `SET dbos.pipeline_flush`.
    pub flushes_last: Cell<bool>,
    /// Replies wait for the next pushed result, or the next request.
    pub holds_replies: Cell<bool>,
    /// The socket takes a write in several pieces.
    pub can_splice: Cell<bool>,
    pub spliced: RefCell<standing::Spliced>,
    /// An error or a pushed result has been encoded since the last write.
    pub is_urgent: Cell<bool>,
    /// Gets each error 42501 that is sent.
    pub on_denied: OnceCell<Observer>,
    /// Answered parts, so that the reader can see progress.
    pub answered: Cell<u64>,
    /// Responses are on their way into the socket.
    pub is_writing: Cell<bool>,
    /// The changes of names that the reader must undo.
    pub forgotten: RefCell<Vec<NameChange>>,
    /// Lowest severity of notices that the client wants.
    pub min_severity: Cell<u8>,
    /// What the statements answered so far have drawn from sequences.
    pub sequences: RefCell<SessionValues>,
    pub standing: standing::Calls,
    /// A message has arrived behind the newest part.
    pub is_followed: Cell<bool>,
    /// Nothing is added any more.
    pub ended: Cell<bool>,
    /// Why a result could not be encoded. The connection ends once the client has that error.
    failure: RefCell<Option<Error>>,
}

impl Queue {
    pub fn new(limit: usize, share: Share, unsent: Arc<Unsent>, running: Running) -> Self {
        Self {
            parts: RefCell::default(),
            running,
            limit,
            bytes: Cell::new(0),
            share,
            unsent,
            writing: Cell::default(),
            answer_bytes: Cell::new(FIRST_ANSWER_BYTES),
            flushes_last: Cell::new(false),
            holds_replies: Cell::new(false),
            can_splice: Cell::new(false),
            spliced: RefCell::default(),
            is_urgent: Cell::new(false),
            on_denied: OnceCell::new(),
            answered: Cell::new(0),
            is_writing: Cell::new(false),
            forgotten: RefCell::default(),
            min_severity: Cell::new(severity_rank("notice").unwrap_or(0)),
            sequences: RefCell::default(),
            standing: RefCell::default(),
            is_followed: Cell::new(false),
            ended: Cell::new(false),
            failure: RefCell::default(),
        }
    }

    pub fn has_room(&self) -> bool {
        self.parts.borrow().len() < self.limit
            && self.bytes.get() < PENDING_BYTES
            && self.running.has_room()
    }

    /// True if another result may be asked for, if it is like those before it.
    pub fn may_ask(&self) -> bool {
        self.parts.borrow().len() * self.answer_bytes.get() < ANSWER_BYTES
    }

    pub fn is_idle(&self) -> bool {
        self.parts.borrow().is_empty()
    }

    pub fn has_pushed_calls(&self) -> bool {
        self.standing.borrow().values().any(|call| call.is_pushed)
    }

    /// True if `out` and its spliced values are enough for a write.
    pub fn is_full(&self, out: &BytesMut) -> bool {
        out.len() + self.spliced.borrow().bytes >= WRITE_BYTES
    }

    /// True if nothing that must run alone is running.
    pub fn is_open(&self) -> bool {
        self.running.lane() != Some(Lane::Alone)
    }

    /// True if a transaction of `lane` may be submitted now. `ordered`: partitions wait for each other.
    pub fn admits(&self, lane: Lane, ordered: bool) -> bool {
        let Some(running) = self.running.lane() else {
            return true;
        };
        match (running, lane) {
            (Lane::Alone, _) | (_, Lane::Alone) => false,
            (Lane::Partition(a), Lane::Partition(b)) => a == b || !ordered,
            (Lane::Several, _) | (_, Lane::Several) => !ordered,
            _ => true,
        }
    }

    /// Adds a part without a transaction.
    pub fn push(&self, part: Part) {
        self.bytes.set(self.bytes.get() + part.bytes);
        self.is_followed.set(false);
        self.holds_replies.set(false);
        self.parts.borrow_mut().push_back(part);
    }

    /// Adds a part whose results come from `submitted`.
    pub fn push_running(&self, part: Part, lane: Lane, submitted: Submitted) {
        self.running.push(lane, submitted);
        self.push(part);
    }

    /// Encodes replies that are ready. Ready(true): everything is answered and nothing will come.
    pub fn poll_replies(
        &self,
        cx: &mut Context<'_>,
        conn: &ConnInfo,
        out: &mut BytesMut,
    ) -> Poll<Result<bool>> {
        // The client has what was written before.
        self.writing.set(None);
        if let Some(error) = self.failure.take() {
            return Poll::Ready(Err(error));
        }
        // First, so that a long series of responses cannot delay them.
        standing::write_pushed(self, conn, out)?;
        let mut is_held = self.holds_replies.get();
        while !self.is_idle() && !self.is_full(out) {
            let before = out.len();
            let polled = self.poll_oldest(cx, conn, out);
            if let Poll::Ready(Err(error)) = polled {
                // The transaction may have committed, so an ordinary error would mislead.
                reply::error(out, &error, true)?;
                self.failure.replace(Some(error));
                self.is_urgent.set(true);
                break;
            }
            if polled.is_pending() {
                is_held |= self.flushes_last.get();
                break;
            }
            let like_before = self.answer_bytes.get() / 2;
            self.answer_bytes.set(like_before.max(out.len() - before));
        }
        if !out.is_empty() {
            let is_last = self.ended.get() && self.is_idle();
            if is_held && !self.is_urgent.get() && !is_last && !self.is_full(out) {
                return Poll::Pending;
            }
            self.is_urgent.set(false);
            self.holds_replies.set(false);
            self.writing.set(self.unsent.count(out.len()));
            return Poll::Ready(Ok(false));
        }
        if self.ended.get() && self.is_idle() {
            Poll::Ready(Ok(true))
        } else {
            Poll::Pending
        }
    }

    /// Encodes the replies of the oldest part, once its transaction has ended.
    fn poll_oldest(
        &self,
        cx: &mut Context<'_>,
        conn: &ConnInfo,
        out: &mut BytesMut,
    ) -> Poll<Result<()>> {
        let kind = |part: &Part| (part.call.is_some(), !part.cursors.is_empty());
        let (is_direct, is_general) = self.parts.borrow().front().map(kind).unwrap_or_default();
        let outcome = if is_direct {
            match ready!(self.running.poll_direct(cx)) {
                DirectReply::Encoded(reply) if self.respond(&reply, conn, out) => {
                    return Poll::Ready(Ok(()));
                }
                DirectReply::Encoded(reply) => Outcome::of_reply(&reply).map_err(Failed::from),
                DirectReply::General(outcome) => outcome,
            }
        } else if is_general {
            ready!(self.poll_general(cx, conn, out))
        } else {
            Ok(Vec::new())
        };
        match &outcome {
            Ok(_) if is_direct || is_general => conn.activity.count_commit(),
            Ok(_) => {}
            Err(failed) => conn.activity.count_error(&failed.error, true),
        }
        let mut part = self.parts.borrow_mut().pop_front().unwrap_or_default();
        self.count_answered(&part, conn);
        let part = part.call.take().map_or(part, Call::into_part);
        Poll::Ready(self.answer(part, outcome, out))
    }

    /// Writes the response to the oldest part, a call on the short path. Returns false, and does
    /// nothing, if the reply needs the general path.
    fn respond(&self, reply: &Bytes, conn: &ConnInfo, out: &mut BytesMut) -> bool {
        let mut parts = self.parts.borrow_mut();
        let is_written = |part: &&Part| part.call.as_ref().is_some_and(|c| c.respond(reply, out));
        let Some(part) = parts.front().filter(is_written) else {
            return false;
        };
        conn.activity.count_commit();
        self.count_answered(part, conn);
        parts.pop_front();
        true
    }

    fn count_answered(&self, part: &Part, conn: &ConnInfo) {
        self.answered.set(self.answered.get() + 1);
        self.bytes.set(self.bytes.get().saturating_sub(part.bytes));
        self.share.give_back(part.bytes);
        if part.call.is_some() || !part.cursors.is_empty() {
            conn.running.borrow_mut().pop_front();
        }
        match part.replies.last() {
            Some(Reply::Ready(status)) => conn.activity.ready(*status),
            None if part.call.is_some() => conn.activity.ready(TransactionStatus::Idle),
            _ => {}
        }
    }

    /// The outcome of the oldest part's transaction, or of its AWAIT.
    fn poll_general(
        &self,
        cx: &mut Context<'_>,
        conn: &ConnInfo,
        out: &mut BytesMut,
    ) -> Poll<Result<Vec<Outcome>, Failed>> {
        let mut parts = self.parts.borrow_mut();
        let is_followed = parts.len() > 1 || self.is_followed.get();
        if let Some(part) = parts.front_mut().filter(|part| part.awaited.is_some()) {
            return standing::poll(self, part, is_followed, conn, cx, out).map_err(Failed::from);
        }
        drop(parts);
        self.running.poll_general(cx)
    }

    fn answer(
        &self,
        mut part: Part,
        outcome: Result<Vec<Outcome>, Failed>,
        out: &mut BytesMut,
    ) -> Result<()> {
        let (done, error) = match outcome::read(outcome) {
            Ok(done) if done.len() == part.cursors.len() => (done, None),
            Ok(done) => {
                let (results, statements) = (done.len(), part.cursors.len());
                let message = format!("{results} results for {statements} statements");
                (Vec::new(), Some(Error::internal(message)))
            }
            Err(Failed { before, error }) => (before, Some(error)),
        };
        let shown = done.len();
        for (cursor, outcome) in part.cursors.iter().zip(done) {
            cursor.fill(outcome);
        }
        if let Some(error) = error {
            let (error, rest) = part.cut(shown, error);
            self.forgotten.borrow_mut().extend(part.taken_back(shown));
            part.replies.push(Reply::Error(error));
            part.replies.extend(rest);
        }
        part.replies
            .into_iter()
            .try_for_each(|reply| self.encode(reply, out))
    }

    pub(super) fn encode(&self, reply: Reply, out: &mut BytesMut) -> Result<()> {
        match reply {
            Reply::ParseComplete => reply::put(out, &ParseComplete::new()),
            Reply::BindComplete => reply::put(out, &BindComplete::new()),
            Reply::CloseComplete => reply::put(out, &CloseComplete::new()),
            Reply::EmptyQuery => reply::put(out, &EmptyQueryResponse::new()),
            Reply::ParameterDescription(params) => reply::parameter_description(out, &params),
            Reply::Rows { columns, formats } => reply::rows(out, columns.as_deref(), &formats),
            Reply::Result {
                cursor,
                columns,
                formats,
                max_rows,
                describe,
                context,
            } => {
                let _style = style::enter_shared(Some(&context));
                let columns = cursor.reshaped().or(columns.as_deref());
                if describe && let Some(columns) = columns {
                    reply::row_description(out, columns, &formats)?;
                }
                self.result(&cursor, columns, &formats, max_rows, out)
            }
            Reply::RowsOf {
                cursor,
                columns,
                formats,
            } => reply::row_description(out, cursor.reshaped().unwrap_or(&columns), &formats),
            Reply::CopyIn { options, columns } => copy::response(out, b'G', &options, columns),
            Reply::CopyOut {
                cursor,
                encoder,
                context,
            } => {
                let _style = style::enter(Some(&context));
                let CursorState::Open { rows, notices, .. } = cursor.state.take() else {
                    return Err(Error::internal("COPY TO has no result"));
                };
                notices.iter().try_for_each(|n| self.notice(n, out))?;
                copy::lock(&encoder).finish(out, rows)
            }
            Reply::Encoded(messages) => {
                out.extend_from_slice(&messages);
                Ok(())
            }
            Reply::ParameterStatus { name, value } => reply::parameter_status(out, name, &value),
            Reply::Error(error) => {
                self.is_urgent.set(true);
                if let Some(report) = self
                    .on_denied
                    .get()
                    .filter(|_| error.sqlstate() == sqlstate::INSUFFICIENT_PRIVILEGE)
                {
                    report(&error);
                }
                for notice in error.notices() {
                    self.notice(notice, out)?;
                }
                reply::error(out, &error, false)
            }
            Reply::Fatal(error) => reply::error(out, &error, true),
            Reply::Ready(status) => reply::ready(out, status),
        }
    }

    fn notice(&self, notice: &Notice, out: &mut BytesMut) -> Result<()> {
        if let Some(drawn) = Drawn::from_notice(notice) {
            self.sequences.borrow_mut().record(drawn);
            return Ok(());
        }
        if severity_rank(&notice.severity).is_some_and(|rank| rank < self.min_severity.get()) {
            return Ok(());
        }
        reply::notice(out, notice)
    }

    /// Rows of an Execute up to `max_rows` (0: all), then completion or suspension.
    fn result(
        &self,
        cursor: &Cursor,
        columns: Option<&[Column]>,
        formats: &Formats,
        max_rows: usize,
        out: &mut BytesMut,
    ) -> Result<()> {
        let mut state = cursor.state.borrow_mut();
        let CursorState::Open {
            rows,
            tag,
            notices,
            held,
            unsent,
        } = &mut *state
        else {
            return Err(Error::internal(
                "a result was asked for before its transaction ran",
            ));
        };
        // It counts as what is written from here on.
        *unsent = None;
        for notice in notices.drain(..) {
            self.notice(&notice, out)?;
        }
        let whole = max_rows == 0;
        let mut sent = 0usize;
        // A value that cannot be encoded must not leave half a row behind.
        let before = out.len();
        if let Some(columns) = columns {
            for row in rows
                .by_ref()
                .take(if whole { usize::MAX } else { max_rows })
            {
                if let Err(error) = reply::data_row(out, columns, formats, &row) {
                    out.truncate(before);
                    return Err(error);
                }
                sent += 1;
            }
        }
        cursor.sent.set(cursor.sent.get() + sent);
        // As in PostgreSQL, only a later Execute finds out that there are no more rows.
        if !whole && sent == max_rows {
            return reply::put(out, &PortalSuspended::new());
        }
        if rows.len() == 0 {
            *rows = Vec::new().into_iter();
            *held = None;
        }
        match tag.strip_prefix("SELECT ").filter(|_| columns.is_some()) {
            // Counts what this Execute sent, as PostgreSQL does.
            Some(all) if all.parse::<usize>() != Ok(sent) => {
                reply::complete(out, &format!("SELECT {sent}"))
            }
            _ => reply::complete(out, tag),
        }
    }
}

/// Columns and parameters of a statement, shared with the replies about it.
#[derive(Default)]
pub struct Shape {
    pub params: Rc<[DataType]>,
    pub columns: Columns,
}

/// Columns of a result; none for a statement that returns no rows.
pub type Columns = Option<Rc<[Column]>>;

impl Shape {
    pub fn of(statement: &Statement) -> Self {
        Self {
            params: statement.params.as_slice().into(),
            columns: statement.columns.as_deref().map(Rc::from),
        }
    }
}
