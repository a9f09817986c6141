//! The format of provenance events in the journal.
//!
//! `exec/capture.rs` records them, `kernel_base::journal` stores them, and `kernel-sql-system` reads
//! them.

mod note;
mod record;
mod shape;

pub use note::{Note, NoteKind};
pub use record::{CALL, Event, EventKind, Origin, put_event};
pub use shape::{Decoder, Shape};

/// The function that erases a person's values from events.
pub const ERASE_EVENTS: &str = "dbos_erase_events";

/// The settings that name what a connection acts for.
pub const ACTS_FOR: [&str; 3] = ["dbos.job", "dbos.workflow", "dbos.mount"];
