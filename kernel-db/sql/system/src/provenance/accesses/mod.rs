//! The functions that find accesses and lineage through a node's index of the journals.
//!
//! The index lists the spans of a journal in which a subject occurs (`terms.rs`). A lookup reads
//! these spans to learn the subject's transactions. It then finds all records of those transactions
//! in the same way, because the rules of `lineage_rules` look at a whole transaction (`finder.rs`).
//! The caller's rights apply when the events are decoded, so all roles share one index.

mod event;
mod finder;
mod functions;
mod terms;
mod trace;

pub(super) use functions::{accesses, classified, lost, trace};
pub use terms::index_pages;
