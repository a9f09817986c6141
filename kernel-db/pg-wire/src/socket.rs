//! One type for a connection over TCP, TLS, a Unix socket or shared memory.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_util::either::Either;

use crate::keepalive::Keepalive;
use crate::tls::TlsStream;

/// A connection of a client, or between nodes.
pub enum Socket {
    Tcp(TcpStream),
    Tls(TlsStream),
    Unix(UnixStream),
    SharedMemory(shm_stream::Stream),
}

/// A connection on its way to another event loop. No runtime watches it.
pub enum StdSocket {
    Tcp(std::net::TcpStream),
    Tls(std::net::TcpStream, TlsStream),
    Unix(std::os::unix::net::UnixStream),
    SharedMemory(shm_stream::Detached),
}

impl StdSocket {
    /// Registers it with the runtime of the calling thread.
    pub fn register(self) -> io::Result<Socket> {
        match self {
            Self::Tcp(stream) => TcpStream::from_std(stream).map(Socket::Tcp),
            Self::Tls(tcp, stream) => stream.attach(tcp).map(Socket::Tls),
            Self::Unix(stream) => UnixStream::from_std(stream).map(Socket::Unix),
            Self::SharedMemory(stream) => stream.attach().map(Socket::SharedMemory),
        }
    }
}

pub type ReadHalf<'a> =
    Either<tokio::net::tcp::ReadHalf<'a>, Other<'a, tokio::net::unix::ReadHalf<'a>>>;
/// Its user must flush, because TLS buffers.
pub type WriteHalf<'a> =
    Either<tokio::net::tcp::WriteHalf<'a>, Other<'a, tokio::net::unix::WriteHalf<'a>>>;
type Other<'a, UnixHalf> = Either<Either<UnixHalf, &'a TlsStream>, &'a shm_stream::Stream>;

impl Socket {
    /// Writes and flushes.
    pub async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes).await?;
        self.flush().await
    }

    pub fn with_descriptor<T>(&self, call: impl FnOnce(BorrowedFd<'_>) -> T) -> io::Result<T> {
        match self {
            Self::Tcp(stream) => Ok(call(stream.as_fd())),
            Self::Tls(stream) => stream.with_descriptor(call),
            Self::Unix(stream) => Ok(call(stream.as_fd())),
            Self::SharedMemory(stream) => Ok(call(stream.socket())),
        }
    }

    pub fn into_std(self) -> io::Result<StdSocket> {
        match self {
            Self::Tls(stream) => stream
                .detach()
                .map(|(tcp, stream)| StdSocket::Tls(tcp, stream)),
            Self::Tcp(stream) => stream.into_std().map(StdSocket::Tcp),
            Self::Unix(stream) => stream.into_std().map(StdSocket::Unix),
            Self::SharedMemory(stream) => Ok(StdSocket::SharedMemory(stream.detach())),
        }
    }

    /// One task must poll both halves.
    #[inline]
    pub fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        match self {
            Self::Tcp(stream) => {
                let (read, write) = stream.split();
                (Either::Left(read), Either::Left(write))
            }
            Self::Unix(stream) => {
                let (read, write) = stream.split();
                (
                    Either::Right(Either::Left(Either::Left(read))),
                    Either::Right(Either::Left(Either::Left(write))),
                )
            }
            Self::Tls(stream) => (
                Either::Right(Either::Left(Either::Right(&*stream))),
                Either::Right(Either::Left(Either::Right(&*stream))),
            ),
            Self::SharedMemory(stream) => (
                Either::Right(Either::Right(&*stream)),
                Either::Right(Either::Right(&*stream)),
            ),
        }
    }

    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => stream.try_write(bytes),
            Self::Tls(stream) => stream.try_write(bytes),
            Self::Unix(stream) => stream.try_write(bytes),
            Self::SharedMemory(stream) => stream.try_write(bytes),
        }
    }
}

/// Does nothing unless the connection uses TCP.
pub fn set_keepalive(socket: &ReadHalf<'_>, keepalive: Keepalive) {
    match socket {
        Either::Left(tcp) => keepalive.apply(AsRef::<TcpStream>::as_ref(tcp).as_fd()),
        Either::Right(Either::Left(Either::Right(tls))) => {
            // A stream without a descriptor is already disconnected.
            let _ = tls.with_descriptor(|descriptor| keepalive.apply(descriptor));
        }
        Either::Right(_) => {}
    }
}

impl AsyncRead for Socket {
    #[inline]
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().split().0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Socket {
    #[inline]
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().split().1).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
            Self::Unix(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
            other => Pin::new(&mut other.split().1).poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        matches!(self, Self::Tcp(_) | Self::Unix(_))
    }

    #[inline]
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().split().1).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().split().1).poll_shutdown(cx)
    }
}
