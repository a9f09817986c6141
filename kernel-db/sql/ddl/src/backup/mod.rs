//! What a backup holds, for the nodes and for `dbos backup`.
//!
//! A backup is a catalogue and a set of records. A record is a stored key and value with its slot.
//! Slots do not depend on the number of partitions, so the records fit a cluster of any shape.
//!
//! The statements that move them are in `admin::Step`. Files are the command's concern.

mod catalogue;
mod joins;
mod load;
mod selection;

pub use crate::restore::{begin_restore, finish_restore};
pub use catalogue::{check_intact, encoded, exported, sequence_records};
pub use joins::drop_join_object;
pub use load::Load;
pub use selection::{Selection, may_be_restored};
