//! Mutual TLS between nodes. Each side requires a node's certificate of the other.
//!
//! The accepting side decodes no frame before that. It sends the cause of a refusal, so that the
//! connecting side can report it. A node without certificates checks the caller's Unix user instead.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::protocol::{Answer, REFUSAL_ID, answer, encode_frame, frame, to_failure};
use kernel_api::certificates::{HANDSHAKE_HINT, HANDSHAKE_TIMEOUT};
use kernel_base::error::{Error, Result};
use kernel_pg_server::check_local_user;
use pg_wire::Socket;
use pg_wire::login::Guest;
use pg_wire::tls::{Certificates, Identity};

/// The first byte of TLS. No frame begins with it, because that frame would exceed the limit.
const HANDSHAKE_RECORD: u8 = 22;
/// Bytes that are read and dropped after a refusal.
const DRAIN_BYTES_MAX: u64 = 64 << 10;

/// Secures an accepted connection. It succeeds only for a node.
pub async fn accept(certificates: &Certificates, tcp: TcpStream, guest: Guest) -> Result<Socket> {
    let accepted = guest.run(HANDSHAKE_TIMEOUT, identify(certificates, tcp));
    let late = || {
        Err(Error::retry(
            sqlstate::CONNECTION_FAILURE,
            "the TLS handshake took too long",
        ))
    };
    accepted.await.unwrap_or_else(late)
}

/// Accepts a connection without TLS from the node's own Unix user or root.
pub async fn accept_local(tcp: TcpStream, guest: Guest) -> Result<Socket> {
    let check = async {
        let socket = Socket::Tcp(tcp);
        match check_local_user(&socket, None).await {
            Ok(()) => Ok(socket),
            Err(error) => Err(refuse(socket, error).await),
        }
    };
    let late = || {
        Err(Error::retry(
            sqlstate::CONNECTION_FAILURE,
            "the check of the Unix user took too long",
        ))
    };
    guest
        .run(HANDSHAKE_TIMEOUT, check)
        .await
        .unwrap_or_else(late)
}

async fn identify(certificates: &Certificates, tcp: TcpStream) -> Result<Socket> {
    let failed = |error| {
        Error::retry(
            sqlstate::CONNECTION_FAILURE,
            format!("the TLS handshake failed: {error}"),
        )
    };
    let mut first = [0];
    tcp.peek(&mut first).await.map_err(failed)?;
    if first != [HANDSHAKE_RECORD] {
        let error = Error::new(
            sqlstate::INVALID_AUTHORIZATION_SPECIFICATION,
            "the node requires TLS on its peer port",
        )
        .hint(HANDSHAKE_HINT);
        return Err(refuse(Socket::Tcp(tcp), error).await);
    }
    let (stream, identity) = certificates.acceptor().accept(tcp).await.map_err(failed)?;
    let cause = match identity {
        Identity::Node => return Ok(Socket::Tls(stream)),
        Identity::Anonymous => "is missing".to_owned(),
        Identity::User(_) => "belongs to a user, not to a node".to_owned(),
        Identity::Invalid(cause) => cause,
    };
    let error = Error::new(
        sqlstate::INVALID_AUTHORIZATION_SPECIFICATION,
        format!("the caller's certificate {cause}"),
    )
    .hint(HANDSHAKE_HINT);
    Err(refuse(Socket::Tls(stream), error).await)
}

/// The frame that refuses a connection.
pub fn refusal(error: &Error) -> bytes::Bytes {
    encode_frame(frame::Body::Answer(Answer {
        id: REFUSAL_ID,
        seen: 0,
        body: Some(answer::Body::Failure(to_failure(error))),
    }))
}

/// Closing a socket with unread bytes resets it, which could lose the refusal. So this reads on
/// until the caller closes.
async fn refuse(mut socket: Socket, error: Error) -> Error {
    if socket.send(&refusal(&error)).await.is_ok() && socket.shutdown().await.is_ok() {
        let _ = tokio::io::copy(&mut socket.take(DRAIN_BYTES_MAX), &mut tokio::io::sink()).await;
    }
    error
}
