//! The two implementations of PostgreSQL's protocol that a [`Connection`](crate::connection::Connection)
//! can use.
//!
//! * [`Library`] is tokio-postgres. It serves the methods that return that library's `Row`.
//! * [`Lean`] is an output buffer and a queue of waiters, over `postgres-protocol`. It returns
//!   [`Rows`](crate::Rows), and receives pushed results, which tokio-postgres cannot.

mod decoder;
mod driver;
mod handover;
mod lean;
mod library;

use std::future::Future;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_postgres::Config;

pub use decoder::Pushed;
pub use driver::sending_here;
pub use lean::{Begun, Lean, Serving, SharedArray};
pub use library::Library;

use crate::connection::Params;
use crate::error::Error;
use crate::login::Dial;
use crate::target::Endpoint;

/// The ParameterStatus in which a node offers its Unix socket.
const OFFER: &str = "dbos.unix_socket";

/// A stream of bytes to a server.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

pub enum WireError {
    Server(Error),
    /// Neither the server's nor the connection's. If a request's first poll gives it, the
    /// parameters could not be encoded, and nothing was sent.
    Local(String),
    Closed(String),
}

/// A connection that has logged in. The first poll of each request's future sends it.
pub trait Wire: Dial + Sync + 'static {
    type Statement: Send + Sync;
    type Rows: Send;

    /// Logs in over a stream without TLS.
    fn over(
        stream: impl Stream,
        config: &Config,
    ) -> impl Future<Output = Result<Self, tokio_postgres::Error>> + Send;

    /// The node's offer of its Unix socket.
    fn offer(&self) -> Option<&str>;

    fn is_closed(&self) -> bool;

    /// Closes the socket at once. A dropped connection stays open until its last response.
    fn hang_up(&self);

    /// `endpoint` is this connection's.
    fn prepare(
        &self,
        sql: &str,
        endpoint: &Endpoint,
    ) -> impl Future<Output = Result<Self::Statement, WireError>> + Send;

    /// A statement for one `query` with `params`, which needs no `prepare`.
    fn unprepared(_sql: &str, _params: Params<'_>) -> Option<Self::Statement> {
        None
    }

    fn query(
        &self,
        statement: &Self::Statement,
        params: Params<'_>,
    ) -> impl Future<Output = Result<Self::Rows, WireError>> + Send;

    /// Runs a simple query, and returns its first value.
    fn simple(&self, sql: &str) -> impl Future<Output = Result<Option<String>, WireError>> + Send;
}
