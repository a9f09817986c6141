//! Overwrites the blocks of a parallel file as the DBOS paper does: each in its own partition.

use std::time::SystemTime;

use bytes::Bytes;
use dbos_client::Result;

use crate::content::{range, too_large, wrong_kind};
use crate::posix::{BlockClaim, History, Version, Volume, Write, WriteEffects, check_size};
use crate::{Kind, Tree};

/// An open file whose writes are atomic for each block, and not as a whole.
///
/// Whole blocks within a parallel file without holes go straight to their partitions, without a
/// two-phase commit. A reader may see some of them before the others, and a failed write may leave
/// only some. Any other write is one transaction, as with [`Tree::write`].
///
/// The writer follows its file through a rename.
#[derive(Debug)]
pub struct BlockWriter {
    volume: Volume,
    inode: i64,
    kind: Kind,
    /// The size and the block size as last seen. The claim has the ones that count.
    size: i64,
    block_size: i32,
    claim: Option<BlockClaim>,
    history: History,
}

impl Tree {
    /// Opens a file for a [`BlockWriter`].
    pub async fn block_writer(&self, path: &str) -> Result<BlockWriter> {
        let stat = self.stat(path).await?;
        if stat.kind == Kind::Directory {
            return Err(wrong_kind(path));
        }
        let volume = Volume::new(self.clone());
        Ok(BlockWriter {
            volume,
            inode: stat.file_id,
            kind: stat.kind,
            size: stat.size,
            block_size: stat.block_size,
            claim: None,
            history: History::new(Version {
                number: stat.version,
                size: stat.size,
            }),
        })
    }
}

impl BlockWriter {
    /// Writes at `offset`, at most [`Write::bytes_max`] bytes. FS116 if the file is gone, or has
    /// gone back since the last write.
    pub async fn write(&mut self, offset: i64, data: Bytes) -> Result<()> {
        let bytes_max = Write::bytes_max(self.block_size);
        if data.len() > bytes_max {
            return Err(too_large(data.len(), bytes_max));
        } else if offset < 0 {
            return Err(range("negative offset"));
        }
        check_size(offset.saturating_add(data.len() as i64))?;
        if data.is_empty() || self.write_directly(offset, &data).await? {
            return Ok(());
        }
        // This transaction ends the claim, so no earlier block can arrive after it.
        self.claim = None;
        let write = Write {
            offset: Some(offset),
            data: data.to_vec(),
        };
        let file = (self.inode, self.kind);
        let effects = WriteEffects {
            written: SystemTime::now(),
            drops_capability: false,
            drops_set_id: false,
        };
        self.kind = self
            .volume
            .write_buffered(file, &[write], effects, None, None, &self.history)
            .await?;
        self.size = self.size.max(offset + data.len() as i64);
        Ok(())
    }

    /// Ends the writer's claim on the file. Without this call, the claim expires within a minute.
    pub async fn close(self) -> Result<()> {
        match &self.claim {
            Some(claim) => self.volume.end_claim(claim).await,
            None => Ok(()),
        }
    }

    /// False if the write needs a transaction.
    async fn write_directly(&mut self, offset: i64, data: &Bytes) -> Result<bool> {
        let is_eligible = self.kind == Kind::Parallel;
        if self.claim.is_none() && is_eligible && self.has_blocks(offset, data) {
            self.claim = self.volume.claim_content(self.inode, &self.history).await?;
        }
        let Some(claim) = self.claim else {
            return Ok(false);
        };
        self.size = claim.size;
        self.block_size = claim.block_size;
        Ok(self.has_blocks(offset, data)
            && self.volume.put_blocks(&claim, offset, data).await
            && self.volume.record_overwrite(&claim, &self.history).await?)
    }

    /// True if these are whole blocks of the file.
    fn has_blocks(&self, offset: i64, data: &[u8]) -> bool {
        let block_size = i64::from(self.block_size);
        let stop = offset + data.len() as i64;
        offset % block_size == 0 && stop % block_size == 0 && stop <= self.size
    }
}
