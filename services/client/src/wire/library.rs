//! tokio-postgres as a [`Wire`].

use std::error::Error as _;
use std::future::poll_fn;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{AsyncMessage, Client, Config, Connection, NoTls, Row, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{OFFER, Stream, Wire, WireError, driver};
use crate::announcement;
use crate::connection::Params;
use crate::error::{Error, Result};
use crate::login::Dial;
use crate::retry::classify_response;
use crate::target::Endpoint;

/// The types that the parameters of an unprepared statement may have.
const PLAIN_TYPES: [Type; 10] = [
    Type::BOOL,
    Type::INT2,
    Type::INT4,
    Type::INT8,
    Type::FLOAT8,
    Type::TEXT,
    Type::BYTEA,
    Type::INT4_ARRAY,
    Type::INT8_ARRAY,
    Type::TEXT_ARRAY,
];

pub enum Statement {
    Prepared(tokio_postgres::Statement),
    /// The server parses it in the round trip that runs it.
    Unprepared {
        sql: Box<str>,
        types: Vec<Type>,
    },
}

pub struct Library {
    pub client: Client,
    /// The task that serves the socket. It ends after `client` is dropped.
    pub driver: JoinHandle<()>,
    /// Gets a permit with each notification.
    pub notified: Arc<Notify>,
    /// See [`announcement::PARAMETER`].
    pub announcement: Option<String>,
    offer: Option<String>,
}

impl Library {
    fn spawn<S, T>((client, mut connection): (Client, Connection<S, T>)) -> Self
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let offer = connection.parameter(OFFER).map(str::to_owned);
        let announcement = connection.parameter(announcement::PARAMETER);
        let announcement = announcement.map(str::to_owned);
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
            announcement,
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
        Ok(Statement::Prepared(self.client.prepare(sql).await?))
    }

    fn unprepared(sql: &str, params: Params<'_>) -> Option<Statement> {
        let types = params.iter().map(|param| plain_type(*param));
        Some(Statement::Unprepared {
            sql: sql.into(),
            types: types.collect::<Option<_>>()?,
        })
    }

    async fn query(
        &self,
        statement: &Statement,
        params: Params<'_>,
    ) -> Result<Vec<Row>, WireError> {
        match statement {
            Statement::Prepared(statement) => Ok(self.client.query(statement, params).await?),
            Statement::Unprepared { sql, types } => {
                let typed = Vec::from_iter(params.iter().copied().zip(types.iter().cloned()));
                // In a box: futures of calls stay small.
                Ok(Box::pin(self.client.query_typed(sql, &typed)).await?)
            }
        }
    }

    async fn simple(&self, sql: &str) -> Result<Option<String>, WireError> {
        let messages = self.client.simple_query(sql).await?;
        Ok(messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.try_get(0).ok()?.map(str::to_owned),
            _ => None,
        }))
    }
}

/// None unless exactly one of [`PLAIN_TYPES`] can hold `param`.
fn plain_type(param: &(dyn ToSql + Sync)) -> Option<Type> {
    let fits = |kind: &Type| {
        let encoded = param.to_sql_checked(kind, &mut bytes::BytesMut::new());
        encoded.is_ok()
    };
    let mut fitting = PLAIN_TYPES.into_iter().filter(fits);
    fitting.next().filter(|_| fitting.next().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PartitionKey;

    #[test]
    fn a_parameter_has_a_plain_type_only_if_no_other_fits() {
        assert_eq!(plain_type(&7_i32), Some(Type::INT4));
        assert_eq!(plain_type(&None::<i64>), Some(Type::INT8));
        assert_eq!(plain_type(&vec!["a"]), Some(Type::TEXT_ARRAY));
        assert_eq!(plain_type(&PartitionKey::Int(7)), None);
        assert_eq!(plain_type(&std::time::SystemTime::now()), None);
    }
}
