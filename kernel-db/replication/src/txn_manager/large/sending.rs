//! Sends a transaction's chunks to the leaders, some of them while its statement still runs.
//!
//! A spill of the write buffer passes on the rows that come after all earlier ones of their table
//! (`buffer/sent.rs`). The statement goes on while the leaders log them. Nothing depends on these
//! **early chunks**: if one fails or its rows change, the gateway sends all writes as a new set.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::atomic::Ordering;

use futures::stream::{FuturesUnordered, StreamExt};

use super::{BUSY_PAUSE, CHUNKS_IN_FLIGHT, is_busy};
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::messages::{Answer, Append, WaitPolicy, Work as Message};
use crate::txn_manager::drive::Work;
use crate::txn_manager::holds::Holds;
use crate::txn_manager::{Bounds, Task, TxnManager, unexpected};
use kernel_base::error::{Class, Error, Result};
use kernel_base::format::Format;

/// The chunks that one attempt of a transaction has sent.
#[derive(Default)]
pub struct SentChunks {
    /// The sets that a later one has replaced.
    discarded: u32,
    /// The groups that have chunks of the current set.
    groups: BTreeSet<u32>,
    /// The responses to the last early chunks, with their groups.
    responses: Vec<(u32, Task<Result<Answer>>)>,
    /// The early chunks that are logged.
    logged: usize,
    /// No more early chunks follow, and those so far do not count.
    is_closed: bool,
    /// The set has all writes of this `Buffer::revision`.
    revision: Option<u64>,
}

impl SentChunks {
    fn set(&self) -> u32 {
        self.discarded + 1
    }

    /// For `Part::chunk_set`.
    pub(super) fn set_in(&self, group: u32) -> u32 {
        if self.groups.contains(&group) {
            self.set()
        } else {
            0
        }
    }
}

impl TxnManager {
    /// Waits for the responses to the chunks of the spill before, and not for these.
    pub(in crate::txn_manager) async fn send_early(&self, holds: &Holds, chunks: &[EncodedChunk]) {
        self.await_early(holds).await;
        if holds.chunks.borrow().is_closed {
            return;
        }
        for chunk in chunks {
            let append = Append {
                wait: WaitPolicy::NoWait.into(),
                ..self.append_request(holds, chunk)
            };
            holds.ask(chunk.group);
            let response = self.env.call(chunk.group, Message::Append(append));
            holds
                .chunks
                .borrow_mut()
                .responses
                .push((chunk.group, response));
        }
    }

    async fn await_early(&self, holds: &Holds) {
        let responses = std::mem::take(&mut holds.chunks.borrow_mut().responses);
        for (group, response) in responses {
            let is_logged = match response.await {
                Ok(Answer::Locked(locked)) => {
                    holds.given(group, (locked.term, locked.epoch)).is_ok()
                }
                _ => false,
            };
            let mut sent = holds.chunks.borrow_mut();
            sent.logged += usize::from(is_logged);
            sent.is_closed |= !is_logged;
        }
    }

    /// Sends the chunks that the leaders lack. False if the writes do not travel before the prepare.
    pub(in crate::txn_manager) async fn send_writes(
        self: &Rc<Self>,
        holds: &Holds,
        work: &Work,
        bounds: &Bounds,
    ) -> Result<bool> {
        if !work.needs_staging() || !Format::AttachedChunks.is_active() {
            return Ok(false);
        }
        let revision = Some(work.buffer.revision());
        if holds.chunks.borrow().revision == revision {
            return Ok(true);
        }
        self.await_early(holds).await;
        let has_early = {
            let mut sent = holds.chunks.borrow_mut();
            let has_early =
                !sent.is_closed && work.buffer.valid_early_chunks() == Some(sent.logged);
            if !has_early {
                sent.discarded += 1;
                sent.groups.clear();
            }
            sent.is_closed = true;
            sent.revision = None;
            has_early
        };
        self.send_chunks(holds, work.chunks(has_early), bounds)
            .await?;
        holds.chunks.borrow_mut().revision = revision;
        Ok(true)
    }

    pub(super) async fn send_chunks(
        self: &Rc<Self>,
        holds: &Holds,
        chunks: impl Iterator<Item = Result<EncodedChunk>>,
        bounds: &Bounds,
    ) -> Result<()> {
        let mut in_flight = FuturesUnordered::new();
        for chunk in chunks {
            if bounds.cancel.load(Ordering::Relaxed) {
                return Err(Error::cancelled());
            }
            in_flight.push(self.append(holds, chunk?, bounds));
            while in_flight.len() >= CHUNKS_IN_FLIGHT {
                in_flight.next().await.transpose()?;
            }
        }
        while in_flight.next().await.transpose()?.is_some() {}
        Ok(())
    }

    /// Also notes that the chunk's group takes part in the current set.
    fn append_request(&self, holds: &Holds, chunk: &EncodedChunk) -> Append {
        let mut sent = holds.chunks.borrow_mut();
        sent.groups.insert(chunk.group);
        Append {
            txn: holds.id,
            chunk: chunk.bytes.clone(),
            set: sent.set(),
            requester: self.requester(holds),
            kept: holds.kept_leases.clone(),
            ..Append::default()
        }
    }

    /// Each logged chunk earns time, so the node's default timeout ends only a commit that stalls.
    async fn append(
        self: &Rc<Self>,
        holds: &Holds,
        chunk: EncodedChunk,
        bounds: &Bounds,
    ) -> Result<()> {
        let began = self.now();
        let group = chunk.group;
        loop {
            let append = self.append_request(holds, &chunk);
            let requester = append.requester;
            let asked = self.request(holds, group, Message::Append(append), requester, bounds);
            match self.within(bounds, Box::pin(asked)).await {
                Ok(Answer::Locked(locked)) => {
                    bounds.overtime.earn(self.now() - began);
                    return holds.given(group, (locked.term, locked.epoch));
                }
                Ok(_) => return Err(unexpected(group)),
                Err(error) if is_busy(&error) && !self.is_over(bounds) => {
                    self.sleep(BUSY_PAUSE).await
                }
                // No commit was requested, so a lost response leaves no doubt.
                Err(error) if error.class() == Class::Unknown => return Err(holds.lose()),
                Err(error) => return Err(error),
            }
        }
    }
}
