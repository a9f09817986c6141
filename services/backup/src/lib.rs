//! Backups: consistent copies of a running cluster in a directory. See docs/operating/backup.md.
//!
//! [`create()`], [`verify()`] and [`restore()`] talk to any node over SQL (`session`). This crate owns
//! the files: `directory` names them, `chunks` holds the data by checksum, and a `manifest` lists
//! the chunks of one backup.
//!
//! Only the SQL engine can read a catalogue. The caller supplies that as [`Catalogues`], so that
//! this crate does not depend on the engine. `services/dbos/src/kernel.rs` has the implementation.

mod chunks;
mod create;
mod directory;
pub mod erasures;
mod manifest;
mod restore;
mod session;
mod verify;

use kernel_api::records::Record;

pub use create::{CreateOptions, Created, create};
pub use manifest::Summary;
pub use restore::{Restored, restore};
pub use session::{Session, Stop};
pub use verify::verify;

/// Reads the encoded catalogue of a snapshot.
pub trait Catalogues {
    /// Its first unused object id.
    fn next_id(&self, catalogue: &[u8]) -> kernel_api::Result<u32>;

    fn selection(&self, catalogue: &[u8]) -> kernel_api::Result<Box<dyn Selection>>;
}

/// Decides which stored keys belong to a backup, and gives each its slot.
pub trait Selection {
    /// The first key from `key` on that may belong to the backup.
    fn seek(&self, key: &[u8]) -> Option<Vec<u8>>;

    /// The record with its slot, or `None` if it does not belong to the backup.
    fn select<'a>(&mut self, record: Record<'a>) -> kernel_api::Result<Option<Record<'a>>>;

    /// The counters of the selected rows' hidden ids, as encoded records.
    fn counter_records(&self) -> Vec<u8>;
}
