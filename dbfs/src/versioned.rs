//! Reads blocks with statements that share no snapshot with the read of the file's row.
//!
//! Whoever changes a block also changes the file's version, in the same transaction. So the blocks
//! belong to the version that a reader has seen before them, if the file still has it afterwards.

use dbos_client::{Result, Row, field};

use crate::content::copy_overlap;
use crate::posix::Inode;
use crate::tree::{Kind, Stat};

/// A file as of one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub kind: Kind,
    pub file_id: i64,
    pub size: i64,
    pub block_size: i64,
    pub version: i64,
}

impl Head {
    /// Awaits `read`, and then `now`. `None` unless the file still has this version.
    pub async fn read_unchanged<T>(
        &self,
        read: impl Future<Output = Result<T>>,
        now: impl Future<Output = Result<Option<Self>>>,
    ) -> Result<Option<T>> {
        let content = read.await?;
        Ok((now.await? == Some(*self)).then_some(content))
    }
}

impl From<&Inode> for Head {
    fn from(inode: &Inode) -> Self {
        Self {
            kind: inode.kind,
            file_id: inode.number,
            size: inode.size,
            block_size: inode.block_size.into(),
            version: inode.version,
        }
    }
}

impl From<Stat> for Head {
    fn from(stat: Stat) -> Self {
        Self {
            kind: stat.kind,
            file_id: stat.file_id,
            size: stat.size,
            block_size: stat.block_size.into(),
            version: stat.version,
        }
    }
}

/// Copies blocks into `data`, which is the part of their file from `offset` on. Each row starts with
/// a block's number and its bytes.
pub(crate) fn copy_blocks<'a>(
    data: &mut [u8],
    offset: i64,
    block_size: i64,
    rows: impl IntoIterator<Item = &'a Row>,
) -> Result<()> {
    for row in rows {
        let start = field::<i64>(row, 0)? * block_size;
        copy_overlap(data, offset, field(row, 1)?, start);
    }
    Ok(())
}
