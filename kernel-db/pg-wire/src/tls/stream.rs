//! A TLS connection that can move to another event loop.

use std::cell::RefCell;
use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// rustls asks for 4 KiB at a time, which would take too many system calls.
const READ_BYTES: usize = 32 << 10;

type Session = tokio_rustls::TlsStream<BufReader<Transport>>;

/// One task reads and writes through shared references. A writer must flush.
pub struct TlsStream(Box<RefCell<Session>>);

impl TlsStream {
    /// Runs the client's side of the handshake.
    pub async fn connect(
        config: Arc<ClientConfig>,
        name: ServerName<'static>,
        tcp: TcpStream,
    ) -> io::Result<Self> {
        let connecting = TlsConnector::from(config).connect(name, Transport::buffered(tcp));
        Ok(Self(Box::new(RefCell::new(connecting.await?.into()))))
    }

    /// Runs the server's side of the handshake.
    pub(super) async fn accept(config: Arc<ServerConfig>, tcp: TcpStream) -> io::Result<Self> {
        let accepting = TlsAcceptor::from(config).accept(Transport::buffered(tcp));
        Ok(Self(Box::new(RefCell::new(accepting.await?.into()))))
    }

    /// The certificates of the other end, its own first.
    pub(super) fn peer_chain(&self) -> Vec<CertificateDer<'static>> {
        let session = self.0.borrow();
        let chain = session.get_ref().1.peer_certificates();
        chain.unwrap_or_default().to_vec()
    }

    fn transport(&mut self) -> &mut Transport {
        RefCell::get_mut(&mut self.0).get_mut().0.get_mut()
    }

    pub(crate) fn with_descriptor<T>(
        &self,
        call: impl FnOnce(BorrowedFd<'_>) -> T,
    ) -> io::Result<T> {
        let session = self.0.borrow();
        let tcp = session.get_ref().0.get_ref().0.as_ref();
        Ok(call(tcp.ok_or(ErrorKind::NotConnected)?.as_fd()))
    }

    /// Takes the socket away from this thread's runtime.
    pub(crate) fn detach(mut self) -> io::Result<(std::net::TcpStream, Self)> {
        let tcp = self.transport().0.take().ok_or(ErrorKind::NotConnected)?;
        Ok((tcp.into_std()?, self))
    }

    /// Undoes [`Self::detach`] on the calling thread.
    pub(crate) fn attach(mut self, tcp: std::net::TcpStream) -> io::Result<Self> {
        self.transport().0 = Some(TcpStream::from_std(tcp)?);
        Ok(self)
    }

    /// Writes what the socket takes without waiting.
    pub(crate) fn try_write(mut self: &Self, bytes: &[u8]) -> io::Result<usize> {
        match Pin::new(&mut self).poll_write(&mut Context::from_waker(Waker::noop()), bytes) {
            Poll::Ready(written) => written,
            Poll::Pending => Err(ErrorKind::WouldBlock.into()),
        }
    }
}

impl AsyncRead for &TlsStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match Pin::new(&mut *self.0.borrow_mut()).poll_read(cx, buffer) {
            // All messages carry their length, so a missing close_notify hides no truncation.
            Poll::Ready(Err(error)) if error.kind() == ErrorKind::UnexpectedEof => {
                Poll::Ready(Ok(()))
            }
            other => other,
        }
    }
}

impl AsyncWrite for &TlsStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_shutdown(cx)
    }
}

/// The socket under a session. It is `None` while the session moves to another thread.
struct Transport(Option<TcpStream>);

impl Transport {
    fn buffered(tcp: TcpStream) -> BufReader<Self> {
        BufReader::with_capacity(READ_BYTES, Self(Some(tcp)))
    }

    fn tcp(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        Ok(Pin::new(self.0.as_mut().ok_or(ErrorKind::NotConnected)?))
    }
}

impl AsyncRead for Transport {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().tcp()?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for Transport {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().tcp()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().tcp()?.poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().tcp()?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().tcp()?.poll_shutdown(cx)
    }
}
