//! Events that only name an object, for changes that leave no events of rows.
//!
//! A note is stored as an insertion with an empty key, under a shape that has no columns and holds
//! the note's kind. Every reader of the journal can therefore skip or copy it as any other event.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Event, EventKind, Shape};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoteKind {
    /// Rows of a table without capture were written.
    Uncaptured,
    Create,
    Alter,
    Drop,
}

impl NoteKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Uncaptured => "uncaptured",
            Self::Create => "create",
            Self::Alter => "alter",
            Self::Drop => "drop",
        }
    }
}

pub struct Note {
    pub kind: NoteKind,
    /// The object's `Meta::oid`.
    pub oid: u32,
    /// Quoted, and with the object's schema if it has one.
    pub name: String,
}

impl Note {
    /// Appends the event to `out`, and returns its encoded shape.
    pub(crate) fn put(self, out: &mut Vec<u8>) -> Bytes {
        let shape = Shape::of_note(self);
        let event = Event {
            kind: EventKind::Insert,
            shape: shape.id,
            key: Some(Bytes::new()),
            old: None,
            new: None,
        };
        event.put(out);
        shape.encoded
    }
}
