//! Provenance events: their format in the journal, and the relations and functions that read them.
//!
//! `exec/capture.rs` records them, and `kernel_base::journal` stores them.

mod erase;
mod events;
mod record;
mod relations;
mod removed;
mod shape;

pub(crate) use erase::ERASE_EVENTS;
pub(crate) use record::{CALL, Event, EventKind, Origin, put_event};
pub(crate) use relations::{SETS, acknowledge, drop_consumer, rows, snapshot};
pub use removed::writers_up_to;
pub(crate) use shape::{Decoder, Shape, qualified};

/// The settings that name what a connection acts for.
pub const ACTS_FOR: [&str; 3] = ["dbos.job", "dbos.workflow", "dbos.mount"];
