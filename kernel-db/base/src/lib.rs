//! What every layer of the kernel shares: errors, and the interface between SQL and a partition.
//!
//! * [`error`]: errors with a SQLSTATE and a class.
//! * [`transaction`]: the store that a transaction sees, and its environment.
//! * [`branch`]: private copies of all rows.
//! * [`clock`]: the clock of a running statement.
//! * [`context`]: the user, database and settings of a transaction.
//! * [`disk_space`]: whether a node is short of disk space.
//! * [`fingerprint`]: the owner and the statements of a request with an id.
//! * [`mod@format`]: the formats that wait for the end of an upgrade.
//! * [`head`]: the first bytes of a large row.
//! * [`heartbeats`]: the signs of life that a leader holds in memory.
//! * [`injected_bugs`]: the bugs that the simulator can inject.
//! * [`journal`]: each partition's log of provenance events.
//! * [`link`]: a write that names a large row in place of its bytes.
//! * [`locks`]: row lock modes.
//! * [`meter`]: the memory and processor time of a running statement.
//! * [`notifications`]: the log of committed notifications.
//! * [`overtime`]: extra time for a statement that makes progress.
//! * [`owner`]: the names that stand for `dbos` on a cluster without logins.
//! * [`pushdown`]: scans that run inside the partitions.
//! * [`random`]: the state of a transaction's random values.
//! * [`scratch`]: temporary files of large transactions.
//! * [`sequence`]: the state of a sequence.
//! * [`shared`]: copies of short byte strings.
//! * [`sort_key`]: keys for ordered maps.
//! * [`topology`]: the nodes of a cluster, and the replicas that each holds.
//! * [`unsent`]: the memory budget for results that clients have not read.

pub mod branch;
pub mod clock;
pub mod column_cache;
pub mod context;
pub mod disk_space;
pub mod error;
pub mod fingerprint;
pub mod format;
pub mod head;
pub mod heartbeats;
pub mod index_entry;
pub mod injected_bugs;
pub mod journal;
pub mod lease_holder;
pub mod link;
pub mod lock_timeout;
pub mod locks;
pub mod meter;
pub mod notifications;
pub mod overlay_record;
pub mod overtime;
pub mod owner;
pub mod pushdown;
pub mod random;
mod restart;
pub mod schema_version;
pub mod scratch;
pub mod seldom;
pub mod sequence;
pub mod shared;
pub mod sort_key;
pub mod topology;
pub mod transaction;
pub mod unsent;

pub use error::{Class, Error, Result};

/// The format of the log store, the state stores and the rows of a backup.
///
/// * 2: the members of a group are numbered.
/// * 3: the resolution of a transaction may refer to values in the log.
/// * 4: large values are in blob files, and the catalogue may have `bytea[]`.
/// * 5: old row versions are in pages.
/// * 6: the catalogue is one row per object.
pub const FORMAT_VERSION: u32 = 6;
