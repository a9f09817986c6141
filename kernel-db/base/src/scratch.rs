//! Temporary files for transactions that outgrow their memory. They do not survive the process.

use std::sync::Arc;

use bytes::Bytes;

use crate::error::{Error, Result};

/// An append-only file that disappears when it is dropped.
pub trait ScratchFile: Send + Sync {
    fn append(&mut self, data: &[u8]) -> Result<()>;
    /// Exactly `length` bytes that were appended before.
    fn read(&self, offset: u64, length: usize) -> Result<Bytes>;
}

/// Creates scratch files.
pub type Scratch = Arc<dyn Fn() -> Result<Box<dyn ScratchFile>> + Send + Sync>;

/// `max` is the node's `transaction_bytes_max`.
pub fn too_large(max: u64) -> Error {
    let message = format!("the transaction writes more than transaction_bytes_max = {max} bytes");
    Error::limit_exceeded(message).hint(
        "split the work into smaller transactions, or raise transaction_bytes_max in the node's configuration",
    )
}

/// Scratch files in memory, for tests and the simulator.
pub fn in_memory() -> Scratch {
    Arc::new(|| Ok(Box::new(Vec::new())))
}

impl ScratchFile for Vec<u8> {
    fn append(&mut self, data: &[u8]) -> Result<()> {
        self.extend_from_slice(data);
        Ok(())
    }

    fn read(&self, offset: u64, length: usize) -> Result<Bytes> {
        Ok(Bytes::copy_from_slice(&self[offset as usize..][..length]))
    }
}
