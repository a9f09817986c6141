//! The relations and functions that read, acknowledge and erase provenance events.

mod erase;
mod events;
mod relations;
mod removed;

pub(crate) use relations::{SETS, acknowledge, drop_consumer, rows, snapshot};
pub use removed::writers_up_to;
