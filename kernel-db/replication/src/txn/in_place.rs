//! The interface between a partition's leader and a gateway on the same event loop.
//!
//! Between two turns of the loop, the gateway calls the leader as a function. Such a call is *in
//! place*: it has no request, no future and no response. Its result is still subject to I4, so the
//! gateway then asks for a [`Confirmation`]. Usually the leader gives it at once. Otherwise the
//! gateway sends an empty request, the *barrier*. The result counts if the leader answers that
//! within the same [`Tenure`].

use std::sync::Arc;

use bytes::Bytes;

use super::LargeCommits;
use super::messages::Refusal;
use super::shipping::Leader;
use crate::partition::Now;
use kernel_base::transaction::Scan;
use kernel_storage::StateSnapshot;

/// One opening of a leader's executor. Its overlay and its locks last exactly that long (I6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenure {
    pub term: u64,
    pub opening: u64,
}

/// How a run reads overlays.
#[derive(Clone, Copy, Debug)]
pub struct OverlayReading {
    /// A read is refused if its rows have changed after this timestamp.
    pub ts: u64,
    /// As `StoreMode::AcceptHeads`.
    pub accepts_heads: bool,
    /// A read may load a table into an overlay while this is above 0. The table's rows use it up.
    pub load_rows_left: usize,
    /// A read sets this if its result rests on an uncommitted entry.
    pub saw_uncommitted: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Confirmation {
    /// The leader has its lease, and its log holds the promise of the timestamp (I13).
    pub is_certain: bool,
    /// The call has left work for the replica, which a barrier sets going.
    pub needs_turn: bool,
}

/// A leader whose executor is open.
pub trait LocalLeader {
    fn tenure(&self) -> Tenure;

    /// The timestamp of its newest change, apart from those of the open batch.
    fn newest_ts(&self) -> u64;

    fn get(&mut self, key: &[u8], reading: &mut OverlayReading) -> Result<Option<Bytes>, Refusal>;

    /// The row at `ts`, a stamp that this partition has pinned. It refuses an absent key too.
    fn get_past(&mut self, key: &[u8], ts: u64) -> Result<Bytes, Refusal>;

    /// After a refusal, `out` may have rows that must not be shown.
    fn scan(
        &mut self,
        scan: Scan<'_>,
        reading: &mut OverlayReading,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<(), Refusal>;

    /// Serves the reads and locks of `statement`, and returns whether they rest on an uncommitted
    /// entry. None if earlier requests wait: `statement` was not called then.
    fn run(&mut self, now: Now, statement: &mut dyn FnMut(&mut dyn Leader)) -> Option<bool>;

    /// The response to `Input::SnapshotTs`, unless that would wait.
    fn latest_ts(&mut self, now: Now, large: LargeCommits, branch: Option<u32>) -> Option<u64>;

    /// The response to `Input::SnapshotAt` with the state to read, unless that would wait.
    fn promise(&mut self, ts: u64, large: LargeCommits) -> Option<Arc<dyn StateSnapshot>>;

    /// Promises that later commits are above `ts`.
    fn confirm(&mut self, now: Now, ts: u64) -> Confirmation;
}
