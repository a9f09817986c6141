//! tokio-postgres as a [`Wire`].

use std::error::Error as _;
use std::future::poll_fn;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio_postgres::{
    AsyncMessage, Client, Config, Connection, NoTls, Row, SimpleQueryMessage, Statement,
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{OFFER, Stream, Wire, WireError, driver};
use crate::connection::Params;
use crate::error::{Error, Result};
use crate::login::Dial;
use crate::retry::classify_response;
use crate::target::Endpoint;

pub struct Library {
    pub client: Client,
    /// The task that serves the socket. It ends after `client` is dropped.
    pub driver: JoinHandle<()>,
    /// Gets a permit with each notification.
    pub notified: Arc<Notify>,
    offer: Option<String>,
}

impl Library {
    fn spawn<S, T>((client, mut connection): (Client, Connection<S, T>)) -> Self
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let offer = connection.parameter(OFFER).map(str::to_owned);
        let notified = Arc::<Notify>::default();
        let notify = Arc::clone(&notified);
        let driver = driver::spawn(async move {
            while let Some(message) = poll_fn(|cx| connection.poll_message(cx)).await {
                match message {
                    Ok(AsyncMessage::Notification(_)) => notify.notify_one(),
                    Ok(_) => {}
                    Err(error) => return tracing::debug!(%error, "connection ended"),
                }
            }
        });
        Self {
            client,
            driver,
            notified,
            offer,
        }
    }
}

impl From<tokio_postgres::Error> for WireError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(answer) = error.as_db_error() {
            let class = classify_response(answer.code().code(), answer.routine());
            return Self::Server(Error::from_server(class, answer));
        }
        match error.source() {
            _ if error.is_closed() => Self::Closed(error.to_string()),
            Some(cause) if cause.is::<std::io::Error>() => Self::Closed(error.to_string()),
            Some(cause) => Self::Local(format!("{error}: {cause}")),
            None => Self::Local(error.to_string()),
        }
    }
}

impl Dial for Library {
    async fn dial(config: Config, tls: MakeRustlsConnect) -> Result<Self> {
        <(Client, crate::Driver)>::dial(config, tls)
            .await
            .map(Self::spawn)
    }
}

impl Wire for Library {
    type Statement = Statement;
    type Rows = Vec<Row>;

    async fn over(stream: impl Stream, config: &Config) -> Result<Self, tokio_postgres::Error> {
        config.connect_raw(stream, NoTls).await.map(Self::spawn)
    }

    fn offer(&self) -> Option<&str> {
        self.offer.as_deref()
    }

    fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    fn hang_up(&self) {
        self.driver.abort();
    }

    async fn prepare(&self, sql: &str, _: &Endpoint) -> Result<Statement, WireError> {
        Ok(self.client.prepare(sql).await?)
    }

    async fn query(
        &self,
        statement: &Statement,
        params: Params<'_>,
    ) -> Result<Vec<Row>, WireError> {
        Ok(self.client.query(statement, params).await?)
    }

    async fn simple(&self, sql: &str) -> Result<Option<String>, WireError> {
        let messages = self.client.simple_query(sql).await?;
        Ok(messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.try_get(0).ok()?.map(str::to_owned),
            _ => None,
        }))
    }
}
