//! Sends the buffers of a file to the database, in their order.
//!
//! A buffer is usually one transaction. If a program extends a parallel file, the mount takes a claim
//! on its end instead (`dbfs/sql/direct.sql`). The blocks of up to [`BUFFERS_MAX`] buffers then travel
//! to their partitions at once, and each buffer is recorded after its predecessor. If the claim is
//! lost, the buffers are repeated as transactions, so an append still lands at the true end.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dbfs::Kind;
use dbfs::posix::{BlockClaim, Extension, Mark, Volume};
use fuser::asynchronous::Result;
use tokio::sync::oneshot;

use crate::buffer::Buffer;
use crate::callers::acting;
use crate::file::OpenFile;
use crate::state::State;
use crate::storing::Run;
use crate::{here_first, lock};

/// The most buffers of one file that are on their way.
pub(crate) const BUFFERS_MAX: usize = 4;
/// A shorter write is not worth a new claim, which costs two transactions.
const CLAIM_BYTES_MIN: usize = 2 << 20;
/// A shorter write is faster as one transaction.
const DIRECT_BYTES_MIN: usize = 256 << 10;
/// The mount ends a claim that it has not used for this time.
const CLAIM_IDLE_MAX: Duration = Duration::from_secs(2);
/// After a lost claim the file gets no other for this time, because two writers would take turns.
const PAUSE: Duration = Duration::from_secs(10);

/// The order of a file's buffers, and the claim on its end.
#[derive(Default)]
pub(crate) struct Stream {
    tail: Option<Tail>,
    paused_until: Option<Instant>,
    /// What the last record has left in its claim.
    mark: Option<Mark>,
    /// Reports whether the newest buffer of the run was stored.
    newest: Option<oneshot::Receiver<bool>>,
}

/// Where a buffer goes under a claim.
#[derive(Clone, Copy)]
struct Position {
    claim: BlockClaim,
    offset: i64,
}

struct Tail {
    /// The end of the file when all buffers that were sent are recorded.
    next: Position,
    used: Instant,
}

/// A buffer on its way.
struct Sent {
    buffer: Arc<Buffer>,
    position: Option<Position>,
    predecessor: Option<oneshot::Receiver<bool>>,
}

/// Shares the bytes of a buffer that has one write.
struct OnlyWrite(Arc<Buffer>);

impl AsRef<[u8]> for OnlyWrite {
    fn as_ref(&self) -> &[u8] {
        &self.0.writes[0].data
    }
}

/// Which bytes of a buffer are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Portion {
    All,
    /// More bytes follow. See [`Buffer::split_tail`].
    WholeBlocks,
}

impl Stream {
    pub fn has_claim(&self) -> bool {
        self.tail.is_some()
    }

    /// None if the buffer does not continue the claim. Its transaction then ends that.
    fn place(&mut self, buffer: &Buffer) -> Option<Position> {
        let position = self.tail.take()?.next;
        let write = buffer.only_write(DIRECT_BYTES_MIN)?;
        if write.offset.is_some_and(|offset| offset != position.offset) {
            return None;
        }
        self.continue_after(position, buffer);
        Some(position)
    }

    fn continue_after(&mut self, position: Position, buffer: &Buffer) {
        let offset = position.offset + buffer.bytes as i64;
        self.tail = Some(Tail {
            next: Position { offset, ..position },
            used: Instant::now(),
        });
    }
}

impl State {
    /// Sends the buffered writes, and does not wait for the result. A caller that is cancelled has
    /// sent nothing.
    pub async fn start_storing(&self, file: &Arc<OpenFile>, portion: Portion) {
        let Ok(room) = Arc::clone(&file.room).acquire_owned().await else {
            return;
        };
        let joined = {
            let mut stream = lock(&file.stream);
            let run = file.storing.join_run().filter(|_| stream.has_claim());
            run.map(|run| (take_buffer(file, &mut stream, portion), run))
        };
        let (taken, run): (_, Run) = match joined {
            Some(joined) => joined,
            None => {
                let run = file.storing.begin_run().await;
                let mut stream = lock(&file.stream);
                stream.newest = None;
                file.storing.offer_run(&run);
                (take_buffer(file, &mut stream, portion), run)
            }
        };
        let (Some((mut sent, report)), Some(state)) = (taken, self.shared.upgrade()) else {
            return;
        };
        let file = Arc::clone(file);
        let is_short = sent.buffer.bytes < DIRECT_BYTES_MIN;
        let store = async move {
            let stored = acting(sent.buffer.writer, state.store_sent(&file, &mut sent)).await;
            if let Err(error) = stored {
                lock(&file.stream).tail = None;
                file.note_failure(error);
                // Later writes would leave a hole where these were.
                let later = std::mem::take(&mut *lock(&file.buffer));
                state.dirty_bytes.fetch_sub(later.bytes, Ordering::SeqCst);
            }
            state
                .dirty_bytes
                .fetch_sub(sent.buffer.bytes, Ordering::SeqCst);
            let _ = report.send(stored == Ok(true));
            drop((room, run));
        };
        // A long buffer is encoded beside the thread that takes the next writes.
        if is_short {
            here_first::run(&tokio::runtime::Handle::current(), store);
        } else {
            tokio::spawn(store);
        }
    }

    /// False if the buffer was dropped, because its predecessor has failed.
    async fn store_sent(&self, file: &OpenFile, sent: &mut Sent) -> Result<bool> {
        let buffer = &sent.buffer;
        if sent.position.is_none() && sent.predecessor.is_none() {
            sent.position = self.claim_end(file, buffer).await;
        }
        let mut is_put = false;
        if let Some(Position { claim, offset }) = &sent.position {
            let volume = self.callers.volume();
            let data = Bytes::from_owner(OnlyWrite(Arc::clone(buffer)));
            is_put = (volume.put_blocks(claim, *offset, &data)).await;
        }
        let put_at = Instant::now();
        if let Some(predecessor) = sent.predecessor.take()
            && predecessor.await != Ok(true)
        {
            return Ok(false);
        }
        if let Some(position) = sent.position {
            if is_put && self.record(file, buffer, position, put_at).await? {
                return Ok(true);
            }
            let mut stream = lock(&file.stream);
            stream.tail = None;
            stream.paused_until = Some(Instant::now() + PAUSE);
        }
        file.store(self, buffer).await.map(|()| true)
    }

    /// Takes a claim for the first buffer of a run, if that is worth it.
    async fn claim_end(&self, file: &OpenFile, buffer: &Buffer) -> Option<Position> {
        let start = buffer.only_write(CLAIM_BYTES_MIN)?.offset;
        let is_paused = Some(Instant::now()) < lock(&file.stream).paused_until;
        if is_paused || file.kind() != Kind::Parallel {
            return None;
        }
        let claim = |volume: Volume| async move { volume.claim_end(file.number, start).await };
        // The buffer's transaction reports any error that lasts.
        let claim = self.changing(file.number, claim).await.ok()??;
        let offset = claim.size;
        let position = Position { claim, offset };
        // No buffer joins a run without a claim, so this one is still the newest.
        lock(&file.stream).continue_after(position, buffer);
        Some(position)
    }

    /// The buffer's blocks were stored before `put_at`.
    async fn record(
        &self,
        file: &OpenFile,
        buffer: &Buffer,
        position: Position,
        put_at: Instant,
    ) -> Result<bool> {
        let Some(effects) = buffer.effects() else {
            return Ok(false);
        };
        file.check_fresh()?;
        let fence = lock(&file.locks).fence();
        let Position { claim, offset } = position;
        let mark = lock(&file.stream).mark.take();
        let extension = Extension {
            claim: &claim,
            offset,
            data: &buffer.writes[0].data,
            mark: mark.filter(|mark| mark.follows(put_at)),
        };
        let record = |volume: Volume| async move {
            volume
                .record_extension(extension, effects, fence, &file.history)
                .await
        };
        let mark = self.note_stored(file, self.changing(file.number, record).await)?;
        lock(&file.stream).mark = mark;
        Ok(mark.is_some())
    }

    /// Ends the claim on a file, unless its buffers are on their way.
    pub async fn end_claim(&self, file: &OpenFile) {
        let settled = file.storing.try_settled();
        let tail = lock(&file.stream).tail.take_if(|_| settled.is_some());
        drop(settled);
        if let Some(tail) = tail
            && let Err(error) = self.volume.end_claim(&tail.next.claim).await
        {
            tracing::debug!(%error, "a claim is left to expire");
        }
    }

    /// Starts to end the claims that are no longer used.
    pub fn end_idle_claims(self: &Arc<Self>) {
        for file in self.open_files() {
            let is_idle = |tail: &Tail| tail.used.elapsed() > CLAIM_IDLE_MAX;
            if lock(&file.stream).tail.as_ref().is_some_and(is_idle) {
                let state = Arc::clone(self);
                tokio::spawn(async move { state.end_claim(&file).await });
            }
        }
    }
}

/// Gives the buffer its turn. Returns it with the sender that tells its successor the result.
fn take_buffer(
    file: &OpenFile,
    stream: &mut Stream,
    portion: Portion,
) -> Option<(Sent, oneshot::Sender<bool>)> {
    let buffer = {
        let mut buffer = lock(&file.buffer);
        let rest = match portion {
            Portion::All => Buffer::default(),
            Portion::WholeBlocks => buffer.split_tail(file.block_size),
        };
        std::mem::replace(&mut *buffer, rest)
    };
    if buffer.is_empty() {
        return None;
    }
    let (report, result) = oneshot::channel();
    let sent = Sent {
        position: stream.place(&buffer),
        buffer: Arc::new(buffer),
        predecessor: stream.newest.replace(result),
    };
    Some((sent, report))
}
