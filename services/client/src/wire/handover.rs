//! Lets tokio-postgres log in over a stream, and then takes the stream back.
//!
//! The lean connection thus has no code of its own for TLS, passwords or channel binding. After the
//! login the server sends nothing unasked, so the library's buffer holds nothing that is needed.

use std::io;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use futures::future::{BoxFuture, Either, select};
use futures::{FutureExt, TryFutureExt};
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::config::{Host, TargetSessionAttrs};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_postgres::{Config, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{OFFER, Stream};
use crate::connection::lock;
use crate::error::{Error, Result};
use crate::login::of_attempt;

/// A stream that is ready for its first query.
pub struct LoggedIn {
    pub stream: Box<dyn Stream>,
    pub offer: Option<String>,
    /// The server's `transaction_read_only`, if `target_session_attrs` depends on it.
    is_read_only: Option<bool>,
}

/// Connects to the only host of `config`, and logs in.
pub async fn dial(config: &Config, mut tls: MakeRustlsConnect) -> Result<LoggedIn> {
    let opened = match config.get_connect_timeout() {
        Some(limit) => tokio::time::timeout(*limit, open(config)).await,
        None => Ok(open(config).await),
    };
    let unreachable = |cause: &dyn std::fmt::Display| {
        Error::environment(format!("error connecting to server: {cause}"))
    };
    let opened = opened.map_err(|_| unreachable(&"connection timed out"))?;
    let stream = opened.map_err(|error| unreachable(&error))?;
    let host = match config.get_hosts() {
        [Host::Tcp(host)] => host,
        _ => "",
    };
    let Ok(tls) = MakeTlsConnect::<Box<dyn Stream>>::make_tls_connect(&mut tls, host);
    let logged_in = log_in_with(stream, config, Encrypt(tls)).await;
    let logged_in = logged_in.map_err(|error| of_attempt(&error))?;
    match (config.get_target_session_attrs(), logged_in.is_read_only) {
        (TargetSessionAttrs::ReadWrite, Some(true)) => {
            Err(unreachable(&"database does not allow writes"))
        }
        (TargetSessionAttrs::ReadOnly, Some(false)) => {
            Err(unreachable(&"database is not read only"))
        }
        _ => Ok(logged_in),
    }
}

/// Logs in without TLS.
pub async fn log_in(
    stream: impl Stream,
    config: &Config,
) -> Result<LoggedIn, tokio_postgres::Error> {
    log_in_with(Box::new(stream), config, NoTls).await
}

async fn open(config: &Config) -> io::Result<Box<dyn Stream>> {
    let port = config.get_ports().first().copied().unwrap_or(5432);
    let stream = match (config.get_hostaddrs().first(), config.get_hosts().first()) {
        (Some(address), _) => TcpStream::connect((*address, port)).await?,
        (None, Some(Host::Tcp(host))) => TcpStream::connect((&host[..], port)).await?,
        (None, Some(Host::Unix(directory))) => {
            let path = directory.join(format!(".s.PGSQL.{port}"));
            return Ok(Box::new(UnixStream::connect(path).await?));
        }
        (None, None) => return Err(io::Error::other("no host")),
    };
    stream.set_nodelay(true)?;
    let socket = stream.as_fd();
    if let Some(limit) = config.get_tcp_user_timeout() {
        sockopt::set_tcp_user_timeout(socket, limit.as_millis().try_into().unwrap_or(u32::MAX))?;
    }
    if config.get_keepalives() {
        sockopt::set_socket_keepalive(socket, true)?;
        sockopt::set_tcp_keepidle(socket, config.get_keepalives_idle())?;
        if let Some(interval) = config.get_keepalives_interval() {
            sockopt::set_tcp_keepintvl(socket, interval)?;
        }
        if let Some(count) = config.get_keepalives_retries() {
            sockopt::set_tcp_keepcnt(socket, count)?;
        }
    }
    Ok(Box::new(stream))
}

async fn log_in_with(
    stream: Box<dyn Stream>,
    config: &Config,
    tls: impl TlsConnect<Lent>,
) -> Result<LoggedIn, tokio_postgres::Error> {
    let lent = Lent(Arc::new(Mutex::new(Loan {
        stream,
        binding: None,
    })));
    let (client, mut connection) = config.connect_raw(lent.clone(), tls).await?;
    let offer = connection.parameter(OFFER).map(str::to_owned);
    let mut is_read_only = None;
    if config.get_target_session_attrs() != TargetSessionAttrs::Any {
        let shown = Box::pin(client.simple_query("SHOW transaction_read_only"));
        let messages = match select(shown, &mut connection).await {
            Either::Left((messages, _)) => messages?,
            // The first request finds the connection closed.
            Either::Right((ended, _)) => ended.map(|()| Vec::new())?,
        };
        is_read_only = messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => Some(row.try_get(0).ok()?? == "on"),
            _ => None,
        });
    }
    Ok(LoggedIn {
        stream: lent.take(),
        offer,
        is_read_only,
    })
}

struct Loan {
    stream: Box<dyn Stream>,
    binding: Option<ChannelBinding>,
}

/// The library's handle of the stream.
#[derive(Clone)]
struct Lent(Arc<Mutex<Loan>>);

impl Lent {
    /// Leaves a stream that is at its end.
    fn take(&self) -> Box<dyn Stream> {
        std::mem::replace(&mut lock(&self.0).stream, Box::new(tokio::io::empty()))
    }
}

/// Puts TLS around a lent stream, which stays lent.
struct Encrypt<T>(T);

impl<T> TlsConnect<Lent> for Encrypt<T>
where
    T: TlsConnect<Box<dyn Stream>, Stream: Send + 'static, Future: Send + 'static>,
{
    type Stream = Lent;
    type Error = T::Error;
    type Future = BoxFuture<'static, Result<Lent, T::Error>>;

    fn connect(self, lent: Lent) -> Self::Future {
        let handshake = self.0.connect(lent.take());
        let lend = move |stream: T::Stream| {
            *lock(&lent.0) = Loan {
                binding: Some(stream.channel_binding()),
                stream: Box::new(stream),
            };
            lent
        };
        handshake.map_ok(lend).boxed()
    }
}

impl TlsStream for Lent {
    /// A login asks once.
    fn channel_binding(&self) -> ChannelBinding {
        let binding = lock(&self.0).binding.take();
        binding.unwrap_or_else(ChannelBinding::none)
    }
}

impl AsyncRead for Lent {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Lent {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut lock(&self.0).stream).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).stream).poll_shutdown(cx)
    }
}
