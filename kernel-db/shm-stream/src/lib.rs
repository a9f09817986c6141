//! A byte stream between two processes of one Linux machine, through shared memory.
//!
//! The server accepts a Unix socket and passes three descriptors over it: a sealed memory file and
//! one eventfd for each side. The memory holds one ring for each direction. A write copies into the
//! ring, and signals the peer's eventfd only if the peer waits. A read makes no system call. The
//! socket carries nothing more. It stays open so that each side notices the other's end.
//!
//! Neither side trusts the counters in the memory: a wrong one ends the stream with an error. Left
//! out: polling the ring instead of sleeping, and reading on after a shutdown of the own side.

mod ring;
mod sys;

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::task::coop;

use ring::{Rings, Side};

/// Appended to the name of a server's ordinary Unix socket, it names the socket for these streams.
pub const SOCKET_SUFFIX: &str = ".shm";

/// Streams of one process. Each takes 256 KiB of shared memory.
const STREAMS_MAX: usize = 256;
/// A stream takes two descriptors more than a socket, so a process gets one stream for so many
/// descriptors of its limit.
const DESCRIPTORS_PER_STREAM: usize = 16;

static STREAMS: AtomicUsize = AtomicUsize::new(0);

/// One task must do both the reading and the writing, because one eventfd wakes both.
pub struct Stream {
    socket: AsyncFd<UnixStream>,
    wakeup: AsyncFd<File>,
    shared: Shared,
}

/// A stream that no runtime watches. It can move to another one.
pub struct Detached {
    socket: UnixStream,
    wakeup: File,
    shared: Shared,
}

struct Shared {
    rings: Rings,
    peer_wakeup: File,
    _permit: Permit,
}

/// Counts a stream against the process's limit.
struct Permit;

impl Permit {
    fn take() -> io::Result<Self> {
        let max = STREAMS_MAX.min(sys::descriptors_max()? / DESCRIPTORS_PER_STREAM);
        let (before, permit) = (STREAMS.fetch_add(1, Ordering::Relaxed), Self);
        let full = || io::Error::other(format!("the process has {max} shared-memory streams"));
        (before < max).then_some(permit).ok_or_else(full)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        STREAMS.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Stream {
    /// The server's side, on a socket that it has just accepted. An error closes the socket.
    pub fn accept(socket: tokio::net::UnixStream) -> io::Result<Self> {
        let permit = Permit::take()?;
        let memory = sys::sealed_memory(Rings::BYTES)?;
        let (wakeup, peer_wakeup) = (sys::eventfd()?, sys::eventfd()?);
        let rings = Rings::map(&memory, Side::Server)?;
        sys::send_files(socket.as_fd(), [&memory, &peer_wakeup, &wakeup])?;
        Detached::new(socket, rings, [wakeup, peer_wakeup], permit)?.attach()
    }

    /// The client's side, on a socket that it has just connected. It is an error if either process
    /// is at its limit of streams.
    pub async fn connect(socket: tokio::net::UnixStream) -> io::Result<Self> {
        let permit = Permit::take()?;
        let receive = || sys::receive_files(socket.as_fd());
        let [memory, wakeup, peer_wakeup] = socket.async_io(Interest::READABLE, receive).await?;
        let rings = Rings::map(&memory, Side::Client)?;
        Detached::new(socket, rings, [wakeup, peer_wakeup], permit)?.attach()
    }

    /// The socket over which the stream was set up.
    pub fn socket(&self) -> BorrowedFd<'_> {
        self.socket.get_ref().as_fd()
    }

    pub fn detach(self) -> Detached {
        Detached {
            socket: self.socket.into_inner(),
            wakeup: self.wakeup.into_inner(),
            shared: self.shared,
        }
    }

    /// Writes as much as the ring has room for, which may be nothing.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let (written, peer_waits) = self.shared.rings.write(bytes)?;
        self.wake_peer_if(peer_waits).map(|()| written)
    }

    fn try_read(&self, buffer: &mut ReadBuf<'_>) -> io::Result<usize> {
        let (read, peer_waits) = self.shared.rings.read(buffer)?;
        self.wake_peer_if(peer_waits).map(|()| read)
    }

    fn wake_peer_if(&self, peer_waits: bool) -> io::Result<()> {
        match peer_waits {
            // Nobody reads the counter: each write is an edge for epoll.
            true => (&self.shared.peer_wakeup).write_all(&1_u64.to_ne_bytes()),
            false => Ok(()),
        }
    }

    /// Repeats `transfer` until it moves some bytes. Returns 0 if the peer has closed the stream.
    fn poll_transfer(
        &self,
        cx: &mut Context<'_>,
        announce_wait: fn(&Rings),
        mut transfer: impl FnMut() -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        // Without this, a busy peer could keep the task from ever yielding.
        let budget = ready!(coop::poll_proceed(cx));
        let mut bytes = transfer()?;
        while bytes == 0 {
            announce_wait(&self.shared.rings);
            // The order matters: what the peer did before a signal or its end is seen below.
            let is_signalled = self.take_signal(cx)?;
            let is_closed = self.is_closed(cx)?;
            bytes = transfer()?;
            match (bytes, is_signalled, is_closed) {
                (0, _, true) => break,
                (0, false, _) => return Poll::Pending,
                _ => {}
            }
        }
        budget.made_progress();
        Poll::Ready(Ok(bytes))
    }

    /// If it returns false, the next signal wakes the task.
    fn take_signal(&self, cx: &mut Context<'_>) -> io::Result<bool> {
        let signalled = self.wakeup.poll_read_ready(cx)?;
        Ok(signalled.map(|mut guard| guard.clear_ready()).is_ready())
    }

    /// If it returns false, the peer's end wakes the task.
    fn is_closed(&self, cx: &mut Context<'_>) -> io::Result<bool> {
        while let Poll::Ready(mut guard) = self.socket.poll_read_ready(cx)? {
            if guard.ready().is_read_closed() {
                return Ok(true);
            }
            guard.clear_ready();
        }
        Ok(false)
    }
}

impl Detached {
    fn new(
        socket: tokio::net::UnixStream,
        rings: Rings,
        [wakeup, peer_wakeup]: [File; 2],
        permit: Permit,
    ) -> io::Result<Self> {
        Ok(Self {
            socket: socket.into_std()?,
            wakeup,
            shared: Shared {
                rings,
                peer_wakeup,
                _permit: permit,
            },
        })
    }

    /// Registers it with the runtime of the calling thread.
    pub fn attach(self) -> io::Result<Stream> {
        Ok(Stream {
            socket: sys::watch(self.socket)?,
            wakeup: sys::watch(self.wakeup)?,
            shared: self.shared,
        })
    }
}

impl AsyncRead for &Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        let read = self.poll_transfer(cx, Rings::await_data, || self.try_read(buffer));
        read.map_ok(drop)
    }
}

impl AsyncWrite for &Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        match ready!(self.poll_transfer(cx, Rings::await_room, || self.try_write(bytes)))? {
            0 => Poll::Ready(Err(ErrorKind::BrokenPipe.into())),
            written => Poll::Ready(Ok(written)),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.socket.get_ref().shutdown(Shutdown::Write))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut &*self).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut &*self).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut &*self).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut &*self).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    async fn pair() -> (Stream, Stream) {
        let (server, client) = tokio::net::UnixStream::pair().unwrap();
        let server = Stream::accept(server).unwrap();
        (server, Stream::connect(client).await.unwrap())
    }

    #[tokio::test]
    async fn an_echo_on_another_runtime_returns_every_byte() {
        let (server, client) = pair().await;
        let server = server.detach();
        let echo = std::thread::spawn(|| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_io().build().unwrap().block_on(async {
                let server = server.attach().unwrap();
                tokio::io::copy(&mut &server, &mut &server).await.unwrap()
            })
        });
        let (mut reader, mut writer) = (&client, &client);
        let lengths = (1..2000).chain([Rings::BYTES / 2, 3_000_001]);
        for length in lengths.clone() {
            let sent: Vec<u8> = (0..length).map(|n| (n % 251 + length) as u8).collect();
            let mut received = vec![0; length];
            tokio::try_join!(writer.write_all(&sent), reader.read_exact(&mut received)).unwrap();
            assert!(sent == received, "{length} bytes");
        }
        drop(client);
        assert_eq!(echo.join().unwrap(), lengths.sum::<usize>() as u64);
    }

    #[tokio::test]
    async fn the_peers_end_follows_its_last_bytes_and_fails_a_blocked_write() {
        let (mut server, mut client) = pair().await;
        server.write_all(b"last").await.unwrap();
        drop(server);
        let mut received = Vec::new();
        client.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, b"last");
        let error = client.write_all(&vec![0; Rings::BYTES]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::BrokenPipe);
    }

    #[tokio::test]
    async fn a_server_that_passes_no_memory_is_an_error() {
        let (server, client) = tokio::net::UnixStream::pair().unwrap();
        drop(server);
        assert!(Stream::connect(client).await.is_err());
    }
}
