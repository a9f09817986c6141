//! A server that only logs what it gets: the floor for any system with a log on this machine.
//!
//! One thread reads frames from TCP connections, and writes them to a log file. It then passes each
//! message to its receiver, and acknowledges each write of blocks. It has no tables, no transactions
//! and no syncs, and it never reads its log.
//!
//! A frame is a mailbox (8 bytes), a length (4 bytes) and that many bytes. A client first sends its
//! own mailbox, and gets an empty frame once the server knows it.

mod relay;
mod server;
mod writes;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::Background;

/// A frame to this mailbox is a write. The server replies with an empty frame.
const STORE: i64 = -1;
const HEADER_BYTES: usize = 12;
const READ_BUFFER_BYTES: usize = 64 << 10;

type Reader = BufReader<OwnedReadHalf>;

/// A running server, which stops on drop.
#[derive(Debug)]
pub(crate) struct Floor {
    address: SocketAddr,
    /// The frames to [`STORE`] that the log has got.
    logged_writes: Arc<AtomicU64>,
    _thread: Background,
}

impl Floor {
    /// The log is a file without a name in `folder`.
    pub fn start(folder: &Path) -> anyhow::Result<Self> {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let log = tempfile::tempfile_in(folder)?;
        let logged_writes = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&logged_writes);
        let thread = Background::start("floor", move || async move {
            if let Err(error) = server::serve(listener, log, counter).await {
                tracing::warn!(%error, "the bare server has ended");
            }
        })?;
        Ok(Self {
            address,
            logged_writes,
            _thread: thread,
        })
    }
}

fn append_frame(buffer: &mut Vec<u8>, mailbox: i64, body: &[u8]) {
    buffer.extend_from_slice(&mailbox.to_be_bytes());
    buffer.extend_from_slice(&(body.len() as u32).to_be_bytes());
    buffer.extend_from_slice(body);
}

/// Replaces `body` with that of the next frame, and returns the frame's mailbox.
async fn read_frame(reader: &mut Reader, body: &mut Vec<u8>) -> io::Result<i64> {
    let mut header = [0; HEADER_BYTES];
    reader.read_exact(&mut header).await?;
    let [mailbox @ .., a, b, c, d] = header;
    body.resize(u32::from_be_bytes([a, b, c, d]) as usize, 0);
    reader.read_exact(body).await?;
    Ok(i64::from_be_bytes(mailbox))
}

fn split(stream: TcpStream) -> io::Result<(Reader, OwnedWriteHalf)> {
    stream.set_nodelay(true)?;
    let (reader, writer) = stream.into_split();
    Ok((BufReader::with_capacity(READ_BUFFER_BYTES, reader), writer))
}

/// A connection that gets the frames for `mailbox` from now on.
async fn connect(address: SocketAddr, mailbox: i64) -> io::Result<(Reader, OwnedWriteHalf)> {
    let (mut reader, mut writer) = split(TcpStream::connect(address).await?)?;
    writer.write_i64(mailbox).await?;
    read_frame(&mut reader, &mut Vec::new()).await?;
    Ok((reader, writer))
}
