//! A Unix socket that does not wake its thread when the server has read a request.
//!
//! Tokio watches a socket for both directions. Linux reports a Unix socket as writable each time the
//! peer reads from it, which costs the client a wake-up for each call. This socket is watched for
//! writing only while a write is incomplete. Tokio's pipe ends serve for that, because each is
//! watched for one direction.

use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use rustix::net::{SendAncillaryBuffer, SendFlags, Shutdown};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tokio::net::unix::pipe::{Receiver, Sender};

pub(crate) struct UnixSocket {
    socket: Receiver,
    /// A second descriptor, since the socket's buffer was last full.
    congested: Option<Sender>,
}

impl UnixSocket {
    pub(crate) fn new(stream: UnixStream) -> io::Result<Self> {
        Ok(Self {
            socket: Receiver::from_owned_fd_unchecked(stream.into_std()?.into())?,
            congested: None,
        })
    }

    fn send(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        let control = &mut SendAncillaryBuffer::default();
        Ok(rustix::net::sendmsg(
            &self.socket,
            pieces,
            control,
            SendFlags::NOSIGNAL,
        )?)
    }
}

impl AsyncRead for UnixSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}

impl AsyncWrite for UnixSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        loop {
            if let Some(watched) = &self.congested {
                ready!(watched.poll_write_ready(cx))?;
            }
            let sent = match &self.congested {
                Some(watched) => watched.try_io(|| self.send(pieces)),
                None => self.send(pieces),
            };
            match sent {
                Ok(bytes) => {
                    let offered = || pieces.iter().map(|piece| piece.len()).sum::<usize>();
                    self.congested.take_if(|_| bytes == offered());
                    return Poll::Ready(Ok(bytes));
                }
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                    return Poll::Ready(Err(error));
                }
                Err(_) if self.congested.is_some() => {}
                Err(_) => {
                    let second = self.socket.as_fd().try_clone_to_owned()?;
                    self.congested = Some(Sender::from_owned_fd_unchecked(second)?);
                }
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(rustix::net::shutdown(&self.socket, Shutdown::Write)?))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_write_waits_for_room_and_is_watched_only_meanwhile() {
        let (client, mut server) = UnixStream::pair().unwrap();
        let mut client = UnixSocket::new(client).unwrap();
        let request = Vec::from_iter((0..4 << 20).map(|n: u32| (n % 251) as u8));
        let mut received = vec![0; request.len()];
        let reading = server.read_exact(&mut received);
        tokio::try_join!(client.write_all(&request), reading).unwrap();
        assert!(received == request && client.congested.is_none());
        server.write_all(b"response").await.unwrap();
        drop(server);
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, "response");
        assert!(client.write_all(b"late").await.is_err());
    }

    #[tokio::test]
    async fn a_write_that_waits_fails_when_the_server_closes() {
        let (client, server) = UnixStream::pair().unwrap();
        let mut client = UnixSocket::new(client).unwrap();
        let request = vec![0; 4 << 20];
        let (written, ()) =
            tokio::join!(biased; client.write_all(&request), async { drop(server) });
        assert!(written.is_err());
    }
}
