//! Results that leave their statement in batches, and so have no limit of size.

use kernel_base::error::Result;

use crate::Value;

/// A result of more bytes is sent in batches of this size.
pub const BATCH_BYTES: u64 = 1 << 20;

/// Receives a query's rows while it runs. The last batch stays in the statement's result.
pub trait RowStream: Send + Sync {
    /// Called before each run of the statement. The gateway may repeat a statement.
    fn begin(&self) -> Result<()>;

    /// Called on the statement's own thread, and may block. Returns false if the receiver needs no
    /// more rows. The query then ends as if it had reached a LIMIT.
    fn send(&self, rows: Vec<Vec<Value>>) -> Result<bool>;
}

/// What a query does beside returning rows. It tells a reader who fetches in parts whether the
/// query may run ahead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effects {
    /// Nothing, or the statement is no query.
    #[default]
    None,
    /// All its locks and calls precede its first row.
    AtStart,
    /// Each row takes locks. A second run would take the same ones, and do nothing else.
    Locks,
    /// Each row may call a volatile function, and take locks.
    Calls,
}
