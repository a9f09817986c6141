//! The start of a client's connection: TLS, and the login that a node decides.

use std::net::IpAddr;

use anyhow::{Result, bail};
use bytes::BytesMut;
use pg_wire::Socket;
use pg_wire::login::scram;
use pg_wire::startup::{self, Encryption, Hello, Opened};
use pgwire::messages::Message;
use pgwire::messages::startup::Authentication;
use socket_owner::Owner;
use tokio::net::TcpStream;

use super::nodes::{Node, Nodes};
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;
use crate::query::REPORTED;

/// What a client has asked for.
pub enum Opening {
    Session {
        kernel: Kernel,
        settings: Vec<(String, String)>,
    },
    Cancel {
        pid: i32,
        secret: Vec<u8>,
    },
    Gone,
}

/// Runs everything up to the greeting. `input` keeps what the client sent after that. `None` if
/// the TLS handshake has failed.
pub async fn open(
    nodes: &Nodes,
    tcp: TcpStream,
    peer: IpAddr,
    input: &mut BytesMut,
) -> Option<(Socket, Result<Opening>)> {
    let mut socket = Socket::Tcp(tcp);
    let any_acceptor = nodes.any_acceptor();
    let encryption = any_acceptor
        .as_ref()
        .map_or(Encryption::Unavailable, |_| Encryption::Offered);
    let first = startup::open(&mut socket, input, encryption).await;
    let (mut socket, opened, node) = match (first, socket) {
        (Ok(Opened::Tls), Socket::Tcp(tcp)) => {
            // Without a node, the handshake still runs, so that the client can read the error.
            let (node, acceptor) = match nodes.dial_for_tls().await {
                Ok((node, acceptor)) => (Ok(node), acceptor),
                Err(error) => (Err(error), any_acceptor?),
            };
            let mut socket = Socket::Tls(acceptor.accept(tcp).await.ok()?.0);
            let opened = startup::open(&mut socket, input, Encryption::Established).await;
            (socket, opened, Some(node))
        }
        (opened, socket) => (socket, opened, None),
    };
    let opening = match opened {
        Ok(Opened::Hello(hello)) => {
            let socket = &mut socket;
            let mut client = Client {
                socket,
                input,
                peer,
            };
            client.log_in(nodes, node, *hello).await
        }
        Ok(Opened::Cancel { pid, secret }) => Ok(Opening::Cancel { pid, secret }),
        Ok(Opened::Tls | Opened::Gone) => Ok(Opening::Gone),
        Err(error) => Err(error.into()),
    };
    Some((socket, opening))
}

/// A client that has sent its startup message.
struct Client<'a> {
    socket: &'a mut Socket,
    input: &'a mut BytesMut,
    peer: IpAddr,
}

impl Client<'_> {
    /// `tls_node` is the node whose certificate the client has seen, if it uses TLS.
    async fn log_in(
        &mut self,
        nodes: &Nodes,
        tls_node: Option<Result<Node>>,
        mut hello: Hello,
    ) -> Result<Opening> {
        let (mut node, mut request) = match tls_node.transpose()? {
            Some(mut node) => {
                let request = node.start_login(&hello).await?;
                (node, request)
            }
            None if self.peer.to_canonical().is_loopback() => nodes.start_login(&hello).await?,
            None => bail!(tls_required()),
        };
        if let Some(negotiate) = hello.negotiate.take() {
            self.send(negotiate).await?;
        }
        if let Authentication::SASL(mechanisms) = &mut request
            && !matches!(self.socket, Socket::Tls(_))
        {
            mechanisms.retain(|name| name != scram::PLUS);
        }
        while request != Authentication::Ok {
            let needs_response = !matches!(request, Authentication::SASLFinal(_));
            self.send(request).await?;
            if needs_response {
                let Some(response) = scram::receive(self.socket, self.input).await? else {
                    return Ok(Opening::Gone);
                };
                node.respond(&response).await?;
            }
            request = node.next_request().await?;
        }
        let (kernel, checks_unix_user) = node.into_session().await?;
        if checks_unix_user {
            check_unix_user(self.owner().await)?;
        }
        let settings = settings(hello);
        Ok(Opening::Session { kernel, settings })
    }

    async fn send(&mut self, message: impl Message) -> Result<()> {
        let mut out = BytesMut::new();
        message.encode(&mut out)?;
        Ok(self.socket.send(&out).await?)
    }

    async fn owner(&mut self) -> Option<Owner> {
        let Socket::Tcp(tcp) = self.socket else {
            return None;
        };
        Owner::of_tcp_stream(tcp).await.ok()
    }
}

fn tls_required() -> SqlError {
    let message = "this server requires TLS of clients on other machines";
    SqlError::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message)
        .hint("connect with sslmode=verify-full, and the cluster's ca.crt as sslrootcert")
}

/// A node without logins sees only the service's Unix user, so the port checks the client's.
fn check_unix_user(client: Option<Owner>) -> Result<()> {
    if client.is_some_and(|client| client.is_own_or_root()) {
        return Ok(());
    }
    let who = client.map_or("an unknown Unix user".into(), |client| {
        format!("Unix user {}", client.uid)
    });
    let message = format!("{who} may not connect: the cluster has no logins");
    let error = SqlError::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message);
    bail!(error.hint(
        "connect as the service's Unix user, or start the cluster with --secure or --allow-local-users"
    ))
}

/// The settings of a startup message. Drivers send their locale's encoding and time zone unasked.
/// Those are left out, and the greeting reports the actual values.
fn settings(hello: Hello) -> Vec<(String, String)> {
    let is_reported =
        |name: &str| (REPORTED.iter()).any(|(known, _)| known.eq_ignore_ascii_case(name));
    let parameters = hello.parameters.into_iter();
    let parameters = parameters.filter(|(name, _)| !is_reported(name));
    hello.options.into_iter().chain(parameters).collect()
}

#[cfg(test)]
mod tests {
    use dbos_client::Target;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_client_on_another_machine_needs_tls() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let target = Target::parse(&format!("postgres://{address}")).unwrap();
        let nodes = Nodes::new(&target, Vec::new()).unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        let startup = testkit::raw::startup(3 << 16, &[("user", "ann")]);
        client.write_all(&startup).await.unwrap();
        let (tcp, _) = listener.accept().await.unwrap();
        let (claimed_peer, mut input) = ([192, 0, 2, 1].into(), BytesMut::new());
        let (_, opening) = open(&nodes, tcp, claimed_peer, &mut input).await.unwrap();
        let refusal = SqlError::of(&opening.err().unwrap());
        assert!(refusal.message.contains("requires TLS"), "{refusal}");
    }
}
