//! Backups: consistent copies of a running cluster in a directory or a bucket. See docs/operating/backup.md.
//!
//! [`create()`], [`verify()`] and [`restore()`] talk to any node over SQL (`session`). This crate owns
//! the files: `store` names and encrypts them, `chunks` holds the data by checksum, and a `manifest` lists
//! the chunks of one backup. A [`Continuous`] backup adds `segments` of changes, which `replay` merges
//! into a backup. `ownership` decides which cluster may change a store.
//!
//! Only the SQL engine can read a catalogue. The caller supplies that as [`Catalogues`], so that
//! this crate does not depend on the engine. `services/dbos/src/kernel.rs` has the implementation.

mod branches;
mod chain;
mod checksum;
mod chunks;
mod continuous;
mod create;
pub mod erasures;
mod hold;
mod listing;
mod manifest;
mod ownership;
mod prune;
mod replay;
mod restore;
mod scan;
mod segments;
mod session;
mod store;
mod timeline;
mod verify;
mod watch;

use std::collections::BTreeMap;

use kernel_api::records::Record;

pub use continuous::Continuous;
pub use create::{CreateOptions, Created, create};
pub use hold::release;
pub use manifest::{Summary, time};
pub use ownership::{Claimant, take_over};
pub use prune::{Pruned, Retention, prune};
pub use restore::{Compared, Restored, restore, restore_and_compare};
pub use session::{Session, Stop};
pub use store::{Access, Location, generate_key};
pub use timeline::Wanted;
pub use verify::verify;
pub use watch::{await_erasures, record_verification, unwatch};

/// Reads the encoded catalogue of a snapshot.
pub trait Catalogues {
    /// Its first unused object id.
    fn next_id(&self, catalogue: &[u8]) -> kernel_api::Result<u32>;

    fn selection(&self, catalogue: &[u8]) -> kernel_api::Result<Box<dyn Selection>>;

    /// The encoded catalogue that these stored rows describe, and a selection that includes its sequences.
    fn rebuild(
        &self,
        rows: &BTreeMap<Vec<u8>, Vec<u8>>,
        next_id_min: u32,
    ) -> kernel_api::Result<(Vec<u8>, Box<dyn Selection>)>;
}

/// Decides which stored keys belong to a backup, and gives each its slot.
pub trait Selection {
    /// The first key from `key` on that may belong to the backup.
    fn seek(&self, key: &[u8]) -> Option<Vec<u8>>;

    /// The record with its slot, or `None` if it does not belong to the backup.
    fn select<'a>(&mut self, record: Record<'a>) -> kernel_api::Result<Option<Record<'a>>>;

    /// True for a key of the audit table, to which a restored cluster adds rows of its own.
    fn is_audit(&self, key: &[u8]) -> bool;

    /// The counters of the selected rows' hidden ids, as encoded records.
    fn counter_records(&self) -> Vec<u8>;
}
