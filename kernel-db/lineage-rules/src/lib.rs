//! The rules that turn provenance events into accesses. The kernel and the history service share them.
//!
//! An event is about a row. An **access** is about a file, a message, a job or a user's row. The rules
//! have two steps. [`classify()`] finds what one event's row is a part of. [`judge()`] then looks at all
//! events of a transaction. For example, a deleted and an inserted name of one file are one `rename`.
//!
//! [`Level`] has the rule by which a search for lineage follows accesses.

mod classify;
mod judge;
mod level;

pub use classify::{Class, Classified, Image, Images, actor, classify, is_hidden};
pub use judge::{Access, Action, Event, judge, may_read};
pub use level::{Arrivals, Direction, Level};
