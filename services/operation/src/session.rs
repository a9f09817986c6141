//! A session that outlasts the failure of a node.
//!
//! A [`Session`] holds at most one connection. It repeats a failed attempt, on a new connection if
//! the node is lost. Its user decides how to connect, which errors are transient, and how long to
//! go on. Settings and transactions end with their connection, so each attempt must be complete
//! and repeatable.

use std::sync::Arc;
use std::time::Duration;

use dbos_client::Login;
use tokio::task::JoinHandle;
use tokio_postgres::Client;

use crate::{Failure, Servers, db};

/// Why an attempt has failed.
pub enum Fault<E> {
    /// Another attempt would fail too.
    Final(E),
    /// Another attempt on the same connection may succeed.
    Transient(E),
    /// Another attempt needs a new connection.
    Lost(E),
}

impl<E> Fault<E> {
    fn into_error(self) -> E {
        match self {
            Self::Final(error) | Self::Transient(error) | Self::Lost(error) => error,
        }
    }
}

/// Opens the connections of a session.
pub trait Connector {
    type Connection;
    type Error;

    fn connect(
        &mut self,
    ) -> impl Future<Output = Result<Self::Connection, Fault<Self::Error>>> + Send;

    /// Reports that the node of this connection has failed.
    fn lost(&mut self, _connection: &Self::Connection) {}
}

pub struct Session<C: Connector> {
    pub connector: C,
    connection: Option<Arc<C::Connection>>,
}

impl<C: Connector> Session<C> {
    /// The session connects when it is first used.
    pub fn new(connector: C) -> Self {
        Self {
            connector,
            connection: None,
        }
    }

    /// The current connection, for work that is not repeated. It tries once to open a missing one.
    pub async fn connection(&mut self) -> Result<Arc<C::Connection>, C::Error> {
        self.connect().await.map_err(Fault::into_error)
    }

    /// Ends the session, and returns its connection unless that is lost.
    pub fn into_connection(self) -> Option<C::Connection> {
        self.connection.and_then(Arc::into_inner)
    }

    /// Runs `attempt` until it succeeds. After a fault that is not final, `pause` returns the time
    /// to wait for the next attempt, or `None` to fail with that error.
    pub async fn run<T, F>(
        &mut self,
        mut attempt: impl FnMut(Arc<C::Connection>) -> F,
        mut pause: impl FnMut(&C::Error) -> Option<Duration>,
    ) -> Result<T, C::Error>
    where
        F: Future<Output = Result<T, Fault<C::Error>>>,
    {
        loop {
            let result = match self.connect().await {
                Ok(connection) => attempt(connection).await,
                Err(fault) => Err(fault),
            };
            let error = match result {
                Ok(value) => return Ok(value),
                Err(Fault::Final(error)) => return Err(error),
                Err(Fault::Transient(error)) => error,
                Err(Fault::Lost(error)) => {
                    if let Some(connection) = self.connection.take() {
                        self.connector.lost(&connection);
                    }
                    error
                }
            };
            let Some(duration) = pause(&error) else {
                return Err(error);
            };
            tokio::time::sleep(duration).await;
        }
    }

    async fn connect(&mut self) -> Result<Arc<C::Connection>, Fault<C::Error>> {
        if let Some(connection) = &self.connection {
            return Ok(Arc::clone(connection));
        }
        let connection = Arc::new(self.connector.connect().await?);
        self.connection = Some(Arc::clone(&connection));
        Ok(connection)
    }
}

/// Connects to the first of an operation's servers that responds.
pub struct AnyServer<'a> {
    pub target: &'a dyn Servers,
    /// Statements that each new connection runs first.
    pub settings: Option<&'static str>,
}

impl Connector for AnyServer<'_> {
    type Connection = Client;
    type Error = Failure;

    async fn connect(&mut self) -> Result<Client, Fault<Failure>> {
        let client = db::connect_to(self.target).await.map_err(Fault::Lost)?;
        if let Some(settings) = self.settings {
            let applied = client.batch_execute(settings).await;
            applied.map_err(|error| Fault::Lost(error.into()))?;
        }
        Ok(client)
    }
}

/// Closes a connection's socket when dropped, even if a statement is running.
pub struct Socket(JoinHandle<()>);

impl Drop for Socket {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Opens a connection that lasts as long as its [`Socket`]. It discards the server's notices.
pub async fn open(login: &Login) -> Result<(Client, Socket), dbos_client::Error> {
    let (client, driver) = login.connect().await?;
    // The client reports the connection's error to the statement that is running.
    let task = tokio::spawn(async { drop(driver.await) });
    Ok((client, Socket(task)))
}
