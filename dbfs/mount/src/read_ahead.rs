//! Fetches the chunks of a file that a sequential reader will ask for next.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use dbfs::posix::Inode;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::callers::{acting, current};
use crate::read::{Contents, cut};

/// Fetching starts when a reader has read more than this in sequence.
const RUN_BYTES_MIN: i64 = 64 << 10;
const CHUNK: i64 = 1 << 20;
const CHUNKS_AHEAD: i64 = 4;
/// The most chunks that all files of a mount hold together.
pub(crate) const CHUNKS_MAX: usize = 64;

/// `None` if the read has failed, or the file has changed.
type Chunk = Shared<BoxFuture<'static, Option<Bytes>>>;

#[derive(Default)]
pub(crate) struct ReadAhead {
    /// The chunks are valid for this version of the file only.
    version: i64,
    /// Where the last sequence of reads began, and where it ended.
    run: (i64, i64),
    chunks: BTreeMap<i64, (Chunk, OwnedSemaphorePermit)>,
}

impl ReadAhead {
    /// Notes a read. Returns true if it continues a sequence.
    fn note(&mut self, file: &Inode, (start, stop): (i64, i64)) -> bool {
        if std::mem::replace(&mut self.version, file.version) != file.version {
            self.chunks.clear();
            self.run = (0, 0);
        }
        let began = if self.run.1 == start {
            self.run.0
        } else {
            start
        };
        self.run = (began, stop);
        // Linux may send its own read-ahead requests slightly out of order.
        let near = start / CHUNK - 1..=(stop - 1) / CHUNK + CHUNKS_AHEAD + 1;
        self.chunks.retain(|index, _| near.contains(index));
        start > began && stop - began > RUN_BYTES_MIN
    }

    /// Notes a read, and starts fetching if it continues a sequence. A read that `is_cached` only
    /// keeps that going. Returns the chunks that cover the read with their offsets, or `None` if one
    /// is missing.
    pub fn plan(
        &mut self,
        (contents, budget): (&Contents, &Arc<Semaphore>),
        file: &Inode,
        (start, stop): (i64, i64),
        is_cached: bool,
    ) -> Option<Vec<(i64, Chunk)>> {
        if self.note(file, (start, stop)) && !(is_cached && self.chunks.is_empty()) {
            for index in start / CHUNK..=farthest(file, stop) {
                if !self.chunks.contains_key(&index)
                    && let Ok(permit) = budget.clone().try_acquire_owned()
                {
                    self.chunks
                        .insert(index, (fetch(contents, file, index), permit));
                }
            }
        }
        let chunk = |index| Some((index * CHUNK, self.chunks.get(&index)?.0.clone()));
        (start / CHUNK..=(stop - 1) / CHUNK).map(chunk).collect()
    }
}

/// The last chunk to fetch for a read that ends at `stop`.
fn farthest(file: &Inode, stop: i64) -> i64 {
    ((stop - 1) / CHUNK + CHUNKS_AHEAD).min((file.size - 1) / CHUNK)
}

fn fetch(contents: &Contents, file: &Inode, index: i64) -> Chunk {
    let (contents, file) = (contents.clone(), file.clone());
    let range = (index * CHUNK, (index + 1) * CHUNK);
    let task = tokio::spawn(acting(current(), async move {
        contents.fetch(&file, range).await
    }));
    let chunk = async {
        let (data, is_unchanged) = task.await.ok()?.ok()?;
        is_unchanged.then_some(data)
    };
    chunk.boxed().shared()
}

/// The bytes in `range` of the chunks that [`ReadAhead::plan`] returned, if all are valid.
pub(crate) async fn gather(chunks: Vec<(i64, Chunk)>, range: (i64, i64)) -> Option<Bytes> {
    let mut pieces = Vec::new();
    for (offset, chunk) in chunks {
        pieces.push((offset, chunk.await?));
    }
    Some(cut(&pieces, range))
}
