//! The lean connection: an output buffer, a queue of waiters, and a [socket].
//!
//! A request is encoded straight into the buffer. The socket writes all that has gathered there at once,
//! and gives each response to the oldest waiter. It gives each pushed result to the route of its
//! standing call. The server sends no result without a credit, which bounds a route's channel.

mod shared_array;
mod socket;

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Wake, ready};

use bytes::{Buf, Bytes, BytesMut};
use foldhash::HashMap;
use postgres_protocol::message::frontend;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::task::AbortHandle;
use tokio_postgres::Config;
use tokio_postgres::types::{Format, IsNull, Type};
use tokio_postgres_rustls::MakeRustlsConnect;

pub use self::shared_array::SharedArray;
use self::shared_array::{forget_omitted, insert_omitted, omitted_bytes};
pub use self::socket::Serving;
use self::socket::{Socket, Wakers};
use super::decoder::{PUSH_MESSAGE, Pushed, Response};
use super::handover::{self, LoggedIn};
use super::{Library, Stream, Wire, WireError};
use crate::answer::Rows;
use crate::connection::{Connection, Params, lock};
use crate::error::Result;
use crate::login::Dial;
use crate::retry::Failure;
use crate::target::Endpoint;

/// The end of Bind, which asks for binary results in four bytes, then Execute and Sync.
const END_OF_CALL: &[u8] = b"\0\x01\0\x01E\0\0\0\x09\0\0\0\0\0S\0\0\0\x04";

pub struct Lean {
    shared: Arc<Shared>,
    offer: Option<String>,
    statements: AtomicU64,
    task: AbortHandle,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// None once the connection has ended. It is locked before `state`.
    socket: Mutex<Option<Socket>>,
    wakers: Arc<Wakers>,
    /// A user [serves](Serving) the socket.
    is_served: AtomicBool,
    is_closed: AtomicBool,
}

#[derive(Default)]
struct State {
    /// They precede `out`, which is not empty while there are any.
    pieces: VecDeque<Bytes>,
    out: BytesMut,
    /// One for each request that has no response yet, oldest first.
    waiters: VecDeque<Waiter>,
    /// By the number in the call's name.
    routes: HashMap<u64, UnboundedSender<Pushed>>,
    last_route: u64,
    /// The server is to hold the response to the next query.
    holds_next: bool,
    /// The socket has nothing to write, so a new request needs a wake-up.
    is_idle: bool,
    is_dropped: bool,
    /// Why the connection has ended.
    cause: Option<String>,
}

enum Waiter {
    Caller(oneshot::Sender<Response>),
    None,
}

/// Dropping it closes it at the server.
pub struct LeanStatement {
    name: String,
    params: Vec<Type>,
    pub columns: Arc<[Type]>,
    connection: Weak<Shared>,
}

impl LeanStatement {
    #[inline]
    fn rows_of(&self, response: Response) -> Result<Rows, WireError> {
        if !response.cells.is_empty() && response.width != self.columns.len() {
            return Err(WireError::Local(
                "a row does not match its statement".into(),
            ));
        }
        let columns = Arc::clone(&self.columns);
        Ok(Rows::new(columns, response.body, response.cells))
    }
}

/// A query that awaits its response.
pub struct Begun(oneshot::Receiver<Response>);

/// Removes a request whose encoding fails or panics.
struct Unfinished<'o> {
    out: &'o mut BytesMut,
    start: usize,
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        self.out.truncate(self.start);
        forget_omitted();
    }
}

impl Shared {
    /// Appends the messages that `encode` writes. `waiter` gets their response, if they have one.
    fn send(
        &self,
        waiter: Option<Waiter>,
        encode: impl FnOnce(&mut BytesMut, &mut bool) -> Result<(), String>,
    ) -> Result<(), WireError> {
        if self.append(waiter, encode)? {
            self.wakers.wake_by_ref();
        }
        Ok(())
    }

    /// As `send`, without the wake-up. Returns true if the socket needs one.
    fn append(
        &self,
        waiter: Option<Waiter>,
        encode: impl FnOnce(&mut BytesMut, &mut bool) -> Result<(), String>,
    ) -> Result<bool, WireError> {
        let mut guard = lock(&self.state);
        let state = &mut *guard;
        if let Some(cause) = &state.cause {
            return Err(WireError::Closed(cause.clone()));
        }
        let start = state.out.len();
        let request = Unfinished {
            out: &mut state.out,
            start,
        };
        encode(request.out, &mut state.holds_next).map_err(WireError::Local)?;
        insert_omitted(request.out, &mut state.pieces);
        std::mem::forget(request);
        if let Some(waiter) = waiter {
            state.waiters.push_back(waiter);
        }
        Ok(std::mem::take(&mut state.is_idle))
    }

    async fn request(
        &self,
        encode: impl FnOnce(&mut BytesMut, &mut bool) -> Result<(), String>,
    ) -> Result<Response, WireError> {
        let (sender, receiver) = oneshot::channel();
        self.send(Some(Waiter::Caller(sender)), encode)?;
        self.outcome(receiver.await.ok())
    }

    /// `response` is None if the connection has ended without one.
    #[inline]
    fn outcome(&self, response: Option<Response>) -> Result<Response, WireError> {
        let Some(mut response) = response else {
            let cause = lock(&self.state).cause.clone();
            return Err(WireError::Closed(cause.unwrap_or_default()));
        };
        match response.error.take() {
            Some(error) => Err(WireError::Server(error)),
            None => Ok(response),
        }
    }

    /// Sends messages whose response no caller needs. A closed connection needs them no more.
    fn tell(
        &self,
        waiter: Option<Waiter>,
        encode: impl FnOnce(&mut BytesMut) -> Result<(), String>,
    ) {
        let _ = self.send(waiter, |out, _| encode(out));
    }

    fn close(&self, cause: String) {
        self.is_closed.store(true, Ordering::Relaxed);
        let mut state = lock(&self.state);
        state.cause.get_or_insert(cause);
        state.waiters.clear();
        state.routes.clear();
        drop(state);
        self.wakers.wake_both();
    }
}

/// Appends a message about pushed results.
#[inline]
fn put_control(out: &mut BytesMut, body: &[u8]) {
    let [a, b, c, d] = (body.len() as u32 + 4).to_be_bytes();
    out.extend_from_slice(&[PUSH_MESSAGE, a, b, c, d]);
    out.extend_from_slice(body);
}

/// Appends Bind, Execute and Sync.
fn put_call(
    out: &mut BytesMut,
    name: &str,
    types: &[Type],
    params: Params<'_>,
) -> Result<(), String> {
    if types.len() != params.len() {
        return Err(format!(
            "expected {} parameters but got {}",
            types.len(),
            params.len()
        ));
    }
    let count = u16::try_from(params.len()).map_err(|_| "too many parameters")?;
    let start = out.len() + 1;
    out.extend_from_slice(b"B\0\0\0\0\0");
    out.extend_from_slice(name.as_bytes());
    let [high, low] = count.to_be_bytes();
    let formats = (params.iter().zip(types)).map(|(param, of)| param.encode_format(of));
    if formats
        .clone()
        .all(|format| matches!(format, Format::Binary))
    {
        // One code stands for all.
        out.extend_from_slice(&[0, 0, 1, 0, 1, high, low]);
    } else {
        out.extend_from_slice(&[0, high, low]);
        out.extend(formats.flat_map(|format| (format as i16).to_be_bytes()));
        out.extend_from_slice(&[high, low]);
    }
    let mut last = None;
    for (number, (param, data_type)) in params.iter().zip(types).enumerate() {
        let at = out.len();
        last = Some(at);
        out.extend_from_slice(&(-1_i32).to_be_bytes());
        match param.to_sql_checked(data_type, out) {
            Ok(IsNull::No) => put_length(out, at, 4)?,
            Ok(IsNull::Yes) => {}
            Err(error) => return Err(format!("error serializing parameter {number}: {error}")),
        }
    }
    out.extend_from_slice(END_OF_CALL);
    put_length(out, start, END_OF_CALL.len() - 4)?;
    match (omitted_bytes(), last) {
        (bytes @ 1.., Some(last)) => [start, last]
            .into_iter()
            .try_for_each(|at| add_length(out, at, bytes)),
        _ => Ok(()),
    }
}

/// Adds to the length at `at`.
fn add_length(out: &mut BytesMut, at: usize, bytes: usize) -> Result<(), String> {
    let length = (&out[at..]).get_u32() as usize + bytes;
    let length = i32::try_from(length).map_err(|_| "value too large to transmit")?;
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Writes the length of `out` from `at` on, less `uncounted`, at `at`.
#[inline]
fn put_length(out: &mut BytesMut, at: usize, uncounted: usize) -> Result<(), String> {
    let length = i32::try_from(out.len() - at - uncounted);
    let length = length.map_err(|_| "value too large to transmit")?;
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

impl Lean {
    fn spawn(logged_in: LoggedIn) -> Self {
        let shared = Arc::new(Shared::default());
        let task = socket::spawn(&shared, logged_in.stream);
        Self {
            shared,
            offer: logged_in.offer,
            statements: AtomicU64::new(0),
            task,
        }
    }

    /// Lets the connection's only user serve the socket.
    pub fn serving(&self) -> Serving {
        Serving(Arc::clone(&self.shared))
    }

    /// Appends a query whose response the server is to send only with a pushed result. The request
    /// leaves when the caller serves the socket, or polls the response.
    pub fn begin_held(
        &self,
        statement: &LeanStatement,
        params: Params<'_>,
    ) -> Result<Begun, WireError> {
        let (sender, receiver) = oneshot::channel();
        self.shared.append(Some(Waiter::Caller(sender)), |out, _| {
            put_call(out, &statement.name, &statement.params, params)?;
            put_control(out, b"h");
            Ok(())
        })?;
        Ok(Begun(receiver))
    }

    /// The result of [`Self::begin_held`]. A caller that serves the socket must do that first.
    pub fn poll_begun(
        &self,
        Begun(receiver): &mut Begun,
        statement: &LeanStatement,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Rows, WireError>> {
        let response = match receiver.try_recv() {
            // With its waker at the channel, it would wake itself.
            Err(TryRecvError::Empty) if self.shared.is_served.load(Ordering::Relaxed) => {
                return Poll::Pending;
            }
            Err(TryRecvError::Empty) => {
                if !lock(&self.shared.state).out.is_empty() {
                    self.shared.wakers.wake_by_ref();
                }
                ready!(Pin::new(receiver).poll(cx)).ok()
            }
            response => response.ok(),
        };
        Poll::Ready(statement.rows_of(self.shared.outcome(response)?))
    }

    /// Runs a statement that is not retained, with the parameter types of `like`.
    pub async fn query_once(
        &self,
        sql: &str,
        like: &LeanStatement,
        params: Params<'_>,
    ) -> Result<(), WireError> {
        let request = self.shared.request(|out, _| {
            let oids = like.params.iter().map(Type::oid);
            frontend::parse("", sql, oids, out).map_err(|error| error.to_string())?;
            put_call(out, "", &like.params, params)
        });
        request.await.map(drop)
    }

    /// The number for a new standing call's name, and its results. The channel closes with the connection.
    pub fn add_route(&self) -> (u64, UnboundedReceiver<Pushed>) {
        let (sender, results) = unbounded_channel();
        let mut state = lock(&self.shared.state);
        state.last_route += 1;
        let call = state.last_route;
        if state.cause.is_none() {
            state.routes.insert(call, sender);
        }
        (call, results)
    }

    pub fn remove_route(&self, call: u64) {
        lock(&self.shared.state).routes.remove(&call);
    }

    pub fn routes(&self) -> usize {
        lock(&self.shared.state).routes.len()
    }

    /// Sends a simple query whose response no caller needs.
    pub fn tell(&self, sql: &str) {
        let encode =
            |out: &mut BytesMut| frontend::query(sql, out).map_err(|error| error.to_string());
        self.shared.tell(Some(Waiter::None), encode);
    }

    fn control(&self, body: &[u8]) {
        self.shared.tell(None, |out| {
            put_control(out, body);
            Ok(())
        });
    }

    /// The client has the results of the pushed call `name` that precede `request`.
    pub fn return_credits(&self, name: &str, request: u64) {
        self.control(&[b"c", &request.to_be_bytes()[..], name.as_bytes(), &[0]].concat());
    }

    /// Asks the server to end the pushed call `name` behind the results that are under way.
    pub fn end_call(&self, name: &str) {
        self.control(&[b"e", name.as_bytes(), &[0]].concat());
    }

    /// The server is to send the response to the next query only with a pushed result.
    pub fn hold_next_response(&self) {
        lock(&self.shared.state).holds_next = true;
    }

    /// Takes [`Self::hold_next_response`] back. Unless the query `is_answered`, the server is to send
    /// the responses that it holds.
    pub fn stop_holding(&self, is_answered: bool) {
        lock(&self.shared.state).holds_next = false;
        if !is_answered {
            self.control(b"r");
        }
    }
}

impl Drop for Lean {
    fn drop(&mut self) {
        lock(&self.shared.state).is_dropped = true;
        self.shared.tell(None, |_| Ok(()));
    }
}

impl Drop for LeanStatement {
    fn drop(&mut self) {
        if let Some(shared) = self.connection.upgrade() {
            shared.tell(Some(Waiter::None), |out| {
                frontend::close(b'S', &self.name, out).map_err(|error| error.to_string())?;
                frontend::sync(out);
                Ok(())
            });
        }
    }
}

impl Dial for Lean {
    async fn dial(config: Config, tls: MakeRustlsConnect) -> Result<Self> {
        handover::dial(&config, tls).await.map(Self::spawn)
    }
}

impl Wire for Lean {
    type Statement = LeanStatement;
    type Rows = Rows;

    async fn over(stream: impl Stream, config: &Config) -> Result<Self, tokio_postgres::Error> {
        handover::log_in(stream, config).await.map(Self::spawn)
    }

    fn offer(&self) -> Option<&str> {
        self.offer.as_deref()
    }

    fn is_closed(&self) -> bool {
        self.shared.is_closed.load(Ordering::Relaxed)
    }

    fn hang_up(&self) {
        self.task.abort();
    }

    async fn prepare(&self, sql: &str, endpoint: &Endpoint) -> Result<LeanStatement, WireError> {
        let name = format!("s{}", self.statements.fetch_add(1, Ordering::Relaxed));
        let request = self.shared.request(|out, _| {
            frontend::parse(&name, sql, [], out).map_err(|error| error.to_string())?;
            frontend::describe(b'S', &name, out).map_err(|error| error.to_string())?;
            frontend::sync(out);
            Ok(())
        });
        let description = request.await?.description.unwrap_or_default();
        let mut statement = LeanStatement {
            name,
            params: Vec::new(),
            columns: Arc::default(),
            connection: Arc::downgrade(&self.shared),
        };
        let built_in = |oids: &[u32]| oids.iter().copied().map(Type::from_oid).collect();
        let types = Option::zip(
            built_in(&description.params),
            built_in(&description.columns),
        );
        let (params, columns): (Vec<Type>, Vec<Type>) = match types {
            Some(types) => types,
            None => Box::pin(user_types(sql, endpoint)).await?,
        };
        statement.params = params;
        statement.columns = columns.into();
        Ok(statement)
    }

    async fn query(
        &self,
        statement: &LeanStatement,
        params: Params<'_>,
    ) -> Result<Rows, WireError> {
        let request = self.shared.request(|out, holds| {
            put_call(out, &statement.name, &statement.params, params)?;
            if std::mem::take(holds) {
                put_control(out, b"h");
            }
            Ok(())
        });
        statement.rows_of(request.await?)
    }

    async fn simple(&self, sql: &str) -> Result<Option<String>, WireError> {
        let encode =
            |out: &mut BytesMut, _: &mut bool| frontend::query(sql, out).map_err(|e| e.to_string());
        let response = self.shared.request(encode).await?;
        let first = response.cells.first().copied().flatten();
        Ok(first.map(|(from, to)| {
            String::from_utf8_lossy(&response.body[from as usize..to as usize]).into()
        }))
    }
}

/// The types of the parameters and of the columns of a statement that has a type of the user's.
/// tokio-postgres reads those from the catalogue, over a connection of its own.
async fn user_types(sql: &str, endpoint: &Endpoint) -> Result<(Vec<Type>, Vec<Type>), WireError> {
    let opened = Connection::<Library>::open(endpoint, None).await;
    let connection = opened.map_err(|failure| match failure {
        Failure::Answered(error) => WireError::Server(error),
        failure => WireError::Closed(failure.into_error().to_string()),
    })?;
    let statement = connection.wire.client.prepare(sql).await?;
    let columns = statement
        .columns()
        .iter()
        .map(|column| column.type_().clone());
    Ok((statement.params().to_vec(), columns.collect()))
}

impl State {
    fn answer(&mut self, response: Response) -> io::Result<()> {
        match (self.waiters.pop_front(), &response.error) {
            (Some(Waiter::Caller(caller)), _) => drop(caller.send(response)),
            (None, Some(error)) => return Err(io::Error::other(error.to_string())),
            (None, None) => return Err(io::Error::other("the server sent a response too many")),
            (Some(_), _) => {}
        }
        Ok(())
    }
}
