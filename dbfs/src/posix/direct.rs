//! Sends the blocks of a parallel file straight to their partitions. `sql/direct.sql` describes the
//! protocol.

use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};

use bytes::Bytes;
use dbos_client::{Client, Params, PartitionKey, Result, field, first_field};
use futures::future::{join_all, try_join_all};

use super::{History, Volume, WriteEffects, fresh_number};
use crate::parallel::block_key;

/// The right to store blocks of one file directly. Any other change of its content ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockClaim {
    inode: i64,
    id: i64,
    permits: u16,
    /// Of the file, when the claim was taken.
    pub size: i64,
    pub block_size: i32,
}

impl BlockClaim {
    /// How many of the bytes at `offset` precede the first block boundary.
    fn head_length(&self, offset: i64, data: &[u8]) -> usize {
        let length = (-offset).rem_euclid(self.block_size.into());
        data.len().min(length as usize)
    }

    /// The permit in the partition of a block's key.
    fn permit(&self, key: i64) -> i64 {
        (PartitionKey::Int(key).slot() % self.permits).into()
    }
}

/// A write at the end of a file, whose blocks [`Volume::put_blocks`] has stored.
#[derive(Clone, Copy, Debug)]
pub struct Extension<'a> {
    pub claim: &'a BlockClaim,
    pub offset: i64,
    pub data: &'a [u8],
    /// The mark of the previous record, if that [follows](Mark::follows) these blocks. It saves a
    /// transaction.
    pub mark: Option<Mark>,
}

/// What a record has written into its claim. A rollback to an earlier moment removes it.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    value: SystemTime,
    requested: Instant,
}

impl Mark {
    /// True if the mark was written after `moment`.
    pub fn follows(&self, moment: Instant) -> bool {
        self.requested > moment
    }
}

/// The blocks of one write that belong to one partition.
#[derive(Debug, Default)]
struct Share {
    keys: Vec<i64>,
    numbers: Vec<i64>,
    data: Vec<Bytes>,
}

/// Ends the claims of writers that have died, in all trees that the client may write. That deletes
/// their unrecorded blocks.
pub async fn end_idle_claims(client: &Client) -> Result<()> {
    // It may run twice. With a request id, a call that finds nothing would be a log entry.
    while first_field(&client.read_all("SELECT fs.end_idle_claim()", &[]).await?)? {}
    Ok(())
}

impl Volume {
    /// Claims what lies beyond the end of a file. None if the file is not parallel, or does not end at
    /// `start`, or is in a branch.
    pub async fn claim_end(&self, inode: i64, start: Option<i64>) -> Result<Option<BlockClaim>> {
        self.claim_blocks(inode, true, start).await
    }

    /// Claims the blocks that a file has. None if it has holes, and otherwise as [`Self::claim_end`].
    pub(crate) async fn claim_content(
        &self,
        inode: i64,
        history: &History,
    ) -> Result<Option<BlockClaim>> {
        // The claim gives the file a new version, which could hide that it has gone back.
        let newest = history.newest();
        self.call("check_history", &[&inode, &newest.number, &newest.size])
            .await?;
        self.claim_blocks(inode, false, None).await
    }

    async fn claim_blocks(
        &self,
        inode: i64,
        extends: bool,
        start: Option<i64>,
    ) -> Result<Option<BlockClaim>> {
        let id = fresh_number();
        let permits = self.tree.client.topology().leaders.len().max(1) as u16;
        let args: Params<'_> = &[&inode, &id, &i32::from(permits), &extends, &start];
        let Some(row) = self.call("claim_blocks", args).await?.pop() else {
            return Ok(None);
        };
        Ok(Some(BlockClaim {
            inode,
            id,
            permits,
            size: field(&row, 0)?,
            block_size: field(&row, 1)?,
        }))
    }

    /// Stores the bytes of a write from its first block boundary on.
    ///
    /// If this returns false, the caller must make the write as one transaction. That removes what
    /// has arrived, and reports any error that lasts.
    pub async fn put_blocks(&self, claim: &BlockClaim, offset: i64, data: &Bytes) -> bool {
        let head_length = claim.head_length(offset, data);
        let first = (offset + head_length as i64) / i64::from(claim.block_size);
        let mut shares = BTreeMap::<i64, Share>::new();
        for (number, block) in (first..).zip(data[head_length..].chunks(claim.block_size as usize))
        {
            let key = block_key(claim.inode, number);
            let share = shares.entry(claim.permit(key)).or_default();
            share.keys.push(key);
            share.numbers.push(number);
            share.data.push(data.slice_ref(block));
        }
        let puts = shares
            .iter()
            .map(|(permit, share)| self.put_share(claim, *permit, share));
        join_all(puts).await.into_iter().all(|stored| {
            stored
                .inspect_err(|error| tracing::debug!(%error, "blocks could not be stored directly"))
                .unwrap_or(false)
        })
    }

    async fn put_share(&self, claim: &BlockClaim, permit: i64, share: &Share) -> Result<bool> {
        self.tree.hook.before()?;
        let sql = "SELECT fs.put_blocks($1, $2, $3, $4, $5, $6)";
        let params: Params<'_> = &[
            &permit,
            &claim.id,
            &claim.inode,
            &share.keys,
            &share.numbers,
        ];
        let stored = self
            .tree
            .client
            .call_with_array(permit, sql, params, &share.data);
        stored.await?.field(0, 0)
    }

    /// Makes an extension visible. The other arguments are those of [`Self::write_buffered`]. None if
    /// the caller must call that instead.
    pub async fn record_extension(
        &self,
        extension: Extension<'_>,
        effects: WriteEffects,
        fence: Option<i64>,
        history: &History,
    ) -> Result<Option<Mark>> {
        let Extension {
            claim,
            offset,
            data,
            mark,
        } = extension;
        let full = [sqlstate::CONFIGURATION_LIMIT_EXCEEDED];
        let stop = offset + data.len() as i64;
        let mut mark = mark.map(|mark| mark.value);
        if mark.is_none() {
            let of_claim: Params<'_> = &[&claim.inode, &claim.id];
            let marked = self.retrying_on(&full, || self.call("mark_claim", of_claim));
            mark = first_field(&marked.await?)?;
        }
        if mark.is_none() || !self.has_blocks(claim, offset, stop).await? {
            return Ok(None);
        }
        let args: Params<'_> = &[
            &claim.inode,
            &fence,
            &claim.id,
            &offset,
            &stop,
            &&data[..claim.head_length(offset, data)],
            &effects.written,
            &effects.drops_capability,
            &effects.drops_set_id,
            &mark,
        ];
        let record = || self.call_after(history, "record_marked_extension", args, None);
        let requested = Instant::now();
        let (old, row) = self.retrying_on(&full, record).await?;
        let Some(value) = field::<Option<SystemTime>>(&row, 2)? else {
            return Ok(None);
        };
        history.note_write(old, stop);
        Ok(Some(Mark { value, requested }))
    }

    /// True if what [`Self::put_blocks`] has stored is still there. Each partition has stored its
    /// blocks in one transaction, so one of them stands for all.
    async fn has_blocks(&self, claim: &BlockClaim, start: i64, stop: i64) -> Result<bool> {
        let block_size = i64::from(claim.block_size);
        let [first, next] = [start, stop].map(|at| (at + block_size - 1) / block_size);
        let samples: BTreeMap<i64, i64> = (first..next)
            .map(|number| (claim.permit(block_key(claim.inode, number)), number))
            .collect();
        let sql = "SELECT fs.has_block($1, $2, $3)";
        let reads = samples.into_values().map(|number| async move {
            let key = block_key(claim.inode, number);
            let params: Params<'_> = &[&key, &claim.inode, &number];
            let read = || self.tree.client.read(key, sql, params);
            first_field::<bool>(&self.retrying(read).await?)
        });
        let found = try_join_all(reads).await?;
        Ok(!found.contains(&false))
    }

    /// False if the claim has ended, so that the blocks may be gone.
    pub(crate) async fn record_overwrite(
        &self,
        claim: &BlockClaim,
        history: &History,
    ) -> Result<bool> {
        let args: Params<'_> = &[&claim.inode, &claim.id];
        let (old, row) = self
            .call_after(history, "record_overwrite", args, None)
            .await?;
        history.note_write(old, old.size);
        field(&row, 2)
    }

    /// Ends a claim, and deletes its unrecorded blocks.
    pub async fn end_claim(&self, claim: &BlockClaim) -> Result<()> {
        let args: Params<'_> = &[&claim.inode, &claim.id];
        self.call("end_claim", args).await.map(drop)
    }
}
