//! The relations and functions that read, acknowledge and erase provenance events.

mod accesses;
mod erase;
mod events;
mod relations;
mod removed;

pub use accesses::index_pages;
pub(crate) use relations::{SETS, acknowledge, drop_consumer, rows, snapshot};
pub use removed::writers_up_to;
