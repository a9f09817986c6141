//! Reads the blocks of a parallel file from the leaders of their partitions.
//!
//! One statement over all partitions would send every block through the node that runs it. One
//! statement per partition sends each block over one link only. The statements share no snapshot, so
//! the caller compares the file's version before and after them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use dbos_client::{Result, Row};
use futures::future::try_join_all;

use crate::PARALLEL_BLOCKS_MAX;
use crate::content::Piece;
use crate::path::Place;
use crate::tree::{Kind, Tree};
use crate::versioned::{Head, copy_blocks};

/// A shorter read gains less than its two reads of the version cost.
const DIRECT_BYTES_MIN: i64 = 128 << 10;

/// As `dbfs_block_key`.
pub(crate) fn block_key(file_id: i64, block: i64) -> i64 {
    file_id % (1 << 30) + block
}

impl Tree {
    /// The number and the bytes of each stored block, in no order. `as_of` is empty, or the clause.
    pub(crate) async fn parallel_blocks(
        &self,
        file_id: i64,
        blocks: RangeInclusive<i64>,
        as_of: &str,
    ) -> Result<Vec<Row>> {
        let sql = &format!(
            "SELECT block_no, data FROM parallel_file {as_of} WHERE block_key = ANY($1) AND file_id = $2"
        );
        let mut by_partition = BTreeMap::<usize, Vec<i64>>::new();
        for key in blocks.map(|block| block_key(file_id, block)) {
            let keys = by_partition.entry(self.client.partition(key));
            keys.or_default().push(key);
        }
        let reads = by_partition
            .into_values()
            .map(|keys| async move { self.client.read(keys[0], sql, &[&keys, &file_id]).await });
        Ok(try_join_all(reads).await?.into_iter().flatten().collect())
    }

    /// Reads a piece of a parallel file. `None` if that would gain nothing, or if the file changed
    /// meanwhile.
    pub(crate) async fn read_directly(
        &self,
        place: &Place<'_>,
        offset: i64,
        length: i64,
    ) -> Result<Option<Piece>> {
        let topology = self.client.topology();
        let is_spread = topology.leaders.windows(2).any(|pair| pair[0] != pair[1]);
        if !is_spread || length < DIRECT_BYTES_MIN {
            return Ok(None);
        }
        let file = Head::from(self.stat_place(place).await?);
        let end = file.size.min(offset + length);
        if file.kind != Kind::Parallel || end - offset < DIRECT_BYTES_MIN {
            return Ok(None);
        }
        let (first, last) = (offset / file.block_size, (end - 1) / file.block_size);
        if last - first >= PARALLEL_BLOCKS_MAX {
            return Ok(None);
        }
        let blocks = self.parallel_blocks(file.file_id, first..=last, "");
        let now = async { Ok(Some(self.stat_place(place).await?.into())) };
        let Some(blocks) = file.read_unchanged(blocks, now).await? else {
            return Ok(None);
        };
        let mut data = vec![0; (end - offset) as usize];
        copy_blocks(&mut data, offset, file.block_size, &blocks)?;
        Ok(Some(Piece {
            size: file.size,
            version: file.version,
            data,
        }))
    }
}
