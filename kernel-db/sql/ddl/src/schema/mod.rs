//! The catalogue in the system group: the rows that a schema change commits, how nodes fetch them,
//! and the changes that a rollback or a repartitioning makes.

mod concerned;
mod copied;
mod fetch;
mod repartition;
mod rollback;
mod rows;
mod summary;
mod upgrade;
mod work;

pub use crate::backfill_end::end_backfill;
pub use crate::branch::commit_in_branch;
pub use crate::buffer::RowChange;
pub use crate::erase_snapshot::{Erased, erase_in_snapshot};
pub use crate::tables::withdraw_move;
pub use concerned::concerned_slots;
pub use copied::{copied_catalog, is_catalog_key};
pub use fetch::Refresh;
pub use kernel_sql_engine::exec::keys::counter_key;
pub use kernel_sql_engine::schema::{KeyIndexBuild, Lock, Mode, SchemaAccess, Uncommitted};
pub use repartition::{
    Copies, copy_of, discard_copies, moving_sequences, switch_to_copies, switch_to_copy,
};
pub use rollback::{LastSeen, Neighbours, RollbackChoice, RollbackRows, WayBack, stored_catalog};
pub use rows::{CommitRows, Garbage, catalog_lock_key, catalog_lock_range, commit_rows};
pub(crate) use rows::{object_key, stamped};
pub(crate) use work::restored_key;
pub use work::{GARBAGE_MAX, ID_MAX, SchemaWork, decode, encode, next_id_key, stored_version};
