//! What the executor keeps for a transaction besides its rows.

use std::sync::Arc;

use crate::catalog::Catalog;
use crate::schema::Uncommitted;

/// State that lasts from statement to statement. Whoever marks a savepoint in the store clones
/// this too, and restores both together. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub struct TxnState {
    /// The transaction's schema changes, if it has made any.
    pub schema: Option<Uncommitted>,
    pub deferred: super::Deferred,
    /// How many index entries with a stamp the transaction has written.
    pub(super) stamps: u32,
    pub(super) copying: Option<Box<super::triggers::Copying>>,
    pub outbox: super::notify::Outbox,
    pub advisory: super::advisory::Held,
    pub(super) captured: super::capture::Numbers,
}

impl TxnState {
    /// The state of a transaction whose statements run one by one.
    pub fn begin() -> Self {
        Self {
            captured: super::capture::Numbers::with_id(),
            ..Self::default()
        }
    }

    /// The transaction's private catalogue if it has one, else `committed`.
    #[inline]
    pub fn catalog<'a>(&'a self, committed: &'a Arc<Catalog>) -> &'a Arc<Catalog> {
        self.schema.as_ref().map_or(committed, Uncommitted::catalog)
    }
}
