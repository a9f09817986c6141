//! Messages on a socket, with bounded buffers. Every method may be cancelled without losing bytes.

use anyhow::{Result, bail};
use bytes::BytesMut;
use pg_wire::Socket;
use pg_wire::frame::{self, Frontend};
use pgwire::error::ErrorInfo;
use pgwire::messages::PgWireBackendMessage as Backend;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};

use crate::error::{SqlError, SqlState};

const MESSAGE_BYTES_MAX: usize = 4 << 20;
pub const CHUNK_BYTES: usize = 64 << 10;

/// `buffer` holds the bytes that were already read.
pub fn split(socket: Socket, buffer: BytesMut) -> (Reader, Writer) {
    let (input, output) = tokio::io::split(socket);
    let reader = Reader { input, buffer };
    let buffer = BytesMut::new();
    (reader, Writer { output, buffer })
}

pub fn violation(message: impl ToString) -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, message.to_string())
}

pub struct Reader {
    input: ReadHalf<Socket>,
    buffer: BytesMut,
}

impl Reader {
    pub async fn receive(&mut self) -> Result<Frontend> {
        loop {
            match frame::next(&mut self.buffer, MESSAGE_BYTES_MAX) {
                Ok(Some((message, _))) => return Ok(message),
                Ok(None) => self.read().await?,
                // The hint is left out, because it names a setting of the nodes.
                Err(error) => bail!(SqlError::new(
                    SqlState::from_code(error.sqlstate()),
                    error.message()
                )),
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
        if self.input.read_buf(&mut self.buffer).await? == 0 {
            bail!("the client closed the connection");
        }
        Ok(())
    }
}

pub struct Writer {
    output: WriteHalf<Socket>,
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
        self.output.write_all_buf(&mut self.buffer).await?;
        Ok(self.output.flush().await?)
    }

    pub async fn shut_down(&mut self) -> Result<()> {
        self.flush().await?;
        Ok(self.output.shutdown().await?)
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
