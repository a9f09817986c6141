//! `dbos history serve`: accepts connections, and drains into the archive meanwhile.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result};
use datafusion::execution::memory_pool::MemoryPool;
use pgwire::messages::PgWireBackendMessage as Backend;
use pgwire::messages::startup::{BackendKeyData, SecretKey};
use serde_json::json;
use socket_owner::Owner;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Notify, Semaphore};
use tokio::time::timeout;

use super::connection::Connection;
use super::login::{self, Nodes, Opening};
use super::wire::{self, Reader, Writer};
use crate::cli::{Global, until_signal};
use crate::error::{SqlError, SqlState};
use crate::query::{Limits, Session};
use crate::{archive, output};

/// Sockets beyond the sessions, for logins and cancel requests. Further ones wait in the backlog.
const SPARE_SOCKETS: usize = 64;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(clap::Args)]
pub struct Args {
    /// The PostgreSQL port on 127.0.0.1; 0 takes a free one
    #[arg(long, default_value_t = 5439)]
    port: u16,
    /// Refuse clients beyond this number
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u16).range(1..))]
    connections_max: u16,
    #[command(flatten)]
    limits: Limits,
    #[command(flatten)]
    drain: archive::DrainArgs,
}

struct Server {
    nodes: Nodes,
    limits: Limits,
    memory: Arc<dyn MemoryPool>,
    sessions: Semaphore,
    /// By the two numbers of a cancel request.
    cancels: Mutex<HashMap<(i32, i32), Weak<Notify>>>,
}

pub async fn run(args: Args, global: &Global) -> Result<()> {
    let target = global.target()?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await;
    let listener = listener.with_context(|| format!("cannot listen on --port {}", args.port))?;
    let server = Arc::new(Server {
        nodes: Nodes::of(&target)?,
        limits: args.limits,
        memory: args.limits.memory_pool(),
        sessions: Semaphore::new(args.connections_max.into()),
        cancels: Mutex::default(),
    });
    let address = listener.local_addr()?;
    let text = format!("listening: psql postgres://USER@{address}/dbos");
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

impl Server {
    async fn accept(self: Arc<Self>, listener: TcpListener) -> Result<Infallible> {
        let sockets = Arc::new(Semaphore::new(
            self.sessions.available_permits() + SPARE_SOCKETS,
        ));
        loop {
            let permit = sockets.clone().acquire_owned().await?;
            match listener.accept().await {
                Ok((socket, _)) => {
                    let server = self.clone();
                    tokio::spawn(async move {
                        server.serve(socket).await;
                        drop(permit);
                    });
                }
                Err(error) => {
                    tracing::warn!("cannot accept a connection: {error}");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }

    async fn serve(&self, socket: TcpStream) {
        let owner = Owner::of_tcp_stream(&socket).await.ok();
        let (mut reader, mut writer) = wire::split(socket);
        if let Err(error) = self.converse(&mut reader, &mut writer, owner).await {
            tracing::debug!("a connection ended: {error:#}");
            // The client may have left.
            let _ = writer.error("FATAL", &error);
            let _ = timeout(LOGIN_TIMEOUT, writer.flush()).await;
        }
    }

    async fn converse(
        &self,
        reader: &mut Reader,
        writer: &mut Writer,
        owner: Option<Owner>,
    ) -> Result<()> {
        let opening = timeout(LOGIN_TIMEOUT, login::open(reader, writer, &self.nodes)).await;
        let (kernel, settings) = match opening.context("the login took too long")?? {
            Opening::Session { kernel, settings } => (kernel, settings),
            Opening::Cancel(key) => {
                if let Some(cancel) = self.cancels.lock().await.get(&key).and_then(Weak::upgrade) {
                    cancel.notify_waiters();
                }
                return Ok(());
            }
        };
        login::check_unix_user(&kernel, owner)?;
        let _permit = self.sessions.try_acquire().map_err(|_| {
            SqlError::new(SqlState::TOO_MANY_CONNECTIONS, "too many connections")
                .hint("try again later, or raise --connections-max")
        })?;
        let mut session = Session::new(kernel, self.limits, self.memory.clone());
        for (name, value) in settings {
            session.set_default(&name, &value).await?;
        }
        login::greet(writer)?;
        let cancel = self.issue_cancel_key(writer).await?;
        Connection::new(session, writer).run(reader, &cancel).await
    }

    async fn issue_cancel_key(&self, writer: &mut Writer) -> Result<Arc<Notify>> {
        // The first and the last 32 bits of such a UUID are random.
        let random = uuid::Uuid::new_v4().as_u128();
        let (id, secret) = ((random >> 97) as i32, random as i32);
        let cancel = Arc::new(Notify::new());
        let mut cancels = self.cancels.lock().await;
        cancels.retain(|_, cancel| cancel.strong_count() > 0);
        cancels.insert((id, secret), Arc::downgrade(&cancel));
        writer.put(Backend::BackendKeyData(BackendKeyData::new(
            id,
            SecretKey::I32(secret),
        )))?;
        Ok(cancel)
    }
}
