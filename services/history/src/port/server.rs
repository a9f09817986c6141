//! `dbos history serve`: accepts connections, and drains into the archive meanwhile.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::BytesMut;
use datafusion::execution::memory_pool::MemoryPool;
use pg_wire::login::{Guest, Lobby};
use pgwire::messages::PgWireBackendMessage as Backend;
use pgwire::messages::startup::{Authentication, BackendKeyData, ParameterStatus, SecretKey};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Notify, Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::connection::Connection;
use super::login::{self, Opening};
use super::nodes::{Nodes, load_certificates};
use super::wire::{self, Reader, Writer};
use crate::cli::{Global, until_signal};
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;
use crate::query::{Limits, REPORTED, Session};
use crate::{archive, output};

const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub struct Args {
    /// The PostgreSQL port; 0 takes a free one
    #[arg(long, default_value_t = 5439)]
    port: u16,
    /// Listen on this IP address; any but a loopback address needs a secure cluster
    #[arg(long, value_name = "ADDRESS", default_value_t = Ipv4Addr::LOCALHOST.into())]
    listen: IpAddr,
    /// Offer TLS with the files in this tls_dir of a node; repeat it for each node of --target
    /// [default: those of a secure local cluster]
    #[arg(long, value_name = "PATH")]
    tls_dir: Vec<PathBuf>,
    /// Refuse clients beyond this number
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u16).range(1..))]
    connections_max: u16,
    #[command(flatten)]
    limits: Limits,
    #[command(flatten)]
    drain: archive::DrainArgs,
}

/// The process id and the secret of a cancel request.
type CancelKey = (i32, Vec<u8>);

struct Server {
    nodes: Nodes,
    limits: Limits,
    memory: Arc<dyn MemoryPool>,
    sessions: Semaphore,
    cancels: Mutex<HashMap<CancelKey, Weak<Notify>>>,
}

/// A client that has been greeted.
struct Admitted<'a> {
    session: Session,
    cancel: Arc<Notify>,
    permit: SemaphorePermit<'a>,
}

pub async fn run(args: Args, global: &Global) -> Result<()> {
    let target = global.target()?;
    let certificates = load_certificates(&args.tls_dir, global.cluster_dir.as_deref())?;
    let has_tls = !certificates.is_empty();
    if !has_tls && !args.listen.is_loopback() {
        let message = format!("--listen {} needs TLS", args.listen);
        let error = SqlError::new(SqlState::CONFIG_FILE_ERROR, message);
        bail!(error.hint("start the cluster with --secure; with --target, also pass --tls-dir"));
    }
    let address = SocketAddr::new(args.listen, args.port);
    let listener = dbos_client::listener::bind(address).await;
    let listener = listener
        .with_context(|| format!("cannot listen on --port {} of {}", args.port, args.listen))?;
    let server = Arc::new(Server {
        nodes: Nodes::new(&target, certificates)?,
        limits: args.limits,
        memory: args.limits.memory_pool(),
        sessions: Semaphore::new(args.connections_max.into()),
        cancels: Mutex::default(),
    });
    let address = listener.local_addr()?;
    let text = format!("listening: psql {}", example_url(address, has_tls));
    output::print(global.json, &json!({ "port": address.port() }), text)?;
    let accepting = tokio::spawn(server.accept(listener));
    let work = async {
        tokio::select! {
            failed = archive::serve(global, &args.drain) => failed,
            failed = accepting => failed?,
        }
    };
    until_signal(work).await?.transpose().map(drop)
}

fn example_url(address: SocketAddr, has_tls: bool) -> String {
    if !has_tls {
        return format!("postgres://USER@{address}/dbos");
    }
    // Each node's certificate has the name localhost, but it may lack the loopback address.
    let host = if address.ip().is_loopback() || address.ip().is_unspecified() {
        format!("localhost:{}", address.port())
    } else {
        address.to_string()
    };
    format!("'postgres://USER@{host}/dbos?sslmode=verify-full&sslrootcert=ca.crt'")
}

impl Server {
    async fn accept(self: Arc<Self>, listener: TcpListener) -> Result<Infallible> {
        let lobby = Lobby::new();
        loop {
            lobby.wait_for_room().await;
            match listener.accept().await {
                // Its task may be confined to a branch.
                Ok((_, peer)) if peer.ip().to_canonical() == socket_owner::SANDBOX_SOURCE => {}
                Ok((tcp, peer)) => {
                    tokio::spawn(self.clone().serve(tcp, peer.ip(), lobby.enter()));
                }
                Err(error) => {
                    tracing::warn!("cannot accept a connection: {error}");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }

    async fn serve(self: Arc<Self>, tcp: TcpStream, peer: IpAddr, guest: Guest) {
        // A failure costs only latency.
        let _ = tcp.set_nodelay(true);
        let opened = guest.run(LOGIN_TIMEOUT, self.open(tcp, peer)).await;
        if let Some((mut reader, mut writer, client)) = opened.flatten() {
            let connection = Connection::new(client.session, &mut writer);
            let ended = connection.run(&mut reader, &client.cancel).await;
            drop(client.permit);
            close(reader, writer, ended).await;
        }
    }

    /// `None` if the connection has already ended.
    async fn open(&self, tcp: TcpStream, peer: IpAddr) -> Option<(Reader, Writer, Admitted<'_>)> {
        let mut input = BytesMut::new();
        let (socket, opening) = login::open(&self.nodes, tcp, peer, &mut input).await?;
        pg_wire::keep_alive(&socket);
        let (reader, mut writer) = wire::split(socket, input);
        let ended = match opening {
            Ok(Opening::Session { kernel, settings }) => {
                match self.admit(kernel, settings, &mut writer).await {
                    Ok(client) => return Some((reader, writer, client)),
                    Err(error) => Err(error),
                }
            }
            Ok(Opening::Cancel { pid, secret }) => {
                let cancels = self.cancels.lock().await;
                if let Some(cancel) = cancels.get(&(pid, secret)).and_then(Weak::upgrade) {
                    cancel.notify_waiters();
                }
                Ok(())
            }
            Ok(Opening::Gone) => Ok(()),
            Err(error) => Err(error),
        };
        close(reader, writer, ended).await;
        None
    }

    async fn admit(
        &self,
        kernel: Kernel,
        settings: Vec<(String, String)>,
        writer: &mut Writer,
    ) -> Result<Admitted<'_>> {
        let permit = self.sessions.try_acquire().map_err(|_| {
            SqlError::new(SqlState::TOO_MANY_CONNECTIONS, "too many connections")
                .hint("try again later, or raise --connections-max")
        })?;
        let mut session = Session::new(kernel, self.limits, self.memory.clone());
        for (name, value) in settings {
            session.set_default(&name, &value).await?;
        }
        writer.put(Backend::Authentication(Authentication::Ok))?;
        for (name, value) in REPORTED {
            let status = ParameterStatus::new(name.into(), value.into());
            writer.put(Backend::ParameterStatus(status))?;
        }
        let cancel = self.issue_cancel_key(writer).await?;
        Ok(Admitted {
            session,
            cancel,
            permit,
        })
    }

    async fn issue_cancel_key(&self, writer: &mut Writer) -> Result<Arc<Notify>> {
        // The first and the last 32 bits of such a UUID are random.
        let random = uuid::Uuid::new_v4().as_u128();
        let (id, secret) = ((random >> 97) as i32, random as i32);
        let cancel = Arc::new(Notify::new());
        let mut cancels = self.cancels.lock().await;
        cancels.retain(|_, cancel| cancel.strong_count() > 0);
        cancels.insert((id, secret.to_be_bytes().into()), Arc::downgrade(&cancel));
        writer.put(Backend::BackendKeyData(BackendKeyData::new(
            id,
            SecretKey::I32(secret),
        )))?;
        Ok(cancel)
    }
}

/// Sends the error, if there is one, and waits briefly for the client to leave. Closing a socket
/// with unread input would reset it, and the client could lose the error.
async fn close(mut reader: Reader, mut writer: Writer, ended: Result<()>) {
    if let Err(error) = ended {
        tracing::debug!("a connection ended: {error:#}");
        let _ = writer.error("FATAL", &error);
    }
    let closing = async {
        if writer.shut_down().await.is_ok() {
            reader.closed().await;
        }
    };
    let _ = timeout(CLOSE_TIMEOUT, closing).await;
}
