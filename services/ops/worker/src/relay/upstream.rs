//! The relay's connection to a server, up to the end of the login.

use std::io::{self, Error, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use dbos_client::Login;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::{backend::Message, frontend};
use scheduler::jobs::agent::TaskLogin;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::config::Host;
use tokio_rustls::TlsConnector;

/// Of a message before the first query.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// A server takes longer to close a connection only while it runs a statement.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub struct Credentials {
    pub user: String,
    password: Vec<u8>,
    tls: TlsConnector,
}

impl Credentials {
    pub fn of(login: &Login) -> io::Result<Self> {
        Ok(Self {
            user: login.config.get_user().unwrap_or("dbos").into(),
            password: login.config.get_password().unwrap_or_default().into(),
            tls: Arc::new(login.own_tls().map_err(Error::other)?).into(),
        })
    }

    /// The task's password. The server is checked as strictly as for the worker.
    pub fn of_task(task: &TaskLogin, worker: &Login) -> io::Result<Self> {
        Ok(Self {
            user: task.user.clone(),
            password: task.password.clone().unwrap_or_default().into(),
            tls: Arc::new(worker.anonymous_tls().map_err(Error::other)?).into(),
        })
    }
}

pub struct Upstream {
    pub stream: Box<dyn Stream>,
    /// The server's messages for the task, up to ReadyForQuery or an error.
    pub greeting: Vec<u8>,
    pub pid: i32,
    secret: i32,
}

impl Upstream {
    /// Uses TLS if the server offers it.
    pub async fn connect(server: &Login, credentials: &Credentials) -> io::Result<Self> {
        let over = |stream| Self {
            stream,
            greeting: Vec::new(),
            pid: 0,
            secret: 0,
        };
        let port = server.config.get_ports().first().copied().unwrap_or(5432);
        let host = match server.config.get_hosts().first() {
            Some(Host::Unix(path)) => {
                return Ok(over(Box::new(
                    UnixStream::connect(path.join(format!(".s.PGSQL.{port}"))).await?,
                )));
            }
            Some(Host::Tcp(host)) => host.clone(),
            None => "localhost".into(),
        };
        let (mut tcp, mut request) = (TcpStream::connect((&*host, port)).await?, BytesMut::new());
        tcp.set_nodelay(true)?;
        frontend::ssl_request(&mut request);
        tcp.write_all(&request).await?;
        if tcp.read_u8().await? == b'S' {
            let name = host.try_into().map_err(Error::other)?;
            return Ok(over(Box::new(credentials.tls.connect(name, tcp).await?)));
        } else if server.required_ssl_mode().is_some() {
            return Err(Error::other("the server has no TLS"));
        }
        Ok(over(Box::new(tcp)))
    }

    /// A refusal by the server is no error here. It ends the greeting.
    pub async fn log_in(
        &mut self,
        credentials: &Credentials,
        database: &str,
        options: &str,
    ) -> io::Result<()> {
        let mut out = BytesMut::new();
        frontend::startup_message(
            [
                ("user", &*credentials.user),
                ("database", database),
                ("options", options),
            ],
            &mut out,
        )?;
        let mut scram = ScramSha256::new(&credentials.password, ChannelBinding::unsupported());
        loop {
            self.send(&out.split()).await?;
            let frame = self.receive().await?;
            match Message::parse(&mut frame.clone())?.ok_or(ErrorKind::UnexpectedEof)? {
                Message::AuthenticationSasl(_) => {
                    frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), &mut out)?
                }
                Message::AuthenticationSaslContinue(body) => {
                    scram.update(body.data())?;
                    frontend::sasl_response(scram.message(), &mut out)?;
                }
                Message::AuthenticationSaslFinal(body) => scram.finish(body.data())?,
                Message::BackendKeyData(key) => {
                    (self.pid, self.secret) = (key.process_id(), key.secret_key());
                    self.greeting.extend(frame);
                }
                Message::AuthenticationOk
                | Message::ParameterStatus(_)
                | Message::NoticeResponse(_) => self.greeting.extend(frame),
                Message::ReadyForQuery(_) | Message::ErrorResponse(_) => {
                    self.greeting.extend(frame);
                    return Ok(());
                }
                _ => {
                    return Err(Error::new(
                        ErrorKind::PermissionDenied,
                        "the server asks for a login other than SCRAM",
                    ));
                }
            }
        }
    }

    /// Returns when the server has taken the request.
    pub async fn cancel(mut self, pid: i32, secret: &[u8]) -> io::Result<()> {
        let mut request = BytesMut::new();
        frontend::cancel_request(
            pid,
            i32::from_be_bytes(secret.try_into().map_err(Error::other)?),
            &mut request,
        );
        self.send(&request).await?;
        self.stream.read(&mut [0]).await.map(drop)
    }

    /// Cancels the statement that the task has left running, because it may hold locks.
    pub(super) async fn close(mut self, server: Login, attempt: &super::Attempt) -> io::Result<()> {
        let closed = async {
            self.stream.shutdown().await?;
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await
        };
        match tokio::time::timeout(CLOSE_TIMEOUT, closed).await {
            Ok(result) => result.map(drop),
            Err(_) => {
                Self::connect(&server, &attempt.credentials()?)
                    .await?
                    .cancel(self.pid, &self.secret.to_be_bytes())
                    .await
            }
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// One message, with its type and length.
    async fn receive(&mut self) -> io::Result<BytesMut> {
        let (kind, length) = (self.stream.read_u8().await?, self.stream.read_u32().await?);
        if !(4..=MESSAGE_BYTES_MAX).contains(&(length as usize)) {
            return Err(Error::other("the server has sent a malformed message"));
        }
        let mut frame = BytesMut::new();
        frame.put_u8(kind);
        frame.put_u32(length);
        frame.resize(1 + length as usize, 0);
        self.stream.read_exact(&mut frame[5..]).await?;
        Ok(frame)
    }
}
