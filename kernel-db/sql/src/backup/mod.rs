//! What a backup holds, for the nodes and for `dbos backup`.
//!
//! A backup is a catalogue and a set of records. A record is a stored key and value with its slot.
//! Slots do not depend on the number of partitions, so the records fit a cluster of any shape.
//!
//! The statements that move them are in [`Step`]. Files are the command's concern.

mod catalogue;
mod joins;
mod load;
mod records;
mod selection;
mod step;

pub use crate::ddl::{begin_restore, finish_restore};
pub use catalogue::{CATALOGUE_BYTES_MAX, OBJECTS_MAX, check_intact, exported, sequence_records};
pub use joins::{drop_join_object, is_join_role};
pub use load::Load;
pub use records::{EVERY_PARTITION, Record, Records};
pub use selection::Selection;
pub use step::Step;

/// The SQLSTATE with which a backup must start over at a new snapshot.
pub const SNAPSHOT_LOST: &str = "72000";
