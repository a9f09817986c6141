//! Schema changes as transactions: the private catalogue, its locks, and the rows that it commits.

mod access;
mod fetch;
mod repartition;
mod rollback;
mod rows;
mod summary;
mod uncommitted;
mod work;

pub use crate::ddl::end_backfill;
pub use crate::exec::keys::counter_key;
pub use access::{Lock, Mode, RESTART, SchemaAccess};
pub use fetch::Refresh;
pub use repartition::{COPY_IDS, Copies, copy_of};
pub use rollback::{Neighbours, RollbackRows, WayBack, stored_catalog};
pub use rows::{CommitRows, Garbage, catalog_lock_key, catalog_lock_range};
pub use uncommitted::Uncommitted;
pub(crate) use work::restored_key;
pub use work::{GARBAGE_MAX, SchemaWork, decode, encode, stored_version};

/// In a private catalogue, stands for the version that the transaction will commit.
pub(crate) const PENDING: u64 = u64::MAX;
