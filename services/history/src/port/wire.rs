//! Messages on a socket, with bounded buffers. Every method may be cancelled without losing bytes.

use anyhow::{Result, bail};
use bytes::BytesMut;
use pgwire::error::ErrorInfo;
use pgwire::messages::{
    DecodeContext, PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend,
    ProtocolVersion, SslNegotiationMetaMessage,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use crate::error::{SqlError, SqlState};

const MESSAGE_BYTES_MAX: usize = 4 << 20;
const CHUNK_BYTES: usize = 64 << 10;

pub fn split(socket: TcpStream) -> (Reader, Writer) {
    // A failure costs only latency.
    let _ = socket.set_nodelay(true);
    let (input, output) = socket.into_split();
    let context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    (
        Reader {
            input,
            buffer: BytesMut::new(),
            context,
        },
        Writer {
            output,
            buffer: BytesMut::new(),
        },
    )
}

pub fn violation(message: impl ToString) -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, message.to_string())
}

pub struct Reader {
    input: OwnedReadHalf,
    buffer: BytesMut,
    context: DecodeContext,
}

impl Reader {
    pub async fn receive(&mut self) -> Result<Frontend> {
        loop {
            match Frontend::decode(&mut self.buffer, &self.context).map_err(violation)? {
                Some(Frontend::SslNegotiation(SslNegotiationMetaMessage::None)) => {
                    self.context.awaiting_frontend_ssl = false;
                }
                Some(message) => {
                    self.context.awaiting_frontend_startup &=
                        !matches!(message, Frontend::Startup(_));
                    return Ok(message);
                }
                None if self.buffer.len() >= MESSAGE_BYTES_MAX => {
                    let message = format!("a message is longer than {MESSAGE_BYTES_MAX} bytes");
                    bail!(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
                }
                None => self.read().await?,
            }
        }
    }

    /// Returns when the client has left. It reads ahead to find that out.
    pub async fn closed(&mut self) {
        while self.buffer.len() < MESSAGE_BYTES_MAX {
            if self.read().await.is_err() {
                return;
            }
        }
        std::future::pending().await
    }

    async fn read(&mut self) -> Result<()> {
        self.buffer.reserve(CHUNK_BYTES);
        let room = MESSAGE_BYTES_MAX - self.buffer.len();
        if (&mut self.input)
            .take(room as u64)
            .read_buf(&mut self.buffer)
            .await?
            == 0
        {
            bail!("the client closed the connection");
        }
        Ok(())
    }
}

pub struct Writer {
    output: OwnedWriteHalf,
    buffer: BytesMut,
}

impl Writer {
    pub fn put(&mut self, message: Backend) -> Result<()> {
        let start = self.buffer.len();
        let encoded = message.encode(&mut self.buffer);
        Ok(encoded.inspect_err(|_| self.buffer.truncate(start))?)
    }

    pub fn error(&mut self, severity: &str, error: &anyhow::Error) -> Result<()> {
        let SqlError {
            state,
            message,
            hint,
        } = SqlError::of(error);
        let mut info = ErrorInfo::new(severity.into(), state.code().into(), without_nul(&message));
        info.hint = hint.as_deref().map(without_nul);
        self.put(Backend::ErrorResponse(info.into()))
    }

    pub async fn flush(&mut self) -> Result<()> {
        Ok(self.output.write_all_buf(&mut self.buffer).await?)
    }

    pub async fn flush_if_full(&mut self) -> Result<()> {
        if self.buffer.len() >= CHUNK_BYTES {
            self.flush().await?;
        }
        Ok(())
    }
}

/// A NUL would end a string of the protocol.
pub fn without_nul(text: &str) -> String {
    text.replace('\0', r"\x00")
}
