//! Bytes that outlive a process: the state store of a partition and the log store of a node.
//!
//! Both are traits with two implementations: RocksDB / raft-engine for real nodes, and in-memory
//! fakes with a crash model for the simulator (what was not synced or flushed is lost by `crash`).

mod column_cache;
pub mod engine;
#[cfg(test)]
mod fake_tests;
mod files;
mod filled;
pub mod format;
mod gaps;
mod log;
mod log_file;
#[cfg(test)]
mod log_tests;
pub mod memory;
mod memory_image;
mod memory_log;
mod observer;
pub mod overflow;
#[cfg(test)]
mod overflow_tests;
mod padded;
mod patch;
mod pins;
#[cfg(test)]
mod purge_tests;
mod recent;
mod recent_index;
mod recent_rows;
mod recovery;
#[cfg(test)]
mod recovery_tests;
pub mod replaceable;
#[cfg(test)]
mod replaceable_tests;
pub mod rocks;
pub mod segments;
#[cfg(test)]
mod shrink_tests;
mod sorted_run;
mod spare_files;
mod state;
mod synced;
#[cfg(test)]
mod synced_tests;
pub mod transfer;

pub use column_cache::RowGroups;
pub use files::{disk_bytes, free_bytes};
pub use log::{Appended, LogStore, LogWrite};
pub use observer::ApplyObserver;
pub use patch::Patch;
pub use pins::{ALL_PINS, Amendment, PINS_KEY, Pins, is_pinnable};
pub use sorted_run::{RowOffsets, RunRow, SortedRun};
pub use state::{
    AppliedEntry, AppliedInMemory, Checkpoint, Ended, Op, PURGE_KEY, Reading, SESSION_RING,
    Section, SessionRecord, StateMeta, StateSnapshot, StateStore, UNVERSIONED_TABLE_ID, Versioned,
};
