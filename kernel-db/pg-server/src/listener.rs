//! The sockets that clients connect to: a TCP port and, beside it, a Unix socket.
//!
//! The Unix socket has PostgreSQL's name, `DIRECTORY/.s.PGSQL.PORT`. A directory that starts with
//! `@` is in Linux's abstract namespace. Such a socket is no file: it disappears with its process,
//! and it reaches exactly the processes that the loopback port reaches. A second socket, whose name
//! has a suffix, hands out streams through shared memory.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::PathBuf;

use pg_wire::Socket;
use shm_stream::SOCKET_SUFFIX;
use tokio::net::{TcpListener, UnixListener};

use super::login::Security;
use kernel_base::error::{Error, Result};

/// The size of `sockaddr_un::sun_path`, less its terminator and the suffix.
const PATH_BYTES_MAX: usize = 107 - SOCKET_SUFFIX.len();
/// The address of a client that is not on TCP.
const LOCAL: &str = "[local]";

/// The ParameterStatus that offers the Unix socket to a TCP client. Its value is the TCP address,
/// the id of this process and the socket's name, separated by spaces.
pub(super) const OFFER: &str = "dbos.unix_socket";

/// Accepts clients.
pub struct Listener {
    tcp: TcpListener,
    unix: Option<Unix>,
    pub(super) security: Option<Security>,
    /// The TCP address, if other Unix users are refused.
    pub(super) owner_only: Option<SocketAddr>,
}

struct Unix {
    plain: Named,
    shared_memory: Named,
    /// The value of [`OFFER`].
    offer: String,
}

struct Named {
    listener: UnixListener,
    /// `None` in the abstract namespace.
    file: Option<PathBuf>,
}

impl From<TcpListener> for Listener {
    fn from(tcp: TcpListener) -> Self {
        Self {
            tcp,
            unix: None,
            security: None,
            owner_only: None,
        }
    }
}

impl Listener {
    /// Requires TLS and a login of every client. It closes the Unix socket, which has neither.
    pub fn with_security(self, security: Security) -> Self {
        Self {
            tcp: self.tcp,
            unix: None,
            security: Some(security),
            owner_only: None,
        }
    }

    /// Admits only this process's Unix user, root, and the tasks of the workers that list the node
    /// under `address`.
    pub fn for_owner_only(self, address: SocketAddr) -> Self {
        Self {
            owner_only: Some(address),
            ..self
        }
    }

    /// Also listens on a Unix socket in `directory`, unless that is empty.
    ///
    /// It is an error if a socket file cannot be created. A taken abstract name only gives a
    /// warning, because a node with the same port on another loopback address may hold it.
    pub fn with_unix_socket(mut self, directory: &str) -> Result<Self> {
        if directory.is_empty() {
            return Ok(self);
        }
        let bound = self
            .tcp
            .local_addr()
            .and_then(|address| Unix::bind(directory, address));
        match bound {
            Ok(unix) => self.unix = Some(unix),
            Err(error) if directory.starts_with('@') && error.kind() == ErrorKind::AddrInUse => {
                tracing::warn!(directory, "the Unix socket is taken, so clients use TCP");
            }
            Err(error) => {
                let message = format!("cannot listen on a Unix socket in {directory}: {error}");
                return Err(Error::new(sqlstate::SYSTEM_ERROR, message)
                    .hint("change socket_directory, or make it empty to use TCP only"));
            }
        }
        Ok(self)
    }

    /// See [`OFFER`].
    pub(super) fn offer(&self) -> Option<String> {
        self.unix.as_ref().map(|unix| unix.offer.clone())
    }

    /// The next client and its address, which is `[local]` on the Unix socket. Cancel-safe.
    pub async fn accept(&self) -> io::Result<(Socket, String)> {
        let unix = async {
            match &self.unix {
                Some(unix) => unix.accept().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            accepted = unix => Ok((accepted?, LOCAL.to_owned())),
            accepted = self.tcp.accept() => {
                let (stream, peer) = accepted?;
                // Replies are written whole, so there is nothing to wait for.
                if let Err(error) = stream.set_nodelay(true) {
                    tracing::debug!(%error, %peer, "cannot set TCP_NODELAY");
                }
                Ok((Socket::Tcp(stream), peer.to_string()))
            }
        }
    }
}

impl Unix {
    fn bind(directory: &str, address: SocketAddr) -> io::Result<Self> {
        let name = format!("{directory}/.s.PGSQL.{}", address.port());
        if name.len() > PATH_BYTES_MAX {
            let message = format!(
                "its path has {} bytes; the limit is {PATH_BYTES_MAX}",
                name.len()
            );
            return Err(io::Error::other(message));
        }
        Ok(Self {
            plain: Named::bind(&name)?,
            shared_memory: Named::bind(&format!("{name}{SOCKET_SUFFIX}"))?,
            offer: format!("{address} {} {name}", std::process::id()),
        })
    }

    async fn accept(&self) -> io::Result<Socket> {
        loop {
            let (stream, _) = tokio::select! {
                accepted = self.plain.listener.accept() => return Ok(Socket::Unix(accepted?.0)),
                accepted = self.shared_memory.listener.accept() => accepted?,
            };
            match shm_stream::Stream::accept(stream) {
                Ok(stream) => return Ok(Socket::SharedMemory(stream)),
                // The client sees its socket close.
                Err(error) => tracing::debug!(%error, "cannot open a shared-memory stream"),
            }
        }
    }
}

impl Named {
    fn bind(name: &str) -> io::Result<Self> {
        let (listener, file) = match name.strip_prefix('@') {
            Some(name) => (UnixListener::bind(format!("\0{name}"))?, None),
            None if name.starts_with('/') => (bind_file(name)?, Some(PathBuf::from(name))),
            None => return Err(io::Error::other("the directory must start with / or @")),
        };
        Ok(Self { listener, file })
    }
}

/// Replaces a socket that a killed process has left, and nothing else.
fn bind_file(path: &str) -> io::Result<UnixListener> {
    let is_socket = std::fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    let is_refused = |error: io::Error| error.kind() == ErrorKind::ConnectionRefused;
    if is_socket && std::os::unix::net::UnixStream::connect(path).is_err_and(is_refused) {
        std::fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    // The node checks each client's Unix user itself, as it must on the TCP port.
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o777))?;
    Ok(listener)
}

impl Drop for Named {
    fn drop(&mut self) {
        if let Some(file) = &self.file {
            // The next start replaces a socket that could not be removed.
            let _ = std::fs::remove_file(file);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixStream;

    use super::*;

    fn bind(directory: &std::path::Path) -> io::Result<Unix> {
        Unix::bind(directory.to_str().unwrap(), ([127, 0, 0, 1], 5440).into())
    }

    #[tokio::test]
    async fn only_a_dead_socket_file_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(".s.PGSQL.5440");
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        let live = bind(directory.path()).unwrap();
        let error = bind(directory.path()).err().unwrap();
        assert_eq!(error.kind(), ErrorKind::AddrInUse);
        UnixStream::connect(&path).await.unwrap();
        drop(live);
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
        std::fs::write(&path, "data").unwrap();
        assert!(bind(directory.path()).is_err());
        assert_eq!(std::fs::read(&path).unwrap(), b"data");
    }

    #[test]
    fn a_bad_directory_is_refused_with_the_cause() {
        let cause = |directory: &str| bind(directory.as_ref()).err().unwrap().to_string();
        assert!(cause(&"/x".repeat(50)).contains("the limit is 103"));
        assert!(cause("relative").contains("must start with / or @"));
    }
}
