//! Fetches the chunks of a file that a sequential reader will ask for next.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use dbfs::posix::{Inode, Volume};
use fuser::Errno;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::errno::errno;

const CHUNK: i64 = 1 << 20;
const CHUNKS_AHEAD: i64 = 4;
/// The most chunks that all files of a mount hold together.
pub(crate) const CHUNKS_MAX: usize = 64;

type Chunk = Shared<BoxFuture<'static, Result<Bytes, Errno>>>;

#[derive(Default)]
pub(crate) struct ReadAhead {
    /// The chunks are valid for this version of the file only.
    version: i64,
    /// Where the last read ended.
    next: i64,
    chunks: BTreeMap<i64, (Chunk, OwnedSemaphorePermit)>,
}

impl ReadAhead {
    /// Notes a read, and starts fetching if it follows the last one. Returns the chunks that cover
    /// the read with their offsets, or `None` if one is missing.
    pub fn plan(
        &mut self,
        (volume, budget): (&Volume, &Arc<Semaphore>),
        file: &Inode,
        (start, stop): (i64, i64),
    ) -> Option<Vec<(i64, Chunk)>> {
        if std::mem::replace(&mut self.version, file.version) != file.version {
            self.chunks.clear();
            self.next = 0;
        }
        let (first, last) = (start / CHUNK, (stop - 1) / CHUNK);
        let follows = std::mem::replace(&mut self.next, stop) == start && start > 0;
        // Linux may send its own read-ahead requests slightly out of order.
        self.chunks
            .retain(|index, _| (first - 1..=last + CHUNKS_AHEAD + 1).contains(index));
        if follows {
            for index in first..=(last + CHUNKS_AHEAD).min((file.size - 1) / CHUNK) {
                if !self.chunks.contains_key(&index)
                    && let Ok(permit) = budget.clone().try_acquire_owned()
                {
                    self.chunks
                        .insert(index, (fetch(volume, file, index), permit));
                }
            }
        }
        let chunk = |index| Some((index * CHUNK, self.chunks.get(&index)?.0.clone()));
        (first..=last).map(chunk).collect()
    }
}

fn fetch(volume: &Volume, file: &Inode, index: i64) -> Chunk {
    let (volume, file) = (volume.clone(), file.clone());
    let task = tokio::spawn(async move { volume.read(&file, index * CHUNK, CHUNK as usize).await });
    let chunk = async {
        task.await
            .map_err(|_| Errno::EIO)?
            .map(Bytes::from)
            .map_err(errno)
    };
    chunk.boxed().shared()
}

/// The bytes from `start` up to `stop` of the chunks that [`ReadAhead::plan`] returned.
pub(crate) async fn gather(
    chunks: Vec<(i64, Chunk)>,
    (start, stop): (i64, i64),
) -> Result<Bytes, Errno> {
    let mut parts = Vec::new();
    for (offset, chunk) in chunks {
        let chunk = chunk.await?;
        let within = |at: i64| (at - offset).clamp(0, chunk.len() as i64) as usize;
        parts.push(chunk.slice(within(start)..within(stop)));
    }
    Ok(match &parts[..] {
        [only] => only.clone(),
        _ => parts.concat().into(),
    })
}
