//! The interface between a partition's leader and a statement that a gateway has shipped to it.
//!
//! The statement makes the same requests as it would from the gateway, but the leader serves each
//! at once, and nothing else runs in between. The statement is in the memory that the event
//! loops of the leader's node share.

use std::fmt::Debug;

use bytes::Bytes;

use super::lock_epochs::LockEpoch;
use super::messages::{Answer, LockMode, Requester, Span, TxnId, Work};
use kernel_base::error::Result;
use kernel_base::transaction::Scan;

/// A leader while it runs a shipped statement.
pub trait Leader {
    /// Serves a `Lock`, a `Read` or a `Counter`. None: the request would have to wait.
    fn serve(&mut self, work: &Work) -> Result<Option<Answer>>;
    /// The newest row of a key, and the schema version. None: only a `Read` can tell.
    fn row(&mut self, key: &Span, accepts_heads: bool) -> Option<(Option<Bytes>, u64)>;
    /// Takes a lock for which no transaction waits. None: only a `Lock` can tell.
    fn lock_if_free(&mut self, lock: FreeLock<'_>) -> Option<LockEpoch>;

    /// True if the newest rows of `span` are known to be those of a snapshot at `ts`.
    fn is_unchanged(&mut self, span: &Span, ts: u64) -> bool;
    /// Reads the base of a branch, which has the stamp `ts`. An empty `scan.to` means one key.
    fn read_base(&mut self, scan: Scan<'_>, ts: u64, heads: bool) -> Result<Vec<(Bytes, Bytes)>>;
}

/// The lock on one key.
pub struct FreeLock<'a> {
    pub txn: TxnId,
    pub requester: Requester,
    pub key: &'a Span,
    pub mode: LockMode,
    /// The key's table, if the transaction lacks its shared lock.
    pub table: Option<u32>,
}

/// How a run at the leader has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The leader responds with `Done` once all that it has served is committed (I4).
    Ended,
    /// The leader parks the statement in place of its last request, and then runs it again.
    Waits,
}

/// One statement of an explicit transaction. It keeps its own result, which the gateway may use only
/// after the leader's response.
pub trait ShippedStatement: Debug + Send + Sync {
    fn txn(&self) -> TxnId;
    /// An error is that of a request, and becomes the leader's response.
    fn run(&self, leader: &mut dyn Leader) -> Result<Progress>;
}
