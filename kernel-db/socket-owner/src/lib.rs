//! Asks Linux which Unix user owns the other end of a local connection.
//!
//! A server without logins admits its own user and root ([`Owner::is_own_or_root`]). A worker that
//! is root also starts tasks as other users. It declares that with a [`Sponsor`], and the server
//! then admits the worker's descendants ([`Owner::is_task_of`]).
//!
//! The other direction needs a check too, because any user can take the port of a stopped server
//! ([`Owner::of_server`], [`listener_uid`]).
//!
//! A connection that passes through a proxy or a tunnel belongs to the user of that program. The
//! proxy of a sandbox therefore connects from [`SANDBOX_SOURCE`], and such a connection has no owner.

mod tasks;
mod tcp;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::BorrowedFd;
use std::time::Duration;

use tokio::net::UnixStream;

pub use tasks::Sponsor;

/// The ParameterStatus with which a node reports that it refuses other Unix users. Its value is the
/// node's user id. A proxy for such a node must refuse them too.
pub const PARAMETER: &str = "dbos.unix_owner";

/// The source of the connections that a worker opens on its own machine for a sandboxed task.
pub const SANDBOX_SOURCE: Ipv4Addr = Ipv4Addr::new(127, 83, 66, 88);

/// The other end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    pub uid: u32,
    holder: Holder,
}

/// What identifies the process that holds the other end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    /// The inode of its TCP socket.
    Socket(u64),
    /// Its pid. `None` if it is outside this pid namespace.
    Process(Option<i32>),
}

/// The effective user id of this process.
pub fn own_uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// The user whose socket would get a connection to `address`. None if nobody listens there.
pub async fn listener_uid(address: SocketAddr) -> io::Result<Option<u32>> {
    match tcp::listener_from_netlink(address) {
        Ok(uid) => Ok(Some(uid)),
        Err(_) => tokio::task::spawn_blocking(move || tcp::listener_from_proc(address)).await?,
    }
}

impl Owner {
    /// The owner of the socket at `peer` that is connected to `local`.
    ///
    /// # Errors
    /// `NotFound` if no process of this network namespace holds that socket, and `PermissionDenied`
    /// for [`SANDBOX_SOURCE`].
    pub async fn of_tcp(local: SocketAddr, peer: SocketAddr) -> io::Result<Self> {
        let canonical = |a: SocketAddr| SocketAddr::new(a.ip().to_canonical(), a.port());
        let (local, peer) = (canonical(local), canonical(peer));
        if peer.ip() == SANDBOX_SOURCE {
            return Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "it comes from a sandbox",
            ));
        }
        match tcp::from_netlink(peer, local) {
            Ok(found) => found,
            Err(_) => tokio::task::spawn_blocking(move || tcp::from_proc(peer, local)).await??,
        }
        .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no local process holds it"))
    }

    /// The owner of the other end of an accepted TCP connection.
    pub async fn of_tcp_stream(stream: &tokio::net::TcpStream) -> io::Result<Self> {
        let owner = Self::of_tcp(stream.local_addr()?, stream.peer_addr()?).await?;
        // This fails after a reset, when another user's connection may have the same addresses.
        stream.peer_addr().map(|_| owner)
    }

    /// The owner of the other end of a connection that this process has opened. That end has an owner
    /// only once it is accepted, so this waits. The caller must bound the time.
    pub async fn of_server(stream: &tokio::net::TcpStream) -> io::Result<Self> {
        let mut pause = Duration::from_millis(1);
        loop {
            match Self::of_tcp_stream(stream).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                found => return found,
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(Duration::from_millis(100));
        }
    }

    /// The process that has connected a Unix socket.
    pub fn of_unix(socket: BorrowedFd<'_>) -> io::Result<Self> {
        let credentials = UnixStream::from_std(socket.try_clone_to_owned()?.into())?.peer_cred()?;
        Ok(Self {
            uid: credentials.uid(),
            holder: Holder::Process(credentials.pid().filter(|pid| *pid > 0)),
        })
    }

    pub fn is_own_or_root(&self) -> bool {
        self.uid == 0 || self.uid == own_uid()
    }

    /// True if the process descends from the holder of a [`Sponsor`] for the server at `address`.
    ///
    /// Only root can see which process holds another user's TCP socket. For any other caller it
    /// suffices that some process of that user is such a descendant.
    pub async fn is_task_of(&self, address: SocketAddr) -> bool {
        tasks::is_sponsored(*self, address).await
    }
}
