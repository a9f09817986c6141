//! Scratch files of large transactions and queries, in the node's data directory.
//!
//! The files have no names, so the operating system removes them when the process ends.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_base::scratch::{Scratch, ScratchFile, too_large};
use kernel_replication::txn_manager::drop_on_thread;

use crate::NodeConfig;

/// From this size on, another thread closes the file. Linux frees its pages and blocks in that
/// call, which would stop an event loop for long enough to start an election.
const CLOSE_ELSEWHERE_BYTES: u64 = 4 << 20;

pub fn on_disk(config: &NodeConfig) -> Scratch {
    bounded(config, true, too_large)
}

/// For the sorts and joins of a read.
pub fn for_reads(config: &NodeConfig) -> Scratch {
    bounded(config, false, |max| {
        let message =
            format!("a sort or join needs more than transaction_bytes_max = {max} bytes on disk");
        Error::limit_exceeded(message).hint(
            "narrow the WHERE clause, or raise transaction_bytes_max in the node's configuration",
        )
    })
}

fn bounded(config: &NodeConfig, is_replicated: bool, too_large: fn(u64) -> Error) -> Scratch {
    let (directory, bytes_max) = (config.data_dir.clone(), config.transaction_bytes_max);
    Arc::new(move || {
        Ok(Box::new(DiskFile {
            file: Some(tempfile::tempfile_in(&directory).map_err(failed)?),
            bytes: 0,
            is_replicated,
            bytes_max,
            too_large,
        }))
    })
}

struct DiskFile {
    /// `None` only while this is dropped.
    file: Option<File>,
    bytes: u64,
    bytes_max: u64,
    /// The contents will also go to the log and the state of each replica.
    is_replicated: bool,
    too_large: fn(u64) -> Error,
}

impl DiskFile {
    fn file(&self) -> Result<&File> {
        let closed = || Error::internal("a temporary file is closed");
        self.file.as_ref().ok_or_else(closed)
    }
}

impl Drop for DiskFile {
    fn drop(&mut self) {
        if self.bytes >= CLOSE_ELSEWHERE_BYTES {
            drop_on_thread(self.file.take());
        }
    }
}

impl ScratchFile for DiskFile {
    fn append(&mut self, data: &[u8]) -> Result<()> {
        self.bytes += data.len() as u64;
        if self.bytes > self.bytes_max {
            return Err((self.too_large)(self.bytes_max));
        }
        let later = if self.is_replicated {
            2 * self.bytes
        } else {
            0
        };
        if later + data.len() as u64 > crate::resources::space::headroom_bytes() {
            let message =
                "the fullest disk of the cluster has no room for a statement of this size";
            return Err(Error::new(sqlstate::DISK_FULL, message)
                .hint("free disk space, or work on fewer rows at a time"));
        }
        self.file()?.write_all(data).map_err(failed)
    }

    fn read(&self, offset: u64, length: usize) -> Result<Bytes> {
        let mut data = vec![0; length];
        self.file()?
            .read_exact_at(&mut data, offset)
            .map_err(failed)?;
        Ok(data.into())
    }
}

fn failed(error: std::io::Error) -> Error {
    let is_full = error.kind() == std::io::ErrorKind::StorageFull;
    let message = format!("cannot use a temporary file: {error}");
    Error::new(
        if is_full {
            sqlstate::DISK_FULL
        } else {
            sqlstate::IO_ERROR
        },
        message,
    )
}
